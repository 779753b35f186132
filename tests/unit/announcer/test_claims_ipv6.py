"""How long a claim waits for a foreign host while a member's MAC is unknown, in each IP version.

A network may strip the signature of an ARP reply, so an unsigned one may be that member's. An NDP reply keeps its
signature, so an unsigned one is a host's.
"""

from ipaddress import ip_address, ip_interface
from random import Random

import pytest

from announcer.layer2.claims.book import ClaimBook
from announcer.layer2.claims.hostpolls import SILENCE_S
from announcer.layer2.claims.states import Announce, Changed, State
from announcer.layer2.claims.strangers import BACK_OFF_S, UNKNOWN_S
from announcer.layer2.priority import Priorities
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire import arp, ndp
from announcer.layer2.wire.frame import REPLY, Said
from announcer.layer2.wire.signed import Signer
from tests.unit.announcer.claims_bench import ETH0, STRANGER_MAC, THIRD

STEP_S = 0.01
OWN = tuple(map(ip_interface, ["198.18.0.11/16", "2001:2::11/64", "fe80::11/64"]))


def seconds_until_a_silent_host_loses(wire, text):
    """Claim an address that a host replies for, until that is a conflict. Then the host falls silent."""
    now = 100.0
    address = ip_address(text).packed
    neighbours = Neighbours(wire)
    neighbours.hellos.introduce(Signer("n1", [b"key"], wire), now)
    neighbours.set_interfaces({2: InterfaceView(2, "eth0", ETH0.mac, OWN)}, now)
    neighbours.ring.set_alive([THIRD], alive=True)
    book = ClaimBook(neighbours, Priorities(), Random(1).randbytes, now=now)
    book.want(address, now, known=False)
    reply = Said(ETH0.mac, STRANGER_MAC, REPLY, STRANGER_MAC, address, ETH0.mac, bytes(len(address)))

    silent_since = None
    while now < 100 + UNKNOWN_S + 3 * SILENCE_S:
        now += STEP_S
        book.handle_timer(now)
        if silent_since is None:
            neighbours.link_probes.notice(2, reply, now)
            book.handle_unsigned_answer(reply, now)
        for output in book.take_outputs():
            if isinstance(output, Changed) and output.state is State.CONFLICTED:
                silent_since = now
            elif isinstance(output, Announce):
                return now - silent_since
    pytest.fail("the address was never announced")


def test_an_ipv6_host_keeps_its_address_through_a_short_silence():
    assert seconds_until_a_silent_host_loses(ndp, "2001:2::100") >= SILENCE_S


def test_an_ipv4_host_that_may_be_the_member_loses_its_address_at_its_first_silence():
    assert BACK_OFF_S[0] <= seconds_until_a_silent_host_loses(arp, "198.18.1.0") < SILENCE_S
