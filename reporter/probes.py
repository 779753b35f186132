"""Tracks which nodes and Pods answer the reporter's TCP probes, and which have answered before. Sans-IO.

A firewall that drops probes makes a node look dead. To tell the two apart, each healthy node and a few of its Pods are
probed once a minute. The Pods are taken from several namespaces, so that one tenant cannot distort the result by
blocking probes to its own Pods.

A firewall that rejects probes makes a dead node look alive. So Pods that accept connections are preferred as probe
targets to Pods that refuse them.
"""

import math
import random
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from itertools import chain, islice, zip_longest
from typing import Final, NamedTuple

from reporter.objects import Pod
from reporter.status import Spared
from reporter.view import ClusterView

ROUTINE_S: Final = 60.0
"""The interval between routine probes of a node. A new firewall rule goes unnoticed for this long."""
RETRY_S: Final = 1.0
"""The delay before unanswered routine probes are repeated.

It doubles while a node or all its Pods stay unreachable.
"""
MISSES: Final = 3
"""After this many unanswered routine probes, a target that has never answered is assumed to be firewalled."""
FORGET_MISSES: Final = 15
"""After this many unanswered routine probes, a target that used to answer is assumed to be firewalled.

With fewer, a death that the speakers are slow to detect would be mistaken for a firewall.
"""
KNOWN_PODS: Final = 3
"""How many responsive Pods are kept as probe targets for each node and namespace.

With only one, the node's death could not be reported for a second after that Pod is deleted.
"""
KNOWN_NAMESPACES: Final = 3
"""From how many namespaces a node's Pods are kept as probe targets."""
SEARCHED_PODS: Final = 12
"""How many candidate Pods of a node are probed at once, round-robin by namespace, to find responsive ones.

A NetworkPolicy may block most of them.
"""
NODES_AT_ONCE: Final = 20
"""The most nodes that get their routine probes in one call.
With more, the routine probes of a large cluster come in larger bursts."""
HOST: Final = ""
"""The `Probe.group` of a node and its hostNetwork Pods. Any other Pod's group is its namespace."""
NO_PORT: Final = 0
"""The port that is probed to detect an intercepting proxy. No program can listen on it, but a proxy may accept."""


class Answer(Enum):
    """The result of a TCP probe that got a reply."""

    ACCEPTED = auto()
    RESET = auto()
    """The connection was refused with a TCP RST."""
    REJECTED = auto()
    """The connection was refused with an ICMP error, which only a firewall sends."""


class Probe(NamedTuple):
    """A request to test a node or Pod by opening a TCP connection, and closing it at once.

    `pod` is the Pod's UID, or empty for the node itself. `listens` is whether the port should be open. It is false for
    a Pod whose Services have no TCP port, where a TCP RST is the expected reply.
    """

    node: str
    address: str
    port: int
    pod: str = ""
    group: str = HOST
    listens: bool = True


@dataclass(slots=True)
class _Node:
    itself: Probe
    known: dict[Probe, int] = field(default_factory=dict)
    """The probe targets that have answered, each with its number of unanswered routine probes since then."""
    refusing: set[Probe] = field(default_factory=set)
    """The targets that refused their last probe. Such a reply may have come from a firewall."""
    heard: float = -math.inf
    probed: float = -math.inf
    round_trip_s: float = 0.0
    """The round-trip time of the node's last routine probe."""
    due: float = -math.inf
    attempts: int = 0
    """How often the node's periodic probes were sent since both it and one of its Pods last accepted a connection."""
    tried: dict[Probe, int] = field(default_factory=dict)
    """The Pod addresses that could become probe targets, each with the value of `searches` when it was last probed.

    The value is 0 for an address that has not been probed yet.
    """
    searches: int = 0
    failures: int = 0
    """How often in a row the periodic probes failed to reach both the node and one of its Pods, for the backoff.

    The count does not rise while some of the node's Pods are still untried, so that those are tried soon.
    """

    def accepts(self) -> bool:
        """Whether the node itself is known to accept a probe."""
        return self.itself in self.known and self.itself not in self.refusing

    def keep_only(self, targets: Collection[Probe]) -> None:
        """Forget the Pods that have answered before but are not among `targets`."""
        self.known = {
            probe: misses for probe, misses in self.known.items() if not probe.pod or probe in targets
        }
        self.refusing &= self.known.keys()


class Probes:
    """The probes of all nodes that have a speaker. Times are monotonic seconds."""

    def __init__(self, view: ClusterView, port: int, rng: random.Random) -> None:
        self._view = view
        self._port = port
        self._rng = rng
        self._nodes: dict[str, _Node] = {}
        self._controlled_at = -math.inf
        self._intercepted_at = -math.inf

    def set_nodes(self, addresses: Mapping[str, str]) -> None:
        """Replace the set of nodes to probe. `addresses` maps each node's name to its IP address."""
        before = self._nodes
        self._nodes = {}
        for name, address in addresses.items():
            itself = Probe(name, address, self._port)
            self._nodes[name] = (
                before[name] if name in before and before[name].itself == itself else _Node(itself)
            )

    def recheck(self, node: str) -> None:
        """A node has returned, so probe it soon."""
        if (entry := self._nodes.get(node)) is not None:
            entry.due = entry.probed + RETRY_S
            entry.attempts = 0
            entry.failures = 0

    def pods_changed(self, pods: Iterable[Pod]) -> None:
        """Handle `pods` joining or leaving Services.

        Their nodes are probed early if those need more Pods as probe targets.
        """
        for node, group in {(pod.node, _group(pod)) for pod in pods}:
            if (entry := self._nodes.get(node)) is not None and _has_room(self._accepting(entry), group):
                entry.due = min(entry.due, entry.probed + RETRY_S)

    def receive_answer(self, probe: Probe, now: float, answer: Answer = Answer.ACCEPTED) -> None:
        """Record that a probe was accepted or refused, and keep its target for later probes if there is room."""
        if probe.port == NO_PORT:
            self._intercepted_at = now if answer is Answer.ACCEPTED else -math.inf
            return
        if (entry := self._nodes.get(probe.node)) is None:
            return
        if entry.heard < entry.probed > now - RETRY_S:
            entry.round_trip_s = now - entry.probed
        entry.heard = now
        refuses = answer is Answer.REJECTED or (answer is Answer.RESET and probe.listens)
        if refuses and probe in entry.known and probe not in entry.refusing:
            entry.due = min(entry.due, entry.probed + RETRY_S)
        rivals = self._known_pods if refuses else self._accepting
        if probe in entry.known or (
            _has_room(rivals(entry), probe.group) if probe.pod else probe == entry.itself
        ):
            entry.known[probe] = 0
            if refuses:
                entry.refusing.add(probe)
            else:
                entry.refusing.discard(probe)
        if entry.attempts and entry.accepts() and self._reaches_pods(entry):
            entry.attempts = 0
            entry.failures = 0

    def take_control_probe(self, own_node: str, now: float) -> list[Probe]:
        """Return the probe of port 0 that detects an intercepting proxy, if it is due.

        It goes to the reporter's own node, so that it never appears on the network.
        """
        node = self._view.nodes.get(own_node)
        if node is None or not node.address or now - self._controlled_at < ROUTINE_S:
            return []
        self._controlled_at = now
        return [Probe(own_node, node.address, NO_PORT)]

    def intercepted(self, now: float) -> bool:
        """Whether a proxy intercepts the reporter's connections: the last probe of port 0 was accepted."""
        return now - self._intercepted_at < 1.5 * ROUTINE_S

    def take_routine_probes(self, but: Collection[str], now: float) -> list[Probe]:
        """Return the routine probes that are due, except for the nodes in `but`, and schedule the next ones.

        The caller must send them, because each counts as unanswered until `receive_answer` is called.
        """
        found: list[Probe] = []
        due = [entry for name, entry in self._nodes.items() if name not in but and self._is_due(entry, now)]
        for entry in sorted(due, key=lambda candidate: candidate.probed)[:NODES_AT_ONCE]:
            entry.known = {
                probe: misses + 1 for probe, misses in entry.known.items() if misses < FORGET_MISSES
            }
            targets = self._targets(entry)
            entry.keep_only(targets)
            found += targets
            found += self._take_candidates(entry)
            entry.probed = now
            entry.due = now + ROUTINE_S * self._rng.uniform(0.8, 1.0)
            entry.attempts += 1
            entry.failures += all(entry.tried.values())
        return found

    def take_suspect_probes(self, node: str) -> list[Probe]:
        """Return the probes to send now to a node that may be dead, and to some of its Pods.

        Unusable targets are forgotten, and any candidate Pods among the probes are recorded as tried.
        """
        entry = self._nodes[node]
        found = self._targets(entry)
        entry.keep_only(found)
        if self._accepting(entry).keys() <= {HOST}:
            found += self._take_candidates(entry)
        return found

    def of_unheard(self, since: float, but: Collection[str]) -> list[Probe]:
        """Return a probe for each node without a reply after the time `since`, except for the nodes in `but`."""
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
        """Count the nodes that have answered a probe at or after the time `since`."""
        return sum(entry.heard >= since for entry in self._nodes.values())

    def has_answered(self, node: str) -> bool:
        """Whether the node and one of its Pods have answered before, so that missing replies indicate a failure."""
        entry = self._nodes[node]
        return entry.itself in entry.known and bool(self._known_pods(entry))

    def knows_pod_network(self, node: str) -> bool:
        """Whether one of the node's Pods without hostNetwork is known to answer probes."""
        return bool(self._known_pods(self._nodes[node]).keys() - {HOST})

    def unreachable(self, suspects: Collection[str]) -> tuple[list[str], list[str]]:
        """Return the nodes that accept no probe, and the nodes whose Pods accept none.

        A node is listed only after its periodic probes have failed MISSES times. That wait is skipped for `suspects`,
        the nodes that may be dead, because the failure detector probes them itself.
        """
        nodes = []
        pods = []
        for name, entry in self._nodes.items():
            if entry.attempts < MISSES and name not in suspects:
                continue
            if not entry.accepts():
                nodes.append(name)
            elif (entry.failures or name in suspects) and not self._reaches_pods(entry):
                targets = chain.from_iterable(self._pods(name).values())
                pods += [name] if any(self._view.pods[target.pod].ready for target in targets) else []
        return nodes, pods

    def _is_due(self, entry: _Node, now: float) -> bool:
        if now >= entry.due:
            return True
        if any(entry.known.values()):
            return now >= entry.probed + RETRY_S
        pause_s = RETRY_S * 2 ** min(max(0, entry.failures - 1), 6)
        return entry.attempts > 0 and now >= entry.probed + pause_s

    def _reaches_pods(self, entry: _Node) -> bool:
        """Whether one of the node's Pods accepts probes.

        A hostNetwork Pod is enough only if the node has no Pod to probe on the Pod network.
        """
        known = self._accepting(entry).keys()
        return bool(known - {HOST}) or (HOST in known and self._pods(entry.itself.node).keys() <= {HOST})

    def _targets(self, entry: _Node) -> list[Probe]:
        """Return the probes for the node and its responsive Pods."""
        return [entry.itself, *chain.from_iterable(self._known_pods(entry).values())]

    def _take_candidates(self, entry: _Node) -> list[Probe]:
        """Choose candidate Pods to probe, and record them as tried.

        They are taken round-robin by namespace, the least recently tried first.
        """
        known = self._accepting(entry)
        queues = [
            sorted(
                (probe for probe in probes if probe not in entry.known),
                key=lambda probe: entry.tried.get(probe, 0),
            )
            for group, probes in self._pods(entry.itself.node).items()
            if _has_room(known, group)
        ]
        entry.tried = {probe: entry.tried.get(probe, 0) for queue in queues for probe in queue}
        queues = sorted(filter(None, queues), key=lambda queue: max(entry.tried[probe] for probe in queue))
        found = list(islice(filter(None, chain.from_iterable(zip_longest(*queues))), SEARCHED_PODS))
        entry.searches += 1
        entry.tried |= dict.fromkeys(found, entry.searches)
        return found

    def _known_pods(self, entry: _Node) -> dict[str, list[Probe]]:
        """Return the probes that the node's Pods have answered before, by namespace.

        Refused probes are left out if some Pod without hostNetwork accepts probes, since a refusal may come from a
        firewall.
        """
        found = self._accepting(entry)
        if found.keys() <= {HOST}:
            refusing = self._by_group(probe for probe in entry.known if probe in entry.refusing)
            return refusing | found
        return found

    def _accepting(self, entry: _Node) -> dict[str, list[Probe]]:
        return self._by_group(probe for probe in entry.known if probe not in entry.refusing)

    def _by_group(self, probes: Iterable[Probe]) -> dict[str, list[Probe]]:
        """Group probes by `Probe.group`, keeping only those whose Pod is still an endpoint at the probed address.

        A Pod gets another address when its node reboots, and must then answer again.
        """
        found: dict[str, list[Probe]] = {}
        for probe in probes:
            pod = self._view.pods.get(probe.pod)
            if pod is not None and probe.address in pod.addresses and self._view.memberships(pod):
                found.setdefault(probe.group, []).append(probe)
        return found

    def _pods(self, node: str) -> dict[str, list[Probe]]:
        """Return one probe for each address of the node's Pods behind Services, by namespace.

        Pods with volumes are skipped, because a database logs empty connections or blocks their source. Pods with
        hostNetwork are probed only if they may be marked as not ready, or if there are no others.
        """
        found: dict[str, dict[str, Probe]] = {}
        pods = (pod for of_namespace in self._view.pods_on(node).values() for pod in of_namespace.values())
        for pod in sorted(pods, key=lambda pod: pod.host_network):
            needless = pod.host_network and pod.exempt is not None and found.keys() - {HOST}
            if needless or pod.exempt in (Spared.OPTED_OUT, Spared.VOLUME):
                continue
            slices = sorted(
                (membership.slice for membership in self._view.memberships(pod)),
                key=lambda piece: bool(piece.ports),
            )
            by_family = {piece.address_type: piece for piece in slices}
            for address in pod.addresses:
                if piece := by_family.get("IPv6" if ":" in address else "IPv4"):
                    probe = Probe(node, address, piece.port, pod.metadata.uid, _group(pod), bool(piece.ports))
                    found.setdefault(probe.group, {}).setdefault(address, probe)
        return {group: list(probes.values()) for group, probes in found.items()}


def _group(pod: Pod) -> str:
    return HOST if pod.host_network else pod.metadata.namespace


def _has_room(known: Mapping[str, list[Probe]], group: str) -> bool:
    """Whether the limits allow one more probe target in `group`, which is a namespace or HOST."""
    if group in known:
        return len(known[group]) < KNOWN_PODS
    return group == HOST or len(known.keys() - {HOST}) < KNOWN_NAMESPACES
