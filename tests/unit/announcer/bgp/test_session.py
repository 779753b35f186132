"""The state machine of RFC 4271 section 8, as the calling side has it."""

from ipaddress import IPv4Address, ip_network
from itertools import pairwise

import pytest

from announcer.bgp.backoff import BUSY_ATTEMPTS
from announcer.bgp.outgoing import Route
from announcer.bgp.ownaddresses import Missing
from announcer.bgp.session import (
    ADDRESS_GRACE_S,
    CONNECT_WAIT_S,
    GATHER_S,
    OPEN_WAIT_S,
    RETRY_S,
    SHORT_HOLD_S,
    Changed,
    Close,
    Connect,
    MalformedUpdate,
    PeerConfig,
    State,
    silence_limit_s,
)
from announcer.bgp.wire.framing import KEEPALIVE, Kind, encode_notification, frame
from announcer.bgp.wire.notification import Cease, Code, Notification, cease
from announcer.bgp.wire.opening import Open, decode_open
from announcer.bgp.wire.prefixes import Family
from tests.unit.announcer.bgp.pair import LATER, OPEN, START, UP, Pair, Side, in_state, open_with

UPDATE = frame(Kind.UPDATE, bytes(4))
REFRESH = frame(Kind.ROUTE_REFRESH, b"\0\x01\0\x01")
NOTIFICATION = encode_notification(cease(Cease.RESET))
BROKEN = b"\0" * 19


EVENTS = {
    "start": lambda session: session.start(LATER),
    "stop": lambda session: session.stop(cease(Cease.SHUTDOWN), LATER),
    "connected": lambda session: session.connected({}, IPv4Address("198.18.0.1"), LATER),
    "refused": lambda session: session.refused("refused", LATER),
    "closed": lambda session: session.closed("closed", LATER),
    "expired": lambda session: session.handle_timer(START + 100),
    "bfd": lambda session: session.path_down(LATER),
    "open": lambda session: session.receive(OPEN, LATER),
    "wrong as": lambda session: session.receive(
        Open(asn=1, hold_time_s=90, router_id=IPv4Address(9)).encode(), LATER
    ),
    "keepalive": lambda session: session.receive(KEEPALIVE, LATER),
    "update": lambda session: session.receive(UPDATE, LATER),
    "refresh": lambda session: session.receive(REFRESH, LATER),
    "notification": lambda session: session.receive(NOTIFICATION, LATER),
    "broken": lambda session: session.receive(BROKEN, LATER),
}
_I, _C, _A, _S, _O, _E = State
TABLE = {
    # event: the state after it, from idle, connect, active, openSent, openConfirm and established
    "start": (_C, _C, _A, _S, _O, _E),
    "stop": (_I, _I, _I, _I, _I, _I),
    "connected": (_I, _S, _A, _S, _O, _E),
    "refused": (_I, _A, _A, _S, _O, _E),
    "closed": (_I, _C, _A, _I, _I, _I),
    "expired": (_I, _A, _C, _I, _I, _I),
    "bfd": (_I, _C, _A, _I, _I, _I),
    "open": (_I, _C, _A, _O, _I, _I),
    "wrong as": (_I, _C, _A, _I, _I, _I),
    "keepalive": (_I, _C, _A, _I, _E, _E),
    "update": (_I, _C, _A, _I, _I, _E),
    "refresh": (_I, _C, _A, _I, _I, _E),
    "notification": (_I, _C, _A, _I, _I, _I),
    "broken": (_I, _C, _A, _I, _I, _I),
}
TOLD = {
    # the codes of the NOTIFICATION that goes out, from openSent, openConfirm and established
    "stop": ((6, 2), (6, 2), (6, 2)),
    "expired": ((4, 0), (4, 0), (4, 0)),
    "bfd": ((6, 10), (6, 10), (6, 10)),
    "open": (None, (5, 2), (5, 3)),
    "wrong as": ((2, 2), (5, 2), (5, 3)),
    "keepalive": ((5, 1), None, None),
    "update": ((5, 1), (5, 2), None),
    "refresh": ((5, 1), (5, 2), None),
    "broken": ((1, 1), (1, 1), (1, 1)),
}


@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize("state", State)
def test_every_event_in_every_state(state, event):
    side = in_state(state)
    position = list(State).index(state)
    EVENTS[event](side.session)
    side.pump()
    assert side.session.state is TABLE[event][position]
    told = TOLD.get(event, (None,) * 3)[position - 3] if position >= 3 else None
    assert [(one.code, one.subcode) for one in side.notifications()] == ([told] if told else [])
    ended = position >= 3 and side.session.state is State.IDLE
    assert (Close() in side.outputs) == (ended or (state, event) in {(_C, "stop"), (_C, "expired")})
    assert any(isinstance(one, Changed) for one in side.outputs) == (side.session.state is not state)


def test_two_speakers_meet_and_stay_together():
    pair = Pair().start()
    assert pair.states == UP
    pair.run(1000)
    assert pair.states == UP
    between = [kind for kind, _ in pair.left.messages()].count(Kind.KEEPALIVE)
    assert 1000 / 30 <= between <= 1000 / 22.5 + 2


def test_the_shorter_hold_time_counts_and_none_means_for_ever():
    pair = Pair(PeerConfig(my_as=64512, peer_as=64500, hold_time_s=9)).start()
    pair.cut = True
    pair.run(11.9)
    assert pair.states == UP
    pair.run(0.2)
    assert (
        pair.left.session.last_error == pair.right.session.last_error == "no message from the peer for 12 s"
    )
    assert pair.left.notifications() == [Notification(Code.HOLD_TIMER)]
    pair = Pair(PeerConfig(my_as=64512, peer_as=64500, hold_time_s=0)).start()
    pair.cut = True
    pair.run(100_000)
    assert (pair.states, silence_limit_s(0)) == (UP, 0)


def test_a_configured_keepalive_is_never_longer_than_a_third_of_the_hold_time():
    for keepalive, most in ((2.0, 2.0), (80.0, 30.0)):
        pair = Pair(PeerConfig(my_as=64512, peer_as=64500, keepalive_s=keepalive)).start()
        before = len(pair.left.messages())
        pair.run(300)
        assert 300 / most - 1 <= len(pair.left.messages()) - before <= 300 / most / 0.75 + 1


@pytest.mark.parametrize(
    ("config", "error"),
    [
        ({"peer_as": 64499}, "the peer sent AS number 64500, and 64499 is configured"),
        ({"my_as": 64500, "peer_as": 64500}, "the peer said: OPEN refused: wrong AS number"),
    ],
)
def test_a_wrong_as_is_said_in_one_line(config, error):
    pair = Pair(PeerConfig(**({"my_as": 64512, "peer_as": 64500} | config))).start()
    assert pair.left.session.last_error == error


@pytest.mark.parametrize(
    ("event", "error"),
    [
        (None, "the peer closed the connection at once: it may not expect this node"),
        ("notification", "the peer said: closed: reset by its administrator"),
        ("wrong as", "the peer sent AS number 1, and 64500 is configured"),
    ],
)
def test_a_peer_that_closes_without_a_word_leaves_the_last_reason_in_force(event, error):
    side = in_state(State.OPEN_SENT)
    if event is not None:
        EVENTS[event](side.session)
    errors = []
    for number in range(BUSY_ATTEMPTS + 1):
        now = LATER + 20 * number
        side.session.handle_timer(now)
        side.session.connected(side.own, IPv4Address("198.18.0.1"), now)
        side.session.closed("connection reset by peer", now)
        errors.append(side.session.last_error)
    # Without a reason the peer may be busy at first.
    assert errors == [error if event else "", *[error] * BUSY_ATTEMPTS]
    side.session.handle_timer(LATER + 200)
    side.session.refused("connection refused", LATER + 200)
    assert side.session.last_error == "connection refused"


def test_another_connection_that_was_kept_is_an_error_where_it_lasts():
    side = in_state(State.IDLE)
    kept = encode_notification(cease(Cease.COLLISION))
    errors = []
    for number in range(BUSY_ATTEMPTS + 1):
        if number:
            side.session.handle_timer(START + 20 * number)
        else:
            side.session.start(START)
        side.session.connected(side.own, IPv4Address("198.18.0.1"), START + 20 * number)
        side.session.receive(kept, START + 20 * number)
        errors.append(side.session.last_error)
    said = "the peer said: closed: another connection between the two was kept"
    assert errors == [*[""] * BUSY_ATTEMPTS, said]
    side = in_state(State.ESTABLISHED)
    side.session.receive(kept, START)
    assert side.session.last_error == said


@pytest.mark.parametrize(
    ("signed", "wants"), [(True, "has another password or none"), (False, "wants a password")]
)
def test_a_connection_that_never_comes_may_lack_the_right_password(signed, wants):
    side = Side(1, PeerConfig(my_as=64512, peer_as=64500, signed=signed))
    side.session.start(START)
    side.session.handle_timer(START + CONNECT_WAIT_S)
    assert side.session.last_error == f"no connection within 10 s: packets are lost, or the peer {wants}"


def test_the_same_router_id_within_one_as_is_refused():
    side = Side(1, PeerConfig(my_as=64500, peer_as=64500))
    side.session.start(START)
    side.session.connected(side.own, IPv4Address("198.18.0.1"), START)
    side.session.receive(Open(asn=64500, hold_time_s=90, router_id=IPv4Address("198.18.0.1")).encode(), START)
    side.pump()
    assert side.notifications() == [Notification(Code.OPEN, 3)]


def run_and_measure_pauses(side, seconds, fail):
    """When a side tries to connect, where every attempt fails at once."""
    now = START
    found = []
    side.session.start(now)
    while now < START + seconds:
        for output in side.session.take_outputs():
            if isinstance(output, Connect):
                found.append(now)
                fail(side.session, now)
        now = side.session.next_deadline()
        side.session.handle_timer(now)
    return [later - earlier for earlier, later in pairwise(found)]


def test_a_peer_that_refuses_is_tried_less_and_less_often():
    pauses = run_and_measure_pauses(
        in_state(State.IDLE), 120, lambda session, now: session.refused("refused", now)
    )
    for pause, wanted in zip(pauses, [*RETRY_S, *[RETRY_S[-1]] * 99], strict=False):
        assert 0.75 * wanted <= pause <= wanted


def test_a_silent_peer_is_given_up_and_tried_again():
    pauses = run_and_measure_pauses(in_state(State.IDLE), 60, lambda _session, _now: None)
    assert CONNECT_WAIT_S < pauses[0] <= CONNECT_WAIT_S + RETRY_S[0]
    side = in_state(State.OPEN_SENT)
    assert side.session.next_deadline() == START + OPEN_WAIT_S
    side.session.handle_timer(START + OPEN_WAIT_S)
    assert f"OPEN from the peer for {OPEN_WAIT_S:.0f} s" in side.session.last_error


def test_a_session_that_stood_long_comes_back_soon_and_one_that_never_stands_does_not():
    pair = Pair().start()
    for stood, most in ((1.0, RETRY_S[0]), (1.0, RETRY_S[1]), (1.0, RETRY_S[2]), (100.0, RETRY_S[0])):
        pair.run(stood)
        assert pair.states == UP
        for side in (pair.left, pair.right):
            side.session.closed("connection reset", pair.now)
        pause = pair.left.session.next_deadline() - pair.now
        assert 0.75 * most <= pause <= most
        pair.deliver()
        pair.run(most)


def test_a_stopped_session_says_why_and_stays_away():
    pair = Pair().start()
    pair.left.session.stop(cease(Cease.SHUTDOWN, "node leaves"), pair.now)
    pair.deliver()
    error = "the peer said: closed: shut down by its administrator ('node leaves')"
    assert pair.right.session.last_error == error
    assert pair.left.session.next_deadline() is None
    assert pair.left.outputs[-1] == Changed(State.IDLE, State.ESTABLISHED)


def test_a_restart_says_nothing_and_the_next_open_says_that_it_was_one():
    config = PeerConfig(my_as=64512, peer_as=64500, restart_s=20)
    pair = Pair(config, restarted=True).start()
    offered = pair.right.session.peer.graceful_restart
    assert (offered.restarting, offered.time_s, len(offered.kept)) == (True, 20, 2)
    pair.left.session.stop(None, pair.now)
    pair.deliver()
    assert not pair.left.notifications()
    assert Close() in pair.left.outputs


def test_routes_go_out_once_and_changes_are_gathered():
    pair = Pair().start()
    routes = {ip_network(f"198.18.{n // 256}.{n % 256}/32"): Route() for n in range(1000)}

    def updates():
        return sum(kind is Kind.UPDATE for kind, _ in pair.left.messages())

    before = updates()
    for count in (10, 500, 1000):
        pair.left.session.outgoing.want(dict(list(routes.items())[:count]))
        pair.left.session.routes_changed(pair.now)
    pair.run(1)
    assert updates() == before + 2
    pair.left.session.routes_changed(pair.now)
    pair.run(1)
    assert updates() == before + 2


def test_a_peer_may_ask_for_the_routes_again_and_a_new_session_gets_all():
    pair = Pair()
    prefix = ip_network("198.18.1.0/32")
    pair.left.session.outgoing.want({prefix: Route()})
    pair.start()

    def told():
        return sum(b"\x20\xc6\x12\x01\x00" in body for _, body in pair.left.messages())

    assert told() == 1
    pair.left.session.receive(REFRESH, pair.now)
    pair.run(1)
    assert told() == 2
    pair.right.session.closed("", pair.now)
    pair.left.session.closed("", pair.now)
    pair.run(2)
    assert (pair.states, told()) == (UP, 3)


def test_a_broken_attribute_is_named_and_the_session_goes_on():
    side = in_state(State.ESTABLISHED)
    side.session.receive(frame(Kind.UPDATE, bytes.fromhex("0000 0004 40010100 20c6120100")), START)
    side.pump()
    assert side.outputs == [MalformedUpdate("AS_PATH is missing")]
    assert side.session.state is State.ESTABLISHED


V4 = frozenset({Family.IPV4})
V6 = frozenset({Family.IPV6})
BOTH = frozenset(Family)


@pytest.mark.parametrize(("wanted", "offers"), [(V4, [BOTH, V4]), (V6, [BOTH, V6]), (BOTH, [BOTH, V4, V6])])
def test_refused_families_are_varied_and_an_error_once_all_are_refused(wanted, offers):
    side = Side(1, PeerConfig(my_as=64512, peer_as=64500, families=wanted))
    errors = []
    session = side.session
    now = START
    session.start(now)
    for _ in range(len(offers) + 1):
        session.connected(side.own, side.own[Family.IPV4], now)
        session.receive(encode_notification(Notification(Code.OPEN, 7)), now)
        errors.append(session.last_error)
        now = session.next_deadline()
        session.handle_timer(now)
    side.pump()
    assert [decode_open(body).families for _, body in side.messages()] == [*offers, BOTH]
    assert errors == [""] * (len(offers) - 1) + ["the peer said: OPEN refused: capability missing"] * 2


@pytest.mark.parametrize("refusals", [1, 2, 3, 4, 5])
def test_a_peer_that_is_corrected_after_many_refusals_gets_both_families(refusals):
    pair = Pair()
    session = pair.left.session
    session.outgoing.want(
        {ip_network("2001:2:0:200::1/128"): Route(), ip_network("198.19.200.1/32"): Route()}
    )
    session.start(pair.now)
    for _ in range(refusals):
        session.connected(pair.left.own, pair.left.own[Family.IPV4], pair.now)
        session.receive(encode_notification(Notification(Code.OPEN, 7)), pair.now)
        session.take_outputs()
        pair.now = session.next_deadline()
        session.handle_timer(pair.now)
    pair.start().run(60)
    assert (pair.states, len(session.outgoing.advertised)) == (UP, 2)


def test_a_session_that_could_carry_no_route_does_not_come_up():
    side = Side(1, PeerConfig(my_as=64512, peer_as=64500, families=V4))
    session = side.session
    own = side.own[Family.IPV4]
    session.start(START)
    session.connected(side.own, own, START)
    session.receive(
        Open(asn=64500, hold_time_s=90, router_id=own + 1, families=V6).encode() + KEEPALIVE, START
    )
    assert session.state is not State.ESTABLISHED
    assert session.last_error == "the peer sent none of the address families whose routes it is to get"


def test_a_new_next_hop_is_one_update_in_the_same_session():
    pair = Pair()
    prefix = ip_network("2001:2:0:200::1/128")
    session = pair.left.session
    session.outgoing.want({prefix: Route(), ip_network("198.19.200.1/32"): Route()})
    pair.start()
    before = session.sent[Kind.UPDATE]
    moved = pair.left.own[Family.IPV6] + 8
    session.addresses_changed({**pair.left.own, Family.IPV6: moved}, None, pair.now)
    pair.run(1)
    assert (session.outgoing.advertised[prefix].next_hop, session.sent[Kind.UPDATE] - before) == (moved, 1)
    assert session.sent[Kind.OPEN] == 1


@pytest.mark.parametrize(
    ("source", "restart_s", "notified"), [(True, 20, True), (False, 20, False), (False, None, True)]
)
def test_a_session_ends_when_an_address_of_its_own_stays_away(source, restart_s, notified):
    pair = Pair(PeerConfig(my_as=64512, peer_as=64500, restart_s=restart_s)).start()
    session = pair.left.session
    own = pair.left.own
    missing = Missing(own[Family.IPV4], source)
    for each, seconds in ((missing, ADDRESS_GRACE_S * 0.9), (None, 10)):
        session.addresses_changed(own, each, pair.now)
        pair.run(seconds)
    assert (pair.states, session.last_error) == (UP, "")
    for _ in range(2):
        session.addresses_changed(own, missing, pair.now)
        pair.run(ADDRESS_GRACE_S * 0.55)
    assert session.last_error.startswith("this node no longer has the address 198.18.0.1")
    assert pair.left.notifications() == [cease(Cease.CONFIGURATION_CHANGED)] * notified


@pytest.mark.parametrize(
    ("state", "outputs"),
    [
        (State.IDLE, []),
        (State.ACTIVE, [Connect()]),
        (State.CONNECT, [Close(), Connect()]),
        (State.ESTABLISHED, []),
    ],
)
def test_another_source_address_ends_the_wait_of_a_session_that_has_begun(state, outputs):
    session = in_state(state).session
    session.source_changed(START)
    assert [each for each in session.take_outputs() if not isinstance(each, Changed)] == outputs


def test_a_new_keepalive_time_needs_no_new_session():
    pair = Pair().start()
    session = pair.left.session
    session.set_timers(keepalive_s=1, longest_pause_s=1)
    pair.run(60)
    assert (session.sent[Kind.OPEN], session.sent[Kind.KEEPALIVE] >= 30) == (1, True)


def opened(message, **config):
    """A side that has received the peer's OPEN."""
    side = Side(1, PeerConfig(**({"my_as": 64512, "peer_as": 64500} | config)))
    side.session.start(START)
    side.session.connected(side.own, side.own[Family.IPV4], START)
    side.session.receive(message, START)
    side.pump()
    return side


@pytest.mark.parametrize(
    ("config", "fields", "subcodes"),
    [
        ({"peer_as": None}, {"asn": 0}, [2]),
        ({"peer_as": None}, {"asn": 64512}, [2]),
        ({"peer_as": None}, {"asn": 1}, []),
        ({"families": V6}, {}, [0]),
        ({}, {"router_id": IPv4Address("198.18.0.1")}, []),
    ],
)
def test_which_open_of_an_external_peer_is_refused(config, fields, subcodes):
    side = opened(open_with(**fields), **config)
    assert side.notifications() == [Notification(Code.OPEN, each) for each in subcodes]


def test_the_open_and_the_first_keepalive_each_restart_the_hold_timer():
    session = opened(OPEN).session
    for now in (START + 89, START + 2 * 89):
        session.handle_timer(now)
        session.receive(KEEPALIVE, now)
    assert session.state is State.ESTABLISHED


@pytest.mark.parametrize(("hold_s", "count"), [(SHORT_HOLD_S - 1, 4), (SHORT_HOLD_S, 3)])
def test_a_short_hold_time_has_one_more_keepalive(hold_s, count):
    pair = Pair(PeerConfig(my_as=64512, peer_as=64500, hold_time_s=hold_s)).start()
    pair.run(50 * hold_s)
    assert count <= pair.left.session.sent[Kind.KEEPALIVE] / 50 <= count / 0.75


@pytest.mark.parametrize(("my_as", "as_path"), [(64512, (64512,)), (64500, ())])
def test_the_first_routes_have_the_latest_next_hop_and_the_path_for_this_peer(my_as, as_path):
    session = opened(OPEN, my_as=my_as).session
    moved = IPv4Address("198.18.0.9")
    session.outgoing.want({ip_network("198.19.200.1/32"): Route()})
    session.addresses_changed({Family.IPV4: moved}, None, START)
    session.receive(KEEPALIVE, START)
    assert [(one.next_hop, one.as_path) for one in session.outgoing.advertised.values()] == [(moved, as_path)]


def test_a_batch_of_changes_is_timed_from_its_first():
    session = in_state(State.ESTABLISHED).session
    for now in (START, START + GATHER_S / 2):
        session.routes_changed(now)
        session.handle_timer(now)
        assert session.next_deadline() == START + GATHER_S
    session.handle_timer(LATER)
    assert session.take_outputs() == []


def test_an_update_a_refresh_marker_and_a_refresh_of_an_unknown_family_get_no_answer():
    session = in_state(State.ESTABLISHED).session
    marker, unknown = (frame(Kind.ROUTE_REFRESH, bytes.fromhex(each)) for each in ("00010101", "00190046"))
    session.receive(UPDATE + marker + unknown, START)
    assert session.take_outputs() == []
    assert session.next_deadline() > LATER
