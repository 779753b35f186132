"""From a verdict to the committed transaction, with the real Decider, RelayCore, relay process and kernel.

bench.relay runs `python -m bench.relay_verdict ADDRESSES RUNS FILE` in a network namespace of its own. The other
nodes are only objects, whose probes this module answers.
"""

import select
import socket
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from ipaddress import IPv4Address, IPv4Interface, ip_network
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from announcer.relay import handle, launch
from announcer.relay.messages import Applied, Commit, Dropped, Unavailable
from announcer.relay.probes import Probe
from announcer.relay.segments import LocalSegment
from bench import decide
from bench.yard import PATIENCE_S, imitate_kube_proxy, ip
from cluster.config.model import Config, Pool
from cluster.objects import (
    Endpoint,
    EndpointConditions,
    EndpointPort,
    EndpointSlice,
    Node,
    NodeAddress,
    NodeStatus,
    ObjectMeta,
)
from election.order import Order
from gossip.member import MemberState, MemberView
from gossip.versions import Versions
from speaker.decide.changes import Decisions
from speaker.decide.decider import Decider
from speaker.relay.core import RelayCore
from speaker.relay.probing.endpoints import CONTROLLER
from speaker.relay.probing.verdicts import NeighbourChanged, State
from vipring.daemon.imports import tune_garbage_collector

CLUSTERS: Final = ((4, 4), (50, 3), (200, 3))
"""Nodes, and replicas of each Service."""
MOST_PODS: Final = 500
"""On one node. The kubelet's default is 110. A cluster gets fewer addresses where their Pods would not fit."""
FIRST_NODE: Final = IPv4Address("198.18.255.1")
_FIRST_POD: Final = IPv4Address("198.19.0.0")


class Row(msgspec.Struct, frozen=True):
    """One cluster. Each Service has Pods of its own."""

    addresses: int
    nodes: int
    replicas: int
    first_ms: float
    """From the end of the first election until the first rules are in the kernel."""
    death_ms: tuple[float, ...]
    return_ms: tuple[float, ...]


class Speaker:
    """The relay's part of the first node's speaker."""

    def __init__(self, decider: Decider, names: list[str], interface: int) -> None:
        if (launched := launch.launch()) is None:
            raise SystemExit("bench.relay: needs NET_ADMIN")
        self.child = handle.attach(*launched)
        self.core = RelayCore(decider)
        self._names = names
        self._silent: set[bytes] = set()
        self._changed_at: float | None = None
        self._dropped = 0
        self._sent = 0
        self._applied = -1
        self._applied_at = 0.0
        self.applied: dict[int, float] = {}
        """When each Commit was applied, by its serial."""
        self.child.send(Commit(0))
        self._run(lambda: True)
        now = time.monotonic()
        self.core.set_segments([LocalSegment(interface, "eth0", IPv4Interface((FIRST_NODE, 16)))], now)
        self.core.set_speakers(names, now)
        self.core.set_members([member(name, MemberState.ALIVE) for name in names], now)
        for version in (4, 6):
            self.core.set_available(version, True, now)

    def start(self, decisions: Decisions) -> float:
        """Milliseconds until the first rules are in the kernel."""
        began = time.monotonic()
        self.core.apply_decisions(decisions, began)
        self._run(lambda: self.core.complete)
        return (self.applied[1] - began) * 1000

    def change(self, number: int, state: MemberState) -> float:
        """A node dies or returns. Milliseconds from the probes' verdict until the last transaction has ended."""
        name = self._names[number]
        dead = state is MemberState.DEAD
        self._silent = {(FIRST_NODE + number).packed} if dead else set()
        self._changed_at = None
        sent = self._sent
        self.core.member_changed(member(name, state), time.monotonic())
        self._run(lambda: self._changed_at is not None and self._sent > sent)
        avoided = self.core.avoided_count
        if bool(avoided) != dead or self._dropped != avoided or self._changed_at is None:
            raise SystemExit(
                f"bench.relay: {name} is {state.name}: {avoided} avoided, {self._dropped} dropped"
            )
        return (self._applied_at - self._changed_at) * 1000

    def _run(self, condition: Callable[[], bool]) -> None:
        """Do the work of the relay's shell until the condition holds, nothing is due, and all is applied."""
        deadline = time.monotonic() + PATIENCE_S
        while (now := time.monotonic()) < deadline:
            self.core.handle_timer(now)
            while outputs := self.core.take_outputs():
                self._perform(outputs, now)
            for event in self.child.receive():
                if isinstance(event, Applied):
                    self._applied = event.serial
                    self._applied_at = time.monotonic()
                    self.applied[event.serial] = self._applied_at
                elif isinstance(event, Unavailable):
                    raise SystemExit(f"bench.relay: the relay is unavailable: {event.reason} {event.detail}")
            wait_s = min((self.core.next_deadline() or deadline) - time.monotonic(), 0.1)
            if wait_s > 0 and self._applied == self._sent and condition():
                return
            flushed = self.child.flush()
            select.select([self.child], [] if flushed else [self.child], [], max(wait_s, 0))
        raise SystemExit(f"bench.relay: the rules were not written within {PATIENCE_S:g} s")

    def _perform(self, outputs: list, now: float) -> None:
        commands = []
        for output in outputs:
            if isinstance(output, Probe):
                if output.address not in self._silent:
                    self.core.receive_reply(output, now)
            elif isinstance(output, NeighbourChanged):
                if output.state in (State.SILENT, State.PROVEN):
                    self._changed_at = now
            else:
                commands.append(output)
                if type(output) is Commit:
                    self._sent = output.serial
                elif type(output) is Dropped:
                    self._dropped += 1 if output.present else -1
        self.child.send(*commands)


def member(name: str, state: MemberState) -> MemberView:
    """A member of the ring."""
    return MemberView(name, "", 7946, state, 1, b"", Versions(1, 5, 2, 0, 0, 0), 0.0)


def decider_of(addresses: int, names: list[str], replicas: int) -> Decider:
    """The first node's Decider, before its first batch."""
    made = Decider(node=names[0], order=Order.CURRENT)
    for number, name in enumerate(names):
        status = NodeStatus(addresses=[NodeAddress("InternalIP", str(FIRST_NODE + number))])
        made.set_node(Node(ObjectMeta(name=name), status=status))
    made.set_config(Config(pools=(Pool("lan", "layer2", (ip_network("198.18.0.0/17"),)),)))
    ready = EndpointConditions(ready=True, serving=True)
    for number in range(addresses):
        pods = range(number * replicas, (number + 1) * replicas)
        endpoints = [Endpoint([str(_FIRST_POD + pod)], ready, names[pod % len(names)]) for pod in pods]
        name = f"web-{number}"
        plain = decide.service(number)
        made.set_service(replace(plain, spec=replace(plain.spec, selector={"app": name})))
        labels = dict([("kubernetes.io/service-name", name), CONTROLLER])
        metadata = ObjectMeta(name=name, namespace="default", labels=labels)
        made.set_slice(EndpointSlice(metadata, endpoints=endpoints, ports=[EndpointPort(port=80)]))
    made.set_members(names, "bench")
    return made


def measure(addresses: int, nodes: int, replicas: int, runs: int) -> Row:
    """The other nodes die and return in turn."""
    names = decide.names(nodes)
    decider = decider_of(addresses, names, replicas)
    decisions = decider.take(time.monotonic())
    decide.settle(decider)
    with ExitStack() as stack:
        ip("link add eth0 type veth peer name eth1")
        stack.callback(ip, "link delete eth0")
        speaker = Speaker(decider, names, socket.if_nametoindex("eth0"))
        stack.callback(speaker.child.stop)
        first = speaker.start(decisions)
        deaths = []
        returns = []
        for run in range(runs):
            number = 1 + run % (nodes - 1)
            deaths.append(speaker.change(number, MemberState.DEAD))
            returns.append(speaker.change(number, MemberState.ALIVE))
    return Row(addresses, nodes, replicas, first, tuple(deaths), tuple(returns))


def main() -> None:
    """Measure each of the CLUSTERS."""
    addresses, runs, file = sys.argv[1:]
    tune_garbage_collector()
    ip("link set lo up")
    imitate_kube_proxy()
    rows = []
    for nodes, replicas in CLUSTERS:
        fitting = min(int(addresses), nodes * MOST_PODS // replicas)
        print(f"verdicts: {fitting} addresses, {nodes} nodes", flush=True)
        rows.append(measure(fitting, nodes, replicas, int(runs)))
    Path(file).write_bytes(msgspec.json.encode(rows))


if __name__ == "__main__":
    main()
