"""Gives a node its own disk, boot and uptime, and keeps its programs from changing the machine.

All of it happens in the lab's mount namespaces. Every function raises OSError.
"""

import uuid
from pathlib import Path
from typing import Final

from chaos.lab import kernel
from chaos.lab.node.uptime import set_uptime

_MS_SHARED: Final = 1 << 20
_TREE: Final = kernel.MS_BIND | kernel.MS_REC
_KUBELETS_SYSCTLS: Final = {
    "vm/overcommit_memory": "1",
    "vm/panic_on_oom": "0",
    "kernel/panic": "10",
    "kernel/panic_on_oops": "1",
    "kernel/keys/root_maxkeys": "1000000",
    "kernel/keys/root_maxbytes": "25000000",
}
"""The kubelet exits if these differ and it cannot write them. So plain files show them to this node alone."""


def keep_images_in_memory(disk: Path) -> None:
    """The engine calls this in its own mount namespace, so the images outlive a loss of power.

    Unpacking three nodes' images on a real disk, and deleting them, takes longer than all else in a lab's start and
    end.
    """
    images = disk / "lib" / "containerd"
    images.mkdir(parents=True)
    kernel.mount("tmpfs", str(images), "tmpfs", data="mode=0711")


def isolate(disk: Path) -> None:
    """`disk` outlives a loss of power, and /run does not. The uptime starts at zero."""
    kernel.mount("tmpfs", "/run", "tmpfs", data="mode=0755")
    for name in ("lib", "log"):
        (disk / name).mkdir(parents=True, exist_ok=True)
        kernel.mount(str(disk / name), f"/var/{name}", flags=_TREE)
    kernel.mount("/dev/null", "/dev/kmsg", flags=kernel.MS_BIND)
    _protect_sysctls()
    _protect_sysfs()
    # Containers see the volumes that the kubelet mounts. The mounts are private already, so none reaches the machine.
    kernel.mount("none", "/", flags=kernel.MS_REC | _MS_SHARED)
    set_uptime(fresh=True)


def _protect_sysctls() -> None:
    kernel.mount("/proc/sys", "/proc/sys", flags=kernel.MS_BIND)
    kernel.mount("/proc/sys/net", "/proc/sys/net", flags=kernel.MS_BIND)
    for name, value in (_KUBELETS_SYSCTLS | {"kernel/random/boot_id": str(uuid.uuid4())}).items():
        shown = Path("/run", Path(name).name)
        shown.write_text(f"{value}\n", encoding="ascii")
        kernel.mount(str(shown), f"/proc/sys/{name}", flags=kernel.MS_BIND)
    kernel.make_read_only("/proc/sys")
    kernel.make_writable("/proc/sys/net")


def _protect_sysfs() -> None:
    """A new sysfs shows this node's interfaces. The kubelet reads the machine's cgroups below it."""
    Path("/run/cgroup").mkdir()
    kernel.mount("/sys/fs/cgroup", "/run/cgroup", flags=_TREE)
    kernel.detach("/sys")
    kernel.mount("sysfs", "/sys", "sysfs")
    kernel.mount("/run/cgroup", "/sys/fs/cgroup", flags=_TREE)
    kernel.detach("/run/cgroup")
    kernel.make_read_only("/sys")
