"""The order in which the responder process does things: what waits beside a request may say not to answer it."""

import os
import socket
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from types import SimpleNamespace
from typing import cast
from unittest.mock import Mock

import pytest

from announcer.child.codec import MAX_FRAME
from announcer.layer2.messages import Add, LeaseExpired, PortsChanged, Remove, Renew
from announcer.layer2.process import loop, routetable
from announcer.layer2.process.protocol import COMMANDS, EVENTS
from announcer.layer2.responder import GAP_S, LEASE_S
from announcer.layer2.segment import routing
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.ports import PortState, interface_roles
from announcer.layer2.segment.routing import Assessment
from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Said

VIEW = InterfaceView(2, "eth0", bytes.fromhex("020000000001"), (IPv4Interface("198.18.0.1/16"),))
ASKER = bytes.fromhex("0200000000aa")
VIP = bytes([198, 18, 1, 0])
REQUEST = arp.encode(Said(arp.BROADCAST, ASKER, arp.REQUEST, ASKER, bytes([198, 18, 0, 2]), bytes(6), VIP))


class Receiver:
    """In the place of a packet socket."""

    def __init__(self) -> None:
        self._ours, self._theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self.replies = 0

    def getsockname(self):
        return (VIEW.name,)

    def fileno(self) -> int:
        return self._ours.fileno()

    def recv(self, size: int) -> bytes:
        return self._ours.recv(size)

    def send(self, frame: bytes) -> None:
        self.replies += frame.startswith(ASKER)

    def ask(self) -> None:
        self._theirs.send(REQUEST)

    def close(self) -> None:
        self._ours.close()
        self._theirs.close()


class Bench:
    """The process's loop, with a clock of its own. The speaker and the interface are sockets of this test."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.now = 1000.0
        self.receiver = Receiver()
        self.speaker, self._link = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.speaker.setblocking(False)
        self._link.setblocking(False)
        table = SimpleNamespace(
            views=lambda: [VIEW], names=lambda: {VIEW.name}, down_views=tuple, update_successors=dict
        )
        nothing = os.eventfd(0)
        routes = SimpleNamespace(
            fileno=lambda: nothing, monitor=SimpleNamespace(settled=True, table=table), close=lambda: None
        )
        self._nothing = nothing
        monkeypatch.setattr(loop, "monotonic", lambda: self.now)
        monkeypatch.setattr(loop, "RouteSocket", lambda _exclude: routes)
        monkeypatch.setattr(loop, "read_gateways", lambda *_: {})
        monkeypatch.setattr(loop, "open_socket", lambda *_: cast("socket.socket", self.receiver))
        self.loop = loop._Loop(self._link, None)
        self.turn()
        self.speaker.send(*COMMANDS.encode([Add(0, self.now, (VIP,))]))
        self.turn()
        self.receiver.ask()
        self.turn()
        assert self.receiver.replies == 1

    def turn(self) -> None:
        assert self.loop._iterate(self.loop._answer())

    def renew(self, at: float) -> None:
        self.speaker.send(*COMMANDS.encode([Renew(0, at)]))

    def turn_until_idle(self) -> None:
        """Until nothing waits: neither a command nor a frame."""
        for _ in range(10):
            self.turn()

    def take_expiry(self) -> bool:
        events = []
        while True:
            try:
                events += EVENTS.decode(self.speaker.recv(MAX_FRAME))
            except BlockingIOError:
                return any(isinstance(event, LeaseExpired) for event in events)

    def close(self) -> None:
        for end in (self.speaker, self._link, self.receiver):
            end.close()
        os.close(self._nothing)


@pytest.fixture
def bench(monkeypatch: pytest.MonkeyPatch) -> Iterator[Bench]:
    made = Bench(monkeypatch)
    yield made
    made.close()


def test_a_lease_renewed_over_a_stall_holds_also_where_a_request_waits(bench: Bench) -> None:
    for _ in range(5):
        bench.now += LEASE_S / 3
        bench.renew(bench.now)
    bench.receiver.ask()
    bench.turn_until_idle()
    assert not bench.take_expiry()
    assert bench.receiver.replies == 1, "what queued up over a stall was answered"
    bench.receiver.ask()
    bench.turn_until_idle()
    assert bench.receiver.replies == 2


def test_a_lease_that_is_renewed_at_the_last_moment_holds_also_where_a_request_waits(bench: Bench) -> None:
    end = bench.now + LEASE_S
    while bench.now < end - 0.15:
        bench.now += 0.1
        bench.turn()
    bench.renew(end - 0.03)
    bench.now = end + 0.03
    bench.receiver.ask()
    bench.turn_until_idle()
    assert not bench.take_expiry()
    assert bench.receiver.replies == 2


def test_a_request_is_not_answered_when_the_address_was_given_up_before(bench: Bench) -> None:
    bench.speaker.send(*COMMANDS.encode([Remove(0, bench.now, (VIP,))]))
    bench.receiver.ask()
    bench.turn_until_idle()
    assert bench.receiver.replies == 1


def run_renewals(bench: Bench, count: int) -> None:
    for _ in range(count):
        bench.now += 0.105
        bench.renew(bench.now)
        bench.turn()


def test_most_renewals_at_rest_run_no_timers_and_keep_the_lease(bench: Bench) -> None:
    run_renewals(bench, 100)
    timers = Mock(wraps=bench.loop._core.handle_timer)
    bench.loop._core.handle_timer = timers
    run_renewals(bench, 55)
    assert timers.call_count == 5
    assert not bench.take_expiry()


def test_a_renewal_at_rest_hides_no_stall(bench: Bench) -> None:
    run_renewals(bench, 100)
    resume = Mock(wraps=bench.loop._core.resume)
    bench.loop._core.resume = resume
    bench.now += GAP_S + 0.01
    bench.renew(bench.now)
    bench.turn()
    resume.assert_called_once()


def test_many_requests_are_answered_between_two_turns(bench: Bench) -> None:
    for _ in range(8):
        bench.receiver.ask()
    bench.turn()
    assert bench.receiver.replies == 9


def test_a_request_is_counted_soon_also_where_nothing_else_comes(bench: Bench) -> None:
    bench.turn()
    bench.receiver.ask()
    bench.turn()
    assert bench.receiver.replies == 2
    bench.now += 0.1
    bench.turn()
    assert not bench.loop._core.waits


def test_the_failure_of_an_interface_is_forgotten_when_the_interface_is_deleted(bench):
    for name in (VIEW.name, "deleted0"):
        bench.loop._report_failure(name, "no packet socket")
    bench.loop._apply_interfaces(bench.now)
    assert list(bench.loop._failed) == [VIEW.name]


@pytest.mark.parametrize("others", [(), (VIEW._replace(index=3, name="eth1"),)], ids=["alone", "spare"])
def test_a_filtered_port_is_skipped_unless_no_other_is_left(bench, monkeypatch, others) -> None:
    found = Assessment(others, {VIEW.name: PortState.FILTERED}, by_routes=True)
    monkeypatch.setattr(loop, "read_assessment", lambda *_: found)
    monkeypatch.setattr(bench.loop, "_open_socket", lambda _view: False)
    bench.loop._apply_interfaces(bench.now)
    assert (bench.loop._core.receive_frame(VIEW.index, REQUEST, bench.now) is None) == bool(others)


@pytest.mark.parametrize("length", [24, 32])
def test_the_subnet_of_a_link_that_was_never_up_is_left_to_other_nodes(bench, monkeypatch, length) -> None:
    own = IPv4Interface(f"198.19.5.2/{length}")
    subnet = IPv4Network("198.19.5.0/24")
    route = routing.Route((subnet.network_address.packed, 24), (3,))
    monkeypatch.setattr(routetable, "read_routes", lambda _version: [route])
    bench.loop._routes.monitor.table.down_views = lambda: [InterfaceView(3, "eth1", ASKER, (own,))]
    bench.loop._routes.monitor.table.names = lambda: {"eth0", "eth1"}
    bench.loop._apply_interfaces(bench.now)
    (told,) = (each for each in bench.loop._core.take_outputs() if isinstance(each, PortsChanged))
    found = interface_roles(subnet[100], told.ports)
    assert (found.home, found.should_move) == ([], True)
    assert interface_roles(IPv4Address(VIP), told.ports).home == ["eth0"]


def test_a_notice_that_changes_no_interface_reads_no_routes(bench, monkeypatch) -> None:
    dumps = []

    def record_dump(version):
        dumps.append(version)
        return []

    monkeypatch.setattr(routetable, "read_routes", record_dump)
    monkeypatch.setattr(routing, "_depends_on_routes", lambda *_: True)
    for _ in range(3):
        bench.loop._apply_interfaces(bench.now)
    assert len(dumps) == 1
    bench.loop._retry(bench.now)
    assert len(dumps) == 2
