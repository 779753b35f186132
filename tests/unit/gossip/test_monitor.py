"""Whom a monitor sends which heartbeats, and what it does about a silent member."""

import pytest

from gossip.fastconfig import QUICK_RETRY_S, FastLaneConfig
from gossip.fastlane.accusation import _STALL_S
from gossip.fastlane.circle import WATCHERS
from gossip.fastlane.monitor import _BEYOND, _EXTRA_MAX, _PROBED_MISSES
from gossip.fastlane.pinger import _RELAYS
from gossip.fastlane.quick import _MOST
from gossip.fastlane.quorum import _ACCUSATION_INTERVALS, _FRESH_INTERVALS
from gossip.fastlane.watch import WireAnswer
from gossip.outputs import MemberDead, MemberDoubtful, MemberSuspect, OpenStream, SendEcho
from gossip.wire.messages import Ack, Alive, Dead, IndirectPing, Ping, Suspect, encode
from tests.unit.gossip.lane_bench import PACE_S, at
from tests.unit.gossip.monitor_bench import MonitorBench

CONFIG = FastLaneConfig()
RETRY = QUICK_RETRY_S / PACE_S


def cut_power(ring):
    """Cut the third monitored member's power. Return its name when its first heartbeat is unanswered."""
    name = ring.before[:WATCHERS][-1]
    ring.down = {name}
    ring.wire = WireAnswer.SILENT
    while name not in ring.step().names(SendEcho | Ping):
        pass
    ring.run(RETRY / 2)
    return name


def accuse(ring, name):
    return ring.tell(ring.after[0], Suspect(1, name, ring.after[0], fast=True))


def run_until_suspected(ring):
    """Return the number of missed heartbeats that it took."""
    for misses in range(1, 50):
        if ring.run(1).of(MemberSuspect):
            return misses
    raise AssertionError("nobody was suspected")


def resting():
    """A node that takes turns with its nearest monitor, half an interval after its own turn."""
    ring = MonitorBench()
    ring.step()
    for intervals in [3] * 5 + [1.5]:
        ring.ping_from(ring.after[0])
        ring.run(intervals)
    return ring


def test_a_healthy_ring_gets_echoes_and_only_the_nearest_member_a_signed_ping():
    ring = MonitorBench()
    log = ring.run(6)
    assert log.names(SendEcho) == sorted(ring.before[:WATCHERS] * 6)
    assert log.names(Ping) == ring.before[:1] * 2
    assert ring.node.without_echoes() == []
    assert ring.node.loss_percent(ring.now) == ring.node.doubts() == {}
    assert MonitorBench(echoes=False).node.without_echoes() == sorted(ring.before[:WATCHERS])


@pytest.mark.parametrize("cause", ["filter", "suspicion"])
def test_signed_pings_go_to_a_member_for_which_echoes_do_not_suffice(cause):
    ring = MonitorBench()
    name = ring.before[1]
    if cause == "filter":
        ring.filtered = {name}
    else:
        ring.tell(ring.after[0], Suspect(1, name, "x"))
    ring.run(15)
    log = ring.run(3)
    assert log.names(Ping) == sorted([name] * 3 + ring.before[:1])
    assert set(log.names(SendEcho)) == set(ring.before[:WATCHERS]) - ring.filtered
    assert set(ring.node.without_echoes()) == ring.filtered


def test_loss_is_reported_only_for_the_member_that_loses_pings():
    ring = MonitorBench(2, echoes=False)
    for _ in range(10):
        for down in ({ring.before[1]}, set()):
            ring.down = down
            ring.run(2)
    assert ring.node.loss_percent(ring.now + 5) == {ring.before[1]: pytest.approx(50, abs=5)}


def test_the_monitored_members_follow_leaves_and_returns():
    ring = MonitorBench()
    for name in ring.before[:2]:
        ring.tell(name, Dead(1, name, name))
    assert ring.node.without_echoes() == []
    assert ring.run(1).names(SendEcho) == sorted(ring.before[2 : 2 + WATCHERS])
    for name in ring.before[:2]:
        ring.revive(name)
    assert ring.run(1).names(SendEcho) == sorted(ring.before[:WATCHERS])


def test_the_first_two_misses_alert_the_other_monitors_and_check_further_members():
    ring = MonitorBench()
    name = cut_power(ring)
    for misses in (1, 2, 3):
        log = ring.run(1)
        early = misses <= 2
        assert log.names(SendEcho) == sorted(ring.before[: WATCHERS + early * _BEYOND])
        assert set(log.names(Ping)) >= set(log.names(SendEcho | IndirectPing))
        assert len(log.of(IndirectPing)) == _RELAYS + early * (WATCHERS - 1)
        assert {(each.node, each.nack) for each in log.of(IndirectPing)} == {(name, False)}
        assert [(each.misses, each.delays) for each in log.of(MemberDoubtful)] == [(misses, ())]
    assert ring.node.counters.doubts == 1


def test_only_members_that_answer_and_are_not_suspected_relay_pings():
    ring = MonitorBench(4, echoes=False)
    ring.down = set(ring.before[:2])
    ring.tell(ring.after[0], Suspect(1, ring.before[3], "x"))
    ring.run(2)
    for _ in range(3):
        log = ring.run(1)
        assert log.names(IndirectPing) == [ring.before[2]] * 2
        assert log.names(Ping).count(ring.before[2]) == 1


def test_a_node_that_is_cut_off_monitors_a_bounded_number_of_members():
    ring = MonitorBench(50)
    ring.down = set(ring.before)
    ring.run(6)
    assert not accuse(ring, ring.after[1]).of(Ping)
    assert ring.run(1).names(SendEcho) == sorted(ring.before[: WATCHERS + _EXTRA_MAX])


@pytest.mark.parametrize("wire", [WireAnswer.SILENT, WireAnswer.NO_WIRE])
def test_a_node_without_a_link_holds_back_and_probes_for_a_limited_time(wire):
    ring = MonitorBench(1)
    name = cut_power(ring)
    ring.wire = None
    log = ring.run(1.4)
    ring.feed_wire_answer(name, wire, proven=False)
    log += ring.run(_PROBED_MISSES + 5)
    assert len(log.of(MemberDoubtful)) == _PROBED_MISSES
    assert not any(each.delays for each in log.of(MemberDoubtful)[: CONFIG.misses - 1])
    assert ("noWire" in log.of(MemberDoubtful)[CONFIG.misses - 1].delays) == (wire is WireAnswer.NO_WIRE)
    assert "watcherCutOff" in log.of(MemberDoubtful)[-1].delays
    assert len(log.of(OpenStream)) == (wire is WireAnswer.NO_WIRE)
    assert (ring.node.counters.vetoes, log.of(MemberSuspect)) == (1, [])


@pytest.mark.parametrize("left", [False, True])
def test_the_last_other_member_is_accused_without_a_proven_link_only_if_none_has_died(left):
    ring = MonitorBench(2)
    first, second = ring.before
    ring.down = {first, second}
    ring.tell(first, Dead(1, first, first if left else second, fast=True))
    assert bool(ring.run(CONFIG.misses_without_wire + 2).of(MemberDead)) == left
    if left:
        ring.node.give_up(second)
        ring.run(15)
        assert ring.node.next_deadline() > ring.now + 2 * PACE_S, "a lone node sleeps"


def test_a_late_ack_gives_a_member_that_has_left_no_vote():
    ring = MonitorBench(2, echoes=False)
    leaver = ring.before[0]
    cut_power(ring)
    ring.run(CONFIG.misses - 2)
    ring.hung = {leaver}
    acks = [Ack(each.seq) for each in ring.run(1).of(Ping) if each.node == leaver]
    ring.tell(leaver, Dead(1, leaver, leaver), *acks)
    assert ring.run(1).of(MemberDead)


def test_a_tcp_ping_goes_out_halfway_and_its_slow_answer_restarts_the_count():
    ring = MonitorBench()
    cut_power(ring)
    ring.wire = None
    assert not ring.run(CONFIG.misses_without_wire // 2 - 1).of(OpenStream)
    (opened,) = ring.run(1).of(OpenStream)
    (ping,) = ring.codec.unpack(opened.data).messages
    ring.run(3)
    ring.node.receive_stream(opened.stream, encode(Ack(ping.seq)), now=ring.now)
    assert ring.node.counters.vetoes == 1
    ring.feed_wire_answer(ping.node, WireAnswer.ANSWERED)
    assert ring.node.counters.vetoes == 1, "nothing is left to cancel"
    assert run_until_suspected(ring) == CONFIG.misses_without_wire


def test_an_accused_member_is_monitored_until_any_probe_reaches_it():
    ring = MonitorBench()
    name, leaver = ring.after[1:3]
    ring.down = {name}
    ring.run(0.13)
    assert accuse(ring, name).names(Ping) == [name]
    ring.tell(leaver, Dead(1, leaver, leaver))
    ring.feed_wire_answer(name, WireAnswer.ANSWERED)
    assert not ring.run(0.8).of(MemberDoubtful), "it has not had half an interval to answer"
    assert ring.run(1).names(MemberDoubtful) == [name]
    assert ring.node.without_echoes() == []
    ring.feed_wire_answer(name, WireAnswer.ANSWERED)
    assert name not in ring.run(1).names(Ping)
    assert ring.node.counters.vetoes == 1


def test_a_doubt_dates_the_silence_from_the_last_ping_of_the_member():
    ring = MonitorBench(3)
    name = cut_power(ring)
    ring.ping_from(name)
    pinged_at = ring.now
    assert [each.heard_at for each in ring.run(1.4).of(MemberDoubtful)] == [pinged_at]


def test_a_closed_port_counts_only_against_its_member():
    misses = []
    for refusing in (2, 1):
        ring = MonitorBench()
        cut_power(ring)
        ring.node.receive_echo(at(ring.numbers[ring.before[refusing]]).host, None)
        misses.append(run_until_suspected(ring))
    assert misses == [CONFIG.misses - 1, CONFIG.misses]


def test_a_member_that_has_recovered_gets_twice_as_long():
    ring = MonitorBench()
    cut_power(ring)
    ring.run(2)
    ring.down = set()
    ring.run(10)
    cut_power(ring)
    assert run_until_suspected(ring) == 2 * 3


@pytest.mark.parametrize(("age", "counts"), [(-0.3, True), (0.7, False)])
def test_another_monitors_accusation_expires(age, counts):
    ring = MonitorBench()
    name = cut_power(ring)
    ring.wire = None
    ring.run(CONFIG.misses_without_wire - _ACCUSATION_INTERVALS - age)
    accuse(ring, name)
    assert bool(ring.run(_ACCUSATION_INTERVALS + 2).of(MemberDead)) == counts
    log = ring.run(1)
    assert all(not each.delays for each in log.of(MemberDoubtful))
    assert bool(accuse(ring, name).of(MemberDead)) != counts
    assert ring.node.counters.verdicts == 1


def test_an_accused_member_is_told_so_even_after_its_refutation():
    ring = MonitorBench()
    name = cut_power(ring)
    run_until_suspected(ring)
    ring.revive(name)
    assert (name, Suspect(2, name, "me")) in ring.run(1)


def test_a_late_heartbeat_gets_a_full_interval_for_its_answer():
    ring = MonitorBench()
    ring.down = {ring.before[1]}
    ring.step(late=0.3)
    assert not ring.run(0.95)
    assert ring.run(0.1).of(MemberDoubtful)


@pytest.mark.parametrize("unanswered", [False, True])
def test_a_monitors_ping_brings_a_near_heartbeat_forward_unless_an_answer_is_awaited(unanswered):
    ring = MonitorBench()
    ring.down = set(ring.before[:unanswered])
    ring.step()
    ring.run(0.98)
    assert not ring.ping_from(ring.after[WATCHERS]).of(SendEcho)
    assert bool(ring.ping_from(ring.after[1]).of(SendEcho)) != unanswered


@pytest.mark.parametrize(
    ("echoed", "after", "pinged", "doubted"),
    [(True, 0.5, True, True), (False, 0.22, True, False), (False, 0.4, False, False)],
)
def test_an_alert_adds_one_signed_ping_to_an_echo(echoed, after, pinged, doubted):
    ring = MonitorBench()
    name = ring.before[1]
    (ring.hung if echoed else ring.down).add(name)
    ring.step()
    ring.run(after)
    assert ring.alert(name).names(Ping) == [name] * pinged
    assert (name in ring.node.doubts()) == doubted
    assert not ring.alert(name)


@pytest.mark.parametrize("sender", [0, 1])
def test_a_resting_node_stands_in_unless_its_nearest_monitor_pings(sender):
    ring = resting()
    if sender:
        ring.ping_from(ring.after[0])  # This ping is too early to count.
    assert not ring.run(1.5)
    ring.ping_from(ring.after[sender])
    assert bool(ring.run(0.5).of(SendEcho)) == (sender != 0)
    assert ring.run(1).names(Ping) == ring.before[:1]


@pytest.mark.parametrize("news", [accuse, MonitorBench.alert, MonitorBench.revive])
def test_news_about_any_member_ends_the_rest(news):
    ring = resting()
    ring.down = {ring.after[1]}
    news(ring, ring.after[1])
    assert ring.before[0] in ring.run(1).names(SendEcho)


@pytest.mark.parametrize(
    ("trouble", "slow"), [("", False), ("late", False), ("hung", False), ("hung", True), ("filtered", False)]
)
def test_a_node_rests_only_if_it_is_punctual_and_everything_is_answered(trouble, slow):
    ring = resting()
    ring.run(1.5)
    ring.ping_from(ring.after[0])
    if trouble == "late":
        ring.step(late=0.4)
        ring.run(1.6)
        ring.ping_from(ring.after[0])
    elif trouble:
        getattr(ring, trouble).add(ring.before[0])
    late_acks = [Ack(each.seq) for each in ring.run(1.5).of(Ping)]
    if slow:
        ring.tell(ring.before[0], *late_acks)
    assert bool(ring.run(1)) == (bool(trouble) and not slow)


@pytest.mark.parametrize("rests", [False, True])
def test_an_alert_counts_towards_a_stall_only_if_the_node_sends_every_heartbeat(rests):
    ring = resting() if rests else MonitorBench()
    ring.hung = {ring.before[1]}
    ring.wire = WireAnswer.SILENT
    ring.run(0.13)
    ring.alert(ring.before[1])
    assert ring.run(1).names(SendEcho) == sorted([ring.before[0], ring.before[2]])
    assert run_until_suspected(ring) == CONFIG.misses + CONFIG.paces(_STALL_S) - (not rests)


def test_a_silence_during_a_rest_dates_from_the_other_monitors_heartbeat():
    ring = resting()
    ring.run(1.5)
    ring.ping_from(ring.after[0])
    ring.down = {ring.before[2]}
    ring.alert(ring.before[2])
    ring.run(2.5)
    ring.down = set()
    ring.run(10)
    cut_power(ring)
    assert run_until_suspected(ring) == 2 * 4


@pytest.mark.parametrize("early", [False, True])
def test_skipped_heartbeats_count_as_missed_once_another_monitor_accuses(early):
    ring = resting()
    ring.run(1.5)
    ring.ping_from(ring.after[0])
    name = cut_power(ring)
    if early:
        accuse(ring, name)
    assert bool(ring.run(CONFIG.misses - 2).of(MemberDead)) == early
    if not early:
        assert accuse(ring, name).of(MemberDead)


@pytest.mark.parametrize("late", [False, True])
def test_quick_accuses_every_silent_member_after_its_punctual_retries(late):
    ring = MonitorBench(3, quick=True, misses=3)
    silent = sorted(ring.before[:2])
    ring.down = set(silent)
    ring.wire = WireAnswer.SILENT
    ring.step()
    log = ring.step(late=late * 1.1 * RETRY)
    assert log.names(MemberDoubtful) == sorted({each.node for each in log.of(IndirectPing)}) == silent
    assert log.names(Ping) == sorted(silent + ring.before[2:] * 2)
    assert {each.misses for each in log.of(MemberDoubtful)} == {1}
    log = ring.run(1.1 * RETRY)
    assert log.names(SendEcho) == log.names(Ping) == silent
    assert not log.of(MemberDoubtful | MemberSuspect)
    assert ring.run(RETRY).names(MemberSuspect) == ([] if late else silent)
    assert ring.node.counters.doubts == 2


@pytest.mark.parametrize(
    ("others", "cut_off", "accused"), [(1, True, True), (3, False, True), (3, True, False)]
)
def test_quick_accuses_at_the_arp_result_unless_the_node_is_isolated(others, cut_off, accused):
    ring = MonitorBench(others, quick=True)
    if cut_off:
        ring.hung = set(ring.before[1:])
    ring.run(_FRESH_INTERVALS)
    while not ring.run(1).of(Ping):
        pass
    ring.run(2)
    name = ring.before[0]
    ring.down = {name}
    ring.wire = WireAnswer.NO_WIRE
    ring.run(1.4)
    assert bool(ring.feed_wire_answer(name, WireAnswer.SILENT).of(MemberSuspect)) == accused


def test_quick_retries_end_with_an_answer():
    ring = MonitorBench(quick=True)
    cut_power(ring)
    ring.step()
    ring.down = set()
    for _ in range(3):
        assert ring.step()


def test_quick_retries_are_bounded_and_cost_a_healthy_ring_no_wake_up():
    ring = MonitorBench(quick=True)
    for _ in range(3):
        assert ring.step()
    name = cut_power(ring)
    ring.wire = None
    assert ring.run(4).names(SendEcho).count(name) == 4 + _MOST
    for _ in range(3):
        assert ring.step()


def test_an_accusation_of_an_old_incarnation_or_another_program_starts_no_monitoring():
    ring = MonitorBench()
    refuter, plain = ring.after[1:3]
    ring.revive(refuter)
    ring.revive(plain, meta=b"")
    assert not accuse(ring, refuter)
    assert not ring.tell(refuter, Suspect(2, plain, refuter, fast=True)).of(Ping)
    assert not ring.tell(refuter, Dead(1, ring.after[3], refuter)).of(MemberDead), "nobody suspected it"


def test_each_new_incarnation_goes_once_to_every_member_and_at_most_one_in_an_interval():
    ring = MonitorBench()
    ring.revive(ring.after[1], meta=b"")
    ring.revive(ring.after[1], incarnation=3)
    assert accuse(ring, "me").names(Alive) == sorted(ring.after)
    assert not ring.tell(ring.after[0], Suspect(2, "me", "x")).of(Alive)
    assert {each.incarnation for each in ring.run(15).of(Alive)} == {2, 3}
    assert not ring.run(2).of(Alive)
    assert not ring.tell(ring.after[0], Suspect(1, "stranger", ring.after[0]))


@pytest.mark.parametrize("doubting", [False, True])
def test_a_node_that_has_left_is_quiet_and_comes_back_without_doubts(doubting):
    ring = MonitorBench()
    sender = ring.after[0]
    dead = ring.before[0]
    ring.tell(sender, Dead(1, dead, sender, fast=True))
    ring.run(1)
    ring.step()
    if doubting:
        ring.hung = {ring.before[2]}
        ring.alert(ring.before[2])
    ring.node.leave(now=ring.now)
    assert not ring.alert(ring.before[3]).of(Ping)
    assert not ring.tell(sender, Dead(2, "me", sender), Suspect(1, "me", sender, fast=True))
    ring.run(0.98)
    assert not ring.ping_from(sender).of(SendEcho)
    assert not ring.run(5)
    ring.node.come_back(now=ring.now)
    assert not ring.node.doubts()
    assert ring.run(1).names(SendEcho) == sorted(ring.before[1 : 1 + WATCHERS])
