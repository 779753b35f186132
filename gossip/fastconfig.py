"""The settings of the heartbeat failure detector. It finds a dead member in about `misses` times `pace_s`."""

from dataclasses import dataclass
from typing import Final

from gossip.errors import ConfigError


@dataclass(frozen=True, slots=True, kw_only=True)
class FastLaneConfig:
    """Settings of the heartbeat failure detector, which may differ between members. Durations are seconds.

    A value out of range raises ConfigError, which names the field and its range.
    """

    pace_s: float = 0.1
    """The heartbeat interval for each monitored member. It must exceed the round-trip time."""
    misses: int = 4
    """The consecutive missed heartbeats before a member is accused, if an ARP or NDP probe got no reply either.

    Requiring several tolerates a healthy node's short pauses. The default of four detects a death sooner than two
    would with a doubled heartbeat interval.
    """
    misses_without_wire: int = 10
    """The consecutive missed heartbeats before a member is accused, if it cannot be probed by ARP or NDP."""
    agreement: int = 2
    """The quorum: how many monitors must accuse a member before it is declared dead. A lone survivor decides alone.

    A monitor that has only just joined does not count as a survivor.
    """
    reclaim_s: float = 5.0
    """How long a vipring member must have been dead before its name is accepted with another IP address.

    The delay is a safety margin. A shorter, nonzero `dead_node_reclaim_time_s` overrides it. With 0, the dead member
    must first expire from the member table.
    """
    quick: bool = False
    """Whether an unanswered ICMP echo is retried every QUICK_RETRY_S.

    `misses` failed retries then cause an accusation.
    """

    def __post_init__(self) -> None:
        for name, low, high in _RANGES:
            value = getattr(self, name)
            if not low <= value <= high:
                raise ConfigError(f"{name}: is {value}; {low} to {high} is allowed")
        if self.misses_without_wire < self.misses:
            raise ConfigError(
                f"misses_without_wire: is {self.misses_without_wire}; misses ({self.misses}) to {MISSES_MAX} is allowed"
            )

    def paces(self, seconds: float) -> int:
        """Return how many whole heartbeat intervals fit into a duration."""
        return int(round(seconds / self.pace_s, 6))


MISSES_MAX: Final = 20
"""The upper limit for a failure timeout, in missed heartbeats.

With more, heartbeats would detect a failure hardly sooner than memberlist's own probes.
"""

QUICK_RETRY_S: Final = 0.02
"""The interval at which an unanswered ICMP echo is resent if `FastLaneConfig.quick` is set.

It leaves a margin over the round-trip time of a wired network.
"""

PACE_ALLOWED_S: Final = (0.02, 1.0)
MISSES_ALLOWED: Final = (2, MISSES_MAX)
AGREEMENT_ALLOWED: Final = (1, 3)

_RANGES: Final[tuple[tuple[str, float, float], ...]] = (
    ("pace_s", *PACE_ALLOWED_S),
    ("misses", *MISSES_ALLOWED),
    ("misses_without_wire", *MISSES_ALLOWED),
    ("agreement", *AGREEMENT_ALLOWED),
    ("reclaim_s", 0.0, 3600.0),
)
