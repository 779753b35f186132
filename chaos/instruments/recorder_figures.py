"""Compute from the record of recorder.py which nodes announced each VIP, when, and in which order."""

from collections import Counter, deque
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Final

import msgspec

from chaos.instruments.records import events


class RecorderStart(msgspec.Struct, frozen=True, tag="recorder", array_like=True):
    """The first line of a record. It names the interface, and has simultaneous readings of both clocks."""

    interface: str
    monotonic: float
    wall: float


ASKED_S: Final = 0.05
"""A first announcement is due this long after the last probe: the speaker's wait of 30 ms, plus a margin."""


class Frame(msgspec.Struct, frozen=True, tag="f", array_like=True):
    """An ARP or NDP frame from `mac` to `to`, at `at` (monotonic seconds). recorder.py lists the kinds."""

    kind: str
    mac: str
    to: str
    sender: str
    target: str
    at: float


class End(msgspec.Struct, frozen=True, tag="end", array_like=True):
    """The last line of a complete record. `lost` counts the frames that the recorder's sockets dropped."""

    at: float
    lost: int = 0


_LINE: msgspec.json.Decoder[RecorderStart | Frame | End] = msgspec.json.Decoder(RecorderStart | Frame | End)


@dataclass(frozen=True, slots=True)
class FrameRecord:
    """The frames in the order in which they passed the switch. `lost` counts those that were not captured."""

    frames: tuple[Frame, ...] = ()
    lost: int = 0

    def after(self, at: float) -> FrameRecord:
        """Return the record of the frames at or after `at` (monotonic seconds)."""
        return replace(self, frames=tuple(frame for frame in self.frames if frame.at >= at))


def parse(lines: Iterable[str]) -> FrameRecord:
    """Read a recorder's record; a last line that is still being written is left out.

    Raises MeasurementError for an invalid line.
    """
    found = list(events(lines, _LINE, "packet"))
    return FrameRecord(
        tuple(one for one in found if isinstance(one, Frame)),
        lost=sum(one.lost for one in found if isinstance(one, End)),
    )


def announcers(record: FrameRecord, vip: str, *, since: float, until: float = float("inf")) -> frozenset[str]:
    """The MAC addresses that announced `vip` between two times."""
    return frozenset(
        frame.mac
        for frame in record.frames
        if frame.kind == "announcement" and frame.sender == vip and since <= frame.at <= until
    )


def back_s(record: FrameRecord, owners: Mapping[str, str], *, since: float) -> float | None:
    """Return the seconds from `since` until all VIPs in `owners` were announced again, or None if one was not.

    `owners` maps each VIP to its owner's MAC at `since`. That owner's announcements count only after it has
    probed for the VIP again. Earlier ones may be repeats from before the fault.
    """
    first: dict[str, float] = {}
    asked: set[str] = set()
    for frame in record.frames:
        if frame.at < since:
            continue
        if frame.kind == "probe" and frame.mac == owners.get(frame.target):
            asked.add(frame.target)
        elif frame.kind == "announcement" and (
            frame.sender in asked or frame.mac != owners.get(frame.sender)
        ):
            first.setdefault(frame.sender, frame.at)
    if any(vip not in first for vip in owners):
        return None
    return max((first[vip] - since for vip in owners), default=0.0)


def moved(
    record: FrameRecord, owners: Mapping[str, str], *, since: float, until: float = float("inf")
) -> tuple[str, ...]:
    """The VIPs that a MAC address other than their owner's announced between two times."""
    return tuple(
        vip for vip, mac in owners.items() if announcers(record, vip, since=since, until=until) - {mac}
    )


def misplaced(
    record: FrameRecord, right: Mapping[str, str], before: Mapping[str, str], *, until: float
) -> tuple[str, ...]:
    """Return the VIPs whose last announcement up to `until` did not come from their MAC in `right`.

    For a VIP without any announcement, its MAC in `before` counts.
    """
    last = dict(before)
    for frame in record.frames:
        if frame.kind == "announcement" and frame.at <= until:
            last[frame.sender] = frame.mac
    return tuple(vip for vip, mac in right.items() if last.get(vip) != mac)


def strays(
    record: FrameRecord, owners: Mapping[str, str], *, since: float, stalls: Iterable[float] = ()
) -> int:
    """Count the frames in which a former owner still claimed a VIP after another node had announced it.

    `owners` has the former owners' MACs. Their frames stop counting once they have probed for the VIP again, or
    were offered it. `stalls` has the start times of stalls, each of which voids earlier probes and offers.
    """
    count = 0
    taken: set[str] = set()
    settled: set[str] = set()
    later = deque(sorted(stalls))
    for frame in record.frames:
        while later and later[0] <= frame.at:
            later.popleft()
            settled.clear()
        vip = frame.target if frame.kind == "probe" else frame.sender
        if frame.at < since or vip not in owners:
            continue
        mine = frame.mac == owners[vip]
        if not mine and frame.kind == "announcement":
            taken.add(vip)
        elif vip in taken and (
            frame.kind == "probe" if mine else (frame.kind, frame.to) == ("offer", owners[vip])
        ):
            settled.add(vip)
        elif mine and vip in settled:
            if frame.kind == "announcement":
                taken.discard(vip)
        elif mine and vip in taken:
            count += 1
    return count


def out_of_turn(
    record: FrameRecord, vips: Collection[str], *, since: float, until: float = float("inf"), batch: int = 0
) -> int:
    """Count the repeated announcements that a node sent while its first announcement of another VIP was due.

    Only announcements of `vips` between `since` and `until` count. A first one is due `ASKED_S` after the node's
    last probe for that VIP, or after the last reply or offer that it got. The first announcement after a new probe is
    no repeat, because a node that has stalled claims its addresses again.

    A node takes up to `batch` frames from its queue, and then sends them. If it loses the CPU in between, they leave
    after further announcements have become due. So that many repeats may pass a due announcement without counting.
    """
    said: list[Frame] = []
    asked: dict[tuple[str, str], float] = {}
    due: dict[str, dict[str, float]] = {}
    for frame in record.frames:
        if frame.kind == "probe":
            asked[frame.mac, frame.target] = frame.at
        elif frame.kind in ("reply", "offer"):
            asked[frame.to, frame.sender] = frame.at
        elif frame.kind == "announcement" and frame.sender in vips and since <= frame.at <= until:
            at = asked.pop((frame.mac, frame.sender), None)
            due.setdefault(frame.mac, {})
            if frame.sender not in due[frame.mac]:
                due[frame.mac][frame.sender] = float("-inf") if at is None else at + ASKED_S
            elif at is not None:
                continue
            said.append(frame)
    count = 0
    passed: Counter[tuple[str, str]] = Counter()
    for frame in said:
        waiting = due[frame.mac]
        was_due = waiting.pop(frame.sender, None)
        if was_due is None:
            overdue = [(frame.mac, vip) for vip, at in waiting.items() if at <= frame.at]
            passed.update(overdue)
            count += any(passed[each] > batch for each in overdue)
    return count


def most_in_a_second(record: FrameRecord, vips: Collection[str], *, since: float) -> int:
    """Return the highest number of unsolicited frames that one MAC sent in any second since `since`.

    These are announcements of `vips`, and requests with one of them as the sender address.
    """
    most = 0
    recent: dict[str, deque[float]] = {}
    for frame in record.frames:
        if frame.kind in ("announcement", "request") and frame.sender in vips and frame.at >= since:
            times = recent.setdefault(frame.mac, deque())
            times.append(frame.at)
            while times[0] <= frame.at - 1.0:
                times.popleft()
            most = max(most, len(times))
    return most
