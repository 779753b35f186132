"""Which session a datagram belongs to, and what is told of it."""

from random import Random
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.packet import Packet, State, decode
from announcer.bfd.protocol import COMMANDS, REPORTS, commands_for
from announcer.bfd.session import FAREWELLS, Path
from announcer.bfd.table import (
    MOST_PROBLEMS,
    PATIENCE_S,
    REPORT_S,
    RESUME_S,
    Datagram,
    Ended,
    SessionReport,
    Table,
    Transmit,
)
from tests.unit.announcer.bfd.pair import START, packet
from tests.unit.announcer.bfd.strategies import PACKETS

NEAR = Key("198.18.0.2", "198.18.0.1")
OTHER = Key("198.18.0.2", "198.18.0.9")
FAR = Key("198.18.7.2")
SESSIONS = {NEAR: SessionConfig(), OTHER: SessionConfig(), FAR: SessionConfig(multihop=True)}


class Routers:
    """A table, and what its peers got."""

    def __init__(self, sessions=SESSIONS, rng=None, **options):
        self.table = Table(rng or Random(1), **options)
        self.table.want(sessions, START)
        self.table.handle_timer(START)
        self.outputs = self.table.take_outputs()
        self.numbers = {one.key: decode(one.data).mine for one in self.outputs if isinstance(one, Transmit)}

    def hear(self, key, state, *, now=START, ttl=255, multihop=None, **fields):
        """A packet of this session's peer; returns what came of it."""
        multihop = key is FAR if multihop is None else multihop
        data = packet(state, **fields).encode()
        self.table.receive(Datagram(data, key.peer, key.local or "198.18.0.1", ttl, multihop, key.vrf), now)
        return self.table.take_outputs()

    def bring_up(self, key):
        self.hear(key, State.DOWN, yours=0)
        return self.hear(key, State.UP, yours=self.numbers[key])

    def run(self, seconds):
        """Wake the table at each deadline until so long after START, and return its outputs."""
        last = 0
        while (now := self.table.next_deadline()) <= START + seconds:
            assert now > last
            last = now
            self.table.handle_timer(last)
        return self.table.take_outputs()


def reports(outputs):
    return [one for one in outputs if isinstance(one, SessionReport)]


def test_a_session_is_found_by_address_first_and_then_by_its_number():
    routers = Routers()
    assert len(set(routers.numbers.values())) == 3
    for key in SESSIONS:
        (report,) = reports(routers.bring_up(key))
        assert (report.key, report.path, report.received, report.ups) == (key, Path.UP, 2, 1)
        assert (report.downs, report.reason) == (0, "")


@pytest.mark.parametrize(
    "stray",
    [
        {"yours": 99},
        {"multihop": True},
        {"key": Key("198.18.0.3", "198.18.0.1")},
        {"key": Key("198.18.0.2", "198.18.0.8"), "yours": 0, "state": State.DOWN},
    ],
)
def test_what_belongs_to_no_session_changes_nothing(stray):
    routers = Routers()
    given = {"key": NEAR, "state": State.INIT, "yours": routers.numbers[NEAR]} | stray
    assert routers.hear(**given) == []


def test_a_packet_from_too_far_away_is_refused_and_told_once():
    for key, ttl, least in ((NEAR, 254, 255), (FAR, 253, 254)):
        routers = Routers()
        (report,) = routers.hear(key, State.DOWN, ttl=ttl, yours=0)
        assert report.problem == f"a packet of the peer was refused: TTL {ttl}, and {least} is the least"
        assert report.path is Path.WAITING
        assert routers.hear(key, State.DOWN, ttl=ttl, yours=0) == []
        assert routers.hear(key, State.DOWN, ttl=least, yours=0)
        (report,) = reports(routers.hear(key, State.UP, ttl=least, yours=routers.numbers[key]))
        assert (report.path, report.problem) == (Path.UP, "")


def test_a_peer_with_ever_other_nonsense_is_told_of_a_few_times():
    routers = Routers()
    for ttl in range(200):
        routers.hear(NEAR, State.DOWN, ttl=ttl, yours=0)
    assert len(routers.table._entries[NEAR].problems) == MOST_PROBLEMS


def test_unchanged_sessions_go_on_and_the_others_say_goodbye():
    routers = Routers()
    for key in SESSIONS:
        routers.bring_up(key)
    changed = {NEAR: SessionConfig(), FAR: SessionConfig(multihop=False)}
    routers.table.want(changed, START)
    outputs = routers.table.take_outputs()
    assert [one.key for one in outputs if isinstance(one, Ended)] == [OTHER, FAR]
    farewells = [decode(one.data).state for one in outputs if isinstance(one, Transmit)]
    assert farewells == [State.ADMIN_DOWN] * 2 * FAREWELLS
    assert [one.key for one in reports(outputs)] == [FAR]
    assert routers.hear(OTHER, State.UP, yours=routers.numbers[OTHER]) == []


def test_other_intervals_leave_a_session_up():
    routers = Routers()
    routers.bring_up(NEAR)
    routers.table.want(SESSIONS | {NEAR: SessionConfig(transmit_interval_ms=100)}, START)
    assert routers.table.take_outputs() == []
    routers.table.handle_timer(START + 0.5)
    sent = [decode(one.data) for one in routers.table.take_outputs() if isinstance(one, Transmit)]
    assert [(one.state, one.desired_tx_us, one.poll) for one in sent if one.state is State.UP] == [
        (State.UP, 100_000, True)
    ]


def test_counters_are_told_now_and_then_and_a_loss_at_once():
    routers = Routers({NEAR: SessionConfig()})
    routers.bring_up(NEAR)
    routers.hear(NEAR, State.UP, yours=routers.numbers[NEAR], now=START + 0.5)
    routers.table.handle_timer(START + 2)
    (lost,) = reports(routers.table.take_outputs())
    assert (lost.path, lost.ups, lost.downs, lost.received) == (Path.DOWN, 1, 1, 3)
    routers.table.handle_timer(START + REPORT_S)
    (counted,) = reports(routers.table.take_outputs())
    assert counted.sent > lost.sent


def sent(outputs):
    return [(one.multihop, decode(one.data)) for one in outputs if isinstance(one, Transmit)]


def test_every_packet_says_that_silence_is_no_restart():
    routers = Routers()
    assert {one.independent for _, one in sent(routers.outputs + routers.bring_up(NEAR))} == {True}


@pytest.mark.parametrize(
    ("independent", "echo_us", "final"), [(True, 50_000, True), (False, 50_000, False), (True, 0, False)]
)
def test_only_frr_that_checks_the_c_bit_gets_the_f_bit_unasked(independent, echo_us, final):
    routers = Routers({NEAR: SessionConfig()})
    packets = []
    routers.bring_up(NEAR)
    fields = {"yours": routers.numbers[NEAR], "independent": independent, "required_echo_rx_us": echo_us}
    for step in range(1, 5):
        routers.hear(NEAR, State.UP, final=True, now=START + step / 2, **fields)
        routers.table.handle_timer(START + step / 2)
        packets += sent(routers.table.take_outputs())
    assert {(one.poll, one.final) for _, one in packets} == {(False, final)}


@pytest.mark.parametrize("multihop", [False, True])
def test_a_session_takes_the_port_of_the_peer_and_keeps_it_while_it_is_up(multihop):
    routers = Routers({NEAR: SessionConfig(multihop=not multihop, minimum_ttl=1)})
    assert len(routers.table.ports()) == 2
    how = {"multihop": multihop, "ttl": 64 if multihop else 255}
    ((port, answer),) = sent(routers.hear(NEAR, State.DOWN, yours=0, **how))
    assert (port, answer.state) == (multihop, State.INIT)
    (report,) = reports(routers.hear(NEAR, State.UP, yours=answer.mine, **how))
    number = 4784 if multihop else 3784
    assert (report.path, report.reason) == (Path.UP, f"on UDP port {number}, which the peer uses")
    assert routers.table.ports() == [(NEAR, number, True)]
    assert routers.hear(NEAR, State.DOWN, yours=0, multihop=not multihop) == []
    (lost,) = reports(routers.run(1))
    assert "no packet" in lost.reason


def test_a_refused_packet_changes_no_port():
    routers = Routers({NEAR: SessionConfig(minimum_ttl=250)})
    assert not sent(routers.hear(NEAR, State.DOWN, yours=0, multihop=True, ttl=64))
    assert (NEAR, 3784, True) in routers.table.ports()


def test_a_restarted_process_listens_first_and_resumes_the_session():
    routers = Routers({})
    routers.table = Table(Random(1), restarted=True)
    routers.table.want({NEAR: SessionConfig()}, START)
    routers.table.handle_timer(START + 0.5)
    assert not sent(routers.table.take_outputs())
    outputs = routers.hear(NEAR, State.UP, yours=99, now=START + 0.5)
    assert [(one.state, one.mine, one.yours) for _, one in sent(outputs)] == [(State.UP, 99, 7)]
    assert [one.path for one in reports(outputs)] == [Path.UP]
    assert routers.hear(NEAR, State.UP, yours=98, now=START + 0.5) == [], "once only"
    assert sent(routers.hear(NEAR, State.UP, yours=99, poll=True, now=START + 0.5))


def test_only_the_first_sessions_after_a_restart_listen_and_only_for_one_detection_time():
    first = {NEAR: SessionConfig(receive_interval_ms=1000, detect_multiplier=2)}
    routers = Routers(first, restarted=True)
    assert routers.table.next_deadline() == START + 2
    routers.table.want(first | {OTHER: SessionConfig()}, START + 1)
    assert routers.table.next_deadline() == START + 1
    assert sent(routers.hear(NEAR, State.UP, yours=99, now=START + RESUME_S + 1))


def test_an_old_session_resumes_nothing():
    assert Routers().hear(NEAR, State.UP, yours=99, now=START + RESUME_S) == []


@pytest.mark.parametrize(
    ("config", "heard", "why"),
    [
        (
            {},
            None,
            "no packet from the peer on UDP port 3784 or 4784: enable BFD for this node at the router",
        ),
        ({"passive_mode": True}, None, "this side is passive"),
        ({}, (NEAR, 255), "does not get or accept those from 198.18.0.1 to UDP port 3784"),
        ({}, (OTHER, 255), "the peer sends to 198.18.0.9, but this session uses 198.18.0.1"),
        ({}, (FAR, 255), "but from 198.18.7.2: the router must send from its peer address"),
        ({}, (NEAR, 64), "TTL 64, and 255 is the least"),
    ],
)
def test_a_session_that_waits_says_why_once(config, heard, why):
    routers = Routers({NEAR: SessionConfig(**config)})
    problems = set()
    for second in range(1, 3 * int(PATIENCE_S)):
        outputs = []
        if heard:
            outputs = routers.hear(heard[0], State.DOWN, yours=0, ttl=heard[1], now=START + second)
        routers.table.handle_timer(START + second)
        problems |= {one.problem for one in reports(outputs + routers.table.take_outputs())} - {""}
        assert problems or second < PATIENCE_S
    (problem,) = problems
    assert why in problem


def problems_of(outputs):
    return [one.problem for one in reports(outputs) if one.problem]


@pytest.mark.parametrize(
    ("stray", "seconds"), [(OTHER, 0), (NEAR._replace(vrf="red"), PATIENCE_S - 1)], ids=["old", "other VRF"]
)
def test_an_unrelated_datagram_explains_nothing(stray, seconds):
    quiet, routers = (Routers({NEAR: SessionConfig(), FAR: SessionConfig()}) for _ in range(2))
    assert not problems_of(routers.run(seconds))
    routers.hear(stray, State.DOWN, yours=0, now=START + seconds)
    assert problems_of(routers.run(PATIENCE_S)) == problems_of(quiet.run(PATIENCE_S))


def test_a_one_way_session_without_a_source_address_names_the_node():
    routers = Routers({FAR: SESSIONS[FAR]})
    routers.hear(FAR, State.DOWN, yours=0, multiplier=255)
    assert "from this node" in problems_of(routers.run(PATIENCE_S))[0]


@pytest.mark.parametrize(("state", "why"), [(State.INIT, ["the link is down"]), (State.ADMIN_DOWN, [])])
def test_only_a_session_that_has_failed_is_explained_and_only_after_a_new_wait(state, why):
    routers = Routers({NEAR: SessionConfig()})
    routers.run(PATIENCE_S - REPORT_S)
    routers.hear(NEAR, state, yours=routers.numbers[NEAR], now=START + PATIENCE_S - REPORT_S)
    assert not problems_of(routers.run(PATIENCE_S))
    problems = problems_of(routers.run(2 * PATIENCE_S - REPORT_S))
    assert all(part in problem for part, problem in zip(why, problems, strict=True))


def test_an_error_is_reported_again_only_after_the_session_was_up_or_the_error_had_ceased():
    routers = Routers({NEAR: SessionConfig()})

    def fail(*errors, key=NEAR):
        for error in errors:
            routers.table.report_failure(key, error)
        return problems_of(routers.table.take_outputs())

    assert fail("a", key=OTHER) == []
    assert fail("a", "b", "a") == ["a", "b"]
    routers.bring_up(NEAR)
    assert fail("a", "b") == ["a", "b"]
    assert problems_of(routers.run(1)) == ["b"], "the report of the loss"
    assert fail("a") == []
    assert "no packet" in problems_of(routers.run(PATIENCE_S))[-1]
    assert fail("a") == ["a"]


def test_each_session_reports_its_counters_periodically_even_if_they_have_not_changed():
    routers = Routers({NEAR: SessionConfig(), OTHER: SessionConfig()})
    outputs = routers.outputs + routers.run(1)
    routers.table.want(SESSIONS | {FAR: SessionConfig(passive_mode=True)}, START + 1)
    outputs += routers.table.take_outputs()
    for period in range(1, 5):
        latest = routers.run(period * REPORT_S)
        outputs += latest
        keys = [one.key for one in outputs if isinstance(one, Transmit)]
        expected = [(key, keys.count(key)) for key in (NEAR, OTHER, FAR)]
        assert [(one.key, one.sent) for one in reports(latest)] == expected


def test_discriminators_are_random_unique_and_never_zero():
    rng = Random(1)
    rng.getrandbits = Mock(side_effect=[0, 5, 5, 6, 1])
    routers = Routers(rng=rng)
    assert routers.numbers == {NEAR: 5, OTHER: 6, FAR: 1}
    routers.table.receive(Datagram(b"short", NEAR.peer, NEAR.local, 255, multihop=False), START)
    assert [one.key for one in reports(routers.table.take_outputs())] == [NEAR]


def test_a_removed_session_is_forgotten_and_the_others_are_still_found():
    routers = Routers()
    routers.bring_up(NEAR)
    routers.table.want({NEAR: SessionConfig()}, START)
    routers.table.take_outputs()
    assert routers.hear(OTHER, State.UP, yours=routers.numbers[OTHER], ttl=1) == []
    assert sent(routers.hear(NEAR, State.UP, yours=routers.numbers[NEAR], poll=True))
    (lost,) = reports(routers.hear(NEAR, State.DOWN, yours=0))
    assert lost.path is Path.DOWN


TEXT = st.text(st.characters(codec="ascii", categories=["L", "N", "P"]), max_size=30)
CONFIGS = st.builds(
    SessionConfig,
    *[st.integers(1, 60_000)] * 4,
    st.booleans(),
    st.booleans(),
    st.integers(1, 254),
    st.booleans(),
)
ADDRESSES = st.ip_addresses().map(str)
KEYS = st.builds(Key, ADDRESSES, ADDRESSES | st.just(""))


@given(st.dictionaries(KEYS, CONFIGS, max_size=4))
def test_sessions_go_through_the_channel(sessions):
    frames = COMMANDS.encode(commands_for(sessions))
    *wanted, commit = [command for frame in frames for command in COMMANDS.decode(frame)]
    assert (dict(wanted), commit.sessions) == (sessions, len(sessions))


@given(st.builds(SessionReport, KEYS, st.sampled_from(Path), TEXT, TEXT, *[st.integers(0, 2**40)] * 4))
def test_reports_go_through_the_channel(report):
    assert REPORTS.decode(*REPORTS.encode([report])) == [report]


DATA = st.binary(max_size=30) | PACKETS.map(Packet.encode)


@given(st.lists(st.tuples(DATA, st.sampled_from([NEAR, FAR]), st.integers(250, 255), st.booleans())))
def test_after_any_datagrams_a_session_still_comes_up(datagrams):
    routers = Routers()
    for data, key, ttl, multihop in datagrams:
        for sent in (data, data[:8] + routers.numbers[key].to_bytes(4) + data[12:]):
            routers.table.receive(Datagram(sent, key.peer, key.local or "198.18.0.1", ttl, multihop), START)
    much_later = START + 2**32
    routers.table.handle_timer(much_later)
    routers.table.take_outputs()
    routers.hear(NEAR, State.DOWN, yours=0, now=much_later)
    routers.hear(NEAR, State.UP, yours=routers.numbers[NEAR], now=much_later)
    assert routers.table._entries[NEAR].report.path is Path.UP
