"""One simulated machine: its clock, CPU and network link, and its ring node while that runs."""

from collections import deque
from collections.abc import Callable
from typing import Final

from gossip.node import SwimNode
from gossip.simulator.network import Link
from gossip.wire.address import Endpoint

SOCKET_QUEUE: Final = 4096
"""The maximum number of datagrams queued in the socket of a busy process. Further ones are dropped."""

NEVER: Final = float("inf")


class FarEnd:
    """The other end of a stream."""

    __slots__ = ("arrives", "host", "life", "number")

    def __init__(self, host: Host, number: int) -> None:
        self.host = host
        self.life = host.life
        self.number = number
        self.arrives = 0.0
        """When the last data in flight arrives. The stream's close is never delivered earlier."""


class Host:
    """Mutable record of one member's machine; only the simulation writes it."""

    __slots__ = (
        "_local",
        "_rate",
        "_since",
        "absent",
        "changed_at",
        "endpoint",
        "far_ends",
        "free_at",
        "icmp_loss",
        "inbox",
        "life",
        "link",
        "meta",
        "moved",
        "name",
        "node",
        "plain",
        "powered",
        "silent_until",
        "slowness",
        "wake_at",
        "working",
    )

    def __init__(self, name: str, endpoint: Endpoint, now: float) -> None:
        self.name = name
        self.endpoint = endpoint
        self.link = Link()
        self.node: SwimNode | None = None
        self.powered = False
        """Whether the host's kernel runs. It answers ICMP even if the ring's process has ended or stalls."""
        self.icmp_loss = 0.0
        """The fraction of incoming ICMP packets that the host's firewall drops."""
        self.life = 0
        """Counts the process's starts, so that events for an earlier process can be discarded."""
        self.meta = b""
        self.plain = False
        """Whether the host runs plain memberlist, without vipring's metadata and heartbeats."""
        self.silent_until = 0.0
        """The time until which the host's ARP or NDP responder is paused."""
        self.moved = False
        """Whether the member's latest start changed its address."""
        self.changed_at = now
        """When the member was last started, or its connectivity last changed."""
        self.wake_at = NEVER
        self.free_at = 0.0
        """The time until which the process is busy."""
        self.slowness = 1.0
        """The multiplier for the CPU time that each datagram costs."""
        self.inbox: deque[Callable[[], None]] = deque()
        """The inputs that are queued in the sockets while the process is busy."""
        self.working = False
        """Whether an event is already scheduled to process `inbox`."""
        self.far_ends: dict[int, FarEnd] = {}
        """The remote end of each open stream, by the local stream number."""
        self.absent: set[str] = set()
        """The members that this member does not consider alive."""
        self._local = now
        self._since = now
        self._rate = 1.0

    def clock(self, now: float) -> float:
        """What the machine's own monotonic clock shows."""
        return now if self._rate == 1.0 and self._local == self._since else self._shown(now)

    def moment(self, local: float) -> float:
        """Convert a time of the machine's own clock to true simulated time."""
        if self._rate == 1.0 and self._local == self._since:
            return local
        return self._since + (local - self._local) / self._rate

    def set_rate(self, rate: float, now: float) -> None:
        """Let the clock run this much faster (above 1) or slower than true time."""
        self._local = self._shown(now)
        self._since = now
        self._rate = rate

    def _shown(self, now: float) -> float:
        return self._local + (now - self._since) * self._rate
