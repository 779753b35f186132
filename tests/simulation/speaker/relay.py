"""Every speaker's Decider and RelayCore under overlapping faults, while Services, Nodes and pools change."""

import heapq
import itertools
import random
import zlib
from collections import Counter
from ipaddress import ip_address

from announcer.relay.messages import HOP_BITS, BucketMap, ClientList, NeighbourNumber, SpreadAddress
from speaker.decide.views import MAINTENANCE_LABEL
from tests.resources import RACK, bgp, config, l2, peer
from tests.simulation.speaker.histories import some, step
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, LEFT, POOLS, Cluster, Kernel, endpoint

VERDICT_S = 0.4
"""How long the ring takes to declare a silent member dead."""
REST_S = 30.0
"""After this time without a fault, the rules must not depend on the history."""

LAN, WAN, ON_LAN, ON_WAN = POOLS
CONFIGS = {
    "plain": config(*POOLS, peer()),
    "one rack": config(LAN, WAN, l2(f"ipAddressPools: [lan], {RACK}"), ON_WAN, peer()),
    "only BGP": config(WAN, ON_WAN, peer()),
    "both protocols": config(LAN, WAN, l2(), bgp(), peer()),
    "no peer": config(LAN, WAN, ON_LAN),
}
ADDRESSES = (["198.18.1.1"], ["198.18.1.2"], ["198.18.1.1", "2001:2::1:1"], ["198.19.0.1"], [])


class FaultyCluster(Cluster):
    """Each fault ends by itself after `seconds`. Time passes only in `wait`."""

    def __init__(self):
        super().__init__(0)
        self.settle_s = 2.0
        self.lost = self._is_cut
        self._cuts = Counter()
        self._agenda = []
        self._order = itertools.count()

    @staticmethod
    def history(seed):
        return Draw(seed).history()

    def fresh_start(self):
        fresh = FaultyCluster()
        for name, node in self.nodes.items():
            fresh.set_node(name, node.metadata.labels)
        fresh.config = self.config
        fresh.services = self.services
        fresh.slices = self.slices
        fresh.start_speakers()
        return fresh

    # Changes that last

    def add_nodes(self, count):
        for number in range(1, count + 1):
            self.label_node(f"n{number}", rack="ab"[number % 2])

    def start_speakers(self):
        self.start(*self.nodes)
        self.wait(3)

    def label_node(self, node, rack, maintenance=False):
        self.set_node(node, {"rack": rack} | ({MAINTENANCE_LABEL: "true"} if maintenance else {}))

    def configure(self, name):
        self.set_config(CONFIGS[name])

    def apply_service(self, name, addresses, ready, terminating, policy, spread, protocol):
        pods = [endpoint(node, ready=node in ready) for node in sorted({*ready, *terminating})]
        ports = [(ord(name), protocol)]
        self.set_service(name, *addresses, on=pods, policy=policy, spread=spread, ports=ports)

    def delete_service(self, name):
        if name in self.services:
            self.remove_service(name)

    # Faults

    def cut_power(self, node, seconds):
        self.kill_speaker(node, seconds)
        self[node].powered = False
        self[node].kernel = Kernel()

    def kill_speaker(self, node, seconds):
        self[node].core = None
        self[node].decider = None
        self.silence_in_ring(node, seconds)
        self._later(seconds, self._start_again, node)

    def replace_speaker(self, node, seconds):
        self.stop(node, LEFT)
        self._later(seconds, self._start_again, node)

    def stall_speaker(self, node, seconds):
        self[node].stalled_until = self.now + seconds
        self.silence_in_ring(node, seconds)

    def silence_in_ring(self, node, seconds):
        if seconds > VERDICT_S:
            self._later(VERDICT_S, self.report, node, DEAD)
            self._later(seconds, self._rejoin, node)

    def cut_pair(self, node, other, seconds):
        pair = [frozenset([node, other])]
        self._cuts.update(pair)
        self._later(seconds, self._cuts.subtract, pair)

    def cut_off(self, node, seconds):
        for other in self.machines:
            self.cut_pair(node, other, seconds)
        self.silence_in_ring(node, seconds)

    def lose_addresses(self, node, seconds):
        """A network manager removes them while the link has no carrier."""
        self._set_segments(node, [])
        self._later(seconds, self._set_segments, node, self[node].segments)
        self.cut_off(node, seconds)

    def lose_kube_proxy(self, node, seconds):
        self._set_kube_proxy(node, False)
        self._later(seconds, self._set_kube_proxy, node, True)

    def delete_node(self, node, seconds):
        if node in self.nodes:
            self._later(seconds, self.set_node, node, self.nodes[node].metadata.labels)
            self.remove_node(node)

    # Time

    def wait(self, seconds):
        end = self.now + seconds
        while self._agenda and self._agenda[0][0] <= end:
            at, _, action, arguments = heapq.heappop(self._agenda)
            self._run_until(at)
            action(*arguments)
        self._run_until(end)

    def settle_and_read(self):
        """Each node's rule elements, decisions and gauges after all faults have ended, by subject."""
        self.wait(max((at - self.now for at, *_ in self._agenda), default=0) + REST_S)
        return {
            f"{machine.name}: {subject}": value
            for machine in self.running()
            for subject, value in (*elements(machine.kernel), *results(machine))
        }

    def _later(self, seconds, action, *arguments):
        heapq.heappush(self._agenda, (self.now + seconds, next(self._order), action, arguments))

    def _run_until(self, end):
        while self.now < end:
            self.run(min(end - self.now, 1.0))
            for machine in self.running():
                machine.decider.tick(self.now)

    def _is_cut(self, sender, probe):
        return self._cuts[frozenset([sender, self._hosts[probe.address].name])] > 0

    def _start_again(self, node):
        if self[node].core is None:
            self.start(node)

    def _rejoin(self, node):
        if self[node].core is not None:
            self.report(node, ALIVE)

    def _set_segments(self, node, segments):
        if self[node].core is not None:
            self[node].core.set_segments(segments, self.now)

    def _set_kube_proxy(self, node, works):
        for version in (4, 6) if self[node].core is not None else ():
            self[node].core.set_available(version, works, self.now, no_kube_proxy=not works)


def elements(kernel):
    """The entries of the rules, without the numbers that are given in order of arrival."""
    yield "maps", len(kernel.of(BucketMap))
    for entry in kernel.entries.values():
        if isinstance(entry, SpreadAddress) and entry.number:
            yield readable(entry._replace(number=0)), f"map {map_checksum(kernel, entry):08x}"
        elif isinstance(entry, NeighbourNumber | ClientList):
            yield readable(entry._replace(number=0)), "present"
        elif not isinstance(entry, BucketMap):
            yield readable(entry), "present"


def readable(entry):
    packed = {name: value for name, value in entry._asdict().items() if isinstance(value, bytes)}
    return repr(entry._replace(**{name: str(ip_address(value)) for name, value in packed.items()}))


def map_checksum(kernel, entry):
    """A checksum of the neighbours' addresses in all buckets of a SpreadAddress."""
    via = {
        each.number: each.via for each in kernel.of(NeighbourNumber) if len(each.via) == len(entry.address)
    }
    hops = kernel.entries[BucketMap, (ip_address(entry.address).version, entry.number)].hops
    buckets = memoryview(hops).cast("I")
    named = {
        bucket: repr([via.get((bucket >> place * HOP_BITS) % 2**HOP_BITS) for place in range(3)])
        for bucket in set(buckets)
    }
    return zlib.crc32("".join(map(named.get, buckets)).encode())


def results(machine):
    decider = machine.decider
    core = machine.core
    yield "table", decider.table
    yield "gauge of unowned addresses", decider.unowned
    yield "gauge of neighbours", Counter(each.state for each in core.neighbours())
    yield "avoided endpoints", core.avoided_count
    for address in decider.in_use():
        yield f"owner of {address}", decider.owner(address)
        yield f"shares of {address}", core.shares(address)


class Draw:
    """Draws the steps of one history. It favours one node and one address, so that the steps meet."""

    FAULTS = (
        "cut_power",
        "kill_speaker",
        "replace_speaker",
        "stall_speaker",
        "silence_in_ring",
        "cut_off",
        "lose_addresses",
        "lose_kube_proxy",
        "delete_node",
    )

    def __init__(self, seed):
        rng = random.Random(seed)
        self.rng = rng
        self.nodes = [f"n{number}" for number in range(1, rng.choice([3, 3, 4, 5]) + 1)]
        self.favourite_node = rng.choice(self.nodes)
        self.favourite_addresses = rng.choice(ADDRESSES[:-1])
        self.spreads = self.chance(0.5)

    def history(self):
        rng = self.rng
        steps = [step("add_nodes", count=len(self.nodes)), *map(self.service, "abc"), step("start_speakers")]
        weights = {
            self.fault: 9,
            self.pair: 1,
            self.service: 6,
            self.deletion: 1,
            self.label: 2,
            self.config: 1,
        }
        for draw in rng.choices([*weights], [*weights.values()], k=rng.randint(4, 12)):
            steps.append(draw())
            if self.chance(0.7):
                steps.append(step("wait", seconds=round(rng.uniform(0, rng.choice([1, 3])), 2)))
        return steps

    def chance(self, probability):
        return self.rng.random() < probability

    def any_node(self):
        return self.favourite_node if self.chance(0.4) else self.rng.choice(self.nodes)

    def duration(self):
        """Some faults end before the ring's verdict, some within the grace period, and some after it."""
        return round(self.rng.uniform(0.05, self.rng.choice([1, 6, 12])), 2)

    def fault(self):
        return step(self.rng.choice(self.FAULTS), node=self.any_node(), seconds=self.duration())

    def pair(self):
        return step("cut_pair", node=self.any_node(), other=self.any_node(), seconds=self.duration())

    def service(self, name=None):
        return step(
            "apply_service",
            name=name or self.rng.choice("abc"),
            addresses=self.favourite_addresses if self.chance(0.5) else self.rng.choice(ADDRESSES),
            ready=some(self.rng, self.nodes, 0.6),
            terminating=some(self.rng, self.nodes, 0.1),
            policy=self.rng.choice(["Cluster", "Cluster", "Local"]),
            spread=self.spreads and self.chance(0.6),
            protocol=self.rng.choice(["TCP", "UDP"]),
        )

    def deletion(self):
        return step("delete_service", name=self.rng.choice("abc"))

    def label(self):
        return step(
            "label_node", node=self.any_node(), rack=self.rng.choice("ab"), maintenance=self.chance(0.5)
        )

    def config(self):
        return step("configure", name=self.rng.choice([*CONFIGS]))
