"""What pools, peers and configurations answer about themselves, and when a configuration is let in."""

from dataclasses import replace
from ipaddress import ip_address, ip_network

import pytest

from cluster.config.model import BgpAdvertisement, Config, Layer2Advertisement, Peer, Pool
from cluster.config.prefixes import Prefix, check_aggregation, overlaps
from cluster.config.reading import ConfigGate, Refusal, without_room
from cluster.errors import ConfigError

LAYER2 = Layer2Advertisement()
PLAIN = BgpAdvertisement()
PREFERRED = BgpAdvertisement(localpref=5)


def networks(*texts):
    return tuple(map(ip_network, texts))


@pytest.mark.parametrize(
    ("change", "protocol", "advertisements"),
    [
        ({"protocol": "layer2", "bgp_advertisements": ()}, "layer2", (LAYER2,)),
        ({"bgp_advertisements": (PREFERRED,)}, "bgp", (PREFERRED,)),
        ({"protocol": "", "bgp_advertisements": (PREFERRED,)}, "bgp", (PREFERRED,)),
    ],
)
def test_a_pools_advertisements_follow_a_change_of_their_summary(change, protocol, advertisements):
    changed = replace(Pool("a", advertisements=(PLAIN,)), **change)
    assert (changed.protocol, changed.advertisements) == (protocol, advertisements)


def test_a_bgp_pool_without_advertisements_gets_host_routes():
    assert Pool("a", "bgp").bgp_advertisements == (PLAIN,)


def test_a_pool_without_a_protocol_is_not_advertised():
    assert Pool("a", bgp_advertisements=(PLAIN,)).advertisements == ()


@pytest.mark.parametrize(
    ("address", "allowed"), [("198.18.1.1", True), ("198.18.1.0", False), ("198.18.2.1", False)]
)
def test_a_pool_allows_its_own_addresses_except_those_that_it_avoids(address, allowed):
    pool = Pool("a", networks=networks("198.18.1.0/24"), avoid_buggy_ips=True)
    assert pool.allows(ip_address(address)) is allowed


def test_networks_of_two_families_never_join_into_one_range():
    # As numbers, the second network begins right after the first.
    pool = Pool("a", networks=networks("198.18.0.0/24", "::c612:100/128"))
    assert pool.ranges() == [str(each) for each in pool.networks]


def test_only_layer_2_pools_with_ping_answer_it():
    pools = (
        Pool("silent", "layer2", networks("198.18.1.0/24")),
        Pool("routed", "bgp", networks("198.18.2.0/24"), ping=True),
        Pool("answers", "layer2", networks("198.18.3.0/24", "2001:2::/64"), ping=True),
    )
    assert tuple(Config(pools).pinged) == networks("198.18.3.0/24", "2001:2::/64")


@pytest.mark.parametrize(
    ("fields", "internal"),
    [
        ({"peer_asn": 64512}, True),
        ({"peer_asn": 64500}, False),
        ({"peer_asn": 64500, "local_asn": 64500}, True),
        ({"peer_asn": 0, "dynamic_asn": "internal"}, True),
        ({"peer_asn": 0, "dynamic_asn": "external"}, False),
    ],
)
def test_a_session_is_internal_if_the_router_sees_its_own_as(fields, internal):
    assert Peer(my_asn=64512, peer_address=ip_address("198.18.0.1"), **fields).internal is internal


@pytest.mark.parametrize(
    ("written", "pairs"),
    [
        ([("a", "198.18.1.0/24"), ("b", "198.18.1.0/26"), ("b", "198.18.1.128/26")], [("a", "b")] * 2),
        (
            [("a", "198.18.1.0/24"), ("b", "198.18.1.0/26"), ("c", "198.18.1.128/26")],
            [("a", "b"), ("a", "c")],
        ),
        (
            [("a", "198.18.1.0/24"), ("a", "198.18.1.0/26"), ("b", "198.18.1.128/26")],
            [("a", "a"), ("a", "b")],
        ),
    ],
    ids=["one pool twice", "two pools in a third", "in a pool that overlaps itself"],
)
def test_each_prefix_within_another_is_reported(written, pairs):
    found = overlaps(Prefix(ip_network(network), pool, "") for pool, network in written)
    assert [(first.pool, second.pool) for first, second in found] == pairs


def test_an_aggregation_length_is_compared_with_the_largest_block_of_an_entry():
    entry = networks("198.18.0.255/32", "198.18.1.0/24")
    with pytest.raises(ConfigError, match=r"length 23: prefix 198\.18\.1\.0/24 in this pool"):
        check_aggregation([entry], 4, 23, "length")


@pytest.mark.parametrize(
    ("services", "user"), [(["ns/b", "ns/a"], 'service "ns/a"'), ([], "a deleted service")]
)
def test_an_address_without_a_pool_is_reported_with_its_first_service(services, user):
    assert without_room(ip_address("198.18.1.1"), services).error == (
        f'new config not compatible with assigned IPs: {user} cannot own "198.18.1.1" under new config'
    )


def test_a_configuration_waits_only_while_an_address_in_use_blocks_it():
    gate = ConfigGate()
    config = Config()
    blocked = Refusal("an address is in use")
    assert gate.take(config, lambda _: blocked, loaded=True) is None
    assert (gate.refusal, gate.waiting) == (blocked, config)
    assert gate.take(config, lambda _: None, loaded=True) is config
    assert (gate.refusal, gate.waiting) == (None, None)
