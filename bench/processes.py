"""Reads the CPU time and the memory of processes from /proc. A MB has 10^6 bytes."""

import re
import time
from pathlib import Path

import msgspec


def stat_fields(pid: int) -> list[str]:
    """The fields of /proc/PID/stat after the command's name, beginning with the state."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def cpu_ns(pid: int) -> int:
    """The CPU time of the running threads, as the scheduler counts it."""
    return sum(int((task / "schedstat").read_text().split()[0]) for task in _tasks(pid))


def memory_mb(pid: int) -> dict[str, float]:
    """The sizes in smaps_rollup, such as `Pss`."""
    return {name: kib * 1024 / 1e6 for name, kib in _numbers(Path(f"/proc/{pid}/smaps_rollup")).items()}


def peak_mb(pid: int) -> float:
    """The highest resident size so far."""
    return _numbers(Path(f"/proc/{pid}/status"))["VmHWM"] * 1024 / 1e6


def _tasks(pid: int) -> list[Path]:
    return list(Path(f"/proc/{pid}/task").iterdir())


def _numbers(file: Path) -> dict[str, int]:
    return {
        name: int(value) for name, value in re.findall(r"^(\w+):\s+(\d+)", file.read_text(), re.MULTILINE)
    }


class Usage(msgspec.Struct, frozen=True):
    """A process's CPU use between two readings, and its memory at the second."""

    rss_mb: float
    pss_mb: float
    private_dirty_mb: float
    core: float
    """Share of a core."""
    wakeups_s: float
    """Voluntary context switches per second."""
    anon_mb: float = 0.0
    """Anonymous memory, with a proportional share of the pages that a fork shares (Pss_Anon)."""


class Reading(msgspec.Struct, frozen=True):
    """The counters of a process at one moment."""

    at: float
    cpu_s: float
    waits: int

    @classmethod
    def of(cls, pid: int) -> Reading:
        """Read them now."""
        waits = sum(_numbers(task / "status")["voluntary_ctxt_switches"] for task in _tasks(pid))
        return cls(time.monotonic(), cpu_ns(pid) / 1e9, waits)


def usage(pid: int, before: Reading, after: Reading) -> Usage:
    """The usage between two readings."""
    memory = memory_mb(pid)
    took = after.at - before.at
    rss, pss, dirty, anon = (round(memory[name], 2) for name in ("Rss", "Pss", "Private_Dirty", "Pss_Anon"))
    return Usage(
        rss, pss, dirty, (after.cpu_s - before.cpu_s) / took, (after.waits - before.waits) / took, anon
    )
