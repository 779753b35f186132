"""The processes on the lab's nodes, as the machine sees them."""

import contextlib
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from chaos.lab.errors import LabError
from chaos.lab.lab import Lab

CHILDREN: Final = ("arp", "ndp", "relay", "bfd")
"""The roles of a speaker's child processes."""


class AbsentError(LabError):
    """A step's target does not exist at this moment, because of another step."""


class _Process(NamedTuple):
    parent: int
    network: int
    role: str


def _role(name: str, words: list[str]) -> str:
    if name.removeprefix("vipring-") in (*CHILDREN, "kube-proxy"):
        return name.removeprefix("vipring-")
    return words[4] if words[2:4] == ["-m", "vipring"] else ""


def _all_processes() -> dict[int, _Process]:
    found = {}
    for path in Path("/proc").glob("[0-9]*"):
        # A process may end at any moment, and a zombie has no namespace.
        with contextlib.suppress(OSError):
            name, _, rest = (path / "stat").read_text().partition("(")[2].rpartition(") ")
            role = _role(name, (path / "cmdline").read_text(errors="replace").split("\0"))
            found[int(path.name)] = _Process(int(rest.split()[1]), (path / "ns/net").stat().st_ino, role)
    return found


def on_node(lab: Lab, node: str) -> dict[str, int]:
    """The pid of each role that runs on a node: speaker, controller, reporter, kube-proxy and CHILDREN."""
    network = os.stat(lab.entrance(node)[1].removeprefix("--net=")).st_ino
    processes = _all_processes()

    def belongs(pid: int) -> bool:
        """A Pod may have a network of its own, but descends from a process in the node's."""
        return pid in processes and (processes[pid].network == network or belongs(processes[pid].parent))

    # A child has its parent's command line until it names itself.
    return {
        each.role: pid
        for pid, each in processes.items()
        if each.role and belongs(pid) and processes.get(each.parent, each).role != each.role
    }


def find(lab: Lab, node: str, role: str) -> int:
    """The pid of a role. Raises AbsentError if it does not run at this moment."""
    if (pid := on_node(lab, node).get(role)) is None:
        raise AbsentError(f"no {role} runs on {node}")
    return pid


@contextlib.contextmanager
def frozen(pid: int) -> Iterator[None]:
    """Stop a process, and let it continue afterwards unless it has been killed. Raises ProcessLookupError."""
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
