"""The settings of the heartbeat failure detector. It finds a dead member in about `misses` times `pace_s`."""

from dataclasses import dataclass
from typing import Final

from gossip.errors import ConfigError


@dataclass(frozen=True, slots=True, kw_only=True)
class FastLaneConfig:
    """Members may differ in these. Durations are seconds. Raises ConfigError, naming the field and its range."""

    pace_s: float = 0.1
    """The time between two heartbeats to each watched member. It must exceed the round trip."""
    misses: int = 4
    """The consecutive misses before a member is accused, if an ARP or NDP probe got no reply either.

    A margin for a healthy node's pauses. Two misses at twice the interval would detect a death later.
    """
    misses_without_wire: int = 10
    """The same if the member cannot be probed by ARP or NDP."""
    agreement: int = 2
    """How many members must have missed it themselves before it is declared dead. A lone survivor decides alone."""
    reclaim_s: float = 5.0
    """A margin: the time after which a dead vipring member may return at another address."""
    quick: bool = False
    """Whether a missed echo is repeated every QUICK_RETRY_S. A silent machine is then dead after `misses` of those."""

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
        """How many whole paces fit into a duration."""
        return int(round(seconds / self.pace_s, 6))


MISSES_MAX: Final = 20
"""The most misses that a member is granted. Beyond that, memberlist's own probes are hardly slower."""

QUICK_RETRY_S: Final = 0.02
"""A margin over the round trip of a wired network."""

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
