"""What members say to each other about themselves."""

from ipaddress import IPv4Interface, IPv6Interface

import pytest

from announcer.layer2.messages import Introduce, Renew
from announcer.layer2.segment.interfaces import Address, InterfaceView
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire import arp, signed
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Kind, Signer, name_hash
from tests.unit.announcer.bench import HOME, START, Bench

N1 = name_hash("n1")
HERE = InterfaceView(2, "eth0", bytes.fromhex("0200000000aa"))


@pytest.mark.parametrize(
    "addresses",
    [(), (IPv6Interface("2001:db8::11/64"),), HOME.addresses],
    ids=["none", "IPv6 only", "IPv4"],
)
def test_a_member_proves_the_link_whether_or_not_it_has_an_address_there(
    addresses: tuple[Address, ...],
) -> None:
    bench = Bench(interfaces=(HOME._replace(addresses=addresses),))
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.core.receive_command(Renew(0, bench.now), now=bench.now)
    asker = Neighbours()
    asker.hellos.introduce(Signer("n2", (b"key",)), START)
    asker.set_interfaces({2: HERE}, START)
    asker.ring.set_alive([N1], alive=True)
    for _, data in bench.core.take_control_frames():
        heard = arp.parse(data)
        trailer = signed.read(arp.trailer(data))
        assert isinstance(heard, Said)
        if trailer is not None and trailer.kind is Kind.HELLO:
            asker.hellos.receive(2, trailer.name, heard, welcome=False, now=START)
    asker.sender.frames.clear()
    asker.link_probes.probe_neighbours(2, bytes(8), START + 1.0)
    [(_, question)] = asker.sender.frames
    reply = bench.say(question)
    assert reply is not None
    answer = arp.parse(reply)
    assert isinstance(answer, Said)
    asker.link_probes.hear(2, answer, START + 1.1)
    assert asker.link_probes.answered_since(2, START + 1.1)


@pytest.mark.parametrize("addresses", [(), HOME.addresses], ids=["none", "IPv4"])
def test_only_a_member_that_has_no_address_answers_for_none_and_only_where_it_alone_is_asked(
    addresses: tuple[Address, ...],
) -> None:
    bench = Bench(interfaces=(HOME._replace(addresses=addresses),))
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.core.receive_command(Renew(0, bench.now), now=bench.now)
    n2 = Signer("n2", (b"key",))
    alone = Said(HOME.mac, HERE.mac, arp.REQUEST, HERE.mac, bytes(4), bytes(6), bytes(4))
    everybody = alone._replace(destination=arp.BROADCAST)
    assert bench.say(arp.encode(alone)) is None, "no member's"
    assert bench.say(n2.probe(everybody, bytes(8))) is None
    assert (bench.say(n2.probe(alone, bytes(8))) is not None) is (not addresses)


@pytest.mark.parametrize("left_behind", ["198.18.0.2/32", "198.18.1.9/32"])
def test_a_member_lives_where_its_network_is_not_at_what_a_load_balancer_left_behind(
    left_behind: str,
) -> None:
    home = HOME.addresses[0]
    vip = IPv4Interface(left_behind)
    bench = Bench(interfaces=(HOME._replace(addresses=tuple(sorted((home, vip)))),))
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    bench.core.receive_command(Renew(0, bench.now), now=bench.now)
    hellos = [arp.parse(data) for _, data in bench.core.take_control_frames()]
    assert [hello.sender_ip for hello in hellos if isinstance(hello, Said)] == [home.packed]
    asker = Neighbours()
    asker.hellos.introduce(Signer("n2", (b"key",)), START)
    asker.set_interfaces({2: HERE}, START)
    asker.sender.frames.clear()
    for address in (home, vip):
        asker.sender.probe(2, address.packed, bytes(8), to=HOME.mac, anonymous=True)
    assert [bench.say(question) is not None for _, question in asker.sender.frames] == [True, False]
