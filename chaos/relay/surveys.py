"""Measurements of a site at rest: who gets new connections, the rate of downloads, and the cost of a packet."""

import contextlib
import itertools
import statistics
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from ipaddress import IPv4Network, IPv6Network
from typing import Final, NamedTuple, override

import msgspec

from chaos.errors import ChaosError
from chaos.family import Family
from chaos.instruments import backend, census, downloads
from chaos.lab.network import awkward
from chaos.lab.network.switch import SWITCH
from chaos.lab.plan import CLIENT
from chaos.relay.site import CLUSTER, LOCAL, PORT_SHIFT, TRIAL_BLOCK, Site

LINK_MBIT_S: Final = 50
SMALL_MTU: Final = 1300
GROWTH_KB: Final = 500
"""What Python's allocator may add at rest. A full client list would take more, even at 8 bytes for each client."""
_FLOOD_S: Final = 90.0
"""A starved flood takes longer than its minute. The client that opens connections meanwhile has ports for 100 s."""
_DOWNLOADS: Final = 64
_CLIENTS: Final = 32
_CLIENT_NETWORKS: Final[Mapping[Family, IPv4Network | IPv6Network]] = {
    Family.IPV4: IPv4Network("198.19.16.0/20"),
    Family.IPV6: IPv6Network("2001:2:0:4::/116"),
}
_client_numbers: Final = itertools.cycle(range(1, 4095))
_CATCH_UP_S: Final = 30.0
"""The speakers give a new endpoint its share after a warm-up of 2 s, and later on a busy machine."""


class Shares(msgspec.Struct, frozen=True, tag="shares"):
    """Who got the connections of a census: Pods under Local, and nodes under Cluster."""

    what: str
    service: str
    failed: int
    counts: dict[str, int]
    expected: dict[str, float]
    tolerance: float
    masqueraded: int
    """Connections whose Pod did not see the client's address."""
    errors: tuple[str, ...] = ()

    @property
    def deviation(self) -> float:
        """The largest difference between a count and what is expected, as a fraction of the latter."""
        return max(abs(self.counts.get(name, 0) / share - 1) for name, share in self.expected.items())

    @property
    def kept(self) -> bool:
        """Whether everybody got its share, and nobody else anything."""
        even = self.deviation <= self.tolerance and self.counts.keys() <= self.expected.keys()
        return even and not self.failed and not (self.service == LOCAL and self.masqueraded)

    @override
    def __str__(self) -> str:
        counts = ", ".join(
            f"{name} {self.counts.get(name, 0)}" for name in sorted(self.expected | self.counts)
        )
        return (
            f"{self.what} to {self.service}: {counts}; {self.deviation:.0%} from a share at most, "
            f"{self.failed} failed, {self.masqueraded} masqueraded{''.join(f'; {each}' for each in self.errors)}"
        )


class Affinity(msgspec.Struct, frozen=True, tag="affinity"):
    """Where the connections of many clients went, with `sessionAffinity: ClientIP`."""

    service: str
    failed: int
    clients: int
    split: int
    """Clients that reached more than one Pod."""
    nodes: int
    """How many nodes carried connections."""

    @property
    def kept(self) -> bool:
        """Whether each client stayed with one Pod, and the clients were spread all the same."""
        return not self.failed and not self.split and self.nodes > 1

    @override
    def __str__(self) -> str:
        return (
            f"affinity to {self.service}: {self.split} of {self.clients} clients reached several Pods, "
            f"{self.nodes} nodes carried them, {self.failed} failed"
        )


class Throughput(msgspec.Struct, frozen=True, tag="throughput"):
    """The payload of many downloads through one address, while each node's link is limited."""

    service: str
    spread: bool
    link_mbit_s: int
    mbit_s: float

    @property
    def links(self) -> float:
        """The rate as a multiple of one link's."""
        return self.mbit_s / self.link_mbit_s

    @property
    def kept(self) -> bool:
        """Without the annotation one link must be the limit.

        Under Cluster most bytes cross two links, so nothing is promised.
        """
        return (self.service == CLUSTER or self.links >= 3) if self.spread else self.links < 1.1

    @override
    def __str__(self) -> str:
        which = "with" if self.spread else "without"
        return f"downloads from {self.service} {which} the annotation: {self.mbit_s:.0f} Mbit/s, {self.links:.2f} links"


class PacketCost(msgspec.Struct, frozen=True, tag="cost"):
    """The CPU time of all kernels for one packet from the client to a Pod under Local, in µs."""

    spread: bool
    own_us: float
    """The Pod is on the owner."""
    handed_on_us: float | None
    """The Pod is on another node. The difference is the owner's work, and one more crossing of the switch."""

    @property
    def kept(self) -> bool:
        """Whether packets were handed on exactly if the Service is spread."""
        return self.spread == (self.handed_on_us is not None)

    @override
    def __str__(self) -> str:
        other = "" if self.handed_on_us is None else f", {self.handed_on_us:.1f} µs to another Pod"
        return (
            f"a packet {'with' if self.spread else 'without'} the annotation: "
            f"{self.own_us:.1f} µs to the owner's Pod{other}"
        )


class Wait(msgspec.Struct, frozen=True, tag="wait"):
    """How long something took, and how long it may take."""

    what: str
    seconds: float
    bound_s: float

    @property
    def kept(self) -> bool:
        """Whether it came in time."""
        return self.seconds < self.bound_s

    @override
    def __str__(self) -> str:
        return f"{self.what} took {self.seconds:.1f} s"


class Diagnosis(msgspec.Struct, frozen=True, tag="diagnosis"):
    """What `vipring doctor` printed for a healthy cluster, on both streams."""

    status: int
    lines: tuple[str, ...]

    @property
    def kept(self) -> bool:
        """Whether it said in one line that all is well."""
        return self.status == 0 and len(self.lines) == 1 and self.lines[0].startswith("All is well:")

    @override
    def __str__(self) -> str:
        return f"doctor exits with {self.status}: {' | '.join(self.lines)}"


class Growth(msgspec.Struct, frozen=True, tag="growth"):
    """By how much a flood of SYNs raised the resident memory of the speakers' processes."""

    syns: int
    seconds: float
    processes: int
    most_kb: int
    listed: int
    """The clients in the fullest client list of any node."""
    size: int = 65_535
    """The room of each list."""

    @property
    def kept(self) -> bool:
        """Whether the flood filled a list in time, and no process grew."""
        return self.seconds <= _FLOOD_S and self.listed >= 0.99 * self.size and self.most_kb <= GROWTH_KB

    @override
    def __str__(self) -> str:
        return (
            f"{self.syns} SYNs in {self.seconds:.0f} s left {self.listed} clients in one list, "
            f"and {self.processes} processes grew by {self.most_kb} kB at most"
        )


class Moves(msgspec.Struct, frozen=True, tag="moves"):
    """When an address moved to which node, in seconds after a fault, and how often a node yielded for packet loss."""

    moves: tuple[tuple[float, str], ...]
    due_s: tuple[tuple[float, float], ...]
    """The earliest and the latest time of each move. If it is empty, only the counts are judged."""
    yields: int
    most_yields: int
    most_moves: int | None = None

    @property
    def kept(self) -> bool:
        """Whether exactly the expected moves happened, and no further yield."""
        punctual = len(self.moves) == len(self.due_s) and all(
            first <= at <= last for (at, _), (first, last) in zip(self.moves, self.due_s, strict=True)
        )
        few = self.most_moves is None or len(self.moves) <= self.most_moves
        return few and self.yields <= self.most_yields and (punctual or not self.due_s)

    @override
    def __str__(self) -> str:
        moves = ", ".join(f"to {node} after {at:.1f} s" for at, node in self.moves)
        return f"yields: {self.yields}; moves: {moves or 'none'}"


class ArpFrames(msgspec.Struct, frozen=True, tag="arp"):
    """The most ARP frames that each node's port received in any second, and the switch's limit, if any."""

    most: dict[str, int]
    limit: int | None
    failover_s: float | None
    """From the owner's failure until the last of its IPv4 addresses was announced."""

    @property
    def kept(self) -> bool:
        """Whether frames were counted, the switch would have shut no port, and the failover was in time.

        It may take 3 s, or 1 s without a limit.
        """
        most = max(self.most.values())
        return 0 < most <= (self.limit or most) and (self.failover_s or 0) <= (3 if self.limit else 1)

    @override
    def __str__(self) -> str:
        counts = ", ".join(f"{node} {count}" for node, count in self.most.items())
        failover = f"; all addresses were announced after {self.failover_s:.2f} s" if self.failover_s else ""
        return f"most ARP frames in a second: {counts}; the limit is {self.limit or 'off'}{failover}"


Survey = Shares | Affinity | Throughput | PacketCost | Wait | Diagnosis | Growth | Moves | ArpFrames
Measure = Callable[[Site], Awaitable[Survey]]


class _Answer(NamedTuple):
    source: str
    pod: str
    peer: str
    send_s: float


async def _run_client(
    site: Site, script: str, service: str, port: int, count: int, *options: str, trial: bool = False
) -> str:
    first = site.take_ports(trial=trial)
    words = site.addresses[service], str(PORT_SHIFT + port), "--ports", str(first), str(first + count)
    code, output = await site.lab.run(
        site.client.name, [sys.executable, "-I", "-S", script, *words, *options]
    )
    if code != 0:
        raise ChaosError(f"the client failed: {output.strip()}")
    return output


async def _take_census(
    site: Site, service: str, count: int, *options: str, trial: bool = False
) -> tuple[list[_Answer], list[str]]:
    """The answers, and why the other connections got none."""
    output = await _run_client(
        site, census.__file__, service, backend.LINE_PORT, count, *options, trial=trial
    )
    rows = msgspec.json.decode(output, type=list[_Answer])
    return [row for row in rows if row.pod], [row.peer for row in rows if not row.pod]


def _receivers(site: Site, service: str, *, spread: bool) -> list[str]:
    """The Pods or nodes that should get equal shares."""
    nodes = [node for node in site.up if node not in site.in_maintenance] if spread else [site.owner]
    return nodes if service == CLUSTER else [pod for node in nodes for pod in site.pods_on(node)]


async def shares(
    site: Site,
    service: str,
    *,
    what: str = "connections",
    count: int = 1000,
    tolerance: float = 0.5,
    options: Sequence[str] = (),
    spread: bool = True,
    trial: bool = False,
) -> Shares:
    """Take a census, and compare it with what spreading gives, or with what the owner alone does."""
    answers, failed = await _take_census(site, service, count, *options, trial=trial)
    counts = Counter(one.pod if service == LOCAL else site.carrier(one.peer, one.pod) for one in answers)
    receivers = _receivers(site, service, spread=spread)
    expected = dict.fromkeys(receivers, count / len(receivers))
    masqueraded = sum(one.peer != one.source for one in answers)
    return Shares(what, service, len(failed), counts, expected, tolerance, masqueraded, tuple(failed))


async def caught_up(site: Site) -> None:
    """Wait until new connections reach those who should get them. If they never do, the case's figures will show it.

    Raises ChaosError if a kube-proxy stays behind.
    """
    await site.kube_proxy_follows()
    deadline = time.monotonic() + _CATCH_UP_S
    # Without spreading, a census is judged only while the owner announces the address alone.
    if not site.spread and (site.stage.way is not None or site.owner in site.off | site.in_maintenance):
        return
    for service in (LOCAL, CLUSTER):
        while time.monotonic() < deadline:
            found = await shares(site, service, count=TRIAL_BLOCK, spread=site.spread, trial=True)
            if found.counts.keys() == found.expected.keys() and not found.failed:
                break


async def _add_clients(site: Site) -> list[str]:
    """Route source addresses whose replies pass a router with a small MTU, and return the census's option for them.

    They were not used lately, because a Pod remembers each address's path MTU, and kube-proxy its Pod.
    """
    network = _CLIENT_NETWORKS[site.variant.family]
    via = CLIENT.address6 if site.variant.family is Family.IPV6 else CLIENT.address
    await awkward.run(site.lab, SWITCH, f"ip route replace {network} via {via} mtu lock {SMALL_MTU}".split())
    await awkward.run(site.lab, CLIENT.name, f"ip route replace local {network} dev lo".split())
    return ["--sources", *(str(network[next(_client_numbers)]) for _ in range(_CLIENTS))]


async def _too_big(site: Site) -> int:
    """How many ICMP errors the router has sent."""
    names = "IcmpOutDestUnreachs", "Icmp6OutPktTooBigs"
    _, listed = await site.lab.run(SWITCH, ["nstat", "--ignore", "--noupdate", "--zeros", *names])
    return sum(int(line.split()[1]) for line in listed.splitlines() if line.startswith(names))


async def measure_small_mtu(site: Site) -> Shares:
    """Answers that arrive only if the router's ICMP errors reach the right Pod.

    For layer 2. Raises ChaosError if it sends none.
    """
    sources = await _add_clients(site)
    options = ["--size=4000", *sources]
    before = await _too_big(site)
    found = await shares(site, LOCAL, what=f"answers over an MTU of {SMALL_MTU}", options=options)
    if await _too_big(site) == before:
        raise ChaosError("no answer was too big for the router")
    return found


async def measure_affinity(site: Site, service: str) -> Affinity:
    """Ten connections from each of many clients. For layer 2."""
    sources = await _add_clients(site)
    answers, failed = await _take_census(site, service, 10 * _CLIENTS, *sources)
    reached = Counter(source for source, _ in {(one.source, one.pod) for one in answers})
    nodes = {site.carrier(one.peer, one.pod) for one in answers}
    return Affinity(
        service, len(failed), len(reached), sum(pods > 1 for pods in reached.values()), len(nodes)
    )


async def affinity_applies(site: Site) -> None:
    """Wait until clients stay with their Pods. If they never do, the case's figures will show it."""
    deadline = time.monotonic() + _CATCH_UP_S
    while time.monotonic() < deadline:
        local = await measure_affinity(site, LOCAL)
        cluster = await measure_affinity(site, CLUSTER)
        if not local.split and not cluster.split:
            return


@contextlib.asynccontextmanager
async def _limited_links(site: Site) -> AsyncIterator[None]:
    """Each node's link has the same rate in both directions, and carries packets no larger than a wire does."""
    ends = [end for node in site.lab.plan.nodes for end in ((node.name, "eth0"), (SWITCH, node.data_port))]
    limit = f"root tbf rate {LINK_MBIT_S}mbit burst 32k latency 50ms"
    for host, link in ends:
        await awkward.run(site.lab, host, f"ip link set {link} gso_max_segs 1".split())
        await awkward.run(site.lab, host, f"tc qdisc add dev {link} {limit}".split())
    yield
    for host, link in ends:
        await awkward.run(site.lab, host, f"tc qdisc delete dev {link} root".split())
        await awkward.run(site.lab, host, f"ip link set {link} gso_max_segs 65535".split())


async def throughput(site: Site, service: str) -> Throughput:
    """Many downloads at once, over limited links."""
    async with _limited_links(site):
        rate = await _run_client(site, downloads.__file__, service, backend.BULK_PORT, _DOWNLOADS)
    return Throughput(service, site.spread, LINK_MBIT_S, float(rate))


async def packet_cost(site: Site) -> PacketCost:
    """Time single packets of open connections. Raises ChaosError if one fails, or none reaches the owner's Pod."""
    answers, failed = await _take_census(site, LOCAL, 200, "--exchanges=25")
    own = [1e6 * one.send_s for one in answers if site.node_of(one.pod) == site.owner]
    others = [1e6 * one.send_s for one in answers if site.node_of(one.pod) != site.owner]
    if failed or not own:
        raise ChaosError(
            f"no packets to time: {len(failed)} connections failed, {len(own)} reached the owner's Pod"
        )
    return PacketCost(site.spread, statistics.median(own), statistics.median(others) if others else None)
