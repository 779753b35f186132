"""Who asked for which address by broadcast is remembered, within bounds."""

import pytest

from announcer.layer2.segment.requesters import KEPT_S, MAX_REQUESTERS, MAX_SHARED, Requester, Requesters
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import REQUEST, Said

VIP = bytes([198, 18, 1, 0])
HOST = bytes([198, 18, 0, 99])
MAC = bytes.fromhex("020000000099")


def request(target: bytes = VIP, sender: bytes = HOST, mac: bytes = MAC) -> Said:
    return Said(arp.BROADCAST, mac, REQUEST, mac, sender, bytes(6), target)


@pytest.fixture
def known() -> Requesters:
    made = Requesters()
    made.share(VIP)
    return made


def test_who_asked_is_remembered_for_a_while_with_the_latest_mac(known: Requesters) -> None:
    known.hear(2, request(mac=bytes.fromhex("0200000000bb")), 100.0)
    known.hear(2, request(), 110.0)
    assert known.of(2, VIP, 110.0) == [Requester(MAC, HOST)]
    assert known.of(3, VIP, 110.0) == []
    assert known.of(2, VIP, 110.0 + KEPT_S) == []


@pytest.mark.parametrize(
    "frame",
    [
        request(target=bytes([198, 18, 0, 50])),
        request(sender=bytes(4)),
        request(sender=VIP),
        request()._replace(destination=bytes.fromhex("020000000001")),
        request()._replace(operation=arp.REPLY),
        request(mac=bytes.fromhex("030000000001")),
    ],
    ids=["other address", "probe", "gratuitous", "unicast", "reply", "group MAC"],
)
def test_other_frames_are_not(known: Requesters, frame: Said) -> None:
    known.hear(2, frame, 100.0)
    assert known.of(2, VIP, 100.0) == []


def test_the_one_heard_of_longest_ago_makes_room(known: Requesters) -> None:
    for number in range(MAX_REQUESTERS):
        known.hear(2, request(sender=bytes([198, 18, 2, number])), 100.0)
    known.hear(2, request(sender=bytes([198, 18, 2, 0])), 101.0)
    known.hear(2, request(), 102.0)
    asked = {host.address for host in known.of(2, VIP, 102.0)}
    assert len(asked) == MAX_REQUESTERS
    assert bytes([198, 18, 2, 1]) not in asked
    assert {HOST, bytes([198, 18, 2, 0])} <= asked


def test_the_address_known_for_longest_makes_room(known: Requesters) -> None:
    second = bytes([128, 0, 0, 0])
    latest = bytes([198, 18, 1, 1])
    for number in range(MAX_SHARED - 1):
        known.share((2**31 + number).to_bytes(4, "big"))
    known.share(second)
    known.share(latest)
    for target in (VIP, second, latest):
        known.hear(2, request(target), 100.0)
        assert bool(known.of(2, target, 100.0)) is (target != VIP)


def test_an_interface_that_is_gone_takes_its_hosts_along(known: Requesters) -> None:
    known.hear(2, request(), 100.0)
    known.stop_interface(2)
    assert known.of(2, VIP, 100.0) == []
