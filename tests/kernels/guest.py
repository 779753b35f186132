"""A QEMU guest without KVM and without a network device.

It sees this machine's files, and keeps its changes in memory.
"""

import compileall
import contextlib
import json
import lzma
import os
import platform
import select
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

from chaos.lab.kubernetes.programs import program
from chaos.lab.pods.images import compile_packages
from tests.kernels.packages import run, tool, unpacked
from tests.lab.support.relay.relay_hosts import TEE

ROOT = Path(__file__).parents[2]

_INIT = """#!/busybox sh
set -e
/busybox mkdir -p /bin /machine /changes /new
/busybox --install -s /bin
for module in /modules/*; do insmod $module; done
mount -t 9p -o ro,trans=virtio,version=9p2000.L,cache=loose,msize=512000 machine /machine
mount -t tmpfs changes /changes
mkdir /changes/upper /changes/work
mount -t overlay -o lowerdir=/machine,upperdir=/changes/upper,workdir=/changes/work root /new
mkdir -p /new/usr/lib/modules /new/etc/modprobe.d
mount -o bind /machine{modules} /new/usr/lib/modules
mount -t tmpfs settings /new/etc/modprobe.d
mount -t proc proc /new/proc
mount -t sysfs sys /new/sys
mount -t devtmpfs dev /new/dev
mount -t tmpfs run /new/run
ln -s /proc/self/fd /new/dev/fd
ln -s fd/0 /new/dev/stdin
export PATH=/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8
exec /busybox switch_root /new /usr/bin/env -C {root} {python} -u -m tests.kernels.agent
"""
_ROOT_MODULES = ("virtio_pci", "9pnet_virtio", "9p", "overlay")
_QEMU = (
    *("-nodefaults", "-no-user-config", "-display", "none", "-nic", "none", "-no-reboot", "-m", "2048"),
    *("-accel", "tcg", "-device", "virtio-rng-pci"),
    # The guest's clock counts instructions, so that timeouts hold however slow and busy this machine is.
    *("-icount", "shift=0"),
    *("-virtfs", "local,path=/,mount_tag=machine,security_model=none,readonly=on,multidevs=remap"),
)
_OPTIONS = "console=ttyS0 quiet panic=-1 norandmaps mitigations=off init_on_alloc=0 cryptomgr.notests"
"""With norandmaps, QEMU translates a program once, and not for each process."""
_AS_ON_UBUNTU = " sysctl.net.ipv4.conf.all.rp_filter=2 sysctl.net.ipv4.conf.default.rp_filter=2"
"""Each new network namespace inherits these."""
_WAKE_S = 10
"""QEMU can leave an idle guest asleep for good, with its timers.

A space on the serial port wakes it, and JSON ignores that.
"""
WITHOUT_DUP = "-nodup"
"""After a kernel's version, it names a guest whose nft_dup cannot load."""


class Guest:
    def __init__(self, qemu: subprocess.Popen[str], console: Path) -> None:
        self._qemu = qemu
        self._console = console
        self._waiting = False
        self.release = self._answer()

    def run(self, module: ModuleType, name: str) -> None:
        """Run one of the module's CASES in namespaces of its own, and fail with its output."""
        assert not self._waiting, "the guest is still busy with an earlier case"
        # The guest has neither this environment nor a network, so the module's PROGRAMS are found or built here.
        folders = [str(program(each).parent) for each in getattr(module, "PROGRAMS", ())]
        print(json.dumps([module.__name__, name, folders]), file=self._qemu.stdin, flush=True)
        status, output = self._answer()
        print(output)
        assert status == 0, f"{name} failed on Linux {self.release}:\n{output}"

    def _answer(self):
        self._waiting = True
        while not select.select([self._qemu.stdout], [], [], _WAKE_S)[0]:
            print(end=" ", file=self._qemu.stdin, flush=True)
        line = self._qemu.stdout.readline()
        self._waiting = False
        assert line, f"the guest has stopped:\n{self._console.read_text(errors='replace')[-5000:]}"
        return json.loads(line)


@contextlib.contextmanager
def booted(kind: str) -> Iterator[Guest]:
    version = kind.removesuffix(WITHOUT_DUP)
    # The kernel passes an option that it does not know to process 1, as a variable.
    more = f" module_blacklist=nft_dup_ipv4,nft_dup_ipv6 {TEE}=kernel" if kind != version else ""
    assert platform.machine() == "x86_64", "the guests run this machine's programs, so it must be an amd64"
    emulator = tool("qemu-system-x86_64")
    kernel = unpacked(version)
    # A guest would compile the source far more slowly, and at each boot.
    compile_packages()
    for folder in ("lab", "kernels"):
        compileall.compile_dir(ROOT / "tests" / folder, quiet=2)
    with tempfile.TemporaryDirectory(prefix="vipring-guest-") as name:
        console = Path(name, "console")
        command = [
            *("setpriv", "--pdeathsig", "KILL", emulator, *_QEMU),
            *("-kernel", kernel / "vmlinuz", "-initrd", _initramfs(kernel, Path(name))),
            *("-append", _OPTIONS + _AS_ON_UBUNTU + more),
            *("-chardev", f"file,id=console,path={console},append=on", "-serial", "chardev:console"),
            *("-serial", "stdio"),
        ]
        with (
            console.open("a") as errors,
            subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True
            ) as qemu,
        ):
            try:
                guest = Guest(qemu, console)
                assert guest.release.startswith(f"{version}.")
                yield guest
            finally:
                qemu.kill()


def _initramfs(kernel: Path, work: Path) -> Path:
    files = work / "files"
    (files / "modules").mkdir(parents=True)
    (release,) = os.listdir(kernel / "lib/modules")
    steps = run(
        tool("modprobe"),
        "-C",
        os.devnull,
        "-d",
        kernel,
        "-S",
        release,
        "--show-depends",
        "-a",
        *_ROOT_MODULES,
    )
    needed = dict.fromkeys(
        line.removeprefix("insmod ").strip() for line in steps.splitlines() if line.startswith("insmod ")
    )
    for number, path in enumerate(needed):
        content = Path(path).read_bytes()
        (files / f"modules/{number:02}.ko").write_bytes(
            lzma.decompress(content) if path.endswith(".xz") else content
        )
    shutil.copy(kernel / "busybox", files)
    paths = {"modules": (kernel / "lib/modules").resolve(), "root": ROOT, "python": sys.executable}
    (files / "init").write_text(
        _INIT.format_map({key: shlex.quote(str(path)) for key, path in paths.items()})
    )
    (files / "init").chmod(0o755)
    run("sh", "-c", "find . | ./busybox cpio -o -H newc > ../initramfs", cwd=files)
    return work / "initramfs"
