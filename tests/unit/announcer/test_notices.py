"""Which notices a responder believes, and how they look on the wire."""

import pytest

from announcer.layer2.claims.states import State
from announcer.layer2.messages import Add, ClaimChanged, Introduce, Locate
from announcer.layer2.wire import arp, ndp, signed
from announcer.layer2.wire.frame import BROADCAST, REPLY, REQUEST, Said
from announcer.layer2.wire.signed import Kind, Notice, Signer
from tests.unit.announcer.bench import ASKER, HOME, OTHER, VIP, Bench

MEMBER_MAC = bytes.fromhex("020000000012")
PROBE = Said(BROADCAST, MEMBER_MAC, REQUEST, MEMBER_MAC, bytes(4), bytes(6), VIP)


def notice(kind, *, key=b"key", about=VIP):
    (frame,) = Signer("n2", (key,)).notices(PROBE._replace(target_ip=about), kind, set())
    return frame


def waits(*frames, known=True, beside_metallb=False):
    """Whether a node that has received these frames, and is then elected, leaves the address to another host."""
    bench = Bench(interfaces=(HOME,))
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    if beside_metallb:
        places = (("n3", bytes([198, 18, 0, 13])),)
        bench.core.receive_command(Locate(0, bench.now, True, places), now=bench.now)
    for frame in frames:
        bench.say(frame)
    bench.core.receive_command(Add(0, bench.now, (VIP,), known), now=bench.now)
    bench.say(arp.encode(Said(HOME.mac, ASKER, REPLY, ASKER, VIP, HOME.mac, bytes(4))))
    bench.run(1.5)
    return State.CONFLICTED in {event.state for event in bench.take(ClaimChanged)}


@pytest.mark.parametrize("kind", [Notice.WAITING, Notice.FOREIGN])
def test_a_members_wait_goes_on_after_a_new_election(kind):
    assert waits(notice(kind))
    assert not waits()


def test_a_notice_of_another_ring_or_about_another_address_is_ignored():
    assert not waits(notice(Notice.WAITING, key=b"other"))
    redirected = arp.encode(PROBE, arp.trailer(notice(Notice.WAITING, about=OTHER)))
    assert not waits(redirected)


@pytest.mark.parametrize("step", [1, -1])
def test_an_announcement_outweighs_a_wait_in_either_order(step):
    assert not waits(*[notice(Notice.ANNOUNCED), notice(Notice.WAITING)][::step], known=False)


def test_no_notice_makes_a_speaker_wait_for_a_metallb_member():
    assert not waits(notice(Notice.WAITING), beside_metallb=True)


def test_an_ipv6_notice_is_a_probe_that_reaches_all_nodes():
    link_local = bytes.fromhex("fe80" + "00" * 13 + "01")
    address = bytes.fromhex("20010002" + "00" * 11 + "07")
    request = Said(BROADCAST, MEMBER_MAC, REQUEST, MEMBER_MAC, link_local, BROADCAST, address)
    (frame,) = Signer("n2", (b"key",), ndp).notices(request, Notice.WAITING, set())
    assert frame[:6] == ndp.ALL_NODES_MAC
    assert signed.read(ndp.trailer(frame)).kind is Kind.QUESTION
    assert isinstance(ndp.answer(frame, HOME.mac, {address}), bytes)
