"""A node's outputs: immutable I/O requests for its caller, and events for its application."""

from dataclasses import dataclass, field
from enum import StrEnum

import msgspec

from gossip.errors import RejectReason
from gossip.member import MemberView
from gossip.wire.address import Endpoint

__all__ = [
    "CloseStream",
    "Endpoint",
    "EventsLost",
    "ExchangeEnded",
    "LeaveDone",
    "MemberAlive",
    "MemberDead",
    "MemberDoubtful",
    "MemberJoined",
    "MemberLeft",
    "MemberSuspect",
    "MemberUpdated",
    "MembershipEvent",
    "OpenStream",
    "Output",
    "PeerRejected",
    "PingAnswered",
    "PingPayload",
    "Refuted",
    "RejectReason",
    "RemoteState",
    "SendDatagram",
    "StreamPurpose",
    "UserMessage",
    "WriteStream",
]


class StreamPurpose(StrEnum):
    """Why a stream is opened."""

    JOIN = "join"
    SYNC = "sync"
    PING = "ping"
    USER = "user"


class SendDatagram(msgspec.Struct, frozen=True, gc=False):
    """Send one UDP packet from the ring's socket. A send error is not reported back.

    This is a Struct because dozens are created per second, and a frozen dataclass takes three times as long.
    """

    to: Endpoint
    data: bytes


@dataclass(frozen=True, slots=True)
class OpenStream:
    """Dial a peer by TCP, write `data`, and hand everything that comes back to `SwimNode.receive_stream`."""

    stream: int
    to: Endpoint
    purpose: StreamPurpose
    data: bytes


@dataclass(frozen=True, slots=True)
class WriteStream:
    """Write to an accepted stream; close it afterwards."""

    stream: int
    data: bytes


@dataclass(frozen=True, slots=True)
class CloseStream:
    """Close a stream at once, even if it is still connecting or transferring data."""

    stream: int


@dataclass(frozen=True, slots=True)
class ExchangeEnded:
    """A stream that we opened has served its purpose, or failed: then `error` says why."""

    stream: int
    to: Endpoint
    purpose: StreamPurpose
    error: str | None


@dataclass(frozen=True, slots=True)
class PingAnswered:
    """A ping of the application (`SwimNode.ping`) was answered."""

    sequence: int


@dataclass(frozen=True, slots=True)
class LeaveDone:
    """All retransmissions of this node's graceful leave have been sent, so the sockets may be closed."""


@dataclass(frozen=True, slots=True)
class MemberJoined:
    """A member that was unknown, dead or left is alive. Events are about others only, never about this node."""

    view: MemberView


@dataclass(frozen=True, slots=True)
class MemberSuspect:
    """`by` accuses the member of not answering; it has some seconds to refute and still counts as living."""

    view: MemberView
    by: str


@dataclass(frozen=True, slots=True)
class MemberAlive:
    """A suspicion ended: the member refuted it."""

    view: MemberView


@dataclass(frozen=True, slots=True)
class MemberDead:
    """The member was declared dead by the member `by`."""

    view: MemberView
    by: str


@dataclass(frozen=True, slots=True)
class MemberLeft:
    """The member has left the ring gracefully."""

    view: MemberView


@dataclass(frozen=True, slots=True)
class MemberUpdated:
    """A live member has advertised new metadata."""

    view: MemberView


@dataclass(frozen=True, slots=True)
class SendEcho:
    """Send an ICMP echo with this payload, and pass its reply to `SwimNode.receive_echo`.

    A `SwimNode` requests this only if it was created with `echoes=True`.
    """

    host: str
    nonce: bytes


@dataclass(frozen=True, slots=True)
class MemberDoubtful:
    """The member has missed `misses` consecutive heartbeats.

    An application that can probe it by ARP or NDP should do so, and pass the result to
    `SwimNode.receive_wire_evidence`.
    """

    view: MemberView
    misses: int
    heard_at: float | None = field(default=None, compare=False)
    """When the member last answered or pinged this node, in monotonic seconds. None unless it was monitored then."""
    delays: tuple[str, ...] = field(default=(), compare=False)
    """The reasons why the member is not yet accused, although it has missed the configured number of heartbeats.

    kernelAnswers: it still answers ICMP. recentSilence: a recent gap in its answers has extended its timeout.
    noWire: it cannot be probed by ARP or NDP. lateWatcher: this node's timers are late.
    watcherCutOff: this node's own link may be down.
    """


@dataclass(frozen=True, slots=True)
class Refuted:
    """A peer reported this node as suspect, dead or left, and this node refuted it with a higher incarnation."""

    incarnation: int
    accuser: str
    """The accuser's name. Empty if this node refuted an Alive message about itself, which names no sender."""
    earlier_life: bool = False
    """The refuted message concerned a previous process with this name, which is normal after a restart."""


@dataclass(frozen=True, slots=True)
class PeerRejected:
    """Data from a peer was rejected.

    This event is emitted at most once a second per source and reason. The node's counters include every rejection.
    """

    source: Endpoint
    reason: RejectReason
    detail: str
    suppressed: int = 0
    """How many rejections with the same source and reason went unreported since the previous event."""


@dataclass(frozen=True, slots=True)
class UserMessage:
    """A message from another member's application, sent directly or by gossip. Gossip may deliver it several times."""

    source: Endpoint
    payload: bytes
    reliable: bool
    """Whether the message arrived over TCP."""


@dataclass(frozen=True, slots=True)
class RemoteState:
    """What the application of another member adds to an exchange of state."""

    source: Endpoint
    state: bytes
    join: bool
    """Whether the exchange was a join."""


@dataclass(frozen=True, slots=True)
class PingPayload:
    """What the application of a probed member added to its ack."""

    member: str
    rtt_s: float
    payload: bytes


@dataclass(frozen=True, slots=True)
class EventsLost:
    """`Ring` dropped `count` events because the reader was too slow. Read `Ring.members()` to resynchronise."""

    count: int


type _NodeEvent = (
    MemberJoined
    | MemberSuspect
    | MemberAlive
    | MemberDead
    | MemberLeft
    | MemberUpdated
    | MemberDoubtful
    | Refuted
    | PeerRejected
)
type MembershipEvent = _NodeEvent | EventsLost
"""What the application reads from `Ring.events`."""

type UserEvent = UserMessage | RemoteState | PingPayload
"""What the application reads from `Ring.messages`."""

type Output = (
    SendDatagram
    | SendEcho
    | OpenStream
    | WriteStream
    | CloseStream
    | ExchangeEnded
    | PingAnswered
    | LeaveDone
    | _NodeEvent
    | UserEvent
)
"""Everything `SwimNode.take_outputs` may hold."""
