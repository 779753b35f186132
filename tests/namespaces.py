"""The one place where tests make Linux namespaces, as root or in a user namespace.

No namespace here has a name or a mount. Each ends with the processes in it, so nothing stays after a SIGKILL either.
A network namespace keeps none of the host's settings. A whole cluster gets its namespaces from `chaos.lab`.
"""

import contextlib
import os
import shutil
import subprocess

from chaos.lab import kernel, sysctls

TOOLS = {"unshare": "util-linux", "nsenter": "util-linux", "setpriv": "util-linux"}
"""The programs that this module runs, with their packages."""
ROOT = os.geteuid() == 0
_UNSHARE = shutil.which("unshare") or "unshare"
"""The whole path, for commands that get another PATH."""


def in_user_namespace(*options: str) -> list[str]:
    """A command's prefix: it runs as root of a new user namespace, with these further options of unshare(1)."""
    return [_UNSHARE, "--user", "--map-root-user", *options]


def as_root(*options: str) -> list[str]:
    """Like `in_user_namespace`, but the real root gets no user namespace, and so keeps its rights."""
    return [_UNSHARE, *options] if ROOT else in_user_namespace(*options)


def with_uptime_offset(seconds: int) -> list[str]:
    """A command's prefix, for use inside a `Namespace`: its uptime is the host's plus `seconds`."""
    return [_UNSHARE, "--time", f"--boottime={seconds}", "--fork"]


ISOLATED = (
    *("setpriv", "--pdeathsig", "KILL"),
    *as_root("--net", "--pid", "--fork", "--kill-child", "--mount-proc"),
    *("/bin/sh", "-c", f'{sysctls.RESET_SCRIPT}exec "$@"', "sh"),
)
"""A command's prefix: it is process 1 in an empty network.

All its processes end with it, or with the thread that started it.
"""


class Namespace:
    """A network namespace; it lasts as long as the process that holds it, which ends with this one."""

    def __init__(self, within: Namespace | None, stack: contextlib.ExitStack) -> None:
        prefix = [*within.enter, _UNSHARE, "--net"] if within else as_root("--net")
        command = [*prefix, "sh", "-c", f"{sysctls.RESET_SCRIPT}echo && exec cat"]
        self.holder = stack.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        )
        stack.callback(self.holder.kill)
        # The shell starts only when the namespace is there, and its user is mapped.
        assert self.holder.stdout.readline(), "no network namespace; it takes root or user namespaces"

    @property
    def path(self) -> str:
        """The file that stands for it."""
        return f"/proc/{self.holder.pid}/ns/net"

    @property
    def enter(self) -> list[str]:
        """What to put before a command that shall run here."""
        user = [] if ROOT else ["-U", "--preserve-credentials"]
        return ["nsenter", "-t", str(self.holder.pid), *user, "-n"]

    def run(self, *command: str, text: str = "") -> None:
        """Run a command to its end."""
        done = subprocess.run([*self.enter, *command], input=text.encode(), capture_output=True, check=False)
        assert not done.returncode, f"{' '.join(command)}: {(done.stdout + done.stderr).decode()}"

    def pings(self, address: str) -> bool:
        """Whether one echo request is answered."""
        command = [*self.enter, "ping", "-c", "1", "-w", "1", address]
        return not subprocess.run(command, capture_output=True, check=False).returncode


def entered(path: str) -> contextlib.AbstractContextManager[None]:
    """Be in the network namespace that a file stands for. Sockets and processes that are made there stay there."""
    return kernel.inside(path)


def current_network() -> str:
    """A file that stands for the network namespace that this process is in now, until the process ends."""
    return f"/proc/{os.getpid()}/fd/{os.open('/proc/self/ns/net', os.O_RDONLY)}"


def new_network() -> str:
    """The file of a new network namespace, which ends with this process. For a program that runs `ISOLATED`."""
    with entered("/proc/self/ns/net"):
        kernel.unshare(kernel.CLONE_NEWNET)
        sysctls.reset()
        return current_network()


def own_mounts() -> None:
    """Keep this process's later mounts from the machine. Raises PermissionError without the right to mount."""
    kernel.unshare(kernel.CLONE_NEWNS)
    kernel.make_private()


def fork_init() -> int:
    """`os.fork`, with the child as process 1 of a new pid namespace. The child goes on with `isolate`."""
    kernel.unshare(kernel.CLONE_NEWPID)
    if pid := os.fork():
        kernel.enter("/proc/self/ns/pid", kernel.CLONE_NEWPID)
    return pid


def isolate() -> None:
    """Give a child of `fork_init` an empty network and its own /proc, as `ISOLATED` does. Mounts must be private."""
    kernel.unshare(kernel.CLONE_NEWNET | kernel.CLONE_NEWNS)
    kernel.mount("proc", "/proc", "proc")
    sysctls.reset()
