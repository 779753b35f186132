"""The speaker's commands to a responder, and the responder's events. announcer/layer2/process/protocol.py encodes them.

Addresses in commands are packed. Times are seconds of the monotonic clock, which both processes share.

Every command carries the epoch of the address table. The responder starts a new epoch when a lease expires, and ignores
commands that were still under way for the old one.
"""

from collections.abc import Mapping
from typing import Annotated, NamedTuple, TypeAlias

from announcer.layer2.claims.states import Reason, State
from announcer.layer2.conflicts import Contest, Who
from announcer.layer2.priority import LAST_TURN
from announcer.layer2.segment.evidence import Answer
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.ports import Port
from announcer.layer2.wire.frame import Address, DropReason, Network

# The codec refuses other lengths and values than these.
Packed: TypeAlias = Annotated[bytes, (4, 16)]
NameHash: TypeAlias = Annotated[bytes, (4,)]
OptionalNameHash: TypeAlias = Annotated[bytes, (0, 4)]
Mac: TypeAlias = Annotated[bytes, (6,)]
OptionalMac: TypeAlias = Annotated[bytes, (0, 6)]
InterfaceName: TypeAlias = Annotated[str, range(256)]
Count: TypeAlias = Annotated[int, range(2**63)]


class Renew(NamedTuple):
    """The decision loop lives: the lease runs from `at`."""

    epoch: int
    at: float


class Add(NamedTuple):
    """Announce these addresses as well; also arms or renews the lease. `known`: members announced them before; `turn`: lower
    ones go first where many have to wait, and to tell another one for what is announced changes nothing else."""

    epoch: int
    at: float
    addresses: tuple[Packed, ...]
    known: bool = False
    turn: int = LAST_TURN


class Remove(NamedTuple):
    """Announce these addresses no longer; also renews the lease."""

    epoch: int
    at: float
    addresses: tuple[Packed, ...]


class HandOver(NamedTuple):
    """The member `to` (hashed name), or whoever asks, is to have these addresses; also renews the lease."""

    epoch: int
    at: float
    to: NameHash
    addresses: tuple[Packed, ...]
    waited_s: float = 0.0
    """How long ago the handover began, if an expired lease has interrupted it."""


class Introduce(NamedTuple):
    """Be this member, with these keys of the ring: from here on the wire is asked before an address is announced."""

    epoch: int
    at: float
    name: str
    keys: tuple[bytes, ...]


class Members(NamedTuple):
    """The ring holds these members (hashed names) alive, or no longer; `left`: since they said goodbye."""

    epoch: int
    at: float
    alive: bool
    names: tuple[NameHash, ...]
    left: bool = False


class Able(NamedTuple):
    """These members (hashed names) say in the ring that they may own addresses, or that they may not: those in `prefixes`, () for all."""

    epoch: int
    at: float
    able: bool
    names: tuple[NameHash, ...]
    prefixes: tuple[Network, ...] = ()


class Locate(NamedTuple):
    """The addresses that members (by name) have in the ring, packed; `plain`: their speakers are not ours, and sign nothing."""

    epoch: int
    at: float
    plain: bool
    places: tuple[tuple[str, Packed], ...]


class Lose(NamedTuple):
    """These members (hashed names) are in the ring no more: their addresses may be anybody's."""

    epoch: int
    at: float
    names: tuple[NameHash, ...]


class Repeat(NamedTuple):
    """Say once more where these addresses are, as far as they are answered for here. The rate is limited."""

    epoch: int
    at: float
    addresses: tuple[Packed, ...]


class Ask(NamedTuple):
    """Ask a member (hashed name) on the wire whether it lives, where it has this address if it has it anywhere."""

    epoch: int
    at: float
    name: NameHash
    address: Packed


class Pace(NamedTuple):
    """Send this many gratuitous frames a second at most."""

    epoch: int
    at: float
    frames_per_s: Annotated[int, range(1, 2**32)]


class RepeatEvery(NamedTuple):
    """Announce every owned address again at this interval; 0 for never."""

    epoch: int
    at: float
    interval_s: Annotated[int, range(2**31)]


class Ping(NamedTuple):
    """Answer echo requests to the addresses of these networks that are announced; `more`: also to those of the networks before."""

    epoch: int
    at: float
    more: bool
    networks: tuple[Network, ...]


class Confine(NamedTuple):
    """Speak for these addresses on the interfaces of these names alone; without a name, on all again."""

    epoch: int
    at: float
    addresses: tuple[Packed, ...]
    interfaces: frozenset[str]


class ForgetAddresses(NamedTuple):
    """Nothing uses these addresses any more. Delete their counters, and what is cached about them."""

    epoch: int
    at: float
    addresses: tuple[Packed, ...]


class ForgetMembers(NamedTuple):
    """These members (hashed names) have left the ring and the cluster for good."""

    epoch: int
    at: float
    names: tuple[NameHash, ...]


Command: TypeAlias = (
    Renew
    | Add
    | Remove
    | HandOver
    | Introduce
    | Members
    | Able
    | Locate
    | Lose
    | Repeat
    | Ask
    | Pace
    | Ping
    | Confine
    | ForgetAddresses
    | ForgetMembers
    | RepeatEvery
)


class Announced(NamedTuple):
    """The first gratuitous frame for the address has been sent on the interface, at `at`."""

    address: Address
    interface: InterfaceName
    at: float


class Withdrawn(NamedTuple):
    """The address is no longer answered for: the speaker took it out of the table."""

    address: Address


class LeaseExpired(NamedTuple):
    """No renewal came in time: every address was withdrawn at `at`; only what is wanted anew fills the table of `epoch`."""

    at: float
    epoch: int


class Stalled(NamedTuple):
    """The responder did not run for `seconds` before `at`: what was queued meanwhile has been dropped."""

    at: float
    seconds: float


class InterfacesChanged(NamedTuple):
    """All interfaces that addresses are announced on from now on."""

    interfaces: tuple[InterfaceView, ...]


class PortsChanged(NamedTuple):
    """All interfaces with their states, or none while all are up."""

    ports: tuple[Port, ...]


class InterfaceFailed(NamedTuple):
    """An interface that should carry announcements cannot be used; it is tried again every second."""

    interface: InterfaceName
    detail: str


class AddressCounters(NamedTuple):
    """Frames for one address since the responder started."""

    requests_received: Count
    responses_sent: Count
    gratuitous_sent: Count


class Counters(NamedTuple):
    """Totals since the start: every drop reason, and the addresses whose counters moved since the last such event."""

    addresses: Mapping[Address, AddressCounters]
    drops: Mapping[DropReason, Count]


class ClaimChanged(NamedTuple):
    """The claim for an address is in another state. `holder` is a hashed name, empty where no member holds it. With
    TOLD_TO it is the member that let go. `mac` is that of the stranger that answered, where the state is CONFLICTED."""

    address: Address
    state: State
    reason: Reason
    holder: OptionalNameHash
    mac: OptionalMac = b""


class ForeignAnswer(NamedTuple):
    """Something that is no responder of our ring answers for an address of ours or announces it; `who`, as far as it can be told.
    `member` (hashed name) is set where the MAC is, or was, a member's. `contest`: what follows for an address that is announced."""

    address: Address
    mac: Mac
    member: OptionalNameHash
    who: Who = Who.HOST
    contest: Contest = Contest.NONE


class LinkProven(NamedTuple):
    """Nobody is heard on the interface any more although several must be there, or it is down (`proven` False), or somebody
    is again. `prefixes`: only addresses in these miss it; () for all."""

    interface: InterfaceName
    proven: bool
    prefixes: tuple[Network, ...] = ()


class MemberEvidence(NamedTuple):
    """What the wire said of a member (hashed name); `proven`: somebody else was heard meanwhile."""

    name: NameHash
    answer: Answer
    proven: bool


class Sighted(NamedTuple):
    """Another member (hashed name) has announced the address, first at `at`."""

    address: Address
    name: NameHash
    at: float


class MembersHeard(NamedTuple):
    """For each interface that hears live members, the lowest few addresses from which they send there."""

    senders: Mapping[InterfaceName, tuple[Address, ...]]


class Exited(NamedTuple):
    """The responder process is gone and so are its announcements. The last event."""

    detail: str


ResponderEvent: TypeAlias = (
    Announced
    | Withdrawn
    | LeaseExpired
    | Stalled
    | InterfacesChanged
    | InterfaceFailed
    | Counters
    | ClaimChanged
    | ForeignAnswer
    | LinkProven
    | MemberEvidence
    | Sighted
    | MembersHeard
    | Exited
    | PortsChanged
)
