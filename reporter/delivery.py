"""Schedules parallel retries (hedged requests) of one API write while no response arrives. Sans-IO.

etcd drops writes during a leader election, and reports that only after 7 s. A webhook may delay each attempt for
seconds, so a retry cancels no earlier attempt. All attempts carry the same resourceVersion, so only one can take
effect.
"""

import math
from enum import Enum, auto
from http import HTTPStatus
from typing import Final, Protocol

from reporter.throttle import NO_ANSWER
from reporter.writes import Write

FIRST_PAUSE_S: Final = 0.4
"""The delay before the first retry of an unanswered write, unless the API server is slow (`ResponseTime`).

A lower value loads a slow API server more. A higher one delays the writes after an etcd leader election.
"""
GROWTH: Final = 1.2
"""The growth factor of the retry delay. It fits four retries into an etcd leader election of up to 2 s."""
MAX_REPEATS: Final = 8
TIMEOUT_S: Final = 8.0
"""The total timeout of an API write, including its retries.

It must exceed the 4 s by which Gatekeeper's admission webhooks can delay a request. With a higher value, a slow write
holds up the pending writes for longer.
"""
LONGEST_FIRST_PAUSE_S: Final = 2.0
"""The longest delay before a first retry.

A higher value delays the writes that etcd drops soon after a slow response.
"""
_MARGIN: Final = 3
"""A response is overdue after this multiple of the average response time."""
_WEIGHT: Final = 0.25
"""The weight of the newest response time in the moving average."""


class ResponseTime:
    """The moving average of the API server's response time, which sets the delay before a first retry.

    Each retry costs a TLS handshake. If writes were retried only because the server is slow, it would get slower still.
    """

    def __init__(self) -> None:
        self._average_s = 0.0
        self._expires_at = -math.inf

    def add(self, took_s: float, now: float) -> None:
        """Record how long one attempt took. The average starts anew after TIMEOUT_S without a response."""
        weight = _WEIGHT if now < self._expires_at else 1.0
        self._average_s += weight * (took_s - self._average_s)
        self._expires_at = now + TIMEOUT_S

    def first_pause_s(self, now: float) -> float:
        """How long a write that is sent now waits for its first retry."""
        overdue_s = _MARGIN * self._average_s if now < self._expires_at else 0.0
        return max(FIRST_PAUSE_S, min(overdue_s, LONGEST_FIRST_PAUSE_S))


class RetryDecision(Enum):
    """Whether an unanswered API write is still needed and may be retried."""

    WANTED = auto()
    HELD = auto()
    """The write must not be retried now, but attempts in flight may continue."""
    WITHDRAWN = auto()
    REPLACED = auto()
    """The write's target has a newer resourceVersion, so no attempt can succeed any more."""


class Owner(Protocol):
    """The parts of `ReporterCore` that a `Delivery` uses while it retries a write."""

    response_time: ResponseTime

    def decide_retry(self, write: Write, now: float) -> RetryDecision:
        """Decide whether the write may be retried now."""

    def write_repeated(self, write: Write, now: float) -> None:
        """Record that a retry of the write is being sent."""

    def write_throttled(self, write: Write, retry_after_s: float, now: float) -> None:
        """Record that an attempt of the write was rejected with HTTP 429."""

    def write_ended(self, write: Write, status: int, now: float, *, error: str = "") -> None:
        """Record the write's final HTTP status. It is called once, however many attempts were sent."""


class Delivery:
    """The retry state of one API write, created when the first attempt is sent.

    Once `over` is true, the caller cancels all attempts. Times are monotonic seconds.
    """

    def __init__(self, write: Write, owner: Owner, now: float) -> None:
        self.write: Final = write
        self.over = False
        self._owner = owner
        self._open = 1
        self._repeats = 0
        self._repeat_at = now + owner.response_time.first_pause_s(now)
        """When the next retry is due. It is infinite while a retry's connection is being opened."""
        self._give_up_at = now + TIMEOUT_S

    def next_deadline(self) -> float:
        """When `handle_timer` is due."""
        return min(self._repeat_at, self._give_up_at)

    def handle_timer(self, now: float) -> bool:
        """Return whether a retry is due. If so, the caller connects anew, and calls `take_repeat` once connected."""
        if now >= self._give_up_at:
            self.give_up(now)
        if now < self._repeat_at:
            return False
        wanted = self._review_repeat(now)
        if not wanted:
            return False
        self._repeat_at = math.inf
        return True

    def take_repeat(self, now: float) -> bool:
        """Return whether to retry the write on the newly opened connection. If so, the caller must send it at once."""
        wanted = self._review_repeat(now)
        if not wanted:
            return False
        self._open += 1
        self._repeats += 1
        self._repeat_at = now + FIRST_PAUSE_S * GROWTH**self._repeats
        self._owner.write_repeated(self.write, now)
        return True

    def receive(
        self,
        status: int,
        now: float,
        *,
        error: str = "",
        retry_after_s: float = 0,
        took_s: float | None = None,
    ) -> None:
        """Process the HTTP status of one attempt of the write, which is NO_ANSWER if its connection broke.

        `took_s` is the time since that attempt was sent.
        """
        if self.over:
            return
        self._open -= 1
        if status == NO_ANSWER:
            # The connection broke, perhaps because a speaker reset it when its API server died. Retry at once, since a
            # new connection will probably reach a live server.
            if self._repeat_at != math.inf:
                self._repeat_at = now
            return
        if status == HTTPStatus.TOO_MANY_REQUESTS:
            self._owner.write_throttled(self.write, retry_after_s, now)
        transient = status == HTTPStatus.TOO_MANY_REQUESTS or status >= HTTPStatus.INTERNAL_SERVER_ERROR
        # Leave the ConfigMap's writes out of the average, so that a slow one cannot delay the retries for Pods.
        if took_s is not None and not transient and self.write.kind != "configmap":
            self._owner.response_time.add(took_s, now)
        if not (transient and self._open):
            self._end(status, now, error)

    def give_up(self, now: float) -> None:
        """End the write with the status NO_ANSWER, unless it has already ended."""
        self._end(NO_ANSWER, now)

    def _review_repeat(self, now: float) -> bool:
        """Postpone the retry or end the delivery, unless a retry is wanted now. Returns whether one is."""
        if self.over:
            return False
        decision = self._owner.decide_retry(self.write, now)
        if decision is RetryDecision.WANTED and self._repeats < MAX_REPEATS:
            return True
        self._repeat_at = now + FIRST_PAUSE_S
        if decision is RetryDecision.REPLACED:
            self._end(HTTPStatus.CONFLICT, now)
        elif decision is RetryDecision.WITHDRAWN or not self._open:
            self.give_up(now)
        return False

    def _end(self, status: int, now: float, error: str = "") -> None:
        if not self.over:
            self.over = True
            self._owner.write_ended(self.write, status, now, error=error)
