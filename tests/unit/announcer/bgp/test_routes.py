"""Routes as bytes, and as scapy reads them."""

from ipaddress import IPv4Address, IPv6Address, ip_network

import pytest
from scapy.contrib.bgp import BGPHeader, BGPUpdate

from announcer.bgp.wire.framing import MAX_BYTES, Framer, Kind
from announcer.bgp.wire.prefixes import Family
from announcer.bgp.wire.received import Received, read_update
from announcer.bgp.wire.routes import Path, announce, end_of_routes, withdraw

HOP = IPv4Address("198.18.0.11")
HOP_V6 = IPv6Address("2001:2::11")
V4 = [ip_network("198.18.1.0/32"), ip_network("198.18.1.0/24")]
V6 = [ip_network("2001:2:0:1::/128"), ip_network("2001:2:0:1::/64")]


def body(message):
    ((kind, found),) = Framer().feed(message)
    assert kind is Kind.UPDATE
    return found


def external(next_hop, **changes):
    return Path(**({"next_hop": next_hop, "local_as": 64512} | changes))


def test_every_byte_of_an_announcement():
    path = external(
        HOP, communities=frozenset({0xFC000064, 0xFFFFFF02}), large_communities=frozenset({(64512, 1, 2)})
    )
    (message,) = announce(path, V4, Family.IPV4, four_byte_asn=True)
    assert body(message).hex(" ") == (
        "00 00 "
        "00 2e "
        "40 01 01 00 "  # ORIGIN IGP
        "40 02 06 02 01 00 00 fc 00 "  # AS_PATH 64512
        "40 03 04 c6 12 00 0b "  # NEXT_HOP
        "c0 08 08 fc 00 00 64 ff ff ff 02 "  # COMMUNITIES
        "c0 20 0c 00 00 fc 00 00 00 00 01 00 00 00 02 "  # LARGE_COMMUNITIES
        "20 c6 12 01 00 "
        "18 c6 12 01"
    )


def attributes(message):
    update = BGPHeader(message)[BGPUpdate]
    return {one.type_code: one.attribute for one in update.path_attr}


@pytest.mark.parametrize("four_byte_asn", [True, False])
def test_an_internal_peer_gets_the_preference_and_an_empty_path(four_byte_asn):
    path = Path(next_hop=HOP, local_as=None, local_pref=150)
    (message,) = announce(path, V4, Family.IPV4, four_byte_asn=four_byte_asn)
    found = attributes(message)
    assert found[5].local_pref == 150
    assert found[2] is None or not found[2].segments


def test_an_as_number_too_long_for_the_peer_goes_beside_the_path():
    (message,) = announce(external(HOP, local_as=4200000001), V4, Family.IPV4, four_byte_asn=False)
    sent = body(message)
    assert bytes.fromhex("400204 0201 5ba0") in sent
    assert bytes.fromhex("c01106 0201 fa56ea01") in sent


def test_prepended_numbers_are_in_both_paths():
    path = external(HOP, local_as=4200000001, prepended=(4200000001,) * 2)
    (message,) = announce(path, V4, Family.IPV4, four_byte_asn=False)
    assert bytes.fromhex("400208 0203" + "5ba0" * 3) in message
    assert bytes.fromhex("c0110e 0203" + "fa56ea01" * 3) in message


@pytest.mark.parametrize(
    ("prefixes", "family", "hop"),
    [(V4, Family.IPV4, HOP), (V4, Family.IPV4, HOP_V6), (V6, Family.IPV6, HOP_V6)],
    ids=["IPv4", "IPv4 over IPv6", "IPv6"],
)
@pytest.mark.parametrize("number", [1, 3000])
def test_all_prefixes_go_in_as_few_messages_as_hold_them(prefixes, family, hop, number):
    many = [prefixes[0]] * number
    sent = list(announce(external(hop), many, family, four_byte_asn=True))
    received = [read_update(body(message), internal=False, four_byte_asn=True) for message in sent]
    assert sum(each.announced for each in received) == number
    assert all(not each.problem and not each.withdrawn for each in received)
    gone = list(withdraw(many, family))
    assert sum(read_update(body(one), internal=False, four_byte_asn=True).withdrawn for one in gone) == number
    longest = 1 + prefixes[0].max_prefixlen // 8
    for messages in (sent, gone):
        assert all(MAX_BYTES - longest < len(message) <= MAX_BYTES for message in messages[:-1])


def test_scapy_reads_the_prefixes():
    (message,) = announce(external(HOP), V4, Family.IPV4, four_byte_asn=False)
    assert [each.prefix for each in BGPHeader(message)[BGPUpdate].nlri] == ["198.18.1.0/32", "198.18.1.0/24"]
    (message,) = announce(external(HOP_V6), V6, Family.IPV6, four_byte_asn=False)
    reach = attributes(message)[14]
    assert (reach.afi, reach.safi, reach.nh_v6_addr) == (2, 1, str(HOP_V6))
    assert [each.prefix for each in reach.nlri] == ["2001:2:0:1::/128", "2001:2:0:1::/64"]


@pytest.mark.parametrize("family", Family)
def test_the_end_of_routes_carries_none(family):
    assert read_update(body(end_of_routes(family)), internal=False, four_byte_asn=True) == Received(0, 0)


def test_a_route_of_last_resort_loses_by_origin_and_by_med():
    (message,) = announce(external(HOP, last_resort=True), V4, Family.IPV4, four_byte_asn=True)
    found = attributes(message)
    assert (found[1].origin, found[4].med) == (2, 2**31 - 1)
