"""The attempts of one write: the first, and repeats beside it while no answer comes. Sans-IO.

etcd drops writes during its election, and says so only after 7 s. A webhook may hold each attempt for seconds, so none is
cancelled for a later one. All name the same version, so only one can take effect.
"""

from __future__ import annotations

import math
from enum import Enum, auto
from http import HTTPStatus
from typing import Final, Protocol

from reporter.throttle import NO_ANSWER
from reporter.writes import Write

FIRST_PAUSE_S: Final = 0.4
"""Before the first repeat. A lower value loads a slow API server more. A higher one delays the marks after an election."""
GROWTH: Final = 1.2
"""Of each further pause. With it, four repeats fall into etcd's election, which takes up to 2 s."""
MAX_REPEATS: Final = 8
TIMEOUT_S: Final = 8.0
"""After this long all attempts are given up. It must exceed the 4 s for which Gatekeeper's webhooks hold a write.
With a higher value, slow writes keep the others waiting for longer."""


class Outlook(Enum):
    """What has become of a write since it was decided."""

    WANTED = auto()
    HELD = auto()
    """It must not be sent now, but the attempts under way may go on."""
    WITHDRAWN = auto()
    REPLACED = auto()
    """Its object has a newer version, so no attempt can succeed any more."""


class Owner(Protocol):
    """What a delivery asks and tells `ReporterCore`."""

    def outlook(self, write: Write, now: float) -> Outlook:
        """Whether it may be repeated now."""

    def write_repeated(self, write: Write, now: float) -> None:
        """A repeat is sent."""

    def write_throttled(self, write: Write, retry_after_s: float, now: float) -> None:
        """An attempt has got a 429."""

    def write_ended(self, write: Write, status: int, now: float, *, error: str = "") -> None:
        """The result of all attempts. It comes once."""


class Delivery:
    """Made when the first attempt is sent. Once it is `over`, the caller cancels all attempts. Times are monotonic seconds."""

    def __init__(self, write: Write, owner: Owner, now: float) -> None:
        self.write: Final = write
        self.over = False
        self._owner = owner
        self._open = 1
        self._repeats = 0
        self._repeat_at = now + FIRST_PAUSE_S
        """Infinite while a connection is opened for a repeat."""
        self._give_up_at = now + TIMEOUT_S

    def next_deadline(self) -> float:
        """When `handle_timer` is due."""
        return min(self._repeat_at, self._give_up_at)

    def handle_timer(self, now: float) -> bool:
        """Returns whether to open a new connection, and to call `take_repeat` once a server has answered on it."""
        if now >= self._give_up_at:
            self.give_up(now)
        if now < self._repeat_at or not self._may_repeat(now):
            return False
        self._repeat_at = math.inf
        return True

    def take_repeat(self, now: float) -> bool:
        """Returns whether to send the write on that connection, at once."""
        if not self._may_repeat(now):
            return False
        self._open += 1
        self._repeats += 1
        self._repeat_at = now + FIRST_PAUSE_S * GROWTH**self._repeats
        self._owner.write_repeated(self.write, now)
        return True

    def receive(self, status: int, now: float, *, error: str = "", retry_after_s: float = 0) -> None:
        """An attempt has got this HTTP status, or NO_ANSWER if its connection broke."""
        if self.over:
            return
        self._open -= 1
        if status == NO_ANSWER:
            # The speakers reset connections to a dead API server, and another one probably lives.
            if self._repeat_at != math.inf:
                self._repeat_at = now
            return
        if status == HTTPStatus.TOO_MANY_REQUESTS:
            self._owner.write_throttled(self.write, retry_after_s, now)
        transient = status == HTTPStatus.TOO_MANY_REQUESTS or status >= HTTPStatus.INTERNAL_SERVER_ERROR
        if not (transient and self._open):
            self._end(status, now, error)

    def give_up(self, now: float) -> None:
        """End it without an answer, unless it is over."""
        self._end(NO_ANSWER, now)

    def _may_repeat(self, now: float) -> bool:
        if self.over:
            return False
        outlook = self._owner.outlook(self.write, now)
        if outlook is Outlook.WANTED and self._repeats < MAX_REPEATS:
            return True
        self._repeat_at = now + FIRST_PAUSE_S
        if outlook is Outlook.REPLACED:
            self._end(HTTPStatus.CONFLICT, now)
        elif outlook is Outlook.WITHDRAWN or not self._open:
            self.give_up(now)
        return False

    def _end(self, status: int, now: float, error: str = "") -> None:
        if not self.over:
            self.over = True
            self._owner.write_ended(self.write, status, now, error=error)
