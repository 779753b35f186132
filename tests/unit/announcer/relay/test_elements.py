"""Entries become set elements, and only what differs is written."""

from ipaddress import ip_address

import pytest

from announcer.errors import MessageError
from announcer.relay.messages import Avoided, Dropped, NextHop, Segment, ServiceAddress
from announcer.relay.protocol import COMMANDS
from announcer.relay.ruleset.elements import Change, Entries, version_of_entry

VIP, B, C = (bytes([198, 18, 0, host]) for host in (100, 2, 3))
MACS = {1: bytes(range(6))}


def test_a_changed_next_hop_is_deleted_and_added_and_nothing_else_is_written():
    entries = Entries()
    for entry in (Segment(1, B), Avoided(VIP, C), NextHop(1, VIP, B, large=True)):
        entries.stage(entry)
    ((key, _),) = entries.commit()[0].add
    assert entries.commit() == []
    for entry in (NextHop(1, VIP, C), Avoided(VIP, C), Avoided(VIP, B), Avoided(VIP, B, present=False)):
        entries.stage(entry)
    assert entries.commit() == [
        Change("next_hops", False, [key], [(key, C)]),
        Change("large_groups", False, [key], []),
    ]


def test_staged_entries_wait_for_their_commit_which_may_replace_all_others():
    entries = Entries()
    entries.stage(Avoided(VIP, B))
    entries.commit()
    before = entries.whole()
    entries.stage(Dropped(VIP, C))
    assert entries.whole() == before
    entries.commit(replace=True)
    assert {each.name: each.add for each in entries.whole() if each.add} == {"dropped": [(VIP + C, b"")]}


def test_an_interface_stays_a_segment_while_it_exists_and_has_an_address():
    entries = Entries()
    for entry in (Segment(1, B), Segment(1, C), Segment(2, VIP), Segment(1, B, present=False)):
        entries.stage(entry)
    entries.commit()
    assert [key[4:10] for key, _ in entries.segments(MACS.get).add] == [MACS[1]]


@pytest.mark.parametrize(
    ("addresses", "length"),
    [
        (["198.18.0.1"], 2),
        (["198.18.0.1", "198.18.200.1"], 2),
        (["198.18.0.1", "198.19.0.1", "198.18.9.1"], 1),
        (["198.18.0.1", "10.18.0.1", "10.18.0.2"], 0),
        (["2001:2::1", "2001:2::5:1"], 8),
        (["2001:2::1", "2001:2:0:1::1"], 7),
    ],
)
def test_the_prefix_covers_all_addresses_and_begins_anew_when_they_are_replaced(addresses, length):
    entries = Entries()
    for address in addresses:
        entries.stage(ServiceAddress(ip_address(address).packed))
        entries.commit()
    assert entries.prefix == ip_address(addresses[0]).packed[:length]
    entries.stage(ServiceAddress(bytes([192, 0, 2, 1])))
    entries.commit(replace=True)
    assert entries.prefix == bytes([192, 0])


def test_only_addresses_of_one_ip_version_are_accepted():
    assert version_of_entry(NextHop(1, VIP, B)) == 4
    assert version_of_entry(NextHop(1, VIP, bytes(16))) is None
    assert version_of_entry(Dropped(bytes(16), B)) is None
    with pytest.raises(MessageError):
        COMMANDS.decode(*COMMANDS.encode([Avoided(VIP, b"; flush ruleset")]))
