"""The setting `quick`: an unanswered echo is sent again within milliseconds, and not at the next heartbeat."""

from typing import Final

_MOST: Final = 10
"""The maximum number of quick retries in one silence. Regular heartbeats continue afterwards. If it were below the
setting `misses`, the retries could never lead to an accusation.
"""


class QuickRetries:
    """Counts the 20 ms retries of an unanswered ICMP echo to one member, during one silence."""

    __slots__ = ("_sent", "misses", "with_link")

    def __init__(self) -> None:
        self._sent = 0
        self.misses = 0
        """How many consecutive retries have found the ICMP echo still unanswered."""
        self.with_link = 0
        """How many consecutive retries were sent while this node's own link was known to work."""

    @property
    def begun(self) -> bool:
        """Whether any retry was sent."""
        return self._sent > 0

    @property
    def exhausted(self) -> bool:
        """Whether the limit of retries for this silence is reached."""
        return self._sent >= _MOST

    def sent(self, *, punctual: bool, proven: bool) -> None:
        """Count a retry. A late one counts no miss, because this process stalled and may have delayed the echo."""
        self._sent += 1
        self.misses += punctual
        self.with_link = self.with_link + 1 if proven else 0

    def reached(self) -> None:
        """Reset the miss counts, because the member's kernel has answered or another kind of probe has reached it."""
        self.misses = self.with_link = 0
