"""Tests with TCP SYNs whether a node that does not answer pings still forwards to its Pods. Sans-IO.

A firewall may drop the ring's packets and pings, and still forward. But a namespace controls whether its Pods answer,
and may even forge endpoints. So each namespace is probed separately, and its results apply only to its own Services:
docs/decisions/073-verdicts-by-namespace.md.
"""

from __future__ import annotations

import heapq
import itertools
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Final, NamedTuple

from announcer.relay.probes import EndpointAddress, Kind, Probe
from speaker.relay.probing.nodeprobes import (
    BACKOFF,
    BOOT_S,
    LATE_S,
    PATIENT_MISSES,
    QUICK_MISSES,
    RETRY_S,
    SILENT_S,
    WATCH_S,
    NodeProbes,
)
from speaker.relay.probing.verdicts import Verdicts

ENDPOINT_MISSES: Final = 3
"""The number of SYN probes that must go unanswered before packets to a node's endpoints are dropped.

It is below QUICK_MISSES, because the SYNs begin only with the second ping.
"""
SYNS_A_ROUND: Final = 32
"""The most SYN probes per RETRY_S, to all nodes together. Further probes are queued, which delays their results."""
AT_FULL_RATE: Final = 16
"""If more namespaces than this are probed on one node, SYN intervals of SILENT_S and above grow in proportion."""


class OwnVerdicts(NamedTuple):
    """The probe results that apply to the Services of one namespace, as sets of node names."""

    avoided: frozenset[str] = frozenset()
    """The nodes whose Pods get no new connections: `Verdicts.avoided`, except where this namespace's endpoints answer."""
    dead: frozenset[str] = frozenset()
    """The avoided nodes that once answered, but now answer neither pings nor SYNs to this namespace's endpoints.

    Empty while this node reaches no majority of nodes.
    """
    in_grace: frozenset[str] = frozenset()
    """The avoided nodes that are in a grace period, their own or their endpoints'. Nodes without a speaker always are."""
    disputed: frozenset[str] = frozenset()
    """The dead nodes whose failure is uncertain: they have no speaker, or another namespace's endpoint answers there.

    They may still serve UDP, because a NetworkPolicy can drop the SYN probes and admit UDP.
    """


class NamespaceVerdicts(NamedTuple):
    """The probe results by namespace. `default` applies to namespaces that are not probed on any avoided node."""

    default: OwnVerdicts = OwnVerdicts()
    own: Mapping[str, OwnVerdicts] = MappingProxyType({})

    def of(self, namespace: str) -> OwnVerdicts:
        """Return a namespace's own probe results, or else the default ones."""
        return self.own.get(namespace, self.default)


@dataclass(slots=True, eq=False)
class _Witness:
    """The state of the SYN probes to one namespace's endpoints on one node."""

    number: int
    """The ID, sent as `Probe.sequence`, by which replies are matched. Two namespaces may list the same endpoint."""
    node: str
    namespace: str
    endpoints: Sequence[EndpointAddress] | None = None
    outdated: bool = True
    """Whether `endpoints` must be read again before the next SYN probe."""
    due: float = math.inf
    sent: float = -math.inf
    failing_since: float = 0.0
    pending: bool = False
    excused: bool = False
    """Whether the pending SYN's timeout was already extended once, because this process stalled."""
    misses: int = 0
    missed: set[EndpointAddress] = field(default_factory=set)
    """The endpoints that have left a SYN probe unanswered since the last reply."""
    turn: int = 0
    """The index, modulo their number, of the endpoint to probe next. It advances after each unanswered SYN."""
    heard: EndpointAddress | None = None
    """The endpoint that has answered last."""
    answers: bool = False
    outlives_speaker: bool = False
    """Whether an endpoint has answered since its node dropped out of the ring."""
    grace_until: float | None = None
    booting_until: float = -math.inf
    """Until when the endpoints stay avoided although they answer again.

    Their node may have rebooted, so the reply may come from its kernel or from another Pod.
    """


class PodProbes:
    """Sends SYN probes to the Pods of nodes that miss pings, and derives the probe results of each namespace.

    It reads the results of `neighbours`, and never changes them. `namespaces_on` returns the namespaces that may have
    endpoints on a node. `endpoints_on(node, namespace)` returns a few endpoints to probe, or None if the namespace no
    longer has any there. Times are monotonic seconds.
    """

    def __init__(
        self,
        neighbours: NodeProbes,
        namespaces_on: Callable[[str], Iterable[str]],
        endpoints_on: Callable[[str, str], Sequence[EndpointAddress] | None],
    ) -> None:
        self._node_probes = neighbours
        self._namespaces_on = namespaces_on
        self._endpoints_on = endpoints_on
        self._unpinged: Mapping[str, bytes] = {}
        self._given_up: set[str] = set()
        self._by_node: dict[str, dict[str, _Witness]] = {}
        self._by_number: dict[int, _Witness] = {}
        self._numbers = itertools.count()
        self._queue: list[tuple[float, int]] = []
        """A heap of (due time, probe ID) for the SYN probes. Rescheduling a probe leaves a stale entry."""
        self._answering: dict[str, dict[str, bool]] = {}
        """By node, the namespaces whose endpoints answer, each with whether that exempts them from Pod avoidance.

        A node's entries are kept while it answers pings again but is still avoided.
        """
        self._round_ends = -math.inf
        self._left = 0
        self._verdicts: tuple[Verdicts, NamespaceVerdicts] | None = None
        self._outputs: list[Probe] = []

    # Input

    def follow(self, now: float) -> None:
        """Start probing the Pods of nodes that miss pings, and stop when the nodes answer.

        Call it after each input to `NodeProbes`.
        """
        self._follow_pings(now)
        before, self._given_up = self._given_up, set(filter(self._node_probes.given_up, self._by_node))
        for node in self._given_up - before:
            for witness in self._by_node[node].values():
                # These SYN probes have backed off, so the Pods may have recovered since the last one.
                if witness.misses >= PATIENT_MISSES:
                    self._start_over(witness, now)
            self.doubt(node, now)

    @property
    def nodes(self) -> Iterable[str]:
        """The nodes whose Pods are being probed. `touch` accepts only these."""
        return self._by_node.keys()

    def touch(self, pairs: Iterable[tuple[str, str]], now: float) -> None:
        """Schedule re-reading and probing the endpoints of these (node, namespace) pairs, which may have changed."""
        for node, namespace in pairs:
            if (witness := self._by_node[node].get(namespace)) is None:
                witness = _Witness(next(self._numbers), node, namespace, failing_since=now)
                self._by_node[node][namespace] = self._by_number[witness.number] = witness
            witness.outdated = True
            if not witness.answers:
                self._set_due(witness, min(witness.due, max(now, witness.sent + SILENT_S)))

    def doubt(self, node: str, now: float) -> None:
        """A member has missed a heartbeat, or has changed. Its endpoints are probed at once."""
        for witness in self._by_node.get(node, {}).values():
            if not self._node_probes.given_up(node):
                witness.outlives_speaker, witness.booting_until = False, -math.inf
                self._set_answers(witness, now, answers=witness.answers)
            self._judge(witness, now)
            self._set_due(witness, min(witness.due, max(now, witness.sent + RETRY_S)))

    def receive_reply(self, reply: Probe, now: float) -> None:
        """Record that an endpoint has answered a SYN probe, and schedule the next one."""
        if (witness := self._by_number.get(reply.sequence)) is None:
            return
        returns = (
            not witness.answers and witness.misses >= ENDPOINT_MISSES and reply.endpoint in witness.missed
        )
        if returns and witness.node in self._node_probes.verdicts().avoided:
            witness.booting_until = now + BOOT_S
        witness.missed.clear()
        witness.misses, witness.pending, witness.heard, witness.grace_until = 0, False, reply.endpoint, None
        witness.outlives_speaker = self._node_probes.given_up(witness.node)
        self._set_answers(witness, now, answers=True)
        self._set_due(witness, witness.sent + self._interval(witness))

    def handle_timer(self, now: float) -> None:
        """Count the unanswered SYNs, and send those that are due."""
        while (due := self.next_deadline()) is not None and due <= now:
            witness = self._by_number[heapq.heappop(self._queue)[1]]
            witness.due = math.inf
            if witness.pending and now - due > LATE_S and not witness.excused:
                witness.excused = True
                self._set_due(witness, now + RETRY_S)
                continue
            if now >= self._round_ends:
                self._round_ends, self._left = now + RETRY_S, SYNS_A_ROUND
            self._left -= 1
            self._count_miss(witness, now)
            self._send(witness, now)

    # Results

    def next_deadline(self) -> float | None:
        """When `handle_timer` is due."""
        while self._queue:
            due, number = self._queue[0]
            if number in self._by_number and self._by_number[number].due == due:
                return due if self._left else max(due, self._round_ends)
            heapq.heappop(self._queue)
        return None

    def take_outputs(self) -> list[Probe]:
        """The SYNs to send."""
        outputs, self._outputs = self._outputs, []
        return outputs

    def verdicts(self) -> NamespaceVerdicts:
        """Return the probe results by namespace. The same object is returned until they may have changed."""
        nodes = self._node_probes.verdicts()
        if self._verdicts is None or self._verdicts[0] is not nodes:
            found: dict[str, list[_Witness]] = {}
            spared: dict[str, list[str]] = {}
            for node in nodes.avoided:
                for namespace, witness in self._by_node.get(node, {}).items():
                    found.setdefault(namespace, []).append(witness)
                for namespace, is_spared in self._answering.get(node, {}).items():
                    if is_spared:
                        spared.setdefault(namespace, []).append(node)
            own = {
                namespace: self._own(nodes, found.get(namespace, ()), spared.get(namespace, ()))
                for namespace in found.keys() | spared.keys()
            }
            self._verdicts = nodes, NamespaceVerdicts(self._own(nodes, (), ()), own)
        return self._verdicts[1]

    # Internals

    def _follow_pings(self, now: float) -> None:
        before, self._unpinged = self._unpinged, self._node_probes.unpinged()
        if before is self._unpinged:
            return
        self._verdicts = None
        for node in before.keys() - self._unpinged.keys():
            for witness in self._by_node.pop(node).values():
                del self._by_number[witness.number]
        avoided = self._node_probes.verdicts().avoided if self._answering else ()
        for node in [*self._answering]:
            stays = node in before if node in self._unpinged else node in avoided
            if not stays:
                del self._answering[node]
                self._node_probes.set_forwarding(node, forwards=False)
        for node in self._unpinged:
            if node not in before:
                self._by_node[node] = {}
                self.touch(((node, namespace) for namespace in self._namespaces_on(node)), now)

    def _own(self, nodes: Verdicts, witnesses: Sequence[_Witness], spared: Iterable[str]) -> OwnVerdicts:
        avoided = nodes.avoided.difference(spared)
        dead = avoided.intersection(
            each.node
            for each in (witnesses if nodes.majority else ())
            if each.misses >= ENDPOINT_MISSES and not each.answers
            if each.heard or each.node in nodes.heard
        )
        dead &= nodes.silent
        in_grace = nodes.in_grace.union(each.node for each in witnesses if each.grace_until is not None)
        disputed = nodes.without_speaker.union(self._answering)
        return OwnVerdicts(avoided, dead, (in_grace | nodes.without_speaker) & avoided, dead & disputed)

    def _changed(self, witness: _Witness) -> None:
        if self._node_probes.watches(witness.node):
            self._verdicts = None

    def _set_due(self, witness: _Witness, due: float) -> None:
        if due != witness.due:
            witness.due = due
            heapq.heappush(self._queue, (due, witness.number))

    def _set_answers(self, witness: _Witness, now: float, *, answers: bool) -> None:
        witness.answers, node = answers, witness.node
        namespaces = self._answering.pop(node, {})
        before = namespaces.pop(witness.namespace, None)
        if answers:
            namespaces[witness.namespace] = now >= witness.booting_until
        if namespaces:
            self._answering[node] = namespaces
        if before != namespaces.get(witness.namespace):
            self._node_probes.set_forwarding(node, forwards=bool(namespaces))
            self._changed(witness)

    def _count_miss(self, witness: _Witness, now: float) -> None:
        if witness.pending and witness.endpoints:
            witness.pending = False
            witness.missed.add(witness.endpoints[witness.turn % len(witness.endpoints)])
            witness.misses += 1
            witness.turn += 1
            if witness.misses == ENDPOINT_MISSES:
                self._changed(witness)
            self._judge(witness, now)
        # End the grace period only if a SYN was sent shortly before its end: the node may have returned while this
        # process was stalled.
        until = witness.grace_until
        if until is not None and until <= min(now, witness.sent + SILENT_S + LATE_S):
            witness.grace_until = None
            self._changed(witness)

    def _judge(self, witness: _Witness, now: float) -> None:
        quick = self._node_probes.given_up(witness.node) and not witness.outlives_speaker
        if witness.answers and witness.misses >= (QUICK_MISSES if quick else PATIENT_MISSES):
            witness.failing_since, witness.grace_until = now, now + self._node_probes.spared_s
            self._set_answers(witness, now, answers=False)

    def _start_over(self, witness: _Witness, now: float) -> None:
        """Discard the history of unanswered SYN probes, which says nothing about the current Pods.

        If their node's grace period is already over, the Pods get one of their own.
        """
        witness.misses, witness.pending, witness.failing_since = 0, False, now
        witness.missed.clear()
        witness.booting_until = -math.inf
        nodes = self._node_probes.verdicts()
        if not witness.answers and witness.node in nodes.silent and witness.node not in nodes.in_grace:
            witness.grace_until = now + self._node_probes.spared_s
        self._changed(witness)

    def _read_endpoints(self, witness: _Witness, now: float) -> None:
        """Re-read the endpoints, and probe next the one that answered last, or else one that missed no SYN."""
        before, witness.outdated = witness.endpoints or (), False
        witness.endpoints = found = self._endpoints_on(witness.node, witness.namespace)
        if not found:
            return
        if set(before).isdisjoint(found):
            self._start_over(witness, now)
        witness.missed.intersection_update(found)
        if untried := [each for each in found if each not in witness.missed]:
            witness.turn = found.index(witness.heard if witness.heard in untried else untried[0])

    def _send(self, witness: _Witness, now: float) -> None:
        if witness.outdated:
            self._read_endpoints(witness, now)
        witness.sent, witness.excused = now, False
        if witness.endpoints:
            witness.pending = True
            endpoint = witness.endpoints[witness.turn % len(witness.endpoints)]
            self._outputs.append(Probe(Kind.ECHO, self._unpinged[witness.node], witness.number, endpoint))
        elif witness.answers:
            witness.misses = 0
            self._set_answers(witness, now, answers=False)
        if witness.endpoints is None:
            del self._by_node[witness.node][witness.namespace], self._by_number[witness.number]
            self._changed(witness)
        elif witness.endpoints or witness.grace_until is not None:
            self._set_due(witness, now + self._interval(witness))

    def _interval(self, witness: _Witness) -> float:
        """Return the time until the next SYN probe. It follows the same schedule as the pings of nodes."""
        if witness.pending and witness.misses < PATIENT_MISSES:
            return RETRY_S if witness.misses < QUICK_MISSES else WATCH_S
        steady = self._node_probes.steady_s()
        if witness.answers:
            interval = SILENT_S if self._node_probes.given_up(witness.node) else steady
        elif witness.grace_until is None:
            interval = min(max(SILENT_S, (witness.sent - witness.failing_since) * BACKOFF), steady)
        else:
            interval = SILENT_S
        return interval * max(1.0, len(self._by_node[witness.node]) / AT_FULL_RATE)
