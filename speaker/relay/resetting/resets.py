"""Which connections to a dead node are reset, and when: those to its API server, and to its marked Pods. Sans-IO.

A reset must never hit a connection that works. So each needs all of this (docs/decisions/078-resets.md):

* The ring has given up the node, and it has stopped answering this speaker's pings.
* The connection existed at that verdict.
* A round of SYNs to that very target has just gone unanswered.
* A majority has just answered a ping (speaker/relay/probing/majority.py).

New connections to a marked Pod are refused from the same moment on (docs/decisions/097-refused-syns.md).
"""

from __future__ import annotations

import itertools
import math
import random
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from announcer.relay.messages import (
    DeleteUnanswered,
    ListConnections,
    RefuseConnections,
    ResetCommand,
    ResetConnections,
    StopResets,
)
from announcer.relay.probes import EndpointAddress, Kind, Probe, version_of
from cluster.markedpods import MarkedNode
from cluster.objects import Node
from speaker.relay.probing.endpoints import pod_address
from speaker.relay.probing.nodeprobes import LATE_S, NodeProbes
from speaker.relay.probing.verdicts import Verdicts
from speaker.relay.resetting.resetcounts import ResetCounts, Target, Withheld

SYN_GAP_S: Final = 0.05
MISSES: Final = 3
"""Once half of the nodes have answered, each target gets so many SYNs. With fewer, lost packets could cause a reset."""
MAX_SYNS: Final = 12
"""A round waits for half of the nodes for so many SYNs. If they stay silent, this node is the one that is cut off."""
TARGETS_A_ROUND: Final = 32
"""Rounds follow each other, so over 150 targets are probed in a second. Each SYN holds one of MAX_OPEN_SYNS sockets."""
PING_VALID_S: Final = 1.0
"""For so long, a node's answer counts for further rounds. With a lower value, many rounds would ping all nodes more often."""
OWN_DELAY_S: Final = 1.0, 2.5
"""The speaker's own connections to an API server are reset this much later, so that other clients reconnect first.
With higher values, its view of Services and endpoints stays stale for longer."""
DISTRUST_S: Final = 600.0
"""For so long after a wrong verdict, a node's API server gets the grace period too."""
SWEEP_GAP_S: Final = 0.5
"""Unanswered entries are deleted this often. It must be less than the second after which a client repeats its SYN."""
SWEEP_S: Final = 45.0
"""And for so long. kube-proxy picks a dead API server for up to 30 s."""
ACTIVE_S: Final = 120.0
"""So long after a verdict, nothing more is done about it, and the list of connections is freed."""


class ResetOptions(NamedTuple):
    """`own_ports` returns the local ports of the speaker's own connections."""

    rng: random.Random
    own_ports: Callable[[], Collection[int]]


@dataclass(frozen=True, slots=True)
class ApiServerDead:
    """The connections to an API server are being reset. The speaker's own follow after OWN_DELAY_S."""


class _Key(NamedTuple):
    """The packed address of a target, and its port, or 0 for all."""

    endpoint: bytes
    port: int


@dataclass(slots=True, eq=False)
class _Death:
    node: str
    number: int
    boot: str
    at: float
    grace_until: float
    patient: bool
    """Its API server gets the grace period too."""
    targets: dict[_Key, _Target] = field(default_factory=dict)
    active: bool = True


@dataclass(slots=True, eq=False)
class _Target:
    death: _Death
    key: _Key
    kind: Target
    probe: Probe
    due: float
    """When it joins a round. Infinite once it has answered, or all its connections are reset."""
    sweep_until: float | None = None
    """None until a round has found it silent."""
    others_reset: bool = False
    """Only the speaker's own connections are left."""

    @property
    def not_before(self) -> float:
        at_once = self.kind is Target.API_SERVER and not self.death.patient
        return self.death.at if at_once else self.death.grace_until


@dataclass(slots=True)
class _Round:
    targets: list[_Target]
    started: float
    due: float = 0.0
    sent: int = 0
    in_majority: int = 0
    """How many of those SYNs were sent after half of the nodes had answered."""


class Resets:
    """Follows the verdicts of `neighbours`. Without `options` it does nothing. Times are monotonic seconds.

    `node_object` returns an empty Node for an unknown name.
    """

    def __init__(
        self,
        options: ResetOptions | None,
        neighbours: NodeProbes,
        node_object: Callable[[str], Node],
        counts: ResetCounts,
    ) -> None:
        self._options = options
        self._node_probes = neighbours
        self._node_object = node_object
        self._counts = counts
        self._versions: Collection[int] = ()
        self._api_servers: list[_Key] = []
        self._marked: Mapping[str, MarkedNode] = {}
        self._verdicts = Verdicts()
        self._deaths: dict[str, _Death] = {}
        self._returned: dict[str, tuple[str, float]] = {}
        """The boot in which each node was last taken for dead, and when that ended."""
        self._numbers = itertools.count(1)
        self._by_sequence: dict[int, _Target] = {}
        self._round: _Round | None = None
        self._sweep_at = math.inf
        self._due = math.inf
        self._outputs: list[Probe | ResetCommand | ApiServerDead] = []

    # Input

    def set_versions(self, versions: Collection[int], now: float) -> None:
        """Set the IP versions in which the rules can reset connections."""
        self._versions = versions
        self._update_targets(self._deaths, now)

    def set_api_servers(self, endpoints: Collection[tuple[str, int]], now: float) -> None:
        """Replace the addresses and ports of the Service `default/kubernetes`."""
        found = (_Key(address, port) for text, port in endpoints if (address := pod_address(text)))
        self._api_servers = sorted(found)
        self._update_targets(self._deaths, now)

    def set_marked(self, nodes: Mapping[str, MarkedNode], now: float) -> None:
        """Replace what the reporter has published."""
        before, self._marked = self._marked, nodes
        self._update_targets([node for node in self._deaths if before.get(node) != nodes.get(node)], now)

    def follow(self, now: float) -> None:
        """Begin and end deaths. Call it after each input of `neighbours`."""
        if self._options is None or (verdicts := self._node_probes.verdicts()) is self._verdicts:
            return
        self._verdicts = verdicts
        dead = verdicts.dead
        if dead == self._deaths.keys():
            return
        self._returned = {node: last for node, last in self._returned.items() if now < last[1] + DISTRUST_S}
        for node in sorted(self._deaths.keys() - dead):
            death = self._deaths.pop(node)
            self._returned[node] = death.boot, now
            self._end(death)
        new = sorted(dead - self._deaths.keys())
        for node in new:
            boot = self._boot(node)
            # It has returned without a reboot, so it was never dead.
            patient = node in self._returned and self._returned[node][0] == boot
            grace_until = now + self._node_probes.spared_s
            death = self._deaths[node] = _Death(node, next(self._numbers), boot, now, grace_until, patient)
            self._outputs.append(ListConnections(death.number))
            self._counts.begin(node, now)
        self._update_targets(new, now)

    def receive_reply(self, reply: Probe) -> None:
        """A SYN was answered. Its target is left alone until the next verdict."""
        if (target := self._by_sequence.get(reply.sequence)) is not None:
            self._stop(target)
            self._counts.withhold(target.death.node, Withheld.TARGET_ANSWERS)

    def handle_timer(self, now: float) -> None:
        """Send the SYNs and commands that are due. Pass in the waiting replies first."""
        if now < self._due:
            return
        for death in self._deaths.values():
            if now >= death.at + ACTIVE_S:
                self._end(death)
        if self._round is not None and now >= self._round.due:
            self._count_miss(self._round, now)
        if self._round is None:
            self._begin_round(now)
        if now >= self._sweep_at:
            targets = self._by_sequence.values()
            swept = [DeleteUnanswered(*each.key) for each in targets if now < (each.sweep_until or now)]
            self._outputs += swept
            self._sweep_at = now + SWEEP_GAP_S if swept else math.inf
        self._plan()

    # Results

    def next_deadline(self) -> float | None:
        """When `handle_timer` is due."""
        return None if self._due == math.inf else self._due

    def has_targets_on(self, node: str) -> bool:
        """Whether a node has an API server or marked Pods, or had them at a death that is still being handled."""
        if self._options is None:
            return False
        if node in self._marked or (node in self._deaths and self._deaths[node].targets):
            return True
        own = self._addresses_of(node)
        return any(key.endpoint in own for key in self._api_servers)

    def take_outputs(self) -> list[Probe | ResetCommand | ApiServerDead]:
        """The SYNs and commands to send, and what to tell the watches, in order."""
        outputs, self._outputs = self._outputs, []
        return outputs

    # Targets

    def _boot(self, node: str) -> str:
        return self._node_object(node).status.node_info.boot_id

    def _addresses_of(self, node: str) -> set[bytes | None]:
        return {pod_address(each.address) for each in self._node_object(node).status.addresses}

    def _update_targets(self, nodes: Iterable[str], now: float) -> None:
        for death in (self._deaths[node] for node in nodes if self._deaths[node].active):
            wanted = {
                key: (kind, port)
                for key, kind, port in self._wanted(death)
                if version_of(key.endpoint) in self._versions
            }
            for key, target in list(death.targets.items()):
                # A dead API server leaves its Service, but its connections stay.
                if key not in wanted and target.kind is not Target.API_SERVER:
                    self._remove(target)
            for key, (kind, port) in wanted.items():
                if key not in death.targets:
                    # The sequences of the Pod probes' SYNs are not negative.
                    probe = Probe(
                        Kind.ECHO, key.endpoint, -next(self._numbers), EndpointAddress(key.endpoint, port)
                    )
                    target = _Target(death, key, kind, probe, due=now)
                    death.targets[key] = self._by_sequence[probe.sequence] = target
        self._plan()

    def _wanted(self, death: _Death) -> Iterator[tuple[_Key, Target, int]]:
        """Each target with its kind, and the port to probe. Of a node's own address, only single ports count."""
        own = self._addresses_of(death.node)
        marked = self._marked.get(death.node)
        for pod in marked.addresses if marked is not None and marked.boot == death.boot else ():
            if (address := pod_address(pod.address)) is None or pod.host_network != (address in own):
                continue
            if pod.host_network:
                yield from ((_Key(address, port), Target.MARKED_POD, port) for port in pod.ports)
            else:
                yield _Key(address, 0), Target.MARKED_POD, pod.ports[0]
        yield from ((key, Target.API_SERVER, key.port) for key in self._api_servers if key.endpoint in own)

    def _stop(self, target: _Target) -> None:
        if target.sweep_until is not None:
            self._outputs.append(StopResets(target.death.number, *target.key))
        target.due, target.sweep_until = math.inf, None

    def _remove(self, target: _Target) -> None:
        self._stop(target)
        del target.death.targets[target.key], self._by_sequence[target.probe.sequence]

    def _end(self, death: _Death) -> None:
        if death.active:
            death.active = False
            self._outputs.append(StopResets(death.number))
            for target in list(death.targets.values()):
                target.sweep_until = None
                self._remove(target)

    def _plan(self) -> None:
        ends = [death.at + ACTIVE_S for death in self._deaths.values() if death.active]
        rounds = [self._round.due] if self._round else [target.due for target in self._by_sequence.values()]
        self._due = min(self._sweep_at, math.inf, *ends, *rounds)

    # Rounds

    def _begin_round(self, now: float) -> None:
        due = [target for target in self._by_sequence.values() if target.due <= now]
        if due:
            due.sort(key=lambda target: (target.kind is not Target.API_SERVER, target.due))
            self._round = _Round(due[:TARGETS_A_ROUND], now)
            if not self._has_majority(self._round):
                self._node_probes.ping_all(now)
            self._send(self._round, now)

    def _has_majority(self, probing: _Round) -> bool:
        """An answer from before a verdict does not count: this node may have been cut off since."""
        verdicts = (target.death.at for target in probing.targets)
        return self._node_probes.has_majority(max(probing.started - PING_VALID_S, *verdicts))

    def _send(self, probing: _Round, now: float) -> None:
        self._outputs += (target.probe for target in probing.targets)
        probing.due, probing.sent = now + SYN_GAP_S, probing.sent + 1
        if probing.in_majority or self._has_majority(probing):
            probing.in_majority += 1

    def _count_miss(self, probing: _Round, now: float) -> None:
        probing.targets = [target for target in probing.targets if target.due < math.inf]
        self._round = None
        # After a stall of this process, the node may be back. A short one costs another SYN, and a long one a new round.
        late_s = now - probing.due
        if not probing.targets or late_s > PING_VALID_S:
            return
        if probing.in_majority >= MISSES and (late_s <= LATE_S or probing.sent >= MAX_SYNS):
            for target in probing.targets:
                self._found_silent(target, probing.started, now)
        elif probing.in_majority or probing.sent < MAX_SYNS:
            self._round = probing
            self._send(probing, now)
        else:
            # When the network returns, the nodes answer one after the other. The later ones need a grace period then.
            for death in self._deaths.values():
                death.grace_until, death.patient = now + self._node_probes.spared_s, True
            for target in probing.targets:
                target.due = now + SWEEP_GAP_S
                self._counts.withhold(target.death.node, Withheld.NO_MAJORITY)

    def _found_silent(self, target: _Target, since: float, now: float) -> None:
        assert self._options is not None
        death = target.death
        if self._boot(death.node) != death.boot:
            self._end(death)
        if not death.active:
            return
        if target.sweep_until is None:
            target.sweep_until, self._sweep_at = now + SWEEP_S, min(self._sweep_at, now)
        if since < target.not_before:
            target.due = target.not_before
            return
        own_ports: Collection[int] = ()
        if target.kind is Target.API_SERVER and not target.others_reset:
            own_ports, target.others_reset = self._options.own_ports(), True
            self._outputs.append(ApiServerDead())
        target.due = now + self._options.rng.uniform(*OWN_DELAY_S) if own_ports else math.inf
        if target.kind is Target.MARKED_POD:
            # This goes first, because a proxy dials the same Pod again as soon as it has its reset.
            self._outputs.append(RefuseConnections(death.number, *target.key))
        self._outputs.append(ResetConnections(death.number, *target.key, tuple(sorted(own_ports))))
        self._counts.expect((death.number, *target.key), death.node, target.kind, now)
