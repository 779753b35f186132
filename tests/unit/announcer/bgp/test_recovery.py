"""A session with a router that rejects it for a while, or whose keepalives come late."""

from ipaddress import IPv4Address

import pytest

from announcer.bgp.backoff import QUICK_FOR_S
from announcer.bgp.session import PeerConfig, State
from announcer.bgp.wire.framing import KEEPALIVE, encode_notification
from announcer.bgp.wire.notification import Code, Notification
from announcer.bgp.wire.opening import GracefulRestart, Open
from announcer.bgp.wire.prefixes import Family
from tests.unit.announcer.bgp.pair import START, Side, in_state, open_with

HELPER = GracefulRestart(restarting=False, time_s=120, kept=frozenset())
OPEN = Open(
    asn=64500, hold_time_s=180, router_id=IPv4Address("198.18.0.99"), graceful_restart=HELPER
).encode()


def started(number=1, restart_s=20, **config):
    side = Side(number, PeerConfig(my_as=64512, peer_as=64500, restart_s=restart_s, **config), restarted=True)
    side.session.start(START)
    return side


def reject_then_accept(side, seconds, began=START, greeting=OPEN):
    """The router closes each connection for so long, and accepts the next. Returns the times of all attempts."""
    session = side.session
    now = began
    times = []
    while True:
        session.handle_timer(now)
        session.connected(side.own, side.own[Family.IPV4], now)
        times.append(now - began)
        if now >= began + seconds:
            session.receive(greeting + KEEPALIVE, now)
            assert session.state is State.ESTABLISHED
            return times
        session.closed("connection reset by peer", now)
        now = session.next_deadline()


@pytest.mark.parametrize("seconds", [3, 12, 20, 50])
def test_the_session_is_back_within_a_second_of_the_last_rejection(seconds):
    assert max(reject_then_accept(started(number), seconds)[-1] for number in range(1, 20)) <= seconds + 1


def test_a_router_that_does_not_know_the_node_is_tried_less_often_after_a_minute():
    times = reject_then_accept(started(), QUICK_FOR_S + 600)
    assert sum(each > QUICK_FOR_S for each in times) < 60


@pytest.mark.parametrize(("seconds", "reported"), [(5, False), (10, True)])
def test_rejections_are_an_error_only_if_they_last(seconds, reported):
    side = started()
    reject_then_accept(side, seconds)
    assert bool(side.session.last_error) == reported


@pytest.mark.parametrize(
    ("seconds", "restart_s", "refused"),
    [(0, 20, False), (5, 20, False), (12, 20, True), (20, 20, True), (60, 20, False), (20, None, False)],
)
def test_a_refused_restart_is_known_until_the_next_session(seconds, restart_s, refused):
    side = started(restart_s=restart_s)
    reject_then_accept(side, seconds)
    assert side.session.restart_refused == refused
    side.session.closed("closed", START + 100)
    assert reject_then_accept(side, 20, START + 101)[-1] <= 21
    assert not side.session.restart_refused


def test_a_keepalive_that_tcp_repeats_after_a_pause_of_4_s_is_in_time():
    side = started(hold_time_s=9)
    reject_then_accept(side, 0)
    # The router sends it after 3 s. The fifth retransmission is the first one after the pause.
    side.session.handle_timer(START + 3 + sum(0.25 * 2**each for each in range(5)))
    assert side.session.state is State.ESTABLISHED


@pytest.mark.parametrize(("hold_s", "limit_s"), [(3, 6), (9, 12), (30, 30), (90, 90)])
def test_only_a_short_hold_time_has_a_margin(hold_s, limit_s):
    side = started(hold_time_s=hold_s)
    reject_then_accept(side, 0)
    for after, state in ((limit_s - 0.01, State.ESTABLISHED), (limit_s, State.IDLE)):
        side.session.handle_timer(START + after)
        assert side.session.state is state


def test_the_own_keepalive_after_a_pause_of_4_s_is_in_time_for_bird():
    for number in range(1, 50):
        side = started(number, hold_time_s=9)
        reject_then_accept(side, 0)
        assert side.session.next_deadline() + 4 < START + 9 * 0.75


def test_a_refused_hold_time_names_the_remedy():
    session = in_state(State.OPEN_SENT).session
    session.receive(encode_notification(Notification(Code.OPEN, 6)), START)
    assert session.last_error.endswith("; raise holdTime from 90s, or lower the router's minimum")


def test_a_router_that_closes_once_and_is_then_down_has_refused_no_restart():
    side = started(restart_s=20)
    side.session.connected(side.own, side.own[Family.IPV4], START)
    side.session.closed("closed", START)
    reject_then_accept(side, 0, START + 12)
    assert not side.session.restart_refused


def test_a_router_without_graceful_restart_has_refused_no_restart():
    side = started()
    reject_then_accept(side, 12, greeting=open_with())
    assert not side.session.restart_refused
