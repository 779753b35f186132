"""What a lab with real kubelets needs before it starts: root, programs, and the images that its nodes import."""

import hashlib
import io
import json
import os
import shutil
import tarfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from chaos.lab.errors import LabError
from chaos.lab.kubelet.config import BUSYBOX_IMAGE, CNI_PROGRAMS
from chaos.lab.kubernetes.programs import NODE_PROGRAMS, program

IMAGES: Final = "images"
"""The folder of the run directory whose archives every node imports at its first boot."""
_PACKAGES: Final = {
    "containerd": "containerd",
    "runc": "runc",
    "busybox": "busybox-static",
    str(CNI_PROGRAMS / "bridge"): "containernetworking-plugins",
}


def provide(run_dir: Path, archives: Iterable[Path], *, keepalived: bool = False) -> None:
    """Find or build the programs, and fill the folder IMAGES. Raises LabError."""
    if os.geteuid() != 0:
        raise LabError("real kubelets need root")
    packages = _PACKAGES | ({"keepalived": "keepalived"} if keepalived else {})
    if missing := [package for name, package in packages.items() if shutil.which(name) is None]:
        raise LabError(f"real kubelets need more programs: apt-get install {' '.join(missing)}")
    for name in NODE_PROGRAMS:
        program(name)
    images = run_dir / IMAGES
    images.mkdir()
    busybox = Path(str(shutil.which("busybox")))
    (images / "busybox.tar").write_bytes(static_image(BUSYBOX_IMAGE, busybox, "sleep", "inf"))
    for number, archive in enumerate(archives):
        if not archive.is_file():
            raise LabError(f"there is no image {archive}: `make image` builds vipring-image.tar")
        (images / f"{number}.tar").symlink_to(archive.absolute())


def static_image(name: str, executable: Path, *arguments: str) -> bytes:
    """The archive of an image that runs one statically linked program. A Pod may mount the machine's /usr into it."""
    layer = _tar({executable.name: executable.read_bytes()}, into_usr=("bin", "sbin", "lib", "lib64"))
    config = {
        "architecture": "arm64" if os.uname().machine == "aarch64" else "amd64",
        "os": "linux",
        "config": {"Entrypoint": [f"/{executable.name}", *arguments], "Env": ["PATH=/usr/sbin:/usr/bin"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    documents = {"config.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()}
    return _tar({"layer.tar": layer, **documents})


def _tar(files: Mapping[str, bytes], into_usr: Iterable[str] = ()) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            entry.mode = 0o755
            archive.addfile(entry, io.BytesIO(data))
        for name in into_usr:
            entry = tarfile.TarInfo(name)
            entry.type = tarfile.SYMTYPE
            entry.linkname = f"usr/{name}"
            archive.addfile(entry)
    return out.getvalue()
