"""Posts the speaker's Kubernetes Events.

They are about announced and unannounced Services, pools that hold node addresses, and maintenance.
"""

from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple

from cluster.address import Address
from cluster.api.aggregation import Labels
from cluster.api.events import EventRecorder, ObjectReference, reference
from cluster.config.model import Config
from cluster.eventreasons import EventReason, OnConfig, OnNode, OnService
from cluster.objects import Service
from cluster.remedies.announcement import Announcement
from cluster.services.unannouncedips import ANNOUNCED_LABEL, label_value
from speaker.decide.changes import Offer, ServiceAddress
from speaker.decide.diagnosis import address_problem, in_maintenance, pooled_addresses
from speaker.decide.obstacles import has_pods, obstacle
from speaker.decide.placement import placement_note
from speaker.decide.unannouncedtimes import POD_START_S
from speaker.events.debounce import AGAIN_S, REPEAT_S, Debouncer
from speaker.journal.causes import in_words
from speaker.journal.journal import Arrival
from speaker.state import SpeakerState

MOVED_S: Final = 2.0
"""How long the addresses of a node in maintenance must be stable before it posts an Event about them.

With a lower value, the Event may be posted while they are still moving.
"""


class _Unannounced(NamedTuple):
    """What tells two reports apart. `version` changes when the cause and its remedy can be new."""

    matter: ServiceAddress
    problem: str
    version: int


class ServiceEvents:
    """Posts the Events of one node. Without a `recorder` nothing is posted.

    `services` has the known Services by key, and `peers` returns the BGPPeers.
    """

    def __init__(
        self,
        node: str,
        services: Mapping[str, Service],
        peers: Callable[[], Collection[ObjectReference]] = tuple,
    ) -> None:
        self.recorder: EventRecorder | None = None
        self._node = node
        self._services = services
        self._unannounced: Debouncer[_Unannounced] = Debouncer(repeat_s=REPEAT_S)
        self._without_pods: dict[ServiceAddress, float] = {}
        """The addresses that have had their Event for lack of Pods, each with the last time at which it had none.

        That Event is not repeated, since a Service may be scaled to zero.
        """
        self._posted: dict[ServiceAddress, tuple[str, float]] = {}
        """The last message about each unannounced address, and its time."""
        self._config: Config | None = None
        self._edits = 0
        self._peers = peers
        self._over_nodes: Debouncer[str] = Debouncer()
        self._inside = False
        """Whether this node was in maintenance at the last tick."""
        self._maintenance: Debouncer[str] = Debouncer(settled_s=MOVED_S, again_s=0.0)

    def announced(
        self,
        service: str,
        protocol: str = "",
        arrival: Arrival | None = None,
        note: str = "",
        address: Address | None = None,
    ) -> None:
        """Post the Event `nodeAssigned`, which says that this node announces an address of the Service.

        Pass `protocol` only with CRD configuration, because MetalLB's ConfigMap versions omit it from the message.
        `note` is a result of `note_on`. The controller learns from the Event's label that `address` is announced.
        """
        how = f' with protocol "{protocol}"' if protocol else ""
        if arrival is not None and arrival.previous is not None:
            before = f'taken over from "{arrival.previous}"' if arrival.previous != self._node else "resumed"
            how += f", {before}: {in_words(arrival.cause, arrival.previous, self._node)}"
        labels = ((ANNOUNCED_LABEL, label_value(address)),) if address is not None else ()
        self.record(
            service,
            "Normal",
            OnService.NODE_ASSIGNED,
            f'announcing from node "{self._node}"{how}{note}',
            labels,
        )

    def announced_by(self, service: str, protocol: str, nodes: int, note: str = "") -> None:
        """Post the Event `nodeAssigned` with the number of nodes that announce an address of the Service."""
        count = "1 node" if nodes == 1 else f"{nodes} nodes"
        self.record(
            service, "Normal", OnService.NODE_ASSIGNED, f"announcing by {protocol.upper()} from {count}{note}"
        )

    def tick(self, state: SpeakerState, now: float) -> None:
        """Post Events about lasting conditions: unannounced addresses, pools that hold node addresses, and maintenance.

        If all speakers see a condition, just one of them posts its Event. `now` is monotonic seconds.
        """
        decider = state.decider
        source = state.decider.configured_by

        ownerless = set(decider.ownerless())

        def post_unannounced(condition: _Unannounced) -> bool | None:
            matter = condition.matter
            service, address = matter
            in_use = address in pooled_addresses(decider, service)
            problem = address_problem(decider, service, address) if in_use else None
            if problem is None:
                return None
            if not decider.speaks_for_all(str(address)):
                return True
            why, advice = obstacle(decider, service, address, problem)
            if advice.remedy is Announcement.NO_PODS:
                if matter in self._without_pods:
                    return True
                self._without_pods[matter] = now
            message = f'nobody announces "{address}"{" any more" if address in ownerless else ""}: {why}'
            return self._warn(matter, advice.after(message), now)

        def post_over_nodes(sentence: str) -> bool:
            if source is None or self.recorder is None or not decider.speaks_for_all("poolOverNodes"):
                return True
            return self.recorder.event(source, "Warning", OnConfig.POOL_OVER_NODES, sentence)

        def post_maintenance(sentence: str) -> bool:
            return self.record_on_node("Normal", OnNode.MAINTENANCE, sentence)

        present = state.unannounced.tick(decider, ownerless, now)
        self._posted = {matter: last for matter, last in self._posted.items() if matter in present}
        self._without_pods = {
            matter: at if has_pods(decider, matter[0]) else now
            for matter, at in self._without_pods.items()
            if matter in present
        }
        if decider.config is not self._config:
            self._config = decider.config
            self._edits += 1
        conditions = (
            _Unannounced(matter, problem, self._version(matter, problem, now))
            for matter, problem in present.items()
        )
        self._unannounced.tick(dict.fromkeys(conditions), now, post_unannounced)
        self._over_nodes.tick(dict.fromkeys(decider.pools_over_nodes().values()), now, post_over_nodes)
        inside = decider.in_maintenance()
        if self._inside and not inside:
            post_maintenance("maintenance is over: this node takes its addresses back")
        self._inside = inside
        self._maintenance.tick(
            dict.fromkeys(in_maintenance(decider, state.on_wire() if inside else ())),
            now,
            post_maintenance,
        )

    def _version(self, matter: ServiceAddress, problem: str, now: float) -> int:
        """Return a number that changes with the configuration, or when new Pods have had their time to start."""
        if problem != "noReadyEndpoint":
            return self._edits
        return int(now - self._without_pods.get(matter, now) >= POD_START_S)

    def _warn(self, matter: ServiceAddress, message: str, now: float) -> bool:
        """Post the Event `notAnnounced`, unless it would repeat a recent one, as after an unrelated edit."""
        last, at = self._posted.get(matter, ("", now))
        if message == last and now - at < AGAIN_S:
            return True
        posted = self.record(matter[0], "Warning", OnService.NOT_ANNOUNCED, message)
        if posted:
            self._posted[matter] = (message, now)
        return posted

    def record(self, service: str, kind: str, reason: EventReason, message: str, labels: Labels = ()) -> bool:
        """Record an Event on a Service; False where it will not be posted."""
        known = self._services.get(service)
        if known is None or self.recorder is None:
            return False
        return self.recorder.event(reference("Service", known.metadata), kind, reason, message, labels)

    def record_on_node(self, kind: str, reason: EventReason, message: str) -> bool:
        """Record an Event on this speaker's Node. Return False if it will not be posted."""
        # Use the node's name as the uid, as kubelets do, so that `kubectl describe node` finds the Event.
        about = ObjectReference("Node", self._node, uid=self._node)
        if self.recorder is None:
            return False
        return self.recorder.event(about, kind, reason, message)

    def record_on_peer(self, name: str, kind: str, reason: EventReason, message: str) -> bool:
        """Record an Event on a BGPPeer. Return False if it will not be posted, as with a ConfigMap's peer."""
        about = next((peer for peer in self._peers() if peer.name == name), None)
        if about is None or self.recorder is None:
            return False
        return self.recorder.event(about, kind, reason, message)


def note_on(state: SpeakerState, offer: Offer) -> str:
    """Return the end of the Event `nodeAssigned` for an address that clients may not reach, or else an empty text."""
    subnets = [subnet for responder in state.responders for subnet in responder.facts.subnets]
    note = placement_note(state.decider, offer.service, offer.ip, subnets)
    return f". {note}" if note else ""
