"""What a switch that suppresses ARP and NDP, and a host that answers everything, make of a frame."""

import ipaddress

import pytest

from chaos.lab.network.proxy import Cache
from chaos.wires import Said, read

pytestmark = pytest.mark.slow(seconds=1)

ASKER, OWNER, SWITCH = (bytes([2, 0, 0, 0, 0, i]) for i in (1, 2, 9))
ASKER_IP = bytes([198, 18, 0, 2])
VIP = bytes([198, 18, 1, 0])
EVERYBODY = b"\xff" * 6


def arp(operation: int, mac: bytes, sender: bytes, target: bytes, *, to: bytes = EVERYBODY) -> Said:
    return Said(to, mac, operation == 1, mac, sender, target, b"")


def test_only_questions_to_everybody_for_another_ask() -> None:
    assert arp(1, ASKER, ASKER_IP, VIP).asks_everybody
    assert arp(1, ASKER, bytes(4), VIP).asks_everybody
    assert not arp(1, ASKER, ASKER_IP, VIP, to=OWNER).asks_everybody
    assert not arp(1, OWNER, VIP, VIP).asks_everybody
    assert not arp(2, OWNER, VIP, ASKER_IP).asks_everybody


@pytest.mark.parametrize(
    ("asker", "vip"), [("198.18.0.2", "198.18.1.0"), ("2001:2:0:1::2", "2001:2:0:1::1:0")], ids=["arp", "ndp"]
)
def test_the_answer_names_the_owner_to_the_asker_alone(asker: str, vip: str) -> None:
    asker_ip, address = (ipaddress.ip_address(one).packed for one in (asker, vip))
    cache = Cache(10.0)
    cache.learn(arp(2, OWNER, address, ASKER_IP), 0.0)
    answer = cache.treat(arp(1, ASKER, asker_ip, address), SWITCH, 1.0)
    assert answer is not None
    assert read(answer) == Said(ASKER, SWITCH, False, OWNER, address, asker_ip, b"")


def test_who_looks_for_duplicates_by_ndp_is_answered_with_everybody() -> None:
    vip = ipaddress.IPv6Address("2001:2:0:1::1:0").packed
    cache = Cache(10.0)
    cache.learn(arp(2, OWNER, vip, ASKER_IP), 0.0)
    answer = cache.treat(arp(1, ASKER, bytes(16), vip), SWITCH, 1.0)
    assert answer is not None
    assert read(answer) == Said(bytes.fromhex("333300000001"), SWITCH, False, OWNER, vip, vip, b"")


def test_a_known_address_is_answered_and_an_unknown_one_flooded() -> None:
    cache = Cache(10.0)
    question = arp(1, ASKER, ASKER_IP, VIP)
    assert cache.treat(question, SWITCH, 0.0) is None
    cache.learn(arp(1, OWNER, VIP, VIP), 0.0)
    answer = cache.treat(question, SWITCH, 9.9)
    assert answer is not None
    assert read(answer) == Said(ASKER, SWITCH, False, OWNER, VIP, ASKER_IP, b"")
    assert cache.treat(question, SWITCH, 10.0) is None


def test_entries_follow_the_last_frame_and_begin_to_age_with_it() -> None:
    cache = Cache(10.0)
    cache.learn(arp(1, OWNER, VIP, VIP), 0.0)
    cache.learn(arp(2, ASKER, VIP, ASKER_IP, to=OWNER), 8.0)
    assert cache.find(VIP, 15.0) == ASKER
    cache.learn(arp(1, OWNER, bytes(4), VIP), 9.0)
    assert cache.find(bytes(4), 9.0) is None


def test_whoever_has_the_address_itself_and_announcements_are_flooded() -> None:
    cache = Cache(10.0)
    cache.learn(arp(1, OWNER, VIP, VIP), 0.0)
    assert cache.treat(arp(1, OWNER, bytes(4), VIP), SWITCH, 1.0) is None
    assert cache.treat(arp(1, ASKER, VIP, VIP), SWITCH, 1.0) is None
    assert cache.treat(arp(1, ASKER, ASKER_IP, VIP, to=OWNER), SWITCH, 1.0) is None
