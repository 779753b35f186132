"""Which address routers are told as the next hop."""

import zlib
from ipaddress import ip_address

import pytest

from announcer.bgp.ownaddresses import (
    Interfaces,
    Missing,
    Own,
    addresses_v6,
    deprecated_v6,
    link_of,
    own_addresses,
    router_id_of,
)
from announcer.bgp.wire.prefixes import Family

LO = ["127.0.0.1", "198.18.9.1", "::1", "2001:2:0:9::1"]
ETH0 = ["198.18.0.1", "198.18.0.7", "fe80::1", "2001:2::1"]


@pytest.mark.parametrize(
    ("local", "v4", "v6"),
    [
        ("198.18.0.7", "198.18.0.7", "2001:2::1"),
        ("2001:2::1", "198.18.0.1", "2001:2::1"),
        ("2001:2:0:9::1", "198.18.9.1", "2001:2:0:9::1"),
        ("198.18.9.1", "198.18.9.1", "2001:2:0:9::1"),
        ("198.18.7.7", "198.18.7.7", None),
    ],
)
def test_the_other_family_has_the_first_address_beside_that_others_can_reach(local, v4, v6):
    interfaces = {"lo": map(ip_address, LO), "eth0": map(ip_address, ETH0)}
    expected = {Family.IPV4: v4, Family.IPV6: v6}
    found = own_addresses(ip_address(local), interfaces)
    assert found == {family: ip_address(one) for family, one in expected.items() if one}


def test_addresses_that_expire_come_last():
    table = """\
20010002000000000000000000000001 04 40 00 01     eth0
20010002000000000000000000000009 04 40 00 80     eth0
20010002000000000000000000000005 04 40 00 82     eth0
"""
    assert list(addresses_v6(table)) == [("eth0", ip_address(f"2001:2::{number}")) for number in (5, 9, 1)]


def test_tentative_addresses_are_left_out_and_floating_and_deprecated_ones_come_last():
    table = """\
20010002000000000000000000000001 04 40 00 a0     eth0
20010002000000000000000000000002 04 80 00 80     eth0
20010002000000000000000000000003 04 40 00 c0     eth0
20010002000000000000000000000004 04 40 00 88     eth0
20010002000000000000000000000005 04 40 00 01     eth0
20010002000000000000000000000006 04 40 00 00     eth0
"""
    assert [int(address) & 0xF for _, address in addresses_v6(table)] == [6, 5, 2, 1]
    assert deprecated_v6(table) == {ip_address("2001:2::1")}


def test_a_hashed_router_id_is_unicast_and_stays_metallbs_where_that_is():
    names = [f"worker-{number}" for number in range(2000)]
    found = {name: router_id_of({}, name).packed for name in names}
    assert len(set(found.values())) == len(names)
    for name, packed in found.items():
        theirs = zlib.crc32(name.encode()).to_bytes(4, "little")
        assert 0 < packed[0] < 224
        assert packed[0] != 127
        assert packed == theirs or theirs[0] in (0, 127) or theirs[0] >= 224


def present(deprecated="", **interfaces):
    """Addresses are separated by blanks."""
    return Interfaces(
        {name: [ip_address(one) for one in text.split()] for name, text in interfaces.items()},
        frozenset(map(ip_address, deprecated.split())),
    )


@pytest.mark.parametrize(
    ("local", "pinned", "later", "hop"),
    [
        ("198.18.0.1", False, present(eth0="198.18.0.1 2001:2::1 2001:2::5"), "2001:2::5"),
        ("198.18.0.1", False, present(eth0="198.18.0.1 2001:2::9"), "2001:2::9"),
        ("198.18.0.1", False, present("2001:2::5", eth0="198.18.0.1 2001:2::9 2001:2::5"), "2001:2::9"),
        ("198.18.0.1", False, present("2001:2::5", eth0="198.18.0.1 2001:2::5"), "2001:2::5"),
        ("198.18.0.1", False, present(eth0="198.18.0.1 fe80::1", eth1="2001:2::5"), None),
        ("198.18.0.1", False, present(eth0="2001:2::5", br0="198.18.0.1 2001:2::9"), "2001:2::9"),
        ("2001:2::5", False, present("2001:2::5", eth0="198.18.0.1 2001:2::9 2001:2::5"), "2001:2::9"),
        ("2001:2::5", True, present("2001:2::5", eth0="198.18.0.1 2001:2::9 2001:2::5"), "2001:2::5"),
        ("2001:2::5", False, present("2001:2::5", eth0="198.18.0.1 fe80::1 2001:2::5"), "2001:2::5"),
    ],
)
def test_the_ipv6_next_hop_stays_while_it_is_good(local, pinned, later, hop):
    own = Own(ip_address(local), present(eth0="198.18.0.1 2001:2::5"), node="n1", pinned=pinned)
    assert own.follow(later) is None
    assert own.next_hops.get(Family.IPV6) == (hop and ip_address(hop))


def test_only_an_address_that_the_node_had_can_be_missing():
    four = ip_address("198.18.0.1")
    six = ip_address("2001:2::5")
    before = present(eth0=f"{four} {six}")
    renumbered = present(eth0=f"198.18.0.9 {six}")
    assert Own(four, before, node="n1").follow(renumbered) == Missing(four, source=True)
    assert Own(six, before, node="n1").follow(renumbered) == Missing(four, source=False)
    assert Own(six, before, node="n1", router_id=four).follow(renumbered) is None
    assert Own(six, present(eth0=str(six)), node="n1").follow(renumbered) is None
    assert Own(ip_address("127.0.0.2"), before, node="n1").follow(renumbered) is None


def test_a_link_local_address_of_two_vlans_counts_on_the_sessions_own():
    vlans = present(vlan1="198.18.1.1 fe80::a", vlan2="198.18.2.1 fe80::a")
    own = Own(ip_address("fe80::a"), vlans, node="n1", interface="vlan2")
    assert own.router_id == own.next_hops[Family.IPV4] == ip_address("198.18.2.1")


@pytest.mark.parametrize(
    ("source", "gateways", "link"),
    [
        ("fe80::b", {"eth0": "fe80::1"}, "eth1"),
        (None, {"eth0": "198.18.0.254", "eth1": "fe80::1"}, "eth1"),
        (None, {"eth0": "198.18.0.254"}, "eth0"),
        (None, {}, ""),
    ],
)
def test_the_link_of_a_peer_without_a_zone(source, gateways, link):
    node = present(lo="::1", eth0="198.18.0.1 fe80::a", eth1="198.18.1.1 fe80::b", veth="fe80::c")
    packed = {name: [ip_address(gateway).packed] for name, gateway in gateways.items()}
    assert link_of(ip_address("fe80::1"), source and ip_address(source), node, packed) == link


def test_the_links_of_pods_do_not_hide_the_only_other_one():
    assert (
        link_of(ip_address("fe80::1"), None, present(veth="fe80::c", eth0="198.18.0.1 fe80::a"), {}) == "eth0"
    )
