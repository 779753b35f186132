"""The sample of members by which `vipring status` recognises a segment."""

from ipaddress import IPv4Address

from announcer.layer2.heard import EVERY_S, HeardMembers
from announcer.layer2.messages import MembersHeard
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.membertable import UNHEARD_S
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire.frame import BROADCAST, REQUEST, Said


def test_changes_of_the_lowest_addresses_of_live_members_are_reported():
    neighbours = Neighbours()
    neighbours.set_interfaces(
        {2: InterfaceView(2, "eth0", b"\2" * 6), 3: InterfaceView(3, "eth1", b"\4" * 6)}, 0
    )
    heard = HeardMembers(neighbours.selection, neighbours.members, neighbours.sender)
    assert heard.take_news(0) == []
    senders = [IPv4Address(0), *(IPv4Address("198.18.0.0") + number for number in range(1, 5))]
    for sender in reversed(senders):
        mac = b"\2\0" + sender.packed
        frame = Said(BROADCAST, mac, REQUEST, mac, sender.packed, bytes(6), sender.packed)
        neighbours.hellos.receive(2, sender.packed, frame, welcome=False, now=0)
        neighbours.ring.set_alive([sender.packed], alive=True)
    assert heard.take_news(EVERY_S / 2) == []
    assert heard.take_news(EVERY_S) == [MembersHeard({"eth0": tuple(senders[1:4])})]
    assert heard.take_news(2 * EVERY_S) == []
    neighbours.ring.set_alive([senders[1].packed], alive=False)
    assert heard.take_news(3 * EVERY_S) == [MembersHeard({"eth0": tuple(senders[2:])})]
    assert heard.take_news(UNHEARD_S) == [MembersHeard({})]
