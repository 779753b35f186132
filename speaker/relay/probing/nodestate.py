"""Tracks each other node's state, and the grace period in which it may return before its connections are reset.

Sans-IO. Probe results, the ring and Kubernetes are the inputs. `NodeRecords._next_state` has every transition of a
node, and `NodeRecords._next_phase` decides when a grace period ends. All other parts of the relay act on
`NodeRecords.results`.
docs/internals/relay.md#node-states has the diagram, and what the relay does in each state.

If the planner, the resets and the probes each kept their own clock, they would disagree about a node, and each new case
would need an exception in several of them. So a new rule about nodes becomes a transition here, and this module stays
one file whatever its length.
"""

import math
from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from cluster.objects import Node
from gossip.fastlane.watch import WireAnswer
from speaker.relay.probing.majority import Voters
from speaker.relay.probing.membership import Membership
from speaker.relay.probing.targets import RETRY_S, SILENT_S, Target
from speaker.relay.probing.targettable import TargetTable
from speaker.relay.probing.verdicts import ProbeResults, State

DETECTION_S: Final = 0.5
"""The assumed time to detect that a node is unreachable. It is subtracted from --connection-grace-period."""
RETURN_S: Final = 2.0
"""The grace period ends this long after a returning node passes its relay probes, so that all nodes can verify it too.

With a lower value, it may end while another node cannot yet relay to the returning one.
"""
LAST_MISSES: Final = 4
"""The number of rapid pings that must fail at the end of a grace period.

With fewer, packet loss would hide a node that has just returned.
"""
LAST_PINGS_S: Final = 0.5
"""The time limit for the LAST_MISSES pings. If they take longer, this process has stalled, and they start over."""
SLOW_REPLY_S: Final = 0.4
"""How long this node may fail to reach a majority of nodes without concluding that it was isolated.

Slow replies alone can cause a brief loss of the majority, because three pings time out within about 60 ms.
"""
RESPONDER_MISSES: Final = 2
"""A node counts as frozen only if it has left at least this many ARP or NDP probes unanswered."""
REBOOT_S: Final = 10.0
"""A node without a speaker is assumed to have rebooted only if it was unreachable for at least this long."""
BOOT_S: Final = 60.0
"""How long new connections avoid the old Pods of a rebooted node without a speaker, once it answers pings again."""
SLOW_BOOT_S: Final = 300.0
"""How long a rebooted node's old Pods are avoided at most while the node answers pings but its speaker is not back."""
STALE_S: Final = 120.0
"""How long new connections still avoid a rebooted node's old Pods after its speaker is back.

If that node has the only API server, kube-proxy keeps using those Pods until it reconnects, which can take a minute.
"""


class NodeState(Enum):
    """The state of another node, as this speaker sees it."""

    REACHABLE = auto()
    """The node answers pings, is still in the ring, or has no speaker and never answered. A grace period may run."""
    SILENT = auto()
    """The node is outside the ring and answers no ping. New connections avoid its Pods, and its grace period runs."""
    RELEASED = auto()
    """The node has stayed silent for its whole grace period, so its open connections may be reset."""
    RETURNING = auto()
    """The node answers pings again, but its speaker is not back. It may have rebooted, so its old Pods stay avoided."""
    REJOINED = auto()
    """The node has rebooted, and its speaker is back. Its old Pods stay avoided, because kube-proxy may lag behind."""
    UNRESPONSIVE = auto()
    """The node answers pings, but its speaker and its kubelet are both silent. It is now probed by ARP or NDP."""
    FROZEN = auto()
    """The node hangs: it ignores ARP or NDP probes too. Connections through it are reset, but not those to its Pods."""


_UNREACHABLE: Final = frozenset({NodeState.SILENT, NodeState.RELEASED})
_BOOTING: Final = frozenset({NodeState.RETURNING, NodeState.REJOINED})
_KERNEL_ONLY: Final = frozenset({NodeState.UNRESPONSIVE, NodeState.FROZEN})


class GracePhase(Enum):
    """How far a grace period has come."""

    WAITING = auto()
    """The node still has time to return. A reply from a silent address leads back here from the next two phases."""
    LAST_PINGS = auto()
    """The time is up. Rapid pings must confirm that the node is still unreachable, and that a majority is not."""
    OVERDUE = auto()
    """The last pings have failed while this speaker reached too few nodes to rule out that it is itself isolated."""
    ENDED = auto()
    """The period is over, and its record no longer holds it."""


@dataclass(slots=True)
class Grace:
    """A running grace period, during which a node's open connections are not reset."""

    until: float
    """When the period's last pings begin.

    They must confirm that the node is still unreachable before the period ends.
    """
    awaited: bool
    """Whether the node may return with open connections.

    If so, packets of unknown connections are dropped, not reset.
    """
    phase: GracePhase = GracePhase.WAITING
    last_pings_at: float = -math.inf
    last_misses: dict[bytes, int] = field(default_factory=dict)
    """For each of the node's packed IP addresses, how many of the period's last pings it has missed."""

    def wait_again(self, until: float) -> None:
        """Cancel the last pings, and wait for the node at least until `until`."""
        self.phase = GracePhase.WAITING
        self.until = max(self.until, until)
        self.last_misses = {}

    def begin_last_pings(self, now: float) -> None:
        """Begin the last pings, or start them over."""
        self.phase = GracePhase.LAST_PINGS
        self.last_pings_at = now
        self.last_misses = {}

    def count_last_ping(self, address: bytes) -> None:
        """Count a last ping that is about to be sent. Each one but the first shows that the one before was missed."""
        self.last_misses[address] = self.last_misses.get(address, -1) + 1


@dataclass(slots=True)
class NodeRecord:
    """What this speaker remembers about one other node.

    The missed probes of each address are counted in its `Target`.
    """

    state: NodeState = NodeState.REACHABLE
    grace: Grace | None = None
    ring_agrees: bool = False
    """Whether the node answers no ping, and the ring also suspects it or has lost it. False if it runs no speaker."""
    silent_since: float = -math.inf
    """When the node became SILENT. It is not updated if the node falls silent again while RETURNING or REJOINED."""
    entered_at: float = -math.inf
    boot_until: float = math.inf
    """When the state RETURNING or REJOINED ends at the latest. It is infinite in all other states."""
    responder_misses: int = 0
    responder_answered: bool = False
    postponed: dict[str, float] = field(default_factory=dict)
    """The namespaces whose Pods kept answering after the node had stopped, each with the end of its own grace period.

    Such a postponement affects neither the node's state nor another namespace (docs/internals/relay.md#tenants).
    """

    @property
    def avoided(self) -> bool:
        """Whether new connections avoid Pods on the node."""
        return self.state in _UNREACHABLE or self.state in _BOOTING


_NOTHING_KNOWN: Final = NodeRecord()


class NodeRecords:
    """The records of all probed nodes, and whether this node reaches a majority of nodes. Times are monotonic seconds.

    This class never changes `table` or `members`. `node_object` looks up a Node by name. `grace_s` is how long after a
    node's last reply its connections may be reset. A healthy node has no stored record.
    """

    def __init__(
        self,
        table: TargetTable,
        members: Membership,
        voters: Voters,
        node_object: Callable[[str], Node],
        grace_s: float,
    ) -> None:
        self._table = table
        self._members = members
        self._voters = voters
        self._node_object = node_object
        self._period_s = grace_s - DETECTION_S
        self._records: dict[str, NodeRecord] = {}
        self.majority = True
        """Whether this node reached a majority of nodes at the last call of `update_majority`."""
        self._tied = False
        self._minority_at = -math.inf
        self._majority_at = -math.inf
        self._clients_since = math.inf
        """When a client's packet first arrived after this node had lost the majority. Infinite if none has."""
        self._results: ProbeResults | None = None

    # Inputs from the probes of a node's addresses. Each is called after `target` has been updated.

    def pings_failed(self, target: Target, now: float) -> None:
        """Begin a node's grace period, because its address `target` has become unreachable."""
        # A node that never answered, or whose speaker has shut down, is not expected back with open connections.
        name = target.place.node
        members = self._members
        record = self._ensure_record(name)
        had_connections = target.answered or _is_awaited(record)
        may_return = members.has_speaker(name) and name not in members.left
        self._begin_grace(record, now, awaited=had_connections and may_return)
        self._update(name, now)

    def relay_probes_failed(self, target: Target, now: float) -> None:
        """Begin a node's grace period, because its address `target` has stopped passing relay probes."""
        # If the node's speaker is gone, the failure is expected: the relay's rules do not outlast it for long.
        if not self._members.missing_from_ring(target.place.node):
            record = self._ensure_record(target.place.node)
            self._begin_grace(record, now, awaited=True)

    def answered(self, target: Target, now: float, *, again: bool, relays: bool) -> None:
        """Record a reply from `target`. `again`: it was unreachable until now. `relays`: it answered a relay probe."""
        name = target.place.node
        if name not in self._records and name in self._members.present:
            return
        record = self._ensure_record(name)
        grace = record.grace
        if grace is not None:
            if again:
                # Give the node time to pass its relay probes.
                grace.wait_again(now + RETURN_S)
                self.forget_results()
            verified = all(other.state is State.PROVEN for other in self._table.by_node[name])
            if relays and verified and record.state is not NodeState.UNRESPONSIVE:
                grace.until = min(grace.until, now + RETURN_S)
        self._update(name, now, speaker_runs=relays)

    def advance_grace(self, target: Target, now: float) -> bool:
        """Move on, extend or end the grace period of `target`'s node. Call it before each probe, after counting a miss.

        Returns True if the period's last pings begin now. The caller must then ping all nodes, to confirm the majority.
        """
        name = target.place.node
        grace = self._records.get(name, _NOTHING_KNOWN).grace
        if grace is None or now < grace.until:
            return False
        pings_begin = False
        if target.state is State.SILENT and grace.phase is not GracePhase.OVERDUE:
            pings_begin = grace.phase is GracePhase.WAITING or now > grace.last_pings_at + LAST_PINGS_S
            if pings_begin:
                grace.begin_last_pings(now)
            grace.count_last_ping(target.place.address.packed)
        if self._is_lossy_member(name):
            # The node is still in the ring, and lost ARP or NDP packets can stop all probes for seconds.
            grace.until = now + SILENT_S
        elif (phase := self._next_phase(name, grace, now)) is not grace.phase:
            self._enter_phase(name, grace, phase, now)
        return pings_begin

    def responder_probed(self, name: str, answer: WireAnswer) -> None:
        """Record the result of an ARP or NDP probe of a node. A probe that could not be carried out is not a miss."""
        if (record := self._records.get(name)) is not None:
            record.responder_answered |= answer is WireAnswer.ANSWERED
            record.responder_misses += answer is WireAnswer.SILENT

    # Inputs from the probes of a namespace's Pods

    def pods_failed(self, name: str, namespace: str, now: float) -> None:
        """Start a separate grace period for a namespace's Pods on the node `name`, which fell silent later than it."""
        record = self._ensure_record(name)
        record.postponed[namespace] = now + self._period_s

    def end_postponement(self, name: str, namespace: str, silent_at: float = math.inf) -> bool:
        """End a namespace's separate grace period if it had run out by `silent_at`. Returns whether one was ended."""
        postponed = self._records[name].postponed if name in self._records else {}
        over = namespace in postponed and postponed[namespace] <= silent_at
        if over:
            del postponed[namespace]
        return over

    # Other inputs, and queries

    def member_changed(self, name: str, now: float, *, alive: bool) -> None:
        """Update a node's record after the ring has reported a new state for it. Update `members` first."""
        self.forget_results()
        self._update(name, now, speaker_runs=alive)

    def nodes_changed(self, now: float) -> None:
        """Update all records after a change of the probed addresses, or of the nodes that have a speaker."""
        self.forget_results()
        for name in list(self._records):
            self._update(name, now)

    def forget_results(self) -> None:
        """Discard the cached `results`. Nothing else does.

        Call it also when data outside the records changes, such as a verified neighbour.
        """
        self._results = None

    def set_tied(self, *, tied: bool) -> None:
        """Record whether exactly half of the nodes answer."""
        if tied != self._tied:
            self._tied = tied
            self.forget_results()

    def update_majority(self, now: float) -> Sequence[Target]:
        """Re-evaluate whether this node reaches a majority. Returns the addresses whose grace period starts again.

        When this node's own network returns, the others answer one by one. So each silent one gets a new grace period.
        """
        if self.has_majority() == self.majority:
            return ()
        self.majority = not self.majority
        self.forget_results()
        self._clients_since = math.inf
        if not self.majority:
            self._minority_at = now
            return ()
        self._majority_at = now
        if now <= self._minority_at + SLOW_REPLY_S:
            return ()
        silent = [target for target in self._table.by_address.values() if target.state is State.SILENT]
        for name in {target.place.node for target in silent}:
            record = self._ensure_record(name)
            self._begin_grace(record, now, awaited=_is_awaited(record))
            self._update(name, now)
        return silent

    def clients_arrive(self, now: float) -> None:
        """Record that clients' packets arrive.

        If this node reaches no majority, it is then a survivor, not isolated.
        """
        if not self.majority:
            self._clients_since = min(self._clients_since, now)

    def handle_timer(self, now: float) -> None:
        """Move on the nodes whose time in the state RETURNING or REJOINED has run out."""
        for name in [name for name, record in self._records.items() if record.boot_until <= now]:
            self._update(name, now)

    def next_deadline(self) -> float | None:
        """When `handle_timer` is due."""
        ends = [record.boot_until for record in self._records.values() if record.state in _BOOTING]
        return min(ends, default=None)

    def of(self, name: str) -> NodeRecord:
        """Return a node's record, which the caller must not change."""
        return self._records.get(name, _NOTHING_KNOWN)

    def has_majority(self, since: float = -math.inf) -> bool:
        """Whether a majority of the speakers' nodes answers pings, and has done so at or after `since`."""
        return self._voters.have_majority(since)

    def results(self) -> ProbeResults:
        """Return what the records say about all nodes. The same cached object is returned while nothing has changed."""
        if self._results is None:
            silent = self._nodes_in(_UNREACHABLE)
            returning = self._nodes_in(_BOOTING)
            avoided = silent | returning
            targets = self._table.by_node
            graces = [(name, record.grace) for name, record in self._records.items() if record.grace]
            frozen = self._nodes_in({NodeState.FROZEN})
            proven, filtering = self._table.proven(excluded=frozen)
            self._results = ProbeResults(
                proven=proven,
                filtering=filtering,
                avoided=avoided,
                silent=silent,
                returning={name: targets[name][0].place.address.packed for name in returning},
                in_grace=frozenset(name for name, grace in graces if grace.phase is not GracePhase.OVERDUE),
                awaited=frozenset(name for name, grace in graces if grace.awaited),
                heard=frozenset(name for name in avoided if any(target.answered for target in targets[name])),
                majority=self.majority,
                tied=self._tied,
                without_speaker=frozenset(filter(self._members.without_speaker, avoided)),
                frozen=frozen,
            )
        return self._results

    def _update(self, name: str, now: float, *, speaker_runs: bool = False) -> None:
        """Apply all state transitions that are due for a node.

        `speaker_runs`: it has just joined the ring or relayed.
        """
        if (targets := self._table.by_node.get(name)) is None:
            self._records.pop(name, None)
            return
        record = self._ensure_record(name)
        silent = all(target.state is State.SILENT for target in targets)
        doubted = name in self._members.suspected or self._members.missing_from_ring(name)
        agreed = record.ring_agrees
        record.ring_agrees = silent and doubted
        if record.ring_agrees and not agreed:
            # Pings may have been failing for a long time because of a firewall. So restart the grace period now.
            self._begin_grace(record, now, awaited=_is_awaited(record))
        while (state := self._next_state(name, now, silent=silent, back=speaker_runs)) != record.state:
            self._enter(name, state, now)
        if record.state is NodeState.REACHABLE and not (silent or record.grace or record.postponed):
            del self._records[name]

    def _next_state(self, name: str, now: float, *, silent: bool, back: bool) -> NodeState:
        """Return a node's next state. `silent`: none of its addresses answers. `back`: its speaker is running again."""
        record = self._records[name]
        if silent and self._table.watches(name):
            return NodeState.RELEASED if record.grace is None else NodeState.SILENT
        match record.state:
            case NodeState.SILENT | NodeState.RELEASED:
                return NodeState.RETURNING if self._may_have_rebooted(name, now) else NodeState.REACHABLE
            case NodeState.RETURNING if back:
                # If the speaker is back within RETURN_S of the node's first reply, the node has only paused, not
                # rebooted.
                return NodeState.REJOINED if now >= record.entered_at + RETURN_S else NodeState.REACHABLE
            case NodeState.RETURNING | NodeState.REJOINED:
                return NodeState.REACHABLE if now >= record.boot_until else record.state
            case NodeState.REACHABLE:
                hangs = record.grace is None and self._only_kernel_answers(name)
                return NodeState.UNRESPONSIVE if hangs else record.state
            case NodeState.UNRESPONSIVE | NodeState.FROZEN:
                if not self._only_kernel_answers(name):
                    return NodeState.REACHABLE
                # One answer outweighs all misses, because packet loss would sooner or later fail a series of probes.
                mute = record.responder_misses >= RESPONDER_MISSES and not record.responder_answered
                waited = record.grace is None or record.state is NodeState.FROZEN
                return NodeState.FROZEN if mute and waited else NodeState.UNRESPONSIVE

    def _enter(self, name: str, state: NodeState, now: float) -> None:
        record = self._records[name]
        before = record.state
        record.state = state
        record.entered_at = now
        self.forget_results()
        record.boot_until = math.inf
        if state is NodeState.RETURNING:
            record.boot_until = now + (BOOT_S if self._members.without_speaker(name) else SLOW_BOOT_S)
        elif state is NodeState.REJOINED:
            record.boot_until = now + STALE_S
        elif state in _UNREACHABLE and before not in _UNREACHABLE | _BOOTING:
            record.silent_since = now
        elif state is NodeState.UNRESPONSIVE and before not in _KERNEL_ONLY:
            record.responder_misses = 0
            record.responder_answered = False
            self._begin_grace(record, now, awaited=False)

    def _may_have_rebooted(self, name: str, now: float) -> bool:
        if not self._members.without_speaker(name):
            return self._members.missing_from_ring(name)
        # Assume a reboot only after a long outage, because no returning speaker can correct a wrong guess. Do not count
        # the time before this node last regained a majority, when the fault may have been its own.
        since = max(self._records[name].silent_since, self._majority_at)
        return self.majority and now >= since + REBOOT_S

    def _only_kernel_answers(self, name: str) -> bool:
        """Whether a node's speaker and kubelet are both silent. False if the speaker has left the ring gracefully."""
        lost = self._members.missing_from_ring(name) and name not in self._members.left
        return lost and self._node_object(name).silent

    def _begin_grace(self, record: NodeRecord, now: float, *, awaited: bool) -> None:
        record.grace = Grace(now + self._period_s - LAST_MISSES * RETRY_S, awaited)
        self.forget_results()

    def _is_lossy_member(self, name: str) -> bool:
        """Whether a node is in the ring, and has an address that loses packets and does not pass its relay probes."""
        targets = self._table.by_node[name]
        lossy = any(target.lossy and target.state is not State.PROVEN for target in targets)
        return lossy and name in self._members.present

    def _next_phase(self, name: str, grace: Grace, now: float) -> GracePhase:
        """Return the next phase of a grace period whose time is up.

        For it to end, pings must show that `name` is cut off, and not this node.
        """
        targets = self._table.by_node[name]
        if any(target.misses for target in targets if target.state is not State.SILENT):
            return grace.phase
        silent = [target.place.address.packed for target in targets if target.state is State.SILENT]
        if not silent:
            return GracePhase.ENDED
        if grace.phase is GracePhase.OVERDUE:
            return GracePhase.ENDED if now >= self._clients_since + self._period_s else grace.phase
        if any(grace.last_misses.get(address, 0) < LAST_MISSES for address in silent):
            return grace.phase
        if self.majority:
            return GracePhase.ENDED if self.has_majority(grace.last_pings_at - RETRY_S) else grace.phase
        if now <= self._minority_at + SLOW_REPLY_S:
            return grace.phase
        return GracePhase.OVERDUE if grace.awaited else GracePhase.ENDED

    def _enter_phase(self, name: str, grace: Grace, phase: GracePhase, now: float) -> None:
        grace.phase = phase
        self.forget_results()
        if phase is GracePhase.ENDED:
            self._records[name].grace = None
            self._update(name, now)

    def _ensure_record(self, name: str) -> NodeRecord:
        if name not in self._records:
            self._records[name] = NodeRecord()
        return self._records[name]

    def _nodes_in(self, states: Container[NodeState]) -> frozenset[str]:
        return frozenset(name for name, record in self._records.items() if record.state in states)


def _is_awaited(record: NodeRecord) -> bool:
    return record.grace is not None and record.grace.awaited
