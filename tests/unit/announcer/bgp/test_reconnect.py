"""What a connection leaves to the next one: the reason of its end and the backoff, but nothing else."""

from ipaddress import ip_network

import pytest

from announcer.bgp.backoff import QUICK_RETRY_S, RETRY_S, Backoff
from announcer.bgp.outgoing import Route
from announcer.bgp.ownaddresses import Missing
from announcer.bgp.session import ADDRESS_GRACE_S, GATHER_S, Changed, Ending, PeerConfig, RoutesSent, State
from announcer.bgp.wire.framing import KEEPALIVE, Kind, encode_notification, frame
from announcer.bgp.wire.notification import Cease, Code, Notification, cease
from announcer.bgp.wire.opening import decode_open
from announcer.bgp.wire.prefixes import Family
from announcer.bgp.wire.routes import end_of_routes
from tests.unit.announcer.bgp.pair import OPEN, START, Side, in_state, open_with

ROUTES = {ip_network("198.19.200.1/32"): Route(), ip_network("2001:2:0:200::1/128"): Route()}
GREETING = open_with(families=frozenset(Family)) + KEEPALIVE
UNSUPPORTED = encode_notification(Notification(Code.OPEN, 7))


def started():
    side = Side(1, PeerConfig(my_as=64512, peer_as=64500, restart_s=20))
    side.session.outgoing.want(ROUTES)
    side.session.start(START)
    return side


def connect(side, data=b""):
    """Accept the next attempt, and send `data`. Returns the time."""
    session = side.session
    now = START
    if session.state is not State.CONNECT:
        now = session.next_deadline()
        session.handle_timer(now)
    session.take_outputs()
    session.connected(side.own, side.own[Family.IPV4], now)
    session.receive(data, now)
    return now


@pytest.mark.parametrize(
    "end",
    [
        lambda session: session.closed("reset", START),
        lambda session: session.path_down(START),
        lambda session: session.handle_timer(START + 100),
    ],
    ids=["closed", "bfd", "silence"],
)
def test_after_a_connection_ends_at_any_byte_the_next_is_like_a_first(end):
    def connect_and_pump(side):
        now = connect(side, GREETING)
        assert side.session.next_deadline() > now + GATHER_S
        side.pump()
        return side.outputs, side.session.outgoing.advertised

    first = started()
    expected = connect_and_pump(first)
    assert first.sent.endswith(b"".join(map(end_of_routes, Family)))
    assert RoutesSent(dict.fromkeys(ROUTES, True)) in first.outputs
    stream = GREETING + end_of_routes(Family.IPV4) + frame(Kind.ROUTE_REFRESH, b"\0\x01\0\x01")
    for length in range(len(stream) + 1):
        side = started()
        connect(side, stream[:length])
        end(side.session)
        assert (side.session.peer, side.session.outgoing.advertised) == (None, {})
        assert connect_and_pump(side) == expected, length


def test_nothing_is_read_after_the_message_that_ends_a_connection():
    side = started()
    connect(side, GREETING + encode_notification(cease(Cease.RESET)) + KEEPALIVE)
    assert side.session.received == {Kind.OPEN: 1, Kind.KEEPALIVE: 1, Kind.NOTIFICATION: 1}


def test_only_the_next_attempt_is_due_between_two_connections():
    side = started()
    connect(side, GREETING)
    session = side.session
    session.closed("reset", START)
    due = session.next_deadline()
    session.start(START)
    session.routes_changed(START)
    session.addresses_changed({}, Missing(side.own[Family.IPV4], source=True), START)
    assert session.next_deadline() == due
    now = connect(side, GREETING)
    session.handle_timer(now + ADDRESS_GRACE_S)
    assert session.state is State.ESTABLISHED


def reject_next_connection(side):
    """The reason and its class, if the peer closes the next connection at once."""
    now = connect(side)
    side.session.closed("reset", now)
    changed = side.session.take_outputs()[-1]
    return changed.reason, changed.ending


@pytest.mark.parametrize(
    ("notification", "ending"),
    [
        (cease(Cease.BFD_DOWN), Ending.BFD_DOWN),
        (cease(Cease.RESET), Ending.REFUSED),
        (Notification(Code.HOLD_TIMER), Ending.OTHER),
    ],
)
@pytest.mark.parametrize("established", [False, True])
def test_a_notification_explains_rejections_until_an_attempt_ends_otherwise(
    notification, ending, established
):
    side = started()
    connect(side, GREETING + encode_notification(notification))
    session = side.session
    said = side.session.last_error
    assert reject_next_connection(side) == (said, ending)
    if established:
        now = connect(side, GREETING)
        session.closed("broken", now)
    else:
        now = session.next_deadline()
        session.handle_timer(now)
        session.refused("broken", now)
    assert reject_next_connection(side) == ("", Ending.REFUSED)
    assert session.last_error == "broken"


@pytest.mark.parametrize(("source", "use"), [(True, "source address"), (False, "router ID")])
def test_a_lost_address_resets_the_backoff_and_explains_no_rejection(source, use):
    side = started()
    for _ in RETRY_S:
        now = connect(side, OPEN)
        side.session.closed("reset", now)
    now = connect(side, GREETING)
    side.session.addresses_changed({}, Missing(side.own[Family.IPV4], source), now)
    now = now + ADDRESS_GRACE_S
    side.session.handle_timer(now)
    assert side.session.last_error.endswith(use)
    assert side.session.next_deadline() <= now + RETRY_S[0]
    assert reject_next_connection(side) == ("", Ending.REFUSED)


def test_another_source_address_resets_the_backoff():
    session = in_state(State.ACTIVE).session
    for _ in RETRY_S:
        session.source_changed(START)
        session.refused("refused", START)
        assert session.next_deadline() <= START + RETRY_S[0]


def test_rejections_shorten_long_pauses_and_do_not_use_them_up():
    backoff = Backoff()
    for _ in range(2):
        quick = [backoff.record_failure(START, RETRY_S[-1], rejected=True) for _ in RETRY_S]
        assert quick == [min(pause, QUICK_RETRY_S) for pause in RETRY_S]
        rest = [pause for pause in RETRY_S if pause >= QUICK_RETRY_S]
        assert [backoff.record_failure(START, RETRY_S[-1], rejected=False) for _ in rest] == rest
        backoff.reset()


def test_a_family_of_the_peer_is_offered_again_once_for_each_session():
    side = started()
    session = side.session
    for _ in range(3):
        connect(side, UNSUPPORTED)
        connect(side, GREETING)
        assert session.take_outputs()[-1] == Changed(State.IDLE, State.OPEN_SENT)
        connect(side, UNSUPPORTED)
        now = connect(side, GREETING)
        assert (session.state, len(session.outgoing.advertised), session.last_error) == (
            State.ESTABLISHED,
            1,
            "",
        )
        session.closed("", now)


def test_the_next_open_follows_a_peer_that_has_none_of_the_offered_families():
    side = started()
    connect(side, UNSUPPORTED)
    for family in (Family.IPV6, Family.IPV4, Family.IPV6):
        connect(side, open_with(families=frozenset({family})))
        side.pump()
        assert side.session.state is State.IDLE
    opens = [decode_open(body) for kind, body in side.messages() if kind is Kind.OPEN]
    assert [(*one.families, one.next_hops_v6) for one in opens[1:]] == [
        (Family.IPV6, False),
        (Family.IPV4, True),
    ]
