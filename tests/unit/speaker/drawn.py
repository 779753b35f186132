"""A small cluster that changes at random, with a Decider on each node, and a plain model of who may announce what."""

from ipaddress import ip_address, ip_network
from random import Random
from typing import NamedTuple

from cluster.config.model import Config, NextHops, Peer, Pool
from cluster.config.selectors import Selector
from election.order import Order
from speaker.decide.decider import Decider
from tests.unit.speaker.decide.racks import READY, STARTING, balancer, machine, pods, settle

NODES = ("n1", "n2", "n3", "n4")
RACKS = ("a", "b", "c")
TIERS = ("gold", "silver", "plain")
HOPS = NextHops(ip_network("198.18.0.0/24"), (ip_address("198.18.0.100"), ip_address("198.18.0.101")))
PEERS = (
    Peer(64512, 64512, ip_address("198.18.0.1"), name="core", next_hops=HOPS),
    Peer(64512, 64512, ip_address("198.18.0.2"), name="edge"),
)


class Workload(NamedTuple):
    """A Service, and the nodes of its Pods."""

    address: object
    tier: str
    local: bool
    ready: frozenset[str]
    starting: frozenset[str]


def selectors(key, value):
    """Selectors for one value of a label, or none if `value` is None."""
    return () if value is None else (Selector(((key, value),)),)


def selects(some_selectors, key, value):
    return not some_selectors or some_selectors == selectors(key, value)


class DrawnCluster:
    """Subclasses say which advertisements and addresses there are. Each node has a session with each of PEERS."""

    addresses = ()
    names = ("a", "b", "c")
    cordon_chance = 0.0

    def __init__(self, seed):
        print(f"The cluster of seed {seed}")
        self.rng = Random(seed)
        self.deciders = {node: Decider(node=node, order=Order.CURRENT) for node in NODES}
        self.local_chance = self.rng.choice([0.0, 0.4, 0.7])
        self.racks = {}
        self.cordoned = set()
        self.services = {}
        self.alive = frozenset(NODES)
        self._tell(Decider.heed_cordon, True)
        self._tell(Decider.set_members, self.alive, "joined")
        for node in NODES:
            self._change_node(node)
        self._change_config()
        for name in self.names:
            self._change_service(name)

    def draw_advertisements(self):
        raise NotImplementedError

    def take_batches(self):
        for decider in self.deciders.values():
            settle(decider)

    def play(self, changes):
        """Yield the cluster after its start, and again after each of so many changes."""
        self.take_batches()
        yield self
        for _ in range(changes):
            self._change_something()
            self.take_batches()
            yield self

    # The model

    def users(self, address):
        return {name: service for name, service in self.services.items() if service.address == address}

    def selecting(self, service, node, protocol):
        """The advertisements of a protocol that select both the Service and the node."""
        return [
            advertisement
            for advertisement in self.advertisements
            if advertisement.protocol == protocol
            and selects(advertisement.service_selectors, "tier", service.tier)
            and selects(advertisement.node_selectors, "rack", self.racks[node])
        ]

    def selected_nodes(self, service, protocol):
        return {node for node in NODES if self.selecting(service, node, protocol)}

    def able_nodes(self, service, protocol):
        """The live nodes that could announce the Service's address if no other Service had it."""
        if not service.ready:
            return set()
        nodes = self.selected_nodes(service, protocol) & self.alive
        return nodes & service.ready if service.local else nodes

    def is_advertised(self, service):
        return any(
            selects(advertisement.service_selectors, "tier", service.tier)
            for advertisement in self.advertisements
        )

    def may_float(self, address):
        """Whether any node could take the address's packets, so that its routes may have a floating next hop."""
        for_all_nodes = [
            advertisement
            for advertisement in self.advertisements
            if advertisement.protocol == "bgp" and not advertisement.node_selectors
        ]
        return all(
            not service.local
            and any(
                selects(advertisement.service_selectors, "tier", service.tier)
                for advertisement in for_all_nodes
            )
            for service in self.users(address).values()
            if self.is_advertised(service)
        )

    # Changes

    def _change_something(self):
        match self.rng.choice(["service", "service", "deletion", "node", "members", "config"]):
            case "service":
                self._change_service(self.rng.choice(self.names))
            case "deletion":
                name = self.rng.choice(self.names)
                self.services.pop(name, None)
                self._tell(Decider.remove_service, f"default/{name}")
            case "node":
                self._change_node(self.rng.choice(NODES))
            case "members":
                self.alive = self._some_nodes(0.75)
                self._tell(Decider.set_members, self.alive, "ringChanged")
            case "config":
                self._change_config()

    def _change_service(self, name):
        ready = self._some_nodes(0.4)
        service = Workload(
            address=self.rng.choice(self.addresses),
            tier=self.rng.choice(TIERS),
            local=self.rng.random() < self.local_chance,
            ready=ready,
            starting=self._some_nodes(0.2) - ready,
        )
        self.services[name] = service
        fields = {
            "metadata labels": {"tier": service.tier},
            "spec external_traffic_policy": "Local" if service.local else "Cluster",
        }
        conditions = dict.fromkeys(service.ready, READY) | dict.fromkeys(service.starting, STARTING)
        self._tell(Decider.set_service, balancer([service.address], fields, name=name))
        self._tell(Decider.set_slice, pods(name, **conditions))

    def _change_node(self, node):
        self.racks[node] = self.rng.choice(RACKS)
        self.cordoned.discard(node)
        if self.rng.random() < self.cordon_chance:
            self.cordoned.add(node)
        cordon = {"spec unschedulable": node in self.cordoned}
        self._tell(Decider.set_node, machine(node, cordon, labels={"rack": self.racks[node]}))

    def _change_config(self):
        self.advertisements = tuple(self.draw_advertisements())
        pool = Pool("pool", networks=(ip_network("198.18.2.0/23"),), advertisements=self.advertisements)
        self._tell(Decider.set_config, Config(pools=(pool,), peers=PEERS, source="resources"))

    def _some_nodes(self, chance):
        return frozenset(node for node in NODES if self.rng.random() < chance)

    def _tell(self, method, *arguments):
        for decider in self.deciders.values():
            method(decider, *arguments)
