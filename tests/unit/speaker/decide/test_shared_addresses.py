"""Addresses that Services with different labels, traffic policies and Pods share, in clusters that change at random.

The rule: each Service counts with its own advertisements and its own Pods. The address gets the sum of the results.
"""

from ipaddress import ip_address

from cluster.config.model import BgpAdvertisement, Layer2Advertisement
from tests.seed import chosen_seed
from tests.unit.speaker.drawn import NODES, DrawnCluster, selectors

SHARED = ip_address("198.18.2.1")
OTHER = ip_address("198.18.2.2")
CLUSTERS = 40
CHANGES = 6


class Sharing(DrawnCluster):
    addresses = (SHARED, SHARED, SHARED, OTHER)

    def draw_advertisements(self):
        for _ in range(self.rng.randint(2, 5)):
            limits = {
                "node_selectors": selectors("rack", self.rng.choice([None, "a", "b"])),
                "service_selectors": selectors("tier", self.rng.choice([None, "gold", "silver"])),
            }
            if self.rng.random() < 0.5:
                yield BgpAdvertisement(**limits)
            else:
                interfaces = self.rng.choice([[], ["eth0"], ["eth1"], ["eth2"]])
                yield Layer2Advertisement(**limits, interfaces=frozenset(interfaces))

    def able_for_any(self, address, protocol):
        return {
            node for service in self.users(address).values() for node in self.able_nodes(service, protocol)
        }

    def offered(self, node, address, protocol):
        """The names of the Services for which a node's Decider announces the address."""
        offers = self.deciders[node].offers(address)
        return {offer.service.removeprefix("default/") for offer in offers if offer.protocol == protocol}


def the_users_are_the_services_that_some_advertisement_selects(cluster, address):
    advertised = [name for name, service in cluster.users(address).items() if cluster.is_advertised(service)]
    assert cluster.deciders["n1"].users(address) == tuple(f"default/{name}" for name in sorted(advertised))


def one_node_owns_it_in_layer_2_if_any_service_allows_one(cluster, address):
    able = cluster.able_for_any(address, "layer2")
    [owner] = {decider.owner(address) for decider in cluster.deciders.values()}
    announcing = {node for node in NODES if cluster.offered(node, address, "layer2")}
    if able:
        assert set(cluster.deciders["n1"].ranking(address).nodes) == able
        assert owner in able
        assert announcing == {owner}
    else:
        assert (owner, announcing) == (None, set())


def a_node_answers_on_the_interfaces_of_every_service(cluster, address):
    for node, decider in cluster.deciders.items():
        named = [
            advertisement.interfaces
            for service in cluster.users(address).values()
            for advertisement in cluster.selecting(service, node, "layer2")
        ]
        unrestricted = frozenset() in named
        assert decider.interfaces(address) == (set() if unrestricted else set().union(*named))


def a_node_has_a_route_for_exactly_the_services_that_allow_it(cluster, address):
    for node in cluster.alive:
        users = cluster.users(address).items()
        allowing = {name for name, service in users if node in cluster.able_nodes(service, "bgp")}
        assert cluster.offered(node, address, "bgp") == allowing


def every_speaker_knows_which_nodes_have_a_route(cluster, address):
    able = cluster.able_for_any(address, "bgp")
    for decider in cluster.deciders.values():
        assert {
            node for node, refusal in decider.anycast_refusals(address).items() if refusal is None
        } == able
        assert decider.announcing(address, {}) == able
        assert decider.has_route(address) == bool(able)
        assert decider.has_announcer(address) == bool(able or cluster.able_for_any(address, "layer2"))


def its_routes_float_only_if_every_service_allows_that(cluster, address):
    for node in cluster.able_for_any(address, "bgp"):
        assert cluster.deciders[node].is_local(address) == (not cluster.may_float(address))


def its_relay_group_prefers_the_nodes_to_which_any_service_could_move_it(cluster, address):
    expected = set()
    for service in cluster.users(address).values():
        selected = cluster.selected_nodes(service, "layer2") | cluster.selected_nodes(service, "bgp")
        expected |= selected & (service.ready | service.starting) if service.local else selected
    rule = cluster.deciders["n1"].group_rule(address)
    assert (rule.candidates_among(frozenset(NODES)) if rule else set()) == expected


def the_relay_avoids_dead_pods_for_every_service_with_policy_cluster(cluster, address):
    users = cluster.users(address).items()
    expected = {
        f"default/{name}" for name, service in users if cluster.is_advertised(service) and not service.local
    }
    assert {view.key for view in cluster.deciders["n1"].cluster_views(address)} == expected


RULES = (
    the_users_are_the_services_that_some_advertisement_selects,
    one_node_owns_it_in_layer_2_if_any_service_allows_one,
    a_node_answers_on_the_interfaces_of_every_service,
    a_node_has_a_route_for_exactly_the_services_that_allow_it,
    every_speaker_knows_which_nodes_have_a_route,
    its_routes_float_only_if_every_service_allows_that,
    its_relay_group_prefers_the_nodes_to_which_any_service_could_move_it,
    the_relay_avoids_dead_pods_for_every_service_with_policy_cluster,
)


def test_every_rule_holds_after_every_change():
    first = chosen_seed()
    for seed in range(first, first + CLUSTERS):
        for cluster in Sharing(seed).play(CHANGES):
            for rule in RULES:
                rule(cluster, SHARED)
                rule(cluster, OTHER)
