"""Containers that run from the root file system of an image.

Controller and speakers do so with `make demo IMAGE=FILE`.
"""

import re
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from chaos.lab.lab import Lab
from tests.lab.support.services import SETTINGS, log, shell_pod
from tests.unit.chaos.lab.archives import archived

pytestmark = pytest.mark.slow(seconds=5)

IMAGE = "example/tiny:1"
SAYS = """
read found < /marker && echo "marker: $found"
[ -e /usr ] || echo "nothing of the host"
(echo x > /new) 2>/dev/null || echo "read-only"
read found < /var/run/secrets/kubernetes.io/serviceaccount/namespace; echo "account of $found"
read found < /data/deep/key && echo "volume: $found"
read found < /etc/hosts && echo "hosts"
while read key value rest; do [ "$key" != Uid: ] || echo "uid $value"; done < /proc/self/status
echo "path $PATH"
echo done
"""


def tiny_image(directory: Path) -> Path:
    """An image of a shell, the libraries that it needs, and a file."""
    shell = shutil.which("dash") or shutil.which("bash")
    assert shell is not None
    tree = directory / "tree"
    linked = subprocess.run(["ldd", shell], capture_output=True, text=True, check=True).stdout
    for file in re.findall(r"(/\S+) \(0x", linked):
        (tree / file.lstrip("/")).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, tree / file.lstrip("/"))
    (tree / "bin").mkdir()
    shutil.copy(shell, tree / "bin/sh")
    (tree / "var").mkdir()
    (tree / "var/run").symlink_to("/run")
    (tree / "marker").write_text("from the image\n")
    with tarfile.open(directory / "layer.tar", "w") as layer:
        layer.add(tree, ".")
    config = {"Entrypoint": ["sh", "-c"], "Env": ["PATH=/bin"]}
    return archived(directory / "image.tar", (directory / "layer.tar").read_bytes(), config=config)


@pytest.fixture(scope="module")
async def lab(tmp_path_factory):
    image = tiny_image(tmp_path_factory.mktemp("image"))
    async with Lab(1, settings=SETTINGS, archives={IMAGE: image}) as running:
        yield running


async def test_a_container_has_its_images_files_and_the_pods_volumes(lab):
    await lab.apply(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m"}, "data": {"key": "value\n"}}
    )
    made = shell_pod(
        "tiny",
        SAYS,
        restartPolicy="Never",
        volumes=[{"name": "v", "configMap": {"name": "m"}}],
        volumeMounts=[{"name": "v", "mountPath": "/data/deep"}],
        securityContext={
            "readOnlyRootFilesystem": True,
            "runAsUser": 65534,
            "capabilities": {"drop": ["ALL"]},
        },
    )
    (container,) = made["spec"]["containers"]
    container["image"] = IMAGE
    container["args"] = [container.pop("command")[-1]]
    await lab.apply(made)
    assert (await log(lab, "tiny")).splitlines() == [
        "marker: from the image",
        "nothing of the host",
        "read-only",
        "account of default",
        "volume: value",
        "hosts",
        "uid 65534",
        "path /bin",
        "done",
    ]
