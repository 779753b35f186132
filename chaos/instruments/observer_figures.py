"""Compute from the record of observer.py which MACs owned a VIP, and when.

From one request to the next, a VIP's owners are the MACs that answered that request. So the resolution is 50 ms.
The sender addresses repeat after 200 ms, so a later reply counts for a later request, and its own request counts
as unanswered.
"""

import itertools
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass

import msgspec

from chaos.errors import MeasurementError
from chaos.instruments.records import End, events


class ObserverStart(msgspec.Struct, frozen=True, tag="observer", array_like=True):
    """The first line of a record. It has the observer's settings, and simultaneous readings of both clocks."""

    interface: str
    interval_s: float
    rounds: int
    monotonic: float
    wall: float


class Question(msgspec.Struct, frozen=True, tag="q", array_like=True):
    """Request `number` for `vip` was sent at `at` (monotonic seconds)."""

    number: int
    vip: str
    at: float


class Answer(msgspec.Struct, frozen=True, tag="a", array_like=True):
    """The reply of `mac` to request `number` for `vip` arrived at `at`."""

    number: int
    vip: str
    mac: str
    at: float


class Gratuitous(msgspec.Struct, frozen=True, tag="g", array_like=True):
    """`mac` announced `vip` at `at` without being asked; `form` is `request` or `reply`."""

    vip: str
    mac: str
    form: str
    at: float


_LINE: msgspec.json.Decoder[ObserverStart | Question | Answer | Gratuitous | End] = msgspec.json.Decoder(
    ObserverStart | Question | Answer | Gratuitous | End
)


@dataclass(frozen=True, slots=True)
class ObserverRecord:
    """One observer's record. All times are monotonic seconds of the machine."""

    start: ObserverStart
    questions: tuple[Question, ...]
    answers: tuple[Answer, ...]
    gratuitous: tuple[Gratuitous, ...]
    end: float | None

    @property
    def vips(self) -> tuple[str, ...]:
        """The observed addresses, in the order of their first requests."""
        return tuple(dict.fromkeys(question.vip for question in self.questions))


@dataclass(frozen=True, slots=True)
class Interval:
    """From `start` to `end` (monotonic seconds) exactly the MAC addresses in `owners` answered."""

    start: float
    end: float
    owners: frozenset[str]


def parse(lines: Iterable[str], *, among: Collection[str] | None = None) -> ObserverRecord:
    """Read an observer's record; a last line that is still being written is left out.

    If `among` is given, only replies from those MACs are kept.

    Raises MeasurementError for an invalid line, or if the first line is missing.
    """
    start: ObserverStart | None = None
    questions: list[Question] = []
    answers: list[Answer] = []
    gratuitous: list[Gratuitous] = []
    end: float | None = None
    for event in events(lines, _LINE, "observer"):
        match event:
            case ObserverStart():
                start = event
            case Question():
                questions.append(event)
            case Answer():
                if among is None or event.mac in among:
                    answers.append(event)
            case Gratuitous():
                gratuitous.append(event)
            case End():
                end = event.at
    if start is None:
        raise MeasurementError("observer record: the first line is missing")
    return ObserverRecord(start, tuple(questions), tuple(answers), tuple(gratuitous), end)


def intervals(record: ObserverRecord, vip: str) -> tuple[Interval, ...]:
    """Return the owners of `vip` over time. Adjacent intervals with the same owners are merged.

    The last request of an unfinished record is left out, because its replies may still arrive.
    """
    answered: dict[int, set[str]] = {}
    for answer in record.answers:
        if answer.vip == vip:
            answered.setdefault(answer.number, set()).add(answer.mac)
    asked = [question for question in record.questions if question.vip == vip]
    ends = [question.at for question in asked[1:]] + ([record.end] if record.end is not None else [])
    found: list[Interval] = []
    for question, end in zip(asked, ends, strict=False):
        owners = frozenset(answered.get(question.number, ()))
        if found and found[-1].owners == owners:
            found[-1] = Interval(found[-1].start, end, owners)
        else:
            found.append(Interval(question.at, end, owners))
    return tuple(found)


def _union_s(
    record: ObserverRecord, since: float, until: float, wanted: Callable[[frozenset[str]], bool]
) -> float:
    """Return the total seconds between `since` and `until` in which any VIP's owners satisfied `wanted`."""
    spans = sorted(
        (max(interval.start, since), min(interval.end, until))
        for vip in record.vips
        for interval in intervals(record, vip)
        if wanted(interval.owners) and interval.end > since and interval.start < until
    )
    total = 0.0
    reached = since
    for start, end in spans:
        total += max(0.0, end - max(start, reached))
        reached = max(reached, end)
    return total


def two_owners_s(record: ObserverRecord, *, since: float, until: float) -> float:
    """Return the total seconds between `since` and `until` in which at least one VIP had several owners."""
    return _union_s(record, since, until, lambda owners: len(owners) >= 2)


def no_owner_s(record: ObserverRecord, *, since: float, until: float) -> float:
    """Return the total seconds between `since` and `until` in which at least one VIP had no owner."""
    return _union_s(record, since, until, lambda owners: not owners)


def longest_pause_s(record: ObserverRecord, *, since: float, until: float) -> float:
    """Return the seconds of the longest gap between two requests, among the gaps that overlap the period."""
    asked = [question.at for question in record.questions] + ([record.end] if record.end is not None else [])
    return max(
        (after - before for before, after in itertools.pairwise(asked) if after > since and before < until),
        default=0.0,
    )


def longest_silence_s(
    record: ObserverRecord, *, since: float, until: float, vips: Iterable[str] | None = None
) -> float:
    """Return the longest continuous time between `since` and `until` in which one VIP had no owner.

    Only `vips` count, or all observed addresses by default.
    """
    return max(
        (
            min(interval.end, until) - max(interval.start, since)
            for vip in (record.vips if vips is None else vips)
            for interval in intervals(record, vip)
            if not interval.owners and interval.end > since and interval.start < until
        ),
        default=0.0,
    )


def owner_at(record: ObserverRecord, vip: str, at: float) -> frozenset[str]:
    """The MAC addresses that answered for `vip` at that time; empty when nobody did or nobody asked."""
    for interval in intervals(record, vip):
        if interval.start <= at < interval.end:
            return interval.owners
    return frozenset()


def alone_since(record: ObserverRecord, vip: str, mac: str) -> float | None:
    """Return since when `mac` has been the only owner of `vip`, or None if it is not at the record's end."""
    seen = intervals(record, vip)
    return seen[-1].start if seen and seen[-1].owners == {mac} else None


def first_announcement(record: ObserverRecord, vip: str, mac: str, *, since: float) -> float | None:
    """Return the time of the first announcement of `vip` by `mac` at or after `since`, or None."""
    return min(
        (
            frame.at
            for frame in record.gratuitous
            if (frame.vip, frame.mac) == (vip, mac) and frame.at >= since
        ),
        default=None,
    )


def last_word(record: ObserverRecord, vip: str, mac: str, *, since: float) -> float | None:
    """Return when `mac` first announced `vip` after both `since` and all other MACs' announcements, or None."""
    others = [frame.at for frame in record.gratuitous if frame.vip == vip and frame.mac != mac]
    return first_announcement(record, vip, mac, since=max([since, *others]))


def settled(record: ObserverRecord, *, since: float) -> dict[str, str]:
    """Map each VIP that has had a single, unchanged owner since `since` to that owner's MAC."""
    found: dict[str, str] = {}
    for vip in record.vips:
        seen = intervals(record, vip)
        if seen and seen[-1].start <= since and len(seen[-1].owners) == 1:
            (found[vip],) = seen[-1].owners
    return found
