"""Measures the spared node's speaker and controller after each round, and judges their growth."""

import contextlib
import math
import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median, mode
from typing import Final, NamedTuple, Never

import anyio
import msgspec

from chaos.soak import processes, rules
from chaos.soak.objects import SPARED, SYSTEM
from chaos.soak.site import Site
from chaos.stage import read_page

MOST_GROWTH_KB: Final = 1000
_WINDOW: Final = 5
"""So many samples are compared at most, from each end of the second half."""
_READING_S: Final = 1.0
_JOURNAL_LOGS: Final = ("claims", "local", "sightings", "members")


class Usage(msgspec.Struct, frozen=True):
    """What a program holds, with its child processes. Memory is that of `LowestMemory`, in 1,000 bytes."""

    pid: int
    memory_kb: int
    descriptors: int
    journal_kb: int = 0
    rules: int = 0
    standby: bool = False
    """Whether it is a controller that does not hold the Lease, and so watches less."""


class Sample(msgspec.Struct, frozen=True):
    """The spared programs by name, `at` seconds into the run."""

    at: float
    programs: dict[str, Usage]
    routed: bool = False


class Growth(NamedTuple):
    """One quantity of a program at the beginning and at the end of the second half."""

    program: str
    quantity: str
    before: int
    after: int
    excessive: bool


class LowestMemory:
    """Follows the lowest anonymous memory of each process between two samples.

    A busy speaker's memory rises by about 1 MB between two trims of its heap. So a single reading depends more on its
    moment than on any growth.
    """

    def __init__(self) -> None:
        self._bytes: dict[int, float] = {}

    async def follow(self) -> Never:
        """Keep reading the memory of the processes that `take` was asked for."""
        while True:
            await anyio.sleep(_READING_S)
            self.read()

    def read(self) -> None:
        """Read the memory of these processes once."""
        for pid, lowest in self._bytes.items():
            # The next sample reports a process that has ended.
            with contextlib.suppress(OSError):
                self._bytes[pid] = min(lowest, _anonymous_bytes(pid))

    def take(self, pid: int) -> int:
        """The lowest reading since the last call, in bytes. Raises OSError if the process has ended."""
        lowest = min(_anonymous_bytes(pid), self._bytes.get(pid, math.inf))
        self._bytes[pid] = math.inf
        return int(lowest)


def _anonymous_bytes(pid: int) -> int:
    found = re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text(encoding="utf-8"))
    if found is None:
        raise ProcessLookupError(f"the process {pid} has ended")
    return int(found[1]) * 1024


class _JournalPart(msgspec.Struct):
    first: int
    more: bool
    entries: list[msgspec.Raw]


async def _journal_bytes(site: Site) -> int:
    pod = (await site.stage.speaker_pods())[SPARED]
    size = 0
    for log in _JOURNAL_LOGS:
        start = 0
        more = True
        while more:
            wanted = dict.fromkeys(_JOURNAL_LOGS, "off") | {log: str(start)}
            body = await read_page(site.lab, pod, "journal", **wanted)
            page = msgspec.json.decode(body, type=dict[str, msgspec.Raw])
            part = msgspec.json.decode(page[log], type=_JournalPart)
            size += sum(len(entry) + 1 for entry in part.entries)
            start = part.first + len(part.entries)
            more = part.more
    return size


async def _controller_stands_by(site: Site) -> bool:
    lease = await site.request("GET", f"/apis/coordination.k8s.io/v1/{SYSTEM}/leases/vipring-controller")
    leader = lease["spec"].get("holderIdentity", "").partition("_")[0]
    pods = await site.items(f"/api/v1/{SYSTEM}/pods")
    return not any(pod["metadata"]["name"] == leader and pod["spec"]["nodeName"] == SPARED for pod in pods)


def _usage(pids: Sequence[int], lowest: LowestMemory) -> Usage:
    memory = sum(map(lowest.take, pids))
    return Usage(pids[0], memory // 1000, sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in pids))


async def sample(site: Site, at: float, lowest: LowestMemory) -> Sample:
    """Measure both programs. Raises LabError, ClusterError or OSError if one does not run."""
    children = [
        pid for role, pid in processes.on_node(site.lab, SPARED).items() if role in processes.CHILDREN
    ]
    speaker = msgspec.structs.replace(
        _usage([processes.find(site.lab, SPARED, "speaker"), *children], lowest),
        journal_kb=await _journal_bytes(site) // 1000,
        rules=(await rules.read(site, SPARED)).rules,
    )
    controller = msgspec.structs.replace(
        _usage([processes.find(site.lab, SPARED, "controller")], lowest),
        standby=await _controller_stands_by(site),
    )
    return Sample(at, {"speaker": speaker, "controller": controller}, site.routed)


def restarted(before: Sample, after: Sample) -> list[str]:
    """A sentence for each program that has another process now."""
    return [
        f"growth: the {name} on {SPARED} was restarted"
        for name, usage in after.programs.items()
        if usage.pid != before.programs[name].pid
    ]


def in_second_half(samples: Sequence[Sample]) -> Iterator[Growth]:
    """Compare both ends of the run's second half. It yields nothing if that has fewer than two samples.

    Memory counts by its median, without the journal. Descriptors and rules follow the work of the moment,
    so they have grown only if each of _WINDOW late samples is above each early one.
    A controller counts only in the role that it had most often, because a leader holds more than a standby.
    """
    # After slow first rounds, BGP may have arrived only in the second half.
    half = [each for each in samples if each.at >= samples[-1].at / 2 and each.routed == samples[-1].routed]
    for name in samples[0].programs if half else ():
        usages = [taken.programs[name] for taken in half]
        standby = mode(usage.standby for usage in usages)
        usages = [usage for usage in usages if usage.standby == standby]
        window = min(_WINDOW, len(usages) // 2)
        if not window:
            continue
        early = usages[:window]
        late = usages[-window:]
        before, after = (round(median(e.memory_kb - e.journal_kb for e in end)) for end in (early, late))
        yield Growth(name, "memory without journal, kB", before, after, after - before > MOST_GROWTH_KB)
        if late[-1].journal_kb:
            yield Growth(name, "journal, kB", early[0].journal_kb, late[-1].journal_kb, excessive=False)
        for quantity in ("descriptors", "rules"):
            before = max(getattr(each, quantity) for each in early)
            if after := min(getattr(each, quantity) for each in late):
                yield Growth(name, quantity, before, after, after > before and window == _WINDOW)
