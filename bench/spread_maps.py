"""What the maps of spreading cost: the time to apply a node's death, the longest slice of planning, and memory.

`python -m bench.spread_maps [--quick] [--json FILE]`, about 1 min. It runs the real Decider, RelayCore, relay process
and kernel in a network namespace of its own. The other nodes are only objects.
"""

import random
import socket
import sys
import time
from contextlib import ExitStack
from statistics import median
from typing import Final

import msgspec
from msgspec.structs import replace

from announcer.relay.messages import MAX_MAPS, BucketMap, Commit, NeighbourNumber
from bench import decide, isolated, relay_verdict
from bench.limits import Limit
from bench.processes import peak_mb
from bench.yard import imitate_kube_proxy, ip
from cluster.annotations import SPREAD
from gossip.member import MemberState
from speaker.decide.decider import Decider
from speaker.relay.probing.nodeprobes import QUICK_MISSES
from vipring.daemon.imports import tune_garbage_collector

DEATH_MS: Final = 200.0
CLUSTERS: Final = ((1000, 50, 0), (1000, 200, 0), (16, 50, 4), (MAX_MAPS, 50, 4), (MAX_MAPS, 50, 30))
"""Addresses, nodes, and under Local the nodes with Pods of each Service. 0 stands for policy Cluster."""
QUICK: Final = ((20, 5, 0), (2, 5, 3))
RUNS: Final = 5


class Row(msgspec.Struct, frozen=True):
    """One cluster. The times of a death start at the ring's verdict."""

    addresses: int
    nodes: int
    hosts: int
    maps: int
    first_ms: float
    cut_off_ms: tuple[float, ...]
    """Until the kernel hands the dead node no more packets."""
    death_ms: tuple[float, ...]
    """Until all maps are rewritten."""
    rewritten: tuple[float, ...]
    """The fraction of all buckets that a death changed."""
    slice_ms: float
    """The most CPU time of one call into the relay's core."""
    peak_mb: float
    """The peak RSS of the relay's process."""


class Facts(msgspec.Struct, frozen=True):
    """The whole run. `load` is the machine's load average before it."""

    commit: str
    load: float
    rows: tuple[Row, ...]

    def limits(self) -> list[Limit]:
        """The limits of the figures."""
        first = self.rows[0]
        return [
            Limit(f"a death with {first.addresses} addresses", median(first.death_ms), DEATH_MS, "ms"),
            Limit("a dead node is cut off", max(median(row.cut_off_ms) for row in self.rows), DEATH_MS, "ms"),
        ]


class Speaker(relay_verdict.Speaker):
    """Also follows the maps, and times the core."""

    def __init__(self, decider: Decider, names: list[str], interface: int) -> None:
        self.maps: dict[int, bytes] = {}
        self.longest_s = 0.0
        self._decider = decider
        self._misses = 0
        self._cut_off_serial: int | None = None
        super().__init__(decider, names, interface)
        handle_timer = self.core.handle_timer

        def timed(now: float) -> None:
            began = time.process_time()
            handle_timer(now)
            self.longest_s = max(self.longest_s, time.process_time() - began)

        self.core.handle_timer = timed

    def die(self, number: int) -> tuple[float, float, float]:
        """The `cut_off_ms`, `death_ms` and `rewritten` of one death. As in a ring, a doubt precedes the verdict."""
        before = dict(self.maps)
        self._misses = 0
        self._silent = {(relay_verdict.FIRST_NODE + number).packed}
        self.core.member_doubted(
            relay_verdict.member(self._names[number], MemberState.ALIVE), time.monotonic()
        )
        self._run(lambda: self._misses > QUICK_MISSES)
        self._cut_off_serial = None
        began = time.monotonic()
        self.tell(number, MemberState.DEAD)
        cut_off = min(at for serial, at in self.applied.items() if serial >= self._cut_off_serial)
        pairs = (
            (memoryview(before[each]).cast("I"), memoryview(self.maps[each]).cast("I")) for each in before
        )
        changed = [old != new for pair in pairs for old, new in zip(*pair, strict=True)]
        return (cut_off - began) * 1000, (self._applied_at - began) * 1000, sum(changed) / len(changed)

    def tell(self, number: int, state: MemberState) -> None:
        """Pass on the ring's news, and wait until the kernel has all that follows."""
        name = self._names[number]
        self._changed_at = None
        if state is MemberState.ALIVE:
            self._silent = set()
        self.core.member_changed(relay_verdict.member(name, state), time.monotonic())
        self._decider.set_members([each for each in self._names if each != name or state.present], "bench")
        while self._decider.pending:
            self.core.apply_decisions(self._decider.take(time.monotonic()), time.monotonic())
        self._run(lambda: self._changed_at is not None)

    def _perform(self, outputs: list, now: float) -> None:
        for output in outputs:
            if type(output) is BucketMap:
                self.maps[output.number] = output.hops
            elif type(output) is NeighbourNumber and not output.present:
                self._cut_off_serial = sys.maxsize
            elif type(output) is Commit and self._cut_off_serial == sys.maxsize:
                self._cut_off_serial = output.serial
            elif getattr(output, "address", None) in self._silent and output.endpoint is None:
                self._misses += 1
        super()._perform(outputs, now)


def _spread(decider: Decider, names: list[str], hosts: int) -> None:
    """Annotate every Service.

    Under Local each has Pods on the first two nodes, of which one dies, and on random others.
    """
    rng = random.Random(0)
    for key, service in list(decider.services.items()):
        metadata = replace(service.metadata, annotations={SPREAD: "true"})
        spec = replace(service.spec, external_traffic_policy="Local" if hosts else "Cluster")
        decider.set_service(replace(service, metadata=metadata, spec=spec))
        if hosts:
            (piece,) = decider.slices(key)
            chosen = [*names[:2], *rng.sample(names[2:], hosts - 2)]
            nodes = [node for node in chosen for _ in range(rng.randint(1, 3))]
            pods = [replace(each, node_name=node) for each, node in zip(piece.endpoints, nodes, strict=False)]
            decider.set_slice(replace(piece, endpoints=pods))


def measure(addresses: int, nodes: int, hosts: int, runs: int) -> Row:
    """The second node dies and returns, again and again."""
    names = decide.names(nodes)
    decider = relay_verdict.decider_of(addresses, names, 3 * max(hosts, 1))
    _spread(decider, names, hosts)
    decisions = decider.take(time.monotonic())
    decide.settle(decider)
    with ExitStack() as stack:
        ip("link add eth0 type veth peer name eth1")
        stack.callback(ip, "link delete eth0")
        speaker = Speaker(decider, names, socket.if_nametoindex("eth0"))
        stack.callback(speaker.child.stop)
        first = speaker.start(decisions)
        deaths = []
        for _ in range(runs):
            deaths.append(speaker.die(1))
            speaker.tell(1, MemberState.ALIVE)
        peak = peak_mb(speaker.child.pid)
    times = zip(*deaths, strict=True)
    return Row(addresses, nodes, hosts, len(speaker.maps), first, *times, speaker.longest_s * 1000, peak)


def _measure_rows(*, quick: bool) -> list[Row]:
    tune_garbage_collector()
    ip("link set lo up")
    imitate_kube_proxy()
    rows = []
    for cluster in QUICK if quick else CLUSTERS:
        rows.append(measure(*cluster, 1 if quick else RUNS))
        row = rows[-1]
        print(
            f"{row.addresses} addresses, {row.nodes} nodes, {row.maps} maps: {median(row.death_ms):.0f} ms",
            flush=True,
        )
    return rows


def _facts(commit: str, load: float, rows: tuple[Row, ...], **_: bool) -> Facts:
    return Facts(commit, load, rows)


def main(argv: list[str] | None = None) -> int:
    """Measure. Returns 1 if a limit is broken."""
    return isolated.main(argv, "bench.spread_maps", __doc__, row=Row, inside=_measure_rows, facts=_facts)


if __name__ == "__main__":
    sys.exit(main())
