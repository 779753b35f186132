"""Tests with TCP SYNs whether a node that does not answer pings still forwards to its Pods. Sans-IO.

A firewall may drop the ring's packets and pings, and still forward. But a namespace controls whether its Pods answer,
and may even forge endpoints. So each namespace is probed separately, and its results apply only to its own Services
(docs/internals/relay.md#tenants). After a node's reboot, the SYNs also show which of its listed Pods accept connections
again.
"""

import heapq
import itertools
import math
from collections.abc import Callable, Iterable, KeysView, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from announcer.relay.probes import EndpointAddress, Kind, Probe
from speaker.relay.probing.endpoints import Listed
from speaker.relay.probing.nodeprobes import BACKOFF, PATIENT_MISSES, QUICK_MISSES, WATCH_S, NodeProbes
from speaker.relay.probing.nodestate import BOOT_S
from speaker.relay.probing.targets import LATE_S, RETRY_S, SILENT_S
from speaker.relay.probing.verdicts import NamespaceResults, ProbeResults, ResultsByNamespace

ENDPOINT_MISSES: Final = 3
"""The number of SYN probes that must go unanswered before packets to a node's endpoints are dropped.

It is lower than the limit for pings (QUICK_MISSES), because SYN probes start only after a ping has been missed.
"""
SYNS_A_ROUND: Final = 32
"""The most SYN probes per RETRY_S, to all nodes together. Further probes are queued, which delays their results."""
AT_FULL_RATE: Final = 16
"""The number of namespaces whose Pods on one node can be probed at the normal rate.

With more, the intervals between SYN probes grow in proportion, except for the rapid retries after a miss.
"""


@dataclass(slots=True, eq=False)
class _NamespaceProbe:
    number: int
    """The ID, sent as `Probe.sequence`, by which replies are matched. Two namespaces may list the same endpoint."""
    node: str
    namespace: str
    endpoints: Sequence[EndpointAddress] | None = None
    """The endpoints to probe in turn, each with its first port."""
    ports: Mapping[EndpointAddress, Listed] = field(default_factory=dict)
    """Each of `endpoints` with all its ports."""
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
    next_endpoint: int = 0
    """The index, modulo their number, of the endpoint to probe next. It advances after each unanswered SYN."""
    heard: EndpointAddress | None = None
    """The endpoint that answered most recently."""
    answers: bool = False
    outlives_speaker: bool = False
    """Whether an endpoint has answered since its node dropped out of the ring."""
    booting_until: float = -math.inf
    """Until when the endpoints stay avoided although they answer again.

    Their node may have rebooted, so the reply may come from its kernel or from another Pod.
    """
    serving: set[bytes] = field(default_factory=set)
    """The endpoints that have accepted a SYN since their node began to answer pings again."""


class PodProbes:
    """Sends SYN probes to the Pods of nodes that miss pings, and derives the probe results of each namespace.

    It reads the ping results from `neighbours`, and reports silent Pods to `neighbours.records`. `namespaces_on`
    returns the namespaces that may have endpoints on a node. `endpoints_on(node, namespace, skip)` returns a few
    endpoints to probe, or None if the namespace no longer has any there. Times are monotonic seconds.
    """

    def __init__(
        self,
        neighbours: NodeProbes,
        namespaces_on: Callable[[str], Iterable[str]],
        endpoints_on: Callable[[str, str, set[bytes]], Sequence[Listed] | None],
    ) -> None:
        self._node_probes = neighbours
        self._members = neighbours.members
        self._records = neighbours.records
        self._namespaces_on = namespaces_on
        self._endpoints_on = endpoints_on
        self._unpinged: Mapping[str, bytes] = {}
        self._returning: Mapping[str, bytes] = {}
        self._missing_from_ring: set[str] = set()
        self._by_node: dict[str, dict[str, _NamespaceProbe]] = {}
        self._by_number: dict[int, _NamespaceProbe] = {}
        self._numbers = itertools.count()
        self._queue: list[tuple[float, int]] = []
        """A heap of (due time, probe ID) for the SYN probes. Rescheduling a probe leaves a stale entry."""
        self._answering: dict[str, dict[str, bool]] = {}
        """For each node, the namespaces whose Pods answer SYNs.

        True means that new connections may go to those Pods.
        """
        self._round_ends = -math.inf
        self._left = 0
        self._results: tuple[ProbeResults, ResultsByNamespace] | None = None
        self._outputs: list[Probe] = []

    # Inputs: changes of nodes and endpoints, SYN probe replies and timer events

    def follow(self, now: float) -> None:
        """Start probing the Pods of nodes that miss pings or may have just rebooted, and stop for all other nodes.

        Call it after each input to `NodeProbes`.
        """
        self._follow_pings(now)
        before = self._missing_from_ring
        self._missing_from_ring = set(filter(self._members.missing_from_ring, self._by_node))
        for node in self._missing_from_ring - before:
            for check in self._by_node[node].values():
                # The node has just dropped out of the ring, so test long-failing Pods afresh. Their probes have backed
                # off, and they may have recovered since the last SYN.
                if check.misses >= PATIENT_MISSES:
                    self._start_over(check, now)
            self.probe_now(node, now)

    @property
    def nodes(self) -> Iterable[str]:
        """The nodes whose Pods are being probed. `touch` accepts only these."""
        return self._by_node.keys()

    @property
    def forwarding(self) -> KeysView[str]:
        """The probed nodes on which at least one Pod answers SYNs."""
        return self._answering.keys()

    def touch(self, pairs: Iterable[tuple[str, str]], now: float) -> None:
        """Schedule re-reading and probing the endpoints of these (node, namespace) pairs, which may have changed."""
        for node, namespace in pairs:
            if (check := self._by_node[node].get(namespace)) is None:
                check = _NamespaceProbe(next(self._numbers), node, namespace, failing_since=now)
                self._by_node[node][namespace] = check
                self._by_number[check.number] = check
            check.outdated = True
            if not check.answers:
                self._set_due(check, min(check.due, max(now, check.sent + SILENT_S)))

    def probe_now(self, node: str, now: float) -> None:
        """Bring forward the SYN probes of a node's Pods, after a missed heartbeat or a new state in the ring."""
        for check in self._by_node.get(node, {}).values():
            if not self._members.missing_from_ring(node):
                check.outlives_speaker = False
                check.booting_until = -math.inf
                self._set_answers(check, now, answers=check.answers)
            self._judge(check, now)
            self._set_due(check, min(check.due, max(now, check.sent + RETRY_S)))

    def receive_reply(self, reply: Probe, now: float) -> None:
        """Record that an endpoint has answered a SYN probe, and schedule the next one."""
        if (check := self._by_number.get(reply.sequence)) is None:
            return
        if check.node in self._returning:
            # A reset may come from the rebooted kernel. Only an accepted SYN shows that the Pod is there.
            if reply.endpoint is not None and not reply.refused:
                check.serving.add(reply.endpoint.address)
                check.pending = False
                check.outdated = True
                self._results = None
                self._set_due(check, min(check.due, max(now, check.sent + RETRY_S)))
            return
        returns = not check.answers and check.misses >= ENDPOINT_MISSES and reply.endpoint in check.missed
        if returns and check.node in self._records.results().avoided:
            check.booting_until = now + BOOT_S
        check.missed.clear()
        check.misses = 0
        check.pending = False
        check.heard = reply.endpoint
        self._records.end_postponement(check.node, check.namespace)
        check.outlives_speaker = self._members.missing_from_ring(check.node)
        self._set_answers(check, now, answers=True)
        self._set_due(check, check.sent + self._interval(check))

    def handle_timer(self, now: float) -> None:
        """Count the unanswered SYNs, and send those that are due."""
        while (due := self.next_deadline()) is not None and due <= now:
            _, number = heapq.heappop(self._queue)
            check = self._by_number[number]
            check.due = math.inf
            if check.pending and now - due > LATE_S and not check.excused:
                check.excused = True
                self._set_due(check, now + RETRY_S)
                continue
            if now >= self._round_ends:
                self._round_ends = now + RETRY_S
                self._left = SYNS_A_ROUND
            self._left -= 1
            self._count_miss(check, now)
            self._send(check, now)

    # Outputs: the SYN probes to send, and their results

    def next_deadline(self) -> float | None:
        """When `handle_timer` is due. Stale entries at the top of the heap are dropped, which changes no result."""
        while self._queue:
            due, number = self._queue[0]
            if number in self._by_number and self._by_number[number].due == due:
                return due if self._left else max(due, self._round_ends)
            heapq.heappop(self._queue)
        return None

    def take_outputs(self) -> list[Probe]:
        """The SYNs to send."""
        outputs = self._outputs
        self._outputs = []
        return outputs

    def results(self) -> ResultsByNamespace:
        """Return the probe results by namespace. The same cached object is returned until they may have changed."""
        nodes = self._records.results()
        if self._results is None or self._results[0] is not nodes:
            found: dict[str, list[_NamespaceProbe]] = {}
            spared: dict[str, list[str]] = {}
            for node in nodes.avoided:
                for namespace, check in self._by_node.get(node, {}).items():
                    found.setdefault(namespace, []).append(check)
                for namespace, is_spared in self._answering.get(node, {}).items():
                    if is_spared:
                        spared.setdefault(namespace, []).append(node)
            own = {
                namespace: self._own(nodes, found.get(namespace, ()), spared.get(namespace, ()))
                for namespace in found.keys() | spared.keys()
            }
            self._results = nodes, ResultsByNamespace(self._own(nodes, (), ()), own)
        return self._results[1]

    def _follow_pings(self, now: float) -> None:
        unpinged = self._node_probes.unpinged()
        returning = self._records.results().returning
        if unpinged is self._unpinged and returning == self._returning:
            return
        turned = returning.keys() ^ self._returning.keys()
        self._unpinged = unpinged
        self._returning = returning
        self._results = None
        for node in self._by_node.keys() - unpinged.keys() - returning.keys():
            self._answering.pop(node, None)
            for check in self._by_node.pop(node).values():
                self._forget(check)
        for node in (*unpinged, *returning):
            if node not in self._by_node or node in turned:
                for check in self._by_node.setdefault(node, {}).values():
                    check.serving.clear()
                    self._set_answers(check, now, answers=False)
                self.touch(((node, namespace) for namespace in self._namespaces_on(node)), now)

    def _own(
        self, nodes: ProbeResults, checks: Sequence[_NamespaceProbe], spared: Iterable[str]
    ) -> NamespaceResults:
        avoided = nodes.avoided.difference(spared)
        dead = avoided.intersection(
            check.node
            for check in (checks if nodes.majority or nodes.tied else ())
            if check.misses >= ENDPOINT_MISSES and not check.answers
            if check.heard or check.node in nodes.heard
        )
        in_grace = nodes.in_grace.union(check.node for check in checks if self._is_postponed(check))
        if nodes.tied and not nodes.majority:
            in_grace = avoided
        returning = frozenset(nodes.returning)
        uncertain = nodes.without_speaker | returning
        serving = frozenset[bytes]().union(*(check.serving for check in checks))
        disputed = dead & uncertain.union(self._answering)
        return NamespaceResults(avoided, dead, (in_grace | uncertain) & avoided, disputed, returning, serving)

    def _is_postponed(self, check: _NamespaceProbe) -> bool:
        return check.namespace in self._records.of(check.node).postponed

    def _forget(self, check: _NamespaceProbe) -> None:
        del self._by_number[check.number]
        self._records.end_postponement(check.node, check.namespace)

    def _invalidate_results(self, check: _NamespaceProbe) -> None:
        if self._records.of(check.node).avoided:
            self._results = None

    def _set_due(self, check: _NamespaceProbe, due: float) -> None:
        if due != check.due:
            check.due = due
            heapq.heappush(self._queue, (due, check.number))

    def _set_answers(self, check: _NamespaceProbe, now: float, *, answers: bool) -> None:
        check.answers = answers
        node = check.node
        namespaces = self._answering.pop(node, {})
        before = namespaces.pop(check.namespace, None)
        if answers:
            namespaces[check.namespace] = now >= check.booting_until
        if namespaces:
            self._answering[node] = namespaces
        if before != namespaces.get(check.namespace):
            self._invalidate_results(check)

    def _count_miss(self, check: _NamespaceProbe, now: float) -> None:
        if check.pending and check.endpoints:
            check.pending = False
            check.missed.add(check.endpoints[check.next_endpoint % len(check.endpoints)])
            check.misses += 1
            check.next_endpoint += 1
            if check.misses == ENDPOINT_MISSES:
                self._invalidate_results(check)
            self._judge(check, now)
        # End the grace period only if a SYN was sent shortly before its end: the node may have returned while this
        # process was stalled.
        silent_at = min(now, check.sent + SILENT_S + LATE_S)
        ended = self._records.end_postponement(check.node, check.namespace, silent_at)
        if ended:
            self._invalidate_results(check)

    def _judge(self, check: _NamespaceProbe, now: float) -> None:
        quick = self._members.missing_from_ring(check.node) and not check.outlives_speaker
        if check.answers and check.misses >= (QUICK_MISSES if quick else PATIENT_MISSES):
            check.failing_since = now
            self._records.pods_failed(check.node, check.namespace, now)
            self._set_answers(check, now, answers=False)

    def _start_over(self, check: _NamespaceProbe, now: float) -> None:
        """Reset the count of unanswered SYN probes, because it is stale or the probed Pods have been replaced.

        If the node is unreachable and its grace period is over, Pods that do not answer get a new grace period before
        their connections are reset.
        """
        check.misses = 0
        check.pending = False
        check.failing_since = now
        check.missed.clear()
        check.booting_until = -math.inf
        nodes = self._records.results()
        if not check.answers and check.node in nodes.silent and check.node not in nodes.in_grace:
            self._records.pods_failed(check.node, check.namespace, now)
        self._invalidate_results(check)

    def _read_endpoints(self, check: _NamespaceProbe, now: float) -> None:
        """Reload a namespace's endpoints on a node, and choose which of them gets the next SYN probe.

        Endpoints without a missed probe are preferred, and among those the endpoint that answered most recently.
        """
        before = check.endpoints or ()
        check.outdated = False
        pods = self._endpoints_on(check.node, check.namespace, check.serving)
        check.ports = {pod[0]: pod for pod in pods or ()}
        found = None if pods is None else list(check.ports)
        returning = check.node in self._returning
        # Keep the probe state of a rebooted node even if its endpoints are gone, because kube-proxy may still use them.
        check.endpoints = () if found is None and returning else found
        if not found or returning:
            return
        if set(before).isdisjoint(found):
            self._start_over(check, now)
        check.missed.intersection_update(found)
        if untried := [endpoint for endpoint in found if endpoint not in check.missed]:
            check.next_endpoint = found.index(check.heard if check.heard in untried else untried[0])

    def _send(self, check: _NamespaceProbe, now: float) -> None:
        if check.outdated:
            self._read_endpoints(check, now)
        check.sent = now
        check.excused = False
        if check.endpoints:
            check.pending = True
            endpoint = check.endpoints[check.next_endpoint % len(check.endpoints)]
            address = self._unpinged.get(check.node) or self._returning[check.node]
            # On a returning node only an accepted SYN counts, and the Pod may not listen on its first port.
            targets = check.ports[endpoint] if check.node in self._returning else (endpoint,)
            self._left = max(0, self._left - (len(targets) - 1))
            self._outputs += (Probe(Kind.ECHO, address, check.number, target) for target in targets)
        elif check.answers:
            check.misses = 0
            self._set_answers(check, now, answers=False)
        if check.endpoints is None:
            del self._by_node[check.node][check.namespace]
            self._forget(check)
            self._invalidate_results(check)
        elif check.endpoints or self._is_postponed(check):
            self._set_due(check, now + self._interval(check))

    def _interval(self, check: _NamespaceProbe) -> float:
        """Return the time until the next SYN probe. It follows the same schedule as the pings of nodes."""
        if check.pending and check.misses < PATIENT_MISSES:
            return RETRY_S if check.misses < QUICK_MISSES else WATCH_S
        steady = self._node_probes.steady_s()
        if check.answers:
            interval = SILENT_S if self._members.missing_from_ring(check.node) else steady
        elif not (self._is_postponed(check) or check.node in self._returning):
            interval = min(max(SILENT_S, (check.sent - check.failing_since) * BACKOFF), steady)
        else:
            interval = SILENT_S
        return interval * max(1.0, len(self._by_node[check.node]) / AT_FULL_RATE)
