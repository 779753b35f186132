"""The setting `quick`: an unanswered echo is sent again within milliseconds, and not at the next heartbeat."""

from typing import Final

_MOST: Final = 10
"""The most quick retries in one silence. The usual heartbeats go on after them.
With fewer than the misses that a verdict needs, the retries could never decide."""


class QuickRetries:
    """The retries to one member during one silence."""

    __slots__ = ("_sent", "misses", "with_link")

    def __init__(self) -> None:
        self._sent = 0
        self.misses = 0
        """How many echoes in a row they have found unanswered."""
        self.with_link = 0
        """How many of them in a row were sent after this node's link was proven."""

    @property
    def begun(self) -> bool:
        """Whether any was sent."""
        return self._sent > 0

    @property
    def exhausted(self) -> bool:
        """Whether no more may be sent."""
        return self._sent >= _MOST

    def sent(self, *, punctual: bool, proven: bool) -> None:
        """Another has gone out. A late timer shows a stall, which may have held back the echo, so it counts no miss."""
        self._sent += 1
        self.misses += punctual
        self.with_link = self.with_link + 1 if proven else 0

    def reached(self) -> None:
        """The member's kernel has answered, or someone else has reached the member."""
        self.misses = self.with_link = 0
