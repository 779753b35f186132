"""Running totals of a node, for metrics."""

from bisect import bisect_left
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import Final

from gossip.errors import RejectReason

BOUNDS_S: Final = (0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0)
"""The upper bounds of the histogram buckets, in seconds."""


@dataclass(slots=True)
class Histogram:
    """A histogram of durations, with the buckets of BOUNDS_S."""

    counts: list[int] = field(default_factory=lambda: [0] * (len(BOUNDS_S) + 1))
    """The number of samples in each bucket. The last bucket has no upper bound."""
    sum_s: float = 0.0

    def add(self, seconds: float) -> None:
        """Record one duration."""
        self.counts[bisect_left(BOUNDS_S, seconds)] += 1
        self.sum_s += seconds


@dataclass(slots=True)
class Traffic:
    """The packet and byte counts of one message type."""

    packets: int = 0
    bytes: int = 0


@dataclass(slots=True)
class Counters:
    """A node's monotonically increasing totals since its start."""

    received: defaultdict[str, Traffic] = field(default_factory=lambda: defaultdict(Traffic))
    """Received packets, by the type of their first message (Ping, Ack, Alive …), or `rejected` if none was readable."""
    sent: defaultdict[str, Traffic] = field(default_factory=lambda: defaultdict(Traffic))
    """Sent packets, by the type of their first message."""
    streams_in: int = 0
    streams_out: int = 0
    rejected: Counter[RejectReason] = field(default_factory=Counter)
    probes: int = 0
    probes_failed: int = 0
    rtt: Histogram = field(default_factory=Histogram)
    """Round trips of the probes that were answered directly."""
    lag: Histogram = field(default_factory=Histogram)
    """How late the node's timers fired, which measures the lag of its event loop."""
    suspicions: int = 0
    """Times a member became suspect."""
    refutations: int = 0
    """How often this node refuted an accusation, or outdated information about itself."""
    deaths: int = 0
    doubts: int = 0
    """How often a monitored member began to miss heartbeats. One lost packet is enough."""
    vetoes: int = 0
    """How often this node cancelled or postponed accusing a member that had missed heartbeats.

    It cancels if the member answers an indirect, TCP, ARP or NDP probe. It postpones if its own link might be down.
    """
    verdicts: int = 0
    """Members that this node's heartbeat failure detector declared dead."""
    false_deaths: int = 0
    """False positives: members that were declared dead, and returned without having restarted."""
    send_errors: int = 0
    """Datagrams that the socket failed to send. `Ring` counts them."""
    events_lost: int = 0
    """Events dropped because the application did not read them in time. `Ring` counts them."""
    messages_lost: int = 0
    """Peers' user messages and states dropped because the application did not read them in time. `Ring` counts them."""
