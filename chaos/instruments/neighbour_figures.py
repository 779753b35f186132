"""Compute from the record of neighbour.py how long the client had a wrong MAC for a VIP."""

import itertools
from collections.abc import Iterable
from dataclasses import dataclass

import msgspec

from chaos.instruments.observer_figures import Interval
from chaos.instruments.records import End, events


class NeighbourStart(msgspec.Struct, frozen=True, tag="neighbour", array_like=True):
    """The first line of a record. It names the entry, and has simultaneous readings of both clocks."""

    interface: str
    vip: str
    monotonic: float
    wall: float


class Entry(msgspec.Struct, frozen=True, tag="n", array_like=True):
    """The entry changed to `mac` at `at` (monotonic seconds). An empty `mac` means absent or unresolved."""

    mac: str
    at: float


class Deleted(msgspec.Struct, frozen=True, tag="d", array_like=True):
    """The entry was deleted between two times."""

    began: float
    at: float


_LINE: msgspec.json.Decoder[NeighbourStart | Entry | Deleted | End] = msgspec.json.Decoder(
    NeighbourStart | Entry | Deleted | End
)


@dataclass(frozen=True, slots=True)
class NeighbourRecord:
    """The successive values of the client's entry, and each deletion's start and end in monotonic seconds."""

    entries: tuple[Entry, ...]
    deleted: tuple[tuple[float, float], ...]


def parse(lines: Iterable[str]) -> NeighbourRecord:
    """Read a watcher's record; a last line that is still being written is left out.

    Raises MeasurementError for an invalid line.
    """
    entries: list[Entry] = []
    deleted: list[tuple[float, float]] = []
    for event in events(lines, _LINE, "neighbour"):
        if isinstance(event, Entry):
            entries.append(event)
        elif isinstance(event, Deleted):
            deleted.append((event.began, event.at))
    return NeighbourRecord(tuple(entries), tuple(deleted))


def forgotten_hz(record: NeighbourRecord, *, since: float, until: float) -> float:
    """Return the entry's deletions per second between `since` and `until`."""
    return sum(since <= at <= until for _, at in record.deleted) / (until - since)


def astray_s(record: NeighbourRecord, owned: Iterable[Interval], *, since: float, until: float) -> float:
    """Return the longest continuous time between `since` and `until` in which the entry was stale.

    It is stale while its MAC does not answer for the VIP and another MAC does. `owned` has the observer's
    intervals for that VIP.
    """
    seen = list(owned)
    longest = 0.0
    for entry, following in itertools.zip_longest(record.entries, record.entries[1:]):
        if not entry.mac:
            continue
        begins = max(entry.at, since)
        ends = min(following.at if following is not None else until, until)
        astray: float | None = None
        for interval in seen:
            start = max(interval.start, begins)
            end = min(interval.end, ends)
            if start >= end:
                continue
            if not interval.owners or entry.mac in interval.owners:
                astray = None
                continue
            astray = start if astray is None else astray
            longest = max(longest, end - astray)
    return longest


def right_s(record: NeighbourRecord, mac: str, *, since: float) -> float | None:
    """Return the seconds from `since` until the entry last had a MAC other than `mac`, or None if it still has.

    A missing entry does not count as wrong, because the client then resolves the address.
    """
    right = since
    for entry, following in itertools.zip_longest(record.entries, record.entries[1:]):
        if entry.mac in ("", mac):
            continue
        if following is None:
            return None
        right = max(right, following.at)
    return right - since
