"""Links that are silent, down or gone: when a node that loses one says so, and for which addresses."""

from collections.abc import Collection
from ipaddress import IPv4Interface, IPv4Network

import pytest

from announcer.layer2.messages import (
    Add,
    Ask,
    Confine,
    InterfacesChanged,
    Introduce,
    LinkProven,
    Members,
    PortsChanged,
)
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.ports import Port, PortState
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import Kind, Signer
from tests.unit.announcer.bench import ETH1, HOME, VIP, Bench

SEGMENT = (IPv4Network("198.18.0.0/16"),)


def greet(bench: Bench, interface: InterfaceView, number: int) -> None:
    """A member says hello on an interface."""
    mac = bytes([2, 0, 0, 0, 1, number])
    address = bytes([198, 18, 0, 10 + number])
    hello = Said(arp.BROADCAST, mac, arp.REQUEST, mac, address, bytes(6), address)
    signed = Signer(f"n{number}", [b"key"]).sign(hello, Kind.HELLO)
    assert bench.core.receive_frame(interface.index, signed, now=bench.now) is None


def among(
    *interfaces: InterfaceView, heard_on: Collection[InterfaceView], members: Collection[int] = (2,)
) -> Bench:
    """A member that knows of others, and has heard them on some of its interfaces."""
    bench = Bench(interfaces=interfaces)
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    names = tuple(Signer(f"n{number}", [b"key"]).hash for number in members)
    bench.core.receive_command(Members(0, bench.now, True, names), now=bench.now)
    for interface in heard_on:
        for number in members:
            greet(bench, interface, number)
    return bench


def test_an_owner_that_nobody_hears_falls_silent_and_says_so() -> None:
    bench = Bench(interfaces=(HOME,))
    bench.core.receive_command(Introduce(0, bench.now, "n1", (b"key",)), now=bench.now)
    for number in (2, 3):
        greet(bench, HOME, number)
    names = tuple(Signer(f"n{number}", [b"key"]).hash for number in (2, 3))
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(1.5)
    assert bench.ask() is not None, "alone"
    bench.core.receive_command(Members(0, bench.now, True, names), now=bench.now)
    bench.run(3.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=False)]
    assert bench.ask() is None
    bench.core.receive_command(Members(0, bench.now, False, names), now=bench.now)
    bench.run(1.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=True)]


def test_an_interface_that_takes_the_name_of_a_lost_one_is_not_lost() -> None:
    bench = among(HOME, ETH1, heard_on=[HOME], members=(2, 3))
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(4.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=False, prefixes=SEGMENT)]
    interfaces = HOME._replace(name="old0"), ETH1._replace(name="eth0")
    bench.core.set_interfaces(interfaces, now=bench.now)
    bench.step(0.0)
    assert bench.take(LinkProven) == [
        LinkProven("old0", proven=False, prefixes=SEGMENT),
        LinkProven("eth0", proven=True),
    ]


@pytest.mark.parametrize("members", [(2,), (2, 3)], ids=["one member", "two"])
@pytest.mark.parametrize("home", [True, False], ids=["home", "elsewhere"])
def test_a_link_that_goes_with_members_on_it_is_lost_whoever_owns_what_is_behind_it(
    home: bool, members: tuple[int, ...]
) -> None:
    elsewhere = InterfaceView(9, "eth9", bytes.fromhex("020000000009"), (IPv4Interface("198.19.0.11/24"),))
    going, staying = (HOME, elsewhere) if home else (elsewhere, HOME)
    bench = among(HOME, elsewhere, heard_on=[going], members=members)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.core.set_interfaces([staying], now=bench.now)
    bench.step(0.0)
    prefixes = (going.addresses[0].network,)
    assert bench.take(LinkProven) == [LinkProven(going.name, proven=False, prefixes=prefixes)]
    bench.core.set_interfaces([staying, going], now=bench.now)
    bench.step(0.0)
    assert bench.take(LinkProven) == [LinkProven(going.name, proven=True)]


@pytest.mark.parametrize("length", [HOME.addresses[0].network.prefixlen, 8])
def test_a_link_that_becomes_part_of_a_bridge_is_not_lost_for_good(length: int) -> None:
    bench = among(HOME, heard_on=[HOME])
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.core.set_interfaces([], now=bench.now)
    bench.step(0.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=False, prefixes=SEGMENT)]
    bridge = InterfaceView(7, "br0", HOME.mac, (IPv4Interface(f"{HOME.addresses[0].ip}/{length}"),))
    bench.core.set_interfaces([bridge], now=bench.now)
    bench.step(0.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=True)]
    bench.core.set_interfaces([ETH1], now=bench.now)
    bench.step(0.0)
    assert LinkProven("eth0", proven=False, prefixes=SEGMENT) in bench.take(LinkProven), (
        "nobody was heard on the bridge yet"
    )


@pytest.mark.parametrize(
    ("heard", "alive"),
    [(False, True), (True, True), (True, False)],
    ids=["nobody there", "members there", "all of them dead now"],
)
def test_an_interface_that_was_deleted_keeps_no_address_waiting_unless_members_were_there(
    heard: bool, alive: bool
) -> None:
    other = IPv4Interface("198.51.100.2/24")
    passing = InterfaceView(9, "eth0.50", bytes.fromhex("020000000009"), (other,))
    address = (other + 7).ip.packed
    bench = among(HOME, passing, heard_on=[passing] if heard else [])
    bench.core.receive_command(Add(0, bench.now, (address,)), now=bench.now)
    if not alive:
        others = (Signer("n2", [b"key"]).hash,)
        bench.core.receive_command(Members(0, bench.now, False, others), now=bench.now)
    bench.core.set_interfaces([HOME], now=bench.now)
    bench.core.set_links(["eth0", "eth0.50"], now=bench.now)
    bench.run(2.0)
    assert bench.ask(address) is None, "it is down only"
    bench.core.set_links(["eth0"], now=bench.now)
    bench.run(2.0)
    assert (bench.ask(address) is None) is heard


def test_a_link_that_comes_back_and_carries_nothing_is_lost() -> None:
    """Its switch may not forward yet, or put it into another network."""
    bench = among(HOME, ETH1, heard_on=[HOME], members=(2, 3))
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.core.set_interfaces([ETH1], now=bench.now)
    bench.step(0.0)
    bench.core.set_interfaces([HOME, ETH1], now=bench.now)
    bench.run(10.0)
    assert bench.take(LinkProven)[-1] == LinkProven("eth0", proven=False, prefixes=SEGMENT)
    assert bench.ask(interface=HOME) is None
    bench.run(90.0)
    assert bench.take(LinkProven) == [], "two are missing, and nobody is heard"
    third = (Signer("n3", [b"key"]).hash,)
    bench.core.receive_command(Members(0, bench.now, False, third), now=bench.now)
    bench.run(35.0)
    bench.core.receive_command(Members(0, bench.now, True, third), now=bench.now)
    bench.run(5.0)
    assert bench.take(LinkProven)[-1] == LinkProven("eth0", proven=False, prefixes=SEGMENT), (
        "one of them was restarted meanwhile"
    )
    assert bench.ask(interface=HOME) is None
    greet(bench, HOME, 2)
    bench.run(35.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=True)], "the other is on another segment now"


def test_one_that_is_missed_since_a_link_is_back_is_not_waited_for_for_ever() -> None:
    """Of two parties neither knows whose link is cut."""
    bench = among(HOME, ETH1, heard_on=[HOME])
    bench.core.set_interfaces([ETH1], now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.core.set_interfaces([HOME, ETH1], now=bench.now)
    bench.run(10.0)
    assert bench.ask(interface=HOME) is None
    bench.run(90.0)
    assert bench.ask(interface=HOME) is not None


def test_a_link_that_went_while_nobody_lived_is_lost_when_others_are_back() -> None:
    bench = among(HOME, ETH1, heard_on=[HOME])
    others = (Signer("n2", [b"key"]).hash,)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.core.receive_command(Members(0, bench.now, False, others), now=bench.now)
    bench.core.set_interfaces([ETH1], now=bench.now)
    bench.step(0.0)
    assert bench.take(LinkProven) == [], "nobody else could announce anything"
    bench.core.receive_command(Members(0, bench.now, True, others), now=bench.now)
    bench.step(0.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=False, prefixes=SEGMENT)]


def test_a_link_that_is_back_without_its_address_is_where_its_addresses_belong() -> None:
    """It may wait for DHCP, in vain where its path is dead."""
    bench = among(HOME, ETH1, heard_on=[HOME], members=(2, 3))
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.core.set_interfaces([ETH1], now=bench.now)
    bench.core.set_interfaces([HOME._replace(addresses=()), ETH1], now=bench.now)
    bench.run(10.0)
    assert bench.take(LinkProven)[-1] == LinkProven("eth0", proven=False, prefixes=SEGMENT)
    assert bench.ask(interface=ETH1) is None


def test_a_node_without_any_interface_says_so() -> None:
    bench = Bench(interfaces=())
    assert bench.take(InterfacesChanged) == [InterfacesChanged(())]


def test_a_silent_link_is_missed_by_its_own_addresses_only_unless_it_is_the_only_one() -> None:
    bench = among(HOME, ETH1, heard_on=[HOME], members=(2, 3))
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(5.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=False, prefixes=SEGMENT)]
    bench.core.set_interfaces([HOME], now=bench.now)
    bench.step(0.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=False)]


def test_an_interface_without_a_prefix_is_missed_by_nobody() -> None:
    bench = among(HOME, ETH1, heard_on=[HOME, ETH1])
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    for interfaces in ([HOME], []):
        bench.core.set_interfaces(interfaces, now=bench.now)
        bench.step(0.0)
    assert bench.take(LinkProven) == [LinkProven("eth0", proven=False, prefixes=SEGMENT)]


def test_a_bridge_that_is_down_is_missed_in_the_place_of_its_port() -> None:
    bench = among(HOME, ETH1, heard_on=[HOME])
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.core.set_interfaces([ETH1], now=bench.now, successors={"eth0": "br0"})
    bench.step(0.0)
    assert bench.take(LinkProven) == [LinkProven("br0", proven=False, prefixes=SEGMENT)]
    bridge = HOME._replace(index=7, name="br0", addresses=())
    bench.core.set_interfaces([ETH1, bridge], now=bench.now, successors={"eth0": "br0"})
    bench.step(0.0)
    assert bench.take(LinkProven) == [LinkProven("br0", proven=True)], "it has no address of its own yet"
    other = IPv4Interface("198.51.100.2/24")
    bench.core.set_interfaces([ETH1, bridge._replace(addresses=(other,))], now=bench.now)
    bench.run(1.5)
    assert bench.take(LinkProven) == [], "nothing is remembered of the port"


@pytest.mark.parametrize("heard", [False, True])
def test_a_port_without_a_carrier_is_lost_only_if_members_were_there(heard: bool) -> None:
    bench = among(HOME, ETH1, heard_on=[ETH1] * heard)
    for interfaces, unusable in (([HOME], {"eth1": PortState.DOWN}), ([HOME, ETH1], {})):
        bench.core.set_interfaces(interfaces, now=bench.now)
        bench.core.set_links(["eth0", "eth1"], now=bench.now, unusable=unusable)
        bench.step(0.0)
    ports = Port("eth0", SEGMENT), Port("eth1", (), PortState.LOST if heard else PortState.DOWN)
    assert bench.take(PortsChanged) == [PortsChanged(ports), PortsChanged(())]


def test_an_address_waits_for_its_link_that_was_down_at_the_start() -> None:
    bench = among(ETH1, heard_on=[], members=())
    bench.core.set_down([HOME], now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(5.0)
    assert bench.ask(interface=ETH1) is None
    assert bench.sent == []
    bench.core.set_interfaces([HOME, ETH1], now=bench.now)
    bench.run(5.0)
    assert bench.ask() is not None


def test_a_silent_port_without_an_address_is_lost() -> None:
    bench = among(HOME, ETH1, heard_on=[ETH1], members=(2, 3))
    bench.core.receive_command(Confine(0, bench.now, (VIP,), frozenset({"eth1"})), now=bench.now)
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(4.0)
    assert bench.take(PortsChanged) == [
        PortsChanged((Port("eth0", SEGMENT), Port("eth1", (), PortState.LOST)))
    ]


def test_clients_of_a_port_that_goes_are_called_to_the_other() -> None:
    bench = among(HOME, ETH1, heard_on=[ETH1])
    bench.core.receive_command(Add(0, bench.now, (VIP,)), now=bench.now)
    bench.run(25.0)
    assert not bench.core.has_bursts()
    bench.core.set_interfaces([HOME], now=bench.now)
    bench.core.handle_timer(bench.now)
    assert {due.interface for due, _ in bench.core.take_frames(bench.now)} == {HOME.index}


def test_a_member_with_two_ports_is_probed_at_the_one_of_the_ring() -> None:
    bench = among(HOME, heard_on=[HOME])
    signer = Signer("n2", [b"key"])
    wifi = bytes([2, 0, 0, 0, 9, 2])
    address = bytes([198, 18, 2, 12])
    hello = Said(arp.BROADCAST, wifi, arp.REQUEST, wifi, address, bytes(6), address)
    bench.core.receive_frame(HOME.index, signer.sign(hello, Kind.HELLO), now=bench.now)
    bench.core.take_control_frames()
    bench.core.receive_command(Ask(0, bench.now, signer.hash, bytes([198, 18, 0, 12])), now=bench.now)
    assert [frame[:6] for _, frame in bench.core.take_control_frames()] == [bytes([2, 0, 0, 0, 1, 2])]
