"""Routes that several addresses share by aggregation, in clusters that change at random.

The rule: a node advertises a prefix while it announces any address in it. The route has the communities of all those
addresses and their highest preference. It floats, or is a backup, only if that holds for each of them.
"""

import math
from collections import Counter, defaultdict
from ipaddress import ip_address, ip_network
from itertools import product
from random import Random

from announcer.bgp.outgoing import GRACEFUL_SHUTDOWN, Route
from cluster.config.model import BgpAdvertisement
from cluster.config.values import community_text
from speaker.bgp.plan import RoutePlan, planned_bgp
from tests.seed import chosen_seed
from tests.simulation.speaker.decisions import BgpWithRouter
from tests.unit.speaker.drawn import PEERS, DrawnCluster, selectors
from tests.unit.speaker.states import LOOP

CLUSTERS = 30
CHANGES = 5
PREFERENCES = {"gold": (200, 1), "silver": (100, 2), "plain": (50, 0)}
"""The local preference and the AS path prepend of each tier. One Service with two would be a conflict."""


class Aggregating(DrawnCluster):
    """The first two addresses share a /30, and the first three a /24."""

    addresses = tuple(map(ip_address, ["198.18.2.1", "198.18.2.2", "198.18.2.9", "198.18.3.1"]))
    names = ("a", "b", "c", "d", "e")
    cordon_chance = 0.35

    def __init__(self, seed):
        super().__init__(seed)
        self.announcers = {
            node: BgpWithRouter(node, decider, LOOP, lambda: True, rng=Random(0))
            for node, decider in self.deciders.items()
        }

    def draw_advertisements(self):
        for number, tier in enumerate([*PREFERENCES, *self.rng.sample([*PREFERENCES], 2)], 1):
            localpref, prepend = PREFERENCES[tier]
            yield BgpAdvertisement(
                aggregation_length=self.rng.choice([24, 24, 30, 32]),
                localpref=localpref,
                as_path_prepend=prepend,
                communities=frozenset({number}),
                large_communities=frozenset({(64512, 0, number)}),
                peers=frozenset(self.rng.choice([[], [], ["core"], ["edge"]])),
                node_selectors=selectors("rack", self.rng.choice([None, None, None, "a"])),
                service_selectors=selectors("tier", tier),
            )

    def take_batches(self):
        for node, decider in self.deciders.items():
            while decider.pending:
                self.announcers[node].apply_decisions(decider.take(0.0))
            self.announcers[node].tick(math.inf)

    def is_backup(self, node, address):
        """Whether the node is cordoned, and each Service for which it announces has an uncordoned node too."""
        able = [self.able_nodes(service, "bgp") for service in self.users(address).values()]
        return node in self.cordoned and all(nodes - self.cordoned for nodes in able if node in nodes)

    def contributions(self, node):
        """For each prefix, the pairs of an address and an advertisement that yield it on the node."""
        found = defaultdict(list)
        for address in self.addresses:
            services = self.users(address).values()
            if not any(node in self.able_nodes(service, "bgp") for service in services):
                continue
            for service in services:
                for advertisement in self.selecting(service, node, "bgp"):
                    prefix = ip_network((address, advertisement.aggregation_length), strict=False)
                    found[prefix].append((address, advertisement))
        return found

    def expected_routes(self, node, peer):
        routes = {}
        for prefix, pairs in self.contributions(node).items():
            addresses = {address for address, _ in pairs}
            advertisements = [
                advertisement
                for _, advertisement in pairs
                if not advertisement.peers or peer.name in advertisement.peers
            ]
            if not advertisements:
                continue
            floats = all(map(self.may_float, addresses))
            backup = all(self.is_backup(node, address) for address in addresses)
            communities = {
                community for advertisement in advertisements for community in advertisement.communities
            }
            routes[prefix] = Route(
                next_hop=self.deciders[node].next_hop(node, peer) if floats else None,
                local_pref=0 if backup else max(advertisement.localpref for advertisement in advertisements),
                communities=frozenset(communities | {GRACEFUL_SHUTDOWN} if backup else communities),
                large_communities=frozenset((64512, 0, community) for community in communities),
                as_path_prepend=max(advertisement.as_path_prepend for advertisement in advertisements),
            )
        return routes


def states():
    first = chosen_seed()
    for seed in range(first, first + CLUSTERS):
        yield from Aggregating(seed).play(CHANGES)


def as_planned(node, prefix, route):
    own_address = f"198.18.0.1{node[1]}"
    communities = [community_text(community) for community in sorted(route.communities)]
    communities += ["large:{}:{}:{}".format(*parts) for parts in sorted(route.large_communities)]
    next_hop = str(route.next_hop or own_address)
    return RoutePlan(str(prefix), next_hop, route.local_pref, tuple(communities), route.as_path_prepend)


def test_each_speaker_merges_the_addresses_of_a_prefix_into_one_route():
    for cluster in states():
        for node, peer in product(cluster.alive, PEERS):
            next_hop = cluster.deciders[node].next_hop(node, peer)
            assert cluster.announcers[node]._routes.all_for(peer, next_hop) == cluster.expected_routes(
                node, peer
            )


def test_the_plan_has_the_same_routes_and_counts_each_prefix_once():
    for cluster in states():
        plan = planned_bgp(cluster.deciders["n1"])
        for peer in PEERS:
            name = str(peer.peer_address)
            expected = {node: cluster.expected_routes(node, peer) for node in sorted(cluster.alive)}
            for node, routes in expected.items():
                planned = [as_planned(node, prefix, route) for prefix, route in routes.items()]
                assert Counter(plan.routes[node][name]) == Counter(planned)
            assert plan.peers[name].routes == len(set().union(*expected.values()))
            assert plan.peers[name].nodes == [node for node, routes in expected.items() if routes]
        contributions = (pairs for node in cluster.alive for pairs in cluster.contributions(node).values())
        assert plan.routed == {address for pairs in contributions for address, _ in pairs}
