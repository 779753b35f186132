"""What a peer is told: only what it can take, and only what has changed."""

from ipaddress import IPv4Address, IPv6Address, ip_network
from random import Random

import pytest

from announcer.bgp.outgoing import GRACEFUL_SHUTDOWN, Outgoing, Route, Terms
from announcer.bgp.wire.framing import HEADER_BYTES, MAX_BYTES
from announcer.bgp.wire.prefixes import Family, family_of
from announcer.bgp.wire.received import read_update
from announcer.bgp.wire.routes import COMMUNITY_ROOM, announce, end_of_routes, withdraw
from tests.seed import chosen_seed

V4 = ip_network("198.18.1.0/32")
V6 = ip_network("2001:2:0:1::/128")
OWN4 = IPv4Address("198.18.0.1")
OWN6 = IPv6Address("2001:2::1")


def terms(**changes):
    both = {"families": frozenset(Family), "own": {Family.IPV4: OWN4, Family.IPV6: OWN6}}
    return Terms(**({"local_as": 64512, "four_byte_asn": True} | both | changes))


def begun(routes, **changes):
    outgoing = Outgoing()
    outgoing.want(routes)
    outgoing.begin(terms(**changes))
    return outgoing, list(outgoing.take_messages())


def counts(messages):
    found = [read_update(one[HEADER_BYTES:], internal=False, four_byte_asn=True) for one in messages]
    return [(one.announced, one.withdrawn) for one in found]


def test_each_family_gets_this_nodes_address_of_that_family():
    outgoing, messages = begun({V4: Route(), V6: Route()})
    assert {prefix: path.next_hop for prefix, path in outgoing.advertised.items()} == {V4: OWN4, V6: OWN6}
    assert counts(messages) == [(1, 0), (1, 0), (0, 0), (0, 0)]


def test_a_session_without_ipv4_takes_ipv4_routes_where_the_peer_can():
    only = {"own": {Family.IPV6: OWN6}}
    outgoing, _ = begun({V4: Route()}, **only, next_hops_v6=True)
    assert outgoing.advertised[V4].next_hop == OWN6
    outgoing, _ = begun({V4: Route()}, **only)
    assert (outgoing.advertised, outgoing.not_advertised) == ({}, {V4})


def test_a_family_that_the_peer_does_not_take_is_not_told():
    outgoing, messages = begun({V4: Route(), V6: Route()}, families=frozenset({Family.IPV4}))
    assert (set(outgoing.advertised), outgoing.not_advertised, counts(messages)) == (
        {V4},
        {V6},
        [(1, 0), (0, 0)],
    )


def test_only_changes_are_told_and_withdrawals_first():
    other = ip_network("198.18.1.1/32")
    outgoing, _ = begun({V4: Route(), other: Route()})
    assert not list(outgoing.take_messages())
    outgoing.want({V4: Route(communities=frozenset({1})), V6: Route()})
    assert counts(outgoing.take_messages()) == [(0, 1), (1, 0), (1, 0)]


def test_the_preference_is_for_peers_of_the_same_as():
    route = Route(local_pref=150, next_hop=IPv4Address("198.18.0.100"))
    assert begun({V4: route})[0].advertised[V4].local_pref is None
    path = begun({V4: route}, local_as=None)[0].advertised[V4]
    assert (path.local_pref, path.next_hop) == (150, IPv4Address("198.18.0.100"))


def test_every_peer_gets_the_prepended_path():
    routes = {V4: Route(as_path_prepend=2)}
    assert begun(routes, my_as=64512)[0].advertised[V4].as_path == (64512,) * 3
    assert begun(routes, my_as=64512, local_as=None)[0].advertised[V4].as_path == (64512,) * 2


def test_the_longest_path_fits_beside_the_most_communities():
    routes = (Route(as_path_prepend=10, communities=frozenset(range(n))) for n in range(1024, 0, -1))
    fullest = next(route for route in routes if route.fits)
    outgoing, messages = begun({V6: fullest}, local_as=2**16, my_as=2**16, four_byte_asn=False)
    assert V6 in outgoing.advertised
    assert max(map(len, messages)) <= MAX_BYTES


def test_a_route_that_goes_while_the_peer_asks_for_all_again_is_withdrawn():
    other = ip_network("198.18.1.1/32")
    outgoing, _ = begun({V4: Route(), other: Route()})
    outgoing.again(Family.IPV4)
    outgoing.change({V4: None})
    assert counts(outgoing.take_messages()) == [(0, 1), (1, 0), (0, 0)]
    assert set(outgoing.advertised) == {other}


def test_communities_may_fill_their_room():
    assert Route(communities=frozenset(range(COMMUNITY_ROOM // 4))).fits


def test_only_a_route_in_graceful_shutdown_is_a_last_resort():
    outgoing, _ = begun({V4: Route(communities=frozenset({GRACEFUL_SHUTDOWN})), V6: Route()})
    assert [prefix for prefix, path in outgoing.advertised.items() if path.last_resort] == [V4]


@pytest.mark.parametrize("extended", [False, True])
def test_only_ipv4_routes_may_have_a_next_hop_of_the_other_family(extended):
    link_local = IPv6Address("fe80::1")
    agreed = terms(own={Family.IPV4: OWN4, Family.IPV6: link_local}, next_hops_v6=extended)
    assert agreed.next_hop(Family.IPV4, None) == (link_local if extended else OWN4)
    assert agreed.next_hop(Family.IPV4, OWN6) == (OWN6 if extended else None)
    assert agreed.next_hop(Family.IPV6, OWN4) is None


def test_after_any_changes_a_peer_gets_the_difference_to_what_a_new_session_would_get():
    rng = Random(chosen_seed())
    (outgoing, _) = begun({})
    for _ in range(300):
        before = dict(outgoing.advertised)
        own = {family_of(each): each + rng.randrange(2) for each in (OWN4, OWN6) if rng.random() < 0.8}
        routes = {each: Route(as_path_prepend=rng.randrange(2)) for each in (V4, V6) if rng.random() < 0.8}
        asked = [family for family in Family if rng.random() < 0.2]
        outgoing.set_own(own)
        outgoing.want(routes)
        for family in asked:
            outgoing.again(family)
        fresh, _ = begun(routes, own=own)
        after = fresh.advertised
        expected = list(map(end_of_routes, asked))
        for prefix in before.keys() - after.keys():
            expected += withdraw([prefix], family_of(prefix))
        for prefix, path in after.items():
            if path != before.get(prefix) or family_of(prefix) in asked:
                expected += announce(path, [prefix], family_of(prefix), four_byte_asn=True)
        assert sorted(outgoing.take_messages()) == sorted(expected)
        assert (outgoing.advertised, outgoing.not_advertised) == (after, routes.keys() - after.keys())
        assert outgoing.take_news() == {prefix: prefix in after for prefix in before.keys() ^ after.keys()}


def test_without_a_session_nothing_is_sent_or_reported():
    outgoing, _ = begun({V4: Route(), V6: Route()}, own={Family.IPV4: OWN4})
    outgoing.begin(None)
    outgoing.set_own({})
    assert list(outgoing.take_messages()) == []
    assert outgoing.not_advertised == set()
    assert outgoing.take_news() == {}
