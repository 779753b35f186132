"""The setting `quick`: an unanswered echo is sent again within milliseconds, and not at the next heartbeat."""

from typing import Final

_MOST: Final = 10
"""The maximum number of 20 ms retries of an ICMP echo while a member stays silent. Regular heartbeats continue
afterwards. Keep it at or above the setting `misses`, the number of failed retries needed to accuse the member.
"""


class QuickRetries:
    """Counts the 20 ms retries of an unanswered ICMP echo, from the time that one member stops answering."""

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
        """Whether all allowed retries have been sent since the member stopped answering."""
        return self._sent >= _MOST

    def record_sent(self, *, punctual: bool, proven: bool) -> None:
        """Record that an unanswered ICMP echo was sent again.

        `punctual`: the retry's timer fired on time. Otherwise `misses` does not grow, because a stall of this process
        may have delayed the echo. `proven`: this node's own link is known to work.
        """
        self._sent += 1
        self.misses += punctual
        self.with_link = self.with_link + 1 if proven else 0

    def reset_misses(self) -> None:
        """Reset the miss counts, because the member's kernel has answered or another kind of probe has reached it."""
        self.misses = 0
        self.with_link = 0
