"""An address that several Services share, although their advertisements and selectors choose different nodes and Pods.

Each rule is stated again here, for one node and one Service at a time, and random Services try it.
"""

from ipaddress import IPv4Address
from itertools import product
from random import Random

import pytest

from cluster.services.sharing import backend_key
from election.anycast import announcing_nodes
from election.election import Election
from election.model import EndpointView, NodeView, Reason, Scope, ServiceView
from election.order import Order, digest
from election.relay import group_rule
from election.spread import spread_of, weights
from tests.seed import chosen_seed

NODES = frozenset({"n1", "n2", "n3", "n4"})
KEYS = ("a/1", "a/2", "b/1")
SHARED = IPv4Address("198.18.1.0")
CASES = 400


@pytest.fixture
def rng():
    return Random(chosen_seed())


def some_nodes(rng):
    return frozenset(node for node in sorted(NODES) if rng.random() < 0.5)


def random_service(rng, key):
    endpoints = []
    for node in sorted(some_nodes(rng)):
        ready, serving = rng.choice([(True, True), (True, True), (False, True), (False, False)])
        endpoints.append(EndpointView(node, ready, serving))
    return ServiceView(
        key,
        (SHARED,),
        local=rng.random() < 0.5,
        endpoints=tuple(endpoints),
        weights={rng.choice(sorted(NODES)): rng.randrange(3)},
        scope=Scope(some_nodes(rng), Reason.NO_MATCHING_ADVERTISEMENT) if rng.random() < 0.8 else None,
        routed=some_nodes(rng),
        spread=rng.random() < 0.8,
        affinity=rng.random() < 0.3,
    )


def random_services(rng):
    return [random_service(rng, key) for key in KEYS[: rng.choice([2, 3])]]


def election_of(order, services=()):
    election = Election(order)
    election.set_members(NODES)
    for node in NODES:
        election.set_node(NodeView(node))
    for service in services:
        election.set_service(service)
    return election


def selected(service):
    return NODES if service.scope is None else service.scope.nodes


def hosts(service):
    return {endpoint.node for endpoint in service.endpoints}


def ready_hosts(service):
    return {endpoint.node for endpoint in service.endpoints if endpoint.ready}


def serving_hosts(service):
    return {endpoint.node for endpoint in service.endpoints if endpoint.serving}


def allowed_by(service, order):
    """The nodes that could announce the Service if it were alone."""
    if order is Order.V09:
        return selected(service) & ready_hosts(service)
    if service.local:
        return selected(service) & serving_hosts(service)
    return selected(service) if serving_hosts(service) else frozenset()


def last_resorts_of(service):
    """The nodes whose traffic would reach only terminating Pods."""
    return serving_hosts(service) - ready_hosts(service) if service.local else set()


def expected_ranking(services, order):
    """Any Service can allow a node, or spare it the last place. The first Service alone gives weights and hashes."""
    first = min(services, key=lambda service: service.key)
    allowed = {node for service in services for node in allowed_by(service, order)}
    if order is Order.V09:
        return sorted(allowed, key=lambda node: digest(node, first.key))
    good = {node for service in services for node in allowed_by(service, order) - last_resorts_of(service)}
    return sorted(
        allowed, key=lambda node: (node not in good, -first.weights.get(node, 0), digest(node, str(SHARED)))
    )


@pytest.mark.parametrize("order", Order)
def test_the_owner_is_the_best_node_that_any_service_allows_while_services_come_and_go(rng, order):
    election = election_of(order)
    services = {}
    for _ in range(CASES):
        key = rng.choice(KEYS)
        before = election.owner(SHARED)
        if key in services and len(services) > 1 and rng.random() < 0.3:
            del services[key]
            moved = election.remove_service(key)
        else:
            services[key] = random_service(rng, key)
            moved = election.set_service(services[key])

        expected = expected_ranking(services.values(), order)
        owner = expected[0] if expected else None
        assert list(election.ranking(SHARED).nodes) == expected, services
        assert election.owner(SHARED) == owner, services
        assert moved == (set() if owner == before else {SHARED}), services
        assert {node for node in NODES if election.admits(SHARED, node)} == set(expected), services


def test_a_node_that_no_service_allows_gets_the_reason_that_is_nearest_to_a_cure(rng):
    nearest_first = [
        Reason.NO_READY_ENDPOINT,
        Reason.NO_LOCAL_ENDPOINTS,
        Reason.NO_ENDPOINTS,
        Reason.NO_MATCHING_ADVERTISEMENT,
    ]
    for _ in range(CASES):
        services = random_services(rng)
        alone = [election_of(Order.CURRENT, [service]).ranking(SHARED) for service in services]
        together = election_of(Order.CURRENT, services).ranking(SHARED)
        for node, reason in together.excluded.items():
            reasons = [ranking.excluded[node] for ranking in alone]
            assert reason == min(reasons, key=nearest_first.index), (node, services)


def test_by_bgp_each_service_is_announced_as_if_it_had_the_address_alone(rng):
    for _ in range(CASES):
        services = random_services(rng)
        election = election_of(Order.CURRENT, services)
        for service in services:
            announcing = set(announcing_nodes(election, service, SHARED, NODES))
            allowed = allowed_by(service, Order.CURRENT)
            assert allowed - last_resorts_of(service) <= announcing <= allowed, services


def test_the_relay_reckons_with_every_node_to_which_any_service_could_move_the_address(rng):
    for _ in range(CASES):
        *elected, routed = random_services(rng)
        reach = [(service, selected(service)) for service in elected] + [(routed, routed.routed)]
        expected = set()
        for service, nodes in reach:
            expected |= nodes & hosts(service) if service.local else nodes
        rule = group_rule(elected, [routed], Order.CURRENT)
        candidates = rule.nodes if rule.candidates is None else rule.candidates
        assert (NODES if candidates is None else candidates) == expected, reach


def test_new_connections_are_spread_only_to_nodes_that_serve_every_spread_service(rng):
    for _ in range(CASES):
        services = random_services(rng)
        asking = [service for service in services if service.spread]
        spread = spread_of(services, [])
        if not asking:
            assert spread is None
            continue
        taken = [service for service in asking if service.key in spread.services]
        serve_all = NODES.intersection(*(serving_hosts(service) for service in taken if service.local))
        advertised = {node for service in taken for node in selected(service)}
        targets = weights(spread.rule, NODES, eligible=NODES, maintenance=()).keys()

        assert spread.services == {service.key for service in taken}, services
        assert spread.by_client == any(service.affinity for service in taken), services
        assert {node for node in NODES if spread.rule.serves(node)} == serve_all, services
        assert targets <= serve_all & advertised, services
        assert bool(targets) == bool(serve_all & advertised), services
        # A Service is left out only if no node serves it too. One without Pods never displaces one that has some.
        for service in asking:
            if service not in taken:
                assert service.local, services
                assert not serving_hosts(service) & serve_all, services
        if any(map(serving_hosts, asking)):
            assert serve_all, services


def test_services_under_policy_local_share_an_address_only_with_equal_pod_selectors():
    selectors = [
        {"app": "a"},
        {"app": "b"},
        {"tier": "a"},
        {"app": "a", "tier": "b"},
        {"tier": "b", "app": "a"},
        {"app": "b", "tier": "a"},
    ]
    for first, second in product(selectors, repeat=2):
        assert (backend_key(first, local=True) == backend_key(second, local=True)) == (first == second)
        assert backend_key(first, local=True) != backend_key(second, local=False)
        assert backend_key(first, local=False) == backend_key(second, local=False)
