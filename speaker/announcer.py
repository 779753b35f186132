"""The interface between the main loop and the announcers (docs/decisions/046-announcers.md). It names no protocol.

Every announcer inherits from `Announcer`, and from each optional part that it needs. It reads decisions through a
`DecisionView`, and reports what it learns as an `Output`, which the main loop applies.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple, Protocol

from cluster.address import Address, Network
from cluster.markedpods import MarkedNode
from gossip.fastlane.watch import WireAnswer
from gossip.member import MemberView
from speaker.announcements import Announcements, Notice
from speaker.decide.changes import Decisions
from speaker.logevents import Line
from speaker.status import SpeakerStatus, UnprotectedStatus, Unready, WireStatus

if TYPE_CHECKING:
    from prometheus_client.core import Metric

    from speaker.journal.journal import Journal


# Outputs


@dataclass(frozen=True, slots=True)
class AddressClaimed:
    """This node has claimed an address on the wire, and announced it at `at` (monotonic seconds)."""

    address: Address
    at: float


@dataclass(frozen=True, slots=True)
class Witnessed:
    """Something for the journal alone: `write` records it there."""

    write: Callable[[Journal], None]


@dataclass(frozen=True, slots=True)
class MemberProbed:
    """The result of a probe of a ring member on the segment. `link_proven`: another host answered meanwhile."""

    name: str
    answer: WireAnswer
    link_proven: bool


@dataclass(frozen=True, slots=True)
class LinksChanged:
    """`LinkMonitor.links` may have another result now."""


@dataclass(frozen=True, slots=True)
class NeighboursProven:
    """The packed addresses of all neighbours to which this node can hand connections now."""

    addresses: frozenset[bytes]


@dataclass(frozen=True, slots=True)
class KubeProxyFound:
    """The IP versions in which the relay works on kube-proxy's rules now."""

    versions: frozenset[int]


@dataclass(frozen=True, slots=True)
class Failed:
    """The announcer cannot continue, so the speaker must exit."""

    reason: str


Output = (
    Notice
    | Line
    | AddressClaimed
    | Witnessed
    | MemberProbed
    | LinksChanged
    | NeighboursProven
    | KubeProxyFound
    | Failed
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Loop:
    """What an announcer may ask of the main loop."""

    put: Callable[[Callable[[], None]], None]
    """Queue a call for the main loop. Tasks and callbacks outside the loop use nothing else."""
    emit: Callable[[Iterable[Output]], None]
    """Apply outputs, in order."""
    record: Callable[[str, str, str, str], bool]
    """Post an Event: the Service's key, type, reason and message. Returns False if the Event is dropped."""


# The core


class Announcer(ABC):
    """Acts on the decisions. The main loop calls its methods; only `run` is a task of its own."""

    @abstractmethod
    def decided(self, decisions: Decisions) -> Sequence[Output]:
        """Act on one batch. The loop applies the returned outputs after every announcer has had the batch."""

    @abstractmethod
    def tick(self, now: float) -> None:
        """Do periodic work, three times a second unless the speaker is idle (speaker/ticks.py). `now` is monotonic seconds."""

    @abstractmethod
    def add_status(self, document: SpeakerStatus, wall: Callable[[float], str]) -> SpeakerStatus:
        """Return /status with this announcer's fields filled in. `wall` turns monotonic seconds into RFC 3339."""

    @abstractmethod
    def metrics(self) -> Iterator[Metric]:
        """The announcer's metrics, read at each scrape."""

    @abstractmethod
    async def run(self) -> None:
        """Do the announcer's I/O until cancelled or closed."""

    @abstractmethod
    def close(self) -> None:
        """Stop at once."""


# Optional parts


class Advertiser(ABC):
    """Attracts the traffic of Services' addresses to this node, with one protocol."""

    protocol: str
    """The `Offer.protocol` of the offers that it announces."""
    announced: Announcements
    """What is on the wire."""

    @abstractmethod
    def status(self, address: Address, wall: Callable[[float], str]) -> WireStatus:
        """The state of one address."""

    @abstractmethod
    def leave(self) -> None:
        """The speaker is shutting down. Keep announcing, and let other speakers take over."""

    def reannounce(self) -> None:  # noqa: B027 - optional
        """A speaker that this node cannot hear may have announced the same addresses (speaker/ring/reminders.py)."""


class Handover(ABC):
    """Delays the shutdown until other nodes have taken over."""

    @abstractmethod
    async def handed_over(self) -> None:
        """Wait until this node announces nothing. The caller limits the time."""


class NotReady(NamedTuple):
    """One reason for being unready. `detail` fills the gap in its sentence."""

    code: Unready
    detail: str = ""


class ReadinessCheck(ABC):
    """Takes part in /readyz (speaker/readiness.py)."""

    @abstractmethod
    def why_not_ready(self) -> NotReady | None:
        """What is missing, or None when ready."""


class MissingRules(NamedTuple):
    """The IP versions for which this node lacks kube-proxy's rules. `seen_here`: it had them while this speaker ran."""

    versions: frozenset[int]
    seen_here: bool


class Prerequisite(ABC):
    """Must act before a starting speaker announces anything. The wait is limited (speaker/startgate.py)."""

    @abstractmethod
    def is_prepared(self) -> bool:
        """Whether the other announcers may start."""

    @abstractmethod
    def is_blocked(self) -> bool:
        """Whether they must wait for something outside the speaker. The boot wait limits that time."""

    def set_wait(self, *, held: bool, expired: bool) -> None:  # noqa: B027 - optional
        """The state of the boot wait (speaker/boot/wait.py).

        `held`: this node must attract no traffic that another can serve. `expired`: `is_blocked` must be false from now on.
        """

    def missing_rules(self) -> MissingRules | None:
        """None unless a Service needs rules of kube-proxy that this node should have, and lacks."""
        return None


def is_blocked(announcers: Iterable[Announcer]) -> bool:
    """Whether a Prerequisite waits for something outside the speaker. This node then owns no addresses."""
    return any(each.is_blocked() for each in announcers if isinstance(each, Prerequisite))


class Listener(ABC):
    """Follows the members of the ring."""

    @abstractmethod
    def set_members(self, views: Iterable[MemberView]) -> None:
        """Replace the whole list of members."""

    @abstractmethod
    def member_changed(self, view: MemberView) -> None:
        """A member joined, left or changed."""

    def eligibility_changed(self) -> None:  # noqa: B027 - optional
        """This speaker has told the ring that it may own more or fewer addresses."""


class NodeWatcher(ABC):
    """Judges other nodes' health by itself, and needs to know which of them to look at."""

    @abstractmethod
    def member_doubted(self, view: MemberView) -> None:
        """A member has missed a heartbeat."""

    @abstractmethod
    def set_speakers(self, nodes: Collection[str]) -> None:
        """Replace the names of the nodes that have a speaker Pod."""


class ConnectionResetter(ABC):
    """Resets the connections that lead to a dead node."""

    @abstractmethod
    def set_api_servers(self, endpoints: Collection[tuple[str, int]]) -> None:
        """Replace the addresses and ports of the Service `default/kubernetes`."""

    @abstractmethod
    def set_marked(self, nodes: Mapping[str, MarkedNode]) -> None:
        """Replace what the reporter has published."""

    @abstractmethod
    def on_api_server_dead(self, callback: Callable[[], None]) -> None:
        """Set what is called when the connections to an API server are reset, and the speaker's own are left for later."""


class Prober(ABC):
    """Exchanges signed probes with other members on the segment, and emits `MemberProbed`."""

    @abstractmethod
    def set_keys(self, keys: Sequence[bytes]) -> None:
        """Use the ring's keys. The first one signs."""

    @abstractmethod
    def node_seen(self, name: str) -> None:
        """A Node of this name exists. Probes carry only a hash of the name."""

    @abstractmethod
    def probe(self, view: MemberView) -> None:
        """Probe a member that has missed a heartbeat."""

    def refuted(self) -> None:  # noqa: B027 - optional, because released subclasses lack it
        """The ring has suspected this node, or declared it dead."""


class Links(NamedTuple):
    """Which addresses this node's links allow it to own."""

    usable: bool
    """False: none at all."""
    lost: Collection[Network]
    """The prefixes whose segments it has lost."""


class Blocked(NamedTuple):
    """The addresses whose clients this node's interfaces cut off. The `revision` grows when they may have changed."""

    revision: int
    addresses: Collection[Address]


class LinkMonitor(ABC):
    """Limits the addresses that this node may own, and emits `LinksChanged`. The ring passes the limit on."""

    @abstractmethod
    def links(self) -> Links:
        """The current state of the links."""

    def blocked(self) -> Blocked:
        """The addresses that another node should announce, if one can."""
        return Blocked(0, ())


class GapFinder(Protocol):
    """See speaker/relay/diagnostics/gaps.py. The results have no `addresses`."""

    def of_owned(
        self, address: Address, interfaces: Collection[str], successor: str | None
    ) -> Iterable[UnprotectedStatus]:
        """The gaps of an address that this node owns."""

    def of_routes(self, versions: Iterable[int]) -> Iterable[UnprotectedStatus]:
        """The gaps of the addresses of these IP versions that every node announces."""


class Spreader(ABC):
    """Hands connections to other nodes."""

    @abstractmethod
    def gaps(self) -> GapFinder:
        """What finds the addresses whose connections it cannot keep, for one answer of /status."""

    @abstractmethod
    def shares(self, address: Address) -> tuple[Mapping[str, Mapping[str, float]], str]:
        """`shares` and `not_spread` of the address's `RelayAddressStatus`. /status asks this for thousands of addresses."""


class LeaseHolder(ABC):
    """Has a child process that stops working unless its lease is renewed. `tick` renews it too."""

    @abstractmethod
    def renew(self) -> None:
        """Renew the lease. An idle speaker calls this between its ticks."""


class ProcessOwner(ABC):
    """Has a child process that a drill kills together with the speaker."""

    @property
    @abstractmethod
    def pid(self) -> int:
        """The child's process id."""
