"""What `tools/image_root.py` makes of a small base. The Dockerfile and `make image` both run it as a program."""

import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from tools import image_root

LIBRARY = "usr/lib/x86_64-linux-gnu/libnftables.so.1"
OTHER_FILES = (
    "etc/debian_version",
    "etc/os-release",
    "etc/protocols",
    "etc/services",
    "usr/lib/ssl/cert.pem",
    "usr/lib/ssl/openssl.cnf",
    "usr/lib/x86_64-linux-gnu/libgcc_s.so.1",
    f"{sysconfig.get_path('stdlib')[1:]}/os.py",
)
WAY_OUT = "use Debian 12's package libnftables1 (docs/internals/releasing.md#a-newer-base)"


def touch(root: Path, *names: str) -> None:
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).touch()


def install(base: Path, package: str, version: str, *names: str) -> None:
    """Add a package of empty files to the base, and to dpkg's database."""
    listing = f"var/lib/dpkg/info/{package}:amd64.list"
    touch(base, *names, listing, f"usr/share/doc/{package}/copyright")
    (base / listing).write_text("".join(f"/{name}\n" for name in names))
    with (base / "var/lib/dpkg/status").open("a") as status:
        status.write(f"Package: {package}\nVersion: {version}\n\n")


def build(work: Path) -> subprocess.CompletedProcess[str]:
    install(work / "base", "base-files", "12.4", *OTHER_FILES)
    touch(work / "venv", "bin/python", "bin/vipring")
    command = [sys.executable, image_root.__file__, "--base=base", "--debs=debs", "--venv=venv", "image"]
    return subprocess.run(command, cwd=work, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("version", ["0.9.8-3.1+deb11u2", "1.0.6-2+deb12u2", "1.0.10-1", "1:1.1.1-1"])
def test_a_libnftables_before_1_1_2_gets_into_the_image(tmp_path, version):
    install(tmp_path / "base", "libnftables1", version, LIBRARY)
    done = build(tmp_path)
    assert (done.returncode, done.stderr) == (0, "")
    assert (tmp_path / "image" / LIBRARY).is_file()


@pytest.mark.parametrize(
    ("version", "shown"),
    [
        ("1.0.6.1-1", "1.0.6.1"),
        ("1.1.2-1", "1.1.2"),
        ("1.1.3-1~bpo12+1", "1.1.3"),
        ("1.1.10-1", "1.1.10"),
        ("1:1.2-1", "1.2"),
    ],
)
def test_a_libnftables_that_crashes_older_nft_is_refused_with_the_way_out(tmp_path, version, shown):
    install(tmp_path / "base", "libnftables1", version, LIBRARY)
    done = build(tmp_path)
    assert done.returncode == 1
    assert done.stderr == (
        f"image: libnftables {shown} would crash the older nft of kube-proxy, Calico or a node; {WAY_OUT}\n"
    )
    assert not (tmp_path / "image").exists()


def test_a_libnftables_of_no_package_is_refused(tmp_path):
    touch(tmp_path / "base", "usr/local/lib/libnftables.so.1")
    done = build(tmp_path)
    assert done.returncode == 1
    assert (
        done.stderr
        == f"image: dpkg does not know the version of /usr/local/lib/libnftables.so.1; {WAY_OUT}\n"
    )
