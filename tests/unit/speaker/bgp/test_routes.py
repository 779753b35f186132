"""Which routes follow from a node's addresses."""

from dataclasses import replace
from ipaddress import ip_address, ip_network
from random import Random

from announcer.bgp.outgoing import Route
from cluster.config.model import BgpAdvertisement, Pool
from speaker.bgp.routes import Routes
from tests.seed import chosen_seed
from tests.unit.speaker.bgp.stage import ONE

FIRST, SECOND, SIX, HOP = map(ip_address, ["198.18.2.1", "198.18.2.2", "2001:2::1", "198.18.0.100"])
AGGREGATE = ip_network("198.18.2.0/24")
HOSTS = Pool("hosts", "bgp")
MIXED = Pool(
    "mixed",
    advertisements=(
        BgpAdvertisement(),
        BgpAdvertisement(24, localpref=1),
        BgpAdvertisement(24, localpref=2, as_path_prepend=3, peers=frozenset({"edge"})),
    ),
)


def test_a_route_has_the_highest_values_of_the_advertisements_for_its_prefix_and_peer():
    routes = Routes()
    edge = replace(ONE, name="edge", both_families=False)
    routes.set_address(FIRST, MIXED)
    routes.set_address(SIX, HOSTS)
    host = {ip_network(FIRST): Route()}
    assert routes.all_for(ONE) == host | {AGGREGATE: Route(local_pref=1), ip_network(SIX): Route()}
    assert routes.all_for(edge) == host | {AGGREGATE: Route(local_pref=2, as_path_prepend=3)}


def test_a_floating_next_hop_is_for_routes_of_its_family_without_a_local_address():
    routes = Routes()
    for address in (FIRST, SECOND, SIX):
        routes.set_address(address, MIXED, local=address == SECOND)
    hops = {prefix: route.next_hop for prefix, route in routes.all_for(ONE, HOP).items() if route.next_hop}
    assert hops == {ip_network(FIRST): HOP}


def test_after_any_changes_the_routes_equal_fresh_ones_and_each_changed_prefix_is_returned():
    def put(routes, address, pool, local, leaving):
        by_address = routes.set_address(address, pool, local=local)
        by_leaving = routes.set_leaving(address, leaving=leaving)
        return by_address | by_leaving

    rng = Random(chosen_seed())
    routes = Routes()
    wanted = {}
    before = {}
    for _ in range(200):
        address = rng.choice([FIRST, SECOND, SIX])
        wanted[address] = rng.choice([None, HOSTS, MIXED]), rng.random() < 0.5, rng.random() < 0.5
        changed = put(routes, address, *wanted[address])
        assert not put(routes, address, *wanted[address])
        fresh = Routes()
        announced = {each for each, (pool, *_) in wanted.items() if pool}
        for each in announced:
            put(fresh, each, *wanted[each])
        after = fresh.all_for(ONE, HOP)
        assert (routes.all_for(ONE, HOP), routes.every(), routes.addresses()) == (
            after,
            after.keys(),
            announced,
        )
        assert changed >= {prefix for prefix, _ in before.items() ^ after.items()}
        before = after
