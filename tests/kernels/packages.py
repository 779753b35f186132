"""Debian's kernels, unpacked into the cache.

apt fetches them with a state directory of its own, and installs nothing.
"""

import os
import re
import shutil
import tempfile
from pathlib import Path

from tools.build_image import cache
from tools.debian import fetch_indexes, run

SUITES = {"5.10": "bullseye", "6.1": "bookworm", "6.12": "trixie"}
INSTALL = "apt-get install qemu-system-x86 kmod debian-archive-keyring"
_UNUSED = ("sound", "drivers/gpu", "drivers/media", "drivers/scsi", "drivers/net/*/*/*", "drivers/staging")
"""Most of a kernel's size is drivers for hardware."""


def tool(name: str) -> str:
    found = shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin:/sbin")
    assert found, f"{name} is missing; install it with: {INSTALL}"
    return found


def unpacked(version: str) -> Path:
    """A cached directory with `vmlinuz`, `lib/modules` and a static `busybox`. It is downloaded if it is missing.

    Delete it to get Debian's latest update.
    """
    kept = cache() / f"linux-{version}"
    if not kept.exists():
        kept.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=kept.parent) as name:
            work = Path(name)
            _download(SUITES[version], work)
            _unpack(work).rename(kept)
    return kept


def _download(suite: str, work: Path) -> None:
    # Nodes have the security updates. Without those, 5.10 answers no proof that comes from the same kernel
    # (CVE-2024-49952).
    options = fetch_indexes(work, {"debian": suite, "debian-security": f"{suite}-security"}, "amd64")
    image = re.search(
        r"Depends: (linux-image-\S+)", run("apt-cache", *options, "depends", "linux-image-amd64")
    )
    assert image, f"Debian {suite} has no kernel"
    run("apt-get", *options, "download", image[1], "busybox-static", cwd=work)


def _unpack(work: Path) -> Path:
    files = work / "files"
    result = work / "result"
    files.mkdir()
    (result / "lib").mkdir(parents=True)
    unused = [f"--exclude=*/kernel/{each}" for each in _UNUSED]
    for package in work.glob("*.deb"):
        run(
            "bash",
            "-o",
            "pipefail",
            "-c",
            'dpkg-deb --fsys-tarfile "$0" | tar -x "$@"',
            package,
            *unused,
            cwd=files,
        )
    # Later releases keep in /usr what earlier ones have in /.
    for pattern, name in (
        ("boot/vmlinuz-*", "vmlinuz"),
        ("bin/busybox", "busybox"),
        ("lib/modules", "lib/modules"),
    ):
        next(files.glob(f"**/{pattern}")).rename(result / name)
    (release,) = os.listdir(result / "lib/modules")
    run(tool("depmod"), "--basedir", result, release)
    return result
