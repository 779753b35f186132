"""Which nodes and Pods answer the reporter's TCP probes, and which have ever done so. Sans-IO.

A firewall looks like a dead node. So each node and a few of its Pods are probed while they live, once a minute.
"""

from __future__ import annotations

import math
import random
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from reporter.selection import spared_by_kind
from reporter.status import Spared
from reporter.view import ClusterView

ROUTINE_S: Final = 60.0
"""The interval between routine probes of a node. A new firewall rule goes unnoticed for this long."""
RETRY_S: Final = 1.0
"""The pause before unanswered routine probes are repeated. It doubles while a node or all its Pods stay silent."""
MISSES: Final = 3
"""After so many unanswered routine probes, a target that never answered counts as behind a firewall."""
FORGET_MISSES: Final = 15
"""The same for one that has answered. With fewer, a death that the ring is slow to find would pass for a firewall."""
KNOWN_PODS: Final = 3
"""How many answering Pods are kept for a node. With one, a Pod's deletion would leave the node unprotected for a second."""
SEARCHED_PODS: Final = 12
"""How many further Pods are tried at once. A NetworkPolicy may hide most."""
NODES_AT_ONCE: Final = 20
"""The most nodes that get their routine probes in one call."""
_ANY_PORT: Final = 9
"""For a Service without ports. A refused connection is an answer too."""


class Probe(NamedTuple):
    """Open a TCP connection, and close it at once. `pod` is a uid, and empty for the node itself."""

    node: str
    address: str
    port: int
    pod: str = ""


@dataclass(slots=True)
class _Node:
    itself: Probe
    known: dict[Probe, int] = field(default_factory=dict)
    """The targets that have answered, each with its unanswered routine probes since."""
    heard: float = -math.inf
    probed: float = -math.inf
    round_trip_s: float = 0.0
    """Of its last routine probe."""
    due: float = -math.inf
    attempts: int = 0
    """Routine rounds since the node and a Pod were last known to answer."""
    untried: list[Probe] = field(default_factory=list)
    failures: int = 0
    """Of the `attempts`, those that left no Pod untried."""


class Probes:
    """The probes of all nodes that have a speaker. Times are monotonic seconds."""

    def __init__(self, view: ClusterView, port: int, rng: random.Random) -> None:
        self._view = view
        self._port = port
        self._rng = rng
        self._nodes: dict[str, _Node] = {}

    def set_nodes(self, addresses: Mapping[str, str]) -> None:
        """Probe these nodes from now on."""
        before, self._nodes = self._nodes, {}
        for name, address in addresses.items():
            itself = Probe(name, address, self._port)
            self._nodes[name] = (
                before[name] if name in before and before[name].itself == itself else _Node(itself)
            )

    def recheck(self, node: str) -> None:
        """A node has returned, so probe it soon."""
        if (entry := self._nodes.get(node)) is not None:
            entry.due, entry.attempts, entry.failures = entry.probed + RETRY_S, 0, 0

    def pods_changed(self, node: str) -> None:
        """A node's endpoints have changed. Look for more Pods soon if too few are known."""
        if (entry := self._nodes.get(node)) is not None and len(self._known_pods(entry)) < KNOWN_PODS:
            entry.due = min(entry.due, entry.probed + RETRY_S)

    def receive_answer(self, probe: Probe, now: float) -> None:
        """A connection was accepted or refused."""
        if (entry := self._nodes.get(probe.node)) is None:
            return
        if entry.heard < entry.probed > now - RETRY_S:
            entry.round_trip_s = now - entry.probed
        entry.heard = now
        wanted = len(self._known_pods(entry)) < KNOWN_PODS if probe.pod else probe == entry.itself
        if wanted or probe in entry.known:
            entry.known[probe] = 0
        if self.has_answered(probe.node):
            entry.attempts = entry.failures = 0

    def routine(self, but: Collection[str], now: float) -> list[Probe]:
        """The routine probes that are due, except for the nodes in `but`."""
        found: list[Probe] = []
        due = [entry for name, entry in self._nodes.items() if name not in but and self._is_due(entry, now)]
        for entry in sorted(due, key=lambda each: each.probed)[:NODES_AT_ONCE]:
            entry.known = {
                probe: misses + 1 for probe, misses in entry.known.items() if misses < FORGET_MISSES
            }
            found += self._targets(entry, wanted=KNOWN_PODS)
            entry.probed, entry.due = now, now + ROUTINE_S * self._rng.uniform(0.8, 1.0)
            entry.attempts += 1
            entry.failures += not entry.untried
        return found

    def of_suspect(self, node: str) -> list[Probe]:
        """One round of probes for a node that may be dead."""
        return self._targets(self._nodes[node], wanted=1)

    def of_unheard(self, since: float, but: Collection[str]) -> list[Probe]:
        """One probe for each node that has not answered `since`, except for those in `but`."""
        return [
            entry.itself for name, entry in self._nodes.items() if entry.heard < since and name not in but
        ]

    def heard(self, node: str) -> float:
        """When the node or one of its Pods last answered."""
        return self._nodes[node].heard

    def round_trip_s(self, node: str) -> float:
        """How long the node took to answer its last routine probe."""
        return self._nodes[node].round_trip_s

    def count_heard(self, since: float) -> int:
        """How many nodes have answered since then."""
        return sum(entry.heard >= since for entry in self._nodes.values())

    def has_answered(self, node: str) -> bool:
        """Whether the node and one of its Pods are known to answer, so that their silence means something."""
        entry = self._nodes[node]
        return entry.itself in entry.known and bool(self._known_pods(entry))

    def unreachable(self) -> tuple[list[str], list[str]]:
        """The nodes that do not answer routine probes, and those whose Pods do not."""
        tried = {name: entry for name, entry in self._nodes.items() if entry.attempts >= MISSES}
        nodes = [name for name, entry in tried.items() if entry.itself not in entry.known]
        pods = [
            name
            for name, entry in tried.items()
            if name not in nodes and entry.failures and not self._known_pods(entry) and self._pods(name)
        ]
        return nodes, pods

    def _is_due(self, entry: _Node, now: float) -> bool:
        if now >= entry.due:
            return True
        if any(entry.known.values()):
            return now >= entry.probed + RETRY_S
        pause_s = RETRY_S * 2 ** min(max(0, entry.failures - 1), 6)
        return entry.attempts > 0 and now >= entry.probed + pause_s

    def _targets(self, entry: _Node, *, wanted: int) -> list[Probe]:
        """The node, its known Pods, and some others while fewer than `wanted` are known."""
        known = self._known_pods(entry)
        entry.known = {
            probe: misses for probe, misses in entry.known.items() if not probe.pod or probe in known
        }
        if len(known) >= wanted:
            return [entry.itself, *known]
        pods = [probe for probe in self._pods(entry.itself.node) if probe not in known]
        entry.untried = [probe for probe in entry.untried if probe in pods] or self._rng.sample(
            pods, len(pods)
        )
        tried, entry.untried = entry.untried[:SEARCHED_PODS], entry.untried[SEARCHED_PODS:]
        return [entry.itself, *known, *tried]

    def _known_pods(self, entry: _Node) -> list[Probe]:
        """A Pod gets another address when its node reboots, and must then answer anew."""
        return [
            probe
            for probe in entry.known
            if probe.pod
            and any(probe.address in each.endpoint.addresses for each in self._view.memberships(probe.pod))
        ]

    def _pods(self, node: str) -> list[Probe]:
        """One target for each Pod and address. Pods in the node's own network count only if there are no others.

        Pods with volumes are left alone, because a database logs empty connections or blocks their source.
        """
        found: dict[bool, dict[str, Probe]] = {False: {}, True: {}}
        for uid, pod in self._view.pods_on(node).items():
            if spared_by_kind(pod) in (Spared.OPTED_OUT, Spared.VOLUME):
                continue
            for piece, endpoint in self._view.memberships(uid):
                ports = sorted(piece.ports or (), key=lambda each: each.protocol not in (None, "TCP"))
                port = next((each.port for each in ports if each.port), _ANY_PORT)
                for address in endpoint.addresses[:1]:
                    found[pod.spec.host_network].setdefault(address, Probe(node, address, port, uid))
        return list((found[False] or found[True]).values())
