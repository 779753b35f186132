"""Compute a client's outage and its lost requests from the record of probe.py.

The outage is the longest gap between the arrivals of two consecutive answers that ends after the fault.
The probe's own interval is not subtracted, so a run without any disturbance reads one interval (4 ms at
250 a second) plus jitter, and the figure compares directly with one taken from a packet capture.
"""

import itertools
import math
from collections.abc import Iterable
from dataclasses import dataclass, replace

import msgspec

from chaos.errors import MeasurementError
from chaos.instruments.records import End, events


class ProbeStart(msgspec.Struct, frozen=True, tag="probe", array_like=True):
    """The first line of a record. It has the probe's settings, and simultaneous readings of both clocks."""

    mode: str
    target: str
    port: int
    interval_s: float
    monotonic: float
    wall: float
    sources: tuple[int, ...] = ()
    """The source ports, which are used in turn. Each is a separate flow."""


class Sent(msgspec.Struct, frozen=True, tag="sent", array_like=True):
    """Request `number` was sent at `at` (monotonic seconds)."""

    number: int
    at: float


class Answered(msgspec.Struct, frozen=True, tag="answered", array_like=True):
    """The answer to request `number` arrived at `at`; `by` names the server (udp) or the status (http)."""

    number: int
    at: float
    by: str


class Late(msgspec.Struct, frozen=True, tag="late", array_like=True):
    """The probing process itself was delayed for `seconds` until `at`."""

    at: float
    seconds: float


_LINE: msgspec.json.Decoder[ProbeStart | Sent | Answered | Late | End] = msgspec.json.Decoder(
    ProbeStart | Sent | Answered | Late | End
)


@dataclass(frozen=True, slots=True)
class ProbeRecord:
    """One probe's record. All times are monotonic seconds of the machine."""

    start: ProbeStart
    sent: tuple[Sent, ...]
    answered: tuple[Answered, ...]
    late: tuple[Late, ...]
    complete: bool


@dataclass(frozen=True, slots=True)
class Gap:
    """No answer arrived between `start` and `end` (monotonic seconds); `by` answered at `end`."""

    start: float
    end: float
    by: str

    @property
    def seconds(self) -> float:
        """Length in seconds."""
        return self.end - self.start


def parse(lines: Iterable[str]) -> ProbeRecord:
    """Read a probe's record; a last line that is still being written is left out.

    Raises MeasurementError for an invalid line, or if the first line is missing.
    """
    start: ProbeStart | None = None
    sent: list[Sent] = []
    answered: list[Answered] = []
    late: list[Late] = []
    complete = False
    for event in events(lines, _LINE, "probe"):
        match event:
            case ProbeStart():
                start = event
            case Sent():
                sent.append(event)
            case Answered():
                answered.append(event)
            case Late():
                late.append(event)
            case End():
                complete = True
    if start is None:
        raise MeasurementError("probe record: the first line is missing")
    return ProbeRecord(start, tuple(sent), tuple(answered), tuple(late), complete)


def longest_gap(record: ProbeRecord, *, fault: float) -> Gap:
    """The longest gap between consecutive answers that ends after `fault` (monotonic seconds).

    Raises MeasurementError when no answer came before the fault, or none after it.
    """
    arrivals = sorted(record.answered, key=lambda answer: answer.at)
    if not arrivals or arrivals[0].at > fault:
        raise MeasurementError("no answer came before the fault: there is nothing to compare with")
    gaps = [
        Gap(before.at, after.at, after.by)
        for before, after in itertools.pairwise(arrivals)
        if after.at > fault
    ]
    if not gaps:
        raise MeasurementError("no answer came after the fault: the address did not come back")
    return max(gaps, key=lambda gap: gap.seconds)


def noise_s(record: ProbeRecord) -> float:
    """Return the longest gap that counts as scheduling noise: five intervals, and at least 50 ms."""
    return max(0.05, 5 * record.start.interval_s)


def held_up_s(record: ProbeRecord, gap: Gap) -> float:
    """Return the seconds for which the probe itself was delayed at either end of the gap.

    The gap may overstate the outage by that much. A delay in its middle has no effect.
    """
    noise = noise_s(record)
    return sum(
        late.seconds
        for late in record.late
        if late.at - late.seconds <= gap.start + noise <= late.at + noise or abs(gap.end - late.at) <= noise
    )


def paused_s(record: ProbeRecord, *, since: float, until: float = math.inf) -> float:
    """Return the total seconds of the probe's own delays that ended between `since` and `until`."""
    return sum(late.seconds for late in record.late if since < late.at <= until)


def longest_pause_s(record: ProbeRecord, *, since: float, until: float) -> float:
    """Return the seconds of the probe's longest own delay, among the delays that overlap the period."""
    return max(
        (late.seconds for late in record.late if late.at > since and late.at - late.seconds < until),
        default=0.0,
    )


def without_lost_in(record: ProbeRecord, spans: Iterable[tuple[float, float]]) -> ProbeRecord:
    """Return the record without the lost requests that were sent within one of `spans` (monotonic seconds)."""
    found = tuple(spans)
    answered = {answer.number for answer in record.answered}
    sent = (
        question
        for question in record.sent
        if question.number in answered or not any(since <= question.at <= until for since, until in found)
    )
    return replace(record, sent=tuple(sent))


def sent_and_lost(record: ProbeRecord, *, since: float) -> tuple[int, int]:
    """Count the requests that were sent at or after `since`, and those of them that got no answer."""
    numbers = {question.number for question in record.sent if question.at >= since}
    return len(numbers), len(numbers - {answer.number for answer in record.answered})


def longest_wait_s(record: ProbeRecord, *, since: float) -> float | None:
    """Return the longest response time of a request sent at or after `since`, or None if none was answered."""
    sent = {question.number: question.at for question in record.sent if question.at >= since}
    return max(
        (answer.at - sent[answer.number] for answer in record.answered if answer.number in sent), default=None
    )


def whole_s(record: ProbeRecord, *, since: float) -> float:
    """Return the seconds from `since` until the last lost request was sent, or 0 if none was lost."""
    answered = {answer.number for answer in record.answered}
    return max(
        (
            question.at - since
            for question in record.sent
            if question.at >= since and question.number not in answered
        ),
        default=0.0,
    )


def clean_s(record: ProbeRecord, *, since: float) -> float:
    """Return the length of the final period without loss, in seconds.

    It begins at the last lost request or at `since`, whichever is later. It ends at the last answered request,
    because answers to later ones may still arrive.
    """
    answered = {answer.number for answer in record.answered}
    until = max((one.at for one in record.sent if one.number in answered), default=since)
    lost = (one.at for one in record.sent if one.number not in answered and one.at < until)
    return max(0.0, until - max([since, *lost]))


def flows_back(record: ProbeRecord, *, since: float) -> dict[int, float | None]:
    """Map the source port of each flow that has lost a request since `since` to its recovery time.

    That is the time from `since` to the first answer after the flow's last loss, or None if none came.
    """
    ports = record.start.sources
    answered = {answer.number: answer.at for answer in record.answered}
    back: dict[int, float | None] = {}
    for question in record.sent:
        port = ports[question.number % len(ports)]
        if question.number not in answered:
            if question.at >= since:
                back[port] = None
        elif port in back and back[port] is None:
            back[port] = answered[question.number] - since
    return back


def steady(record: ProbeRecord, *, since: float, until: float) -> bool:
    """Return whether no gap between `since` and `until` exceeds `noise_s`.

    With several flows, no request may be lost either, because the other flows' answers would hide a gap.
    """
    if len(record.start.sources) > 1:
        answered = {answer.number for answer in record.answered}
        if any(since <= one.at <= until and one.number not in answered for one in record.sent):
            return False
    arrivals = sorted(answer.at for answer in record.answered if since <= answer.at <= until)
    return all(
        after - before <= noise_s(record) for before, after in itertools.pairwise([since, *arrivals, until])
    )
