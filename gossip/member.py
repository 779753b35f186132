"""One member's state: the immutable view for applications, and the mutable record behind it."""

from dataclasses import dataclass
from enum import IntEnum

from gossip.versions import Versions
from gossip.wire.address import Endpoint, endpoint
lazy from gossip.suspicion import Suspicion


class MemberState(IntEnum):
    """State of a member; the numbers are those of the push/pull wire (memberlist state.go)."""

    ALIVE = 0
    SUSPECT = 1
    DEAD = 2
    LEFT = 3

    @property
    def word(self) -> str:
        """The state in lower case, as logs and status pages print it."""
        return self.name.lower()

    @property
    def present(self) -> bool:
        """Whether the member counts as living: alive or merely suspected."""
        return self < MemberState.DEAD


@dataclass(frozen=True, slots=True)
class MemberView:
    """One member as this node sees it at one instant."""

    name: str
    address: str
    """IP address as text; an IPv4-mapped address is shown as IPv4."""
    port: int
    state: MemberState
    incarnation: int
    meta: bytes
    """The application's metadata, at most 512 bytes (see gossip.meta)."""
    versions: Versions
    since: float
    """Monotonic seconds of the last change of state."""
    rtt_s: float | None = None
    """The round-trip time of the latest probe that the member answered directly, or None."""

    @property
    def endpoint(self) -> Endpoint:
        """Where the member's UDP and TCP sockets are."""
        return Endpoint(self.address, self.port)


class Member:
    """The mutable record of one member; only gossip.state writes it."""

    __slots__ = (
        "addr",
        "endpoint",
        "incarnation",
        "joined_at",
        "meta",
        "name",
        "port",
        "rtt_s",
        "since",
        "state",
        "suspicion",
        "versions",
    )

    def __init__(self, name: str, addr: bytes, port: int, versions: Versions, now: float) -> None:
        self.name = name
        self.addr = addr
        self.port = port
        self.endpoint = endpoint(addr, port)
        self.versions = versions
        self.meta = b""
        self.incarnation = 0
        self.state = MemberState.DEAD
        self.since = now
        self.joined_at = float("-inf")
        """When the member last joined, or returned after a death or a graceful leave."""
        self.rtt_s: float | None = None
        self.suspicion: Suspicion | None = None

    def move(self, addr: bytes, port: int) -> None:
        """Change the member's address. `addr` keeps the form in which it was advertised, 4 or 16 bytes."""
        self.addr = addr
        self.port = port
        self.endpoint = endpoint(addr, port)

    def view(self) -> MemberView:
        """Return an immutable snapshot of the member."""
        return MemberView(
            self.name,
            self.endpoint.host,
            self.port,
            self.state,
            self.incarnation,
            self.meta,
            self.versions,
            self.since,
            self.rtt_s,
        )
