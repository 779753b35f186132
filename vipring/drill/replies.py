"""When a client's requests were answered: the longest time in which none was, and the times in which some failed. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

TIMEOUT: Final = "timeout"
ANSWER: Final = "answer"
UNFOLLOWED: Final = "unfollowed"
"""The request timed out while too many older ones were pending, so nobody knows how it would have ended."""


@dataclass(frozen=True, slots=True)
class Gap:
    """The time from `start` to `end`, both in seconds of the client's monotonic clock."""

    start: float
    end: float

    @property
    def seconds(self) -> float:
        """Its length."""
        return self.end - self.start


@dataclass(frozen=True, slots=True)
class Wait:
    """How long a patient client waited for one request. `outcome` is ANSWER, UNFOLLOWED, or the code of a failure."""

    seconds: float
    outcome: str


@dataclass(slots=True)
class Answers:
    """The questions of one client, `interval_s` apart, by the times at which they were sent and answered.

    `held_up` are times at which the client itself did not run, with their lengths: a gap there is not the cluster's.
    `reasons` has a code for each request that failed. Periods include their start and exclude their end.
    `ended` is what a patient client got. Only there does an answer count that came after the request's timeout.
    """

    interval_s: float
    sent: dict[int, float] = field(default_factory=dict)
    answered: dict[int, float] = field(default_factory=dict)
    held_up: list[tuple[float, float]] = field(default_factory=list)
    reasons: dict[int, str] = field(default_factory=dict)
    ended: dict[int, Wait] = field(default_factory=dict)

    @property
    def noise_s(self) -> float:
        """Up to this length a gap may be chance."""
        return max(0.05, 5 * self.interval_s)

    def longest_gap(self, since: float) -> Gap | None:
        """The longest time without an answer that ends after `since`; None where none came before it, or none after it."""
        arrivals = sorted(self.answered.values())
        if not arrivals or arrivals[0] > since:
            return None
        gaps = [Gap(before, after) for before, after in pairwise(arrivals) if after > since]
        return max(gaps, key=lambda gap: gap.seconds, default=None)

    def first_gap(self, since: float, until: float) -> Gap | None:
        """The first time without an answer that is no chance, and that begins between two times."""
        gaps = (Gap(*pair) for pair in pairwise(sorted(self.answered.values())) if since <= pair[0] < until)
        return next((gap for gap in gaps if gap.seconds > self.noise_s), None)

    def count(self, since: float, until: float) -> int:
        """How many requests were sent between two times."""
        return sum(since <= at < until for at in self.sent.values())

    def lost(self, since: float, until: float) -> int:
        """How many of them were never answered."""
        return len(self._failed(since, until))

    def failures(self, since: float, until: float) -> dict[str, int]:
        """The same by reason, the most frequent first."""
        reasons = Counter(self.reasons.get(number, TIMEOUT) for number in self._failed(since, until))
        return dict(reasons.most_common())

    def steady(self, since: float, until: float) -> bool:
        """Whether requests were sent between two times, and every one was answered."""
        return not self.lost(since, until) and self.count(since, until) > 0

    def failing(self, since: float, until: float, apart_s: float) -> list[Gap]:
        """The periods in which some requests failed, by when those were sent. `apart_s` without a failure ends a period."""
        periods: list[Gap] = []
        for at in sorted(self.sent[number] for number in self._failed(since, until)):
            start = periods.pop().start if periods and at - periods[-1].end < apart_s else at
            periods.append(Gap(start, at + self.interval_s))
        return periods

    def pending(self, since: float, until: float) -> list[float]:
        """When those requests between two times were sent for which a patient client still waits."""
        return [at for n, at in self.sent.items() if since <= at < until and n not in self.ended]

    def waits(self, since: float, until: float) -> tuple[Wait, ...]:
        """How the other requests between two times have ended."""
        return tuple(self.ended[n] for n, at in self.sent.items() if since <= at < until and n in self.ended)

    def _failed(self, since: float, until: float) -> list[int]:
        return [n for n, at in self.sent.items() if since <= at < until and n not in self.answered]

    def held_up_s(self, gap: Gap) -> float:
        """For how long the client itself did not run at an edge of the gap: so much too long it may be."""
        return sum(
            seconds
            for at, seconds in self.held_up
            if any(at - seconds - self.noise_s <= edge <= at + self.noise_s for edge in (gap.start, gap.end))
        )


def onset(gap: Gap, failing: Iterable[Gap]) -> float:
    """When the trouble began that a gap belongs to. While some requests fail, the longest gap may come late by chance."""
    return min([gap.start, *(each.start for each in failing if each.end > gap.start)])


def counted(failures: Mapping[str, int]) -> str:
    """`timeout: 30, HTTP 502: 3`."""
    return ", ".join(f"{reason}: {count}" for reason, count in failures.items())
