"""What a ring member reports about its heartbeats, as one value that the application passes on unchanged."""

from enum import StrEnum, auto

import msgspec


class PathQuality(StrEnum):
    """What the last seconds' heartbeats show about the network path to a monitored member.

    The speaker also uses CLEAN and LOSSY for the path to its gateway, and shows their values in /status.
    """

    CLEAN = auto()
    LOSSY = auto()
    """Heavy and lasting loss of both signed pings and ICMP echoes. Some acks are fast, so it is not a full queue."""
    IMPAIRED = auto()
    """Any other trouble: lighter or shorter loss, an outage, a full queue or a stalled process."""


class RingDiagnostics(msgspec.Struct, frozen=True, kw_only=True):
    """A snapshot of the heartbeat failure detector, for status pages. The defaults mean that it does not run."""

    silent_since: dict[str, float] = {}
    """For each member that currently misses heartbeats, the monotonic time of the first missed one."""
    without_echoes: tuple[str, ...] = ()
    """The monitored members that get only signed heartbeats, because ICMP echoes are lost or cannot be sent."""
    loss_percent: dict[str, int] = {}
    """The percentage of recent signed heartbeats that were lost, for each monitored member with frequent loss."""
    round_trip_ms: dict[str, float] = {}
    """The recent round-trip time of signed heartbeats, for each monitored member that regularly answers some.

    Most heartbeats are ICMP echoes. Signed ones go regularly only to one neighbour in the ring, and to members whose
    echoes are lost or take longer than a heartbeat interval.
    """
