"""Each input of the nodes' records by itself, with exact times. test_records.py lets real probes drive them.

The grace period is 5.5 s, of which 0.5 s have passed at the detection. So the last pings of a period that begins at
100 s begin at 104.92 s.
"""

import math
from ipaddress import ip_address
from types import SimpleNamespace

import pytest

from cluster.objects import Node, NodeCondition, NodeStatus
from gossip.fastlane.watch import WireAnswer
from speaker.relay.probing.loss import Loss
from speaker.relay.probing.membership import Membership
from speaker.relay.probing.nodestate import NodeRecords, NodeState
from speaker.relay.probing.targets import Target
from speaker.relay.probing.targettable import TargetTable
from speaker.relay.probing.verdicts import State
from speaker.relay.topology import Link, Place

LINK = Link("eth0", 4)
END = pytest.approx(104.92)
SILENT = State.SILENT
ALIVE = State.ALIVE
PROVEN = State.PROVEN


class Records(NodeRecords):
    """The records of a speaker that probes n1, and n2 at two addresses. Both relay, and are in the ring.

    The majority last answered at `votes_at`, which is None if it does not answer.
    """

    def __init__(self):
        self.members = Membership(ring=True, present={"n1", "n2"}, speakers=frozenset({"n1", "n2"}))
        self.table = TargetTable("n0", self.members, None, lambda: None)
        self.table.nodes.current = {"n1", "n2"}
        self.votes_at = math.inf
        self.kubelet = "True"
        for number, name in enumerate(("n1", "n2", "n2")):
            target = Target(Place(name, ip_address("198.18.0.1") + number, LINK), 0, 0, PROVEN, answered_at=0)
            self.table.by_address[target.place.address.packed] = target
            self.table.by_node.setdefault(name, []).append(target)
        [self.n1], [self.n2, self.n2_other] = self.table.by_node.values()
        voters = SimpleNamespace(
            have_majority=lambda since: self.votes_at is not None and self.votes_at >= since
        )
        super().__init__(self.table, self.members, voters, self._node, 5.5)

    def _node(self, _):
        return Node(status=NodeStatus(conditions=[NodeCondition(type="Ready", status=self.kubelet)]))

    @property
    def state(self):
        return self.of("n1").state

    @property
    def grace(self):
        return self.of("n1").grace

    def leave_ring(self, now=100):
        self.members.present.discard("n1")
        self.members.lost.add("n1")
        self.member_changed("n1", now, alive=False)
        return self

    def join_ring(self, now):
        self.members.present.add("n1")
        self.members.lost.discard("n1")
        self.member_changed("n1", now, alive=True)
        return self

    def lose_speaker(self):
        self.members.present.discard("n1")
        self.members.speakers -= {"n1"}
        return self

    def fall_silent(self, now=100, target=None):
        target = target or self.n1
        target.state = SILENT
        self.pings_failed(target, now)
        return self

    def die(self, now=100):
        return self.leave_ring(now).fall_silent(now)

    def answer(self, now, state=ALIVE):
        again = self.n1.state is SILENT
        self.n1.state = state
        self.answered(self.n1, now, again=again, relays=state is PROVEN)
        return self

    def ping(self, now, count=5, target=None):
        """The fifth ping is due when four have been missed."""
        for _ in range(count):
            self.advance_grace(target or self.n1, now)
        return self

    def set_majority(self, now, answers):
        self.votes_at = math.inf if answers else None
        return list(self.update_majority(now))

    def hang(self, *responder):
        self.kubelet = "Unknown"
        self.n1.state = ALIVE
        self.leave_ring()
        for answer in responder:
            self.responder_probed("n1", answer)
        return self

    def remembers(self, name="n1"):
        return self.of(name) is not self.of("unknown")


@pytest.fixture
def records():
    return Records()


# The start of a grace period


@pytest.mark.parametrize(
    ("change", "awaited"),
    [
        (lambda _: None, True),
        (lambda records: setattr(records.n1, "answered_at", -math.inf), False),
        (lambda records: records.members.left.add("n1"), False),
        (Records.lose_speaker, False),
    ],
    ids=["member", "never-answered", "left", "no-speaker"],
)
def test_packets_are_held_only_for_a_node_that_may_return_with_connections(records, change, awaited):
    change(records)
    before = records.results()
    after = records.fall_silent().results()
    assert (before.in_grace, after.in_grace, after.awaited) == (set(), {"n1"}, {"n1"} if awaited else set())
    assert records.grace.until == END


def test_a_new_address_that_never_answers_does_not_end_the_holding(records):
    records.n2_other.answered_at = -math.inf
    records.fall_silent(target=records.n2).fall_silent(101, records.n2_other)
    assert records.results().awaited == {"n2"}


def test_failed_relay_probes_begin_a_period_only_for_a_member(records):
    records.relay_probes_failed(records.n2, 100)
    records.leave_ring().relay_probes_failed(records.n1, 100)
    assert (records.results().in_grace, records.results().awaited) == ({"n2"}, {"n2"})


@pytest.mark.parametrize("awaited", [True, False])
@pytest.mark.parametrize("doubt", ["suspected", "lost"])
def test_the_period_counts_from_when_the_ring_first_agrees(records, doubt, awaited):
    records.n1.answered_at = 0 if awaited else -math.inf
    records.fall_silent(97)
    getattr(records.members, doubt).add("n1")
    records.members.present -= records.members.lost
    for now in 100, 101:
        records.member_changed("n1", now, alive=False)
    assert (records.grace.until, records.grace.awaited) == (END, awaited)
    assert records.state is (NodeState.SILENT if doubt == "lost" else NodeState.REACHABLE)


def test_a_node_outside_the_ring_is_reachable_while_one_address_answers(records):
    records.members.present.clear()
    records.fall_silent(target=records.n2)
    assert not records.of("n2").ring_agrees
    assert not records.of("n2").avoided
    records.fall_silent(target=records.n2_other)
    assert records.of("n2").ring_agrees
    assert records.of("n2").avoided


# Its end


def test_a_node_is_released_after_four_missed_pings_at_the_end_of_its_period(records):
    until = records.die().grace.until
    assert not records.advance_grace(records.n1, until - 0.01)
    assert [records.advance_grace(records.n1, until) for _ in range(4)] == [True, False, False, False]
    assert (records.state, records.results().in_grace) == (NodeState.SILENT, {"n1"})
    assert not records.advance_grace(records.n1, until)
    assert (records.state, records.results().in_grace) == (NodeState.RELEASED, set())
    assert not records.advance_grace(records.n1, 200)
    assert not records.advance_grace(records.n2, 200)


def test_the_last_pings_start_over_after_a_stall(records):
    records.die().ping(105, 3)
    assert not records.advance_grace(records.n1, 105.5)
    assert records.advance_grace(records.n1, 105.51)
    records.ping(105.51, 3)
    assert records.state is NodeState.SILENT
    assert records.ping(105.51, 1).state is NodeState.RELEASED


def test_every_silent_address_needs_its_last_pings(records):
    records.fall_silent(target=records.n2).fall_silent(target=records.n2_other)
    records.ping(105, 9, records.n2)
    assert records.results().in_grace == {"n2"}
    assert records.ping(105, 5, records.n2_other).results().in_grace == set()


def test_an_address_that_has_begun_to_miss_pings_delays_the_end(records):
    records.n2.misses = 9
    records.n2_other.misses = 1
    records.fall_silent(target=records.n2).ping(105, 5, records.n2)
    assert records.results().in_grace == {"n2"}
    records.n2_other.misses = 0
    assert records.ping(105, 1, records.n2).results().in_grace == set()


@pytest.mark.parametrize(("votes_at", "state"), [(104.97, NodeState.SILENT), (104.99, NodeState.RELEASED)])
def test_the_majority_must_answer_during_the_last_pings(records, votes_at, state):
    records.votes_at = votes_at
    assert records.die().ping(105).state is state


def test_a_period_without_a_silent_address_needs_no_last_pings_and_no_majority(records):
    records.relay_probes_failed(records.n1, 100)
    records.set_majority(100, False)
    assert not records.advance_grace(records.n1, 105)
    assert not records.remembers()


@pytest.mark.parametrize(
    ("state", "lossy", "member", "extended"),
    [
        (ALIVE, True, True, True),
        (PROVEN, True, True, False),
        (ALIVE, False, True, False),
        (ALIVE, True, False, False),
    ],
)
def test_only_a_lossy_member_that_cannot_relay_gets_more_time(records, state, lossy, member, extended):
    records.relay_probes_failed(records.n2, 100)
    records.n2.state = state
    records.n2.loss = Loss(until=200) if lossy else Loss()
    records.members.present &= {"n2"} if member else set()
    grace = records.ping(105, 1, records.n2).of("n2").grace
    assert (grace and grace.until) == (105.5 if extended else None)


@pytest.mark.parametrize(
    ("now", "state", "until"), [(101, ALIVE, END), (104, ALIVE, 106), (101, PROVEN, 103), (104, PROVEN, 106)]
)
def test_a_returning_node_has_2_s_to_relay_again_and_then_its_period_ends_in_2_s(records, now, state, until):
    assert records.fall_silent().answer(now, state).grace.until == until


def test_later_answers_do_not_prolong_the_period(records):
    assert records.fall_silent().answer(101).answer(104).answer(104, PROVEN).grace.until == END


def test_only_a_relay_probe_shortens_the_period(records):
    records.relay_probes_failed(records.n1, 100)
    records.answered(records.n1, 101, again=False, relays=False)
    assert records.grace.until == END


def test_an_answer_cancels_the_last_pings_of_all_addresses(records):
    records.fall_silent(target=records.n2).fall_silent(target=records.n2_other).ping(105, 4, records.n2)
    records.n2_other.state = ALIVE
    records.answered(records.n2_other, 105, again=True, relays=False)
    assert records.of("n2").grace.last_misses == {}


# Without a majority


def test_a_change_of_the_majority_shows_in_the_results(records):
    found = [records.results().majority]
    for now, answers in enumerate((True, False, False, True)):
        assert records.set_majority(now, answers) == []
        found.append(records.results().majority)
    assert found == [True, True, False, False, True]


@pytest.mark.parametrize("awaited", [True, False])
@pytest.mark.parametrize(("lost_s", "again"), [(0.4, False), (0.41, True)])
def test_periods_start_again_after_an_isolation_but_not_after_slow_replies(records, lost_s, again, awaited):
    records.n1.answered_at = 0 if awaited else -math.inf
    records.die()
    assert records.set_majority(101, False) == []
    assert records.set_majority(101 + lost_s, True) == [records.n1] * again
    assert records.grace.until == (pytest.approx(105.92 + lost_s) if again else END)
    assert (records.grace.awaited, records.results().in_grace) == (awaited, {"n1"})


def isolate(records):
    records.set_majority(100, False)
    return records.die().ping(105)


def test_an_isolated_node_goes_on_holding_packets_and_releases_nobody(records):
    records.set_majority(105, False)
    records.die().ping(105.4)
    assert records.results().in_grace == {"n1"}
    found = records.ping(105.41, 1).results()
    assert (found.in_grace, found.awaited) == (set(), {"n1"})
    assert not records.advance_grace(records.n1, 1000)
    assert records.state is NodeState.SILENT


def test_it_does_release_a_node_for_which_it_holds_nothing(records):
    records.members.left.add("n1")
    records.set_majority(105, False)
    records.die().ping(105.4)
    assert records.state is NodeState.SILENT
    assert records.ping(105.41, 1).state is NodeState.RELEASED


def test_the_last_survivor_releases_the_others_a_period_after_the_first_client(records):
    records.clients_arrive(50)
    isolate(records)
    for now in 110, 112:
        records.clients_arrive(now)
    records.ping(114.9)
    assert records.state is NodeState.SILENT
    assert records.ping(115, 1).state is NodeState.RELEASED


def test_clients_count_only_during_the_present_isolation(records):
    records.set_majority(40, False)
    records.clients_arrive(50)
    records.set_majority(60, True)
    assert isolate(records).ping(200).state is NodeState.SILENT


def test_a_node_that_answers_an_isolated_one_is_in_grace_again(records):
    records.set_majority(100, False)
    records.fall_silent().ping(105)
    assert records.results().in_grace == set()
    assert records.answer(110).results().in_grace == {"n1"}


# A return and a boot


def test_a_member_that_answers_again_has_not_rebooted(records):
    records.die().members.present.add("n1")
    assert records.answer(200).state is NodeState.REACHABLE


@pytest.mark.parametrize("back", [Records.join_ring, lambda records, now: records.answer(now, PROVEN)])
@pytest.mark.parametrize(("now", "state"), [(201.9, NodeState.REACHABLE), (202, NodeState.REJOINED)])
def test_a_speaker_that_returns_2_s_after_its_node_shows_a_boot(records, back, now, state):
    records.die().ping(105).answer(200)
    assert records.state is NodeState.RETURNING
    back(records, now)
    assert records.state is state
    assert records.next_deadline() == (322 if state is NodeState.REJOINED else None)


@pytest.mark.parametrize(
    ("boot", "until"),
    [
        (lambda records: records.die().answer(200), 500),
        (lambda records: records.die().answer(200).join_ring(210).answer(220, PROVEN), 330),
        (lambda records: records.lose_speaker().fall_silent().answer(200), 260),
    ],
    ids=["speaker-missing", "speaker-back", "no-speaker"],
)
def test_old_pods_are_avoided_for_a_limited_time(records, boot, until):
    boot(records)
    assert records.next_deadline() == until
    records.nodes_changed(until - 1)
    records.handle_timer(until - 1)
    found = records.results()
    assert (found.avoided, found.silent, found.returning) == ({"n1"}, set(), {"n1": bytes([198, 18, 0, 1])})
    assert records.of("n1").avoided
    records.handle_timer(until)
    assert (records.state, records.results().avoided) == (NodeState.REACHABLE, set())
    assert records.of("n1").boot_until == math.inf


@pytest.mark.parametrize(("now", "state"), [(109.9, NodeState.REACHABLE), (110, NodeState.RETURNING)])
def test_a_node_without_a_speaker_has_rebooted_only_after_10_s(records, now, state):
    assert records.lose_speaker().fall_silent().ping(105).answer(now).state is state


@pytest.mark.parametrize(
    ("majority_at", "state"),
    [(None, NodeState.REACHABLE), (191, NodeState.REACHABLE), (190, NodeState.RETURNING)],
)
def test_the_time_of_an_isolation_does_not_count_for_that(records, majority_at, state):
    records.lose_speaker().fall_silent().set_majority(100, False)
    if majority_at:
        records.set_majority(majority_at, True)
    assert records.answer(200).state is state


def test_a_link_that_flaps_during_a_boot_does_not_end_the_avoidance(records):
    records.lose_speaker().fall_silent().answer(200).fall_silent(201)
    assert (records.state, records.next_deadline()) == (NodeState.SILENT, None)
    assert records.answer(202).state is NodeState.RETURNING


# A freeze


@pytest.mark.parametrize(
    "change",
    [
        lambda records: setattr(records, "kubelet", "False"),
        lambda records: records.members.left.add("n1"),
        lambda records: records.members.present.add("n1"),
    ],
    ids=["kubelet-reports", "speaker-left", "speaker-runs"],
)
def test_a_freeze_needs_a_silent_kubelet_and_a_speaker_that_vanished(records, change):
    records.hang()
    assert records.state is NodeState.UNRESPONSIVE
    change(records)
    records.nodes_changed(101)
    assert records.state is NodeState.REACHABLE


@pytest.mark.parametrize(
    ("answers", "frozen"),
    [("SILENT", False), ("SILENT SILENT", True), ("SILENT SILENT ANSWERED SILENT", False)],
)
def test_a_freeze_is_certain_after_a_grace_period_with_two_missed_probes_and_no_answer(
    records, answers, frozen
):
    records.hang(*(WireAnswer[each] for each in answers.split())).answer(101, PROVEN)
    assert (records.state, records.grace.until, records.grace.awaited) == (NodeState.UNRESPONSIVE, END, False)
    found = records.ping(105, 1).results()
    assert (found.frozen, found.avoided, found.in_grace) == ({"n1"} if frozen else set(), set(), set())
    assert set(found.proven[LINK]) == ({"n2"} if frozen else {"n1", "n2"})


def test_a_frozen_node_stays_so_in_a_new_grace_period_until_its_responder_answers(records):
    records.hang(WireAnswer.SILENT, WireAnswer.SILENT).ping(105, 1).members.present.add("n1")
    records.relay_probes_failed(records.n1, 106)
    records.leave_ring(106)
    assert records.state is NodeState.FROZEN
    records.responder_probed("n1", WireAnswer.ANSWERED)
    records.answer(107)
    assert records.state is NodeState.UNRESPONSIVE
    assert records.grace.until == pytest.approx(110.92)


def test_a_second_hang_waits_for_the_running_period_and_counts_its_own_probes(records):
    records.hang(WireAnswer.SILENT, WireAnswer.SILENT, WireAnswer.ANSWERED).join_ring(101)
    records.leave_ring(102)
    assert records.state is NodeState.REACHABLE
    records.ping(105, 1)
    assert records.state is NodeState.UNRESPONSIVE
    assert (records.of("n1").responder_misses, records.of("n1").responder_answered) == (0, False)


# A namespace's Pods, and what is remembered


def test_a_postponement_concerns_one_namespace_and_keeps_the_record(records):
    records.pods_failed("n1", "shop", 100)
    records.nodes_changed(100)
    assert (records.state, records.results().in_grace) == (NodeState.REACHABLE, set())
    asked = [
        ("n2", "shop", 200),
        ("n1", "blog", 200),
        ("n1", "shop", 104.9),
        ("n1", "shop", 105),
        ("n1", "shop"),
    ]
    assert [records.end_postponement(*each) for each in asked] == [False, False, False, True, False]
    assert not records.answer(106, PROVEN).remembers()


def test_a_silent_member_is_remembered_but_not_a_node_that_is_no_longer_probed(records):
    records.fall_silent().ping(105)
    assert records.remembers()
    del records.table.by_node["n1"]
    records.nodes_changed(106)
    assert not records.remembers()


def test_the_first_answer_of_a_node_outside_the_ring_can_show_that_it_hangs(records):
    records.members.present.clear()
    records.kubelet = "Unknown"
    assert records.answer(100).state is NodeState.UNRESPONSIVE


def test_the_results_say_which_avoided_nodes_have_answered_and_have_no_speaker(records):
    records.n2_other.answered_at = -math.inf
    records.n1.answered_at = -math.inf
    records.die().members.present.clear()
    records.members.speakers -= {"n2"}
    found = records.fall_silent(target=records.n2).fall_silent(target=records.n2_other).results()
    assert (found.silent, found.heard, found.without_speaker) == ({"n1", "n2"}, {"n2"}, {"n2"})


@pytest.mark.parametrize(
    "renew",
    [
        Records.forget_results,
        lambda records: records.nodes_changed(0),
        lambda records: records.member_changed("n2", 0, alive=True),
    ],
)
def test_the_results_stay_the_same_object_until_an_input_may_change_them(records, renew):
    before = records.results()
    records.answer(0, PROVEN).handle_timer(0)
    assert records.results() is before
    records.n1.state = ALIVE
    renew(records)
    assert set(records.results().proven[LINK]) == {"n2"}


def test_inputs_that_name_no_node_concern_all_of_them(records):
    def states():
        return {records.of(name).state for name in ("n1", "n2")}

    targets = records.table.by_address.values()
    for target in targets:
        records.fall_silent(target=target)
    records.members.present.clear()
    records.nodes_changed(100)
    for target in targets:
        records.ping(105, target=target)
    assert states() == {NodeState.RELEASED}
    records.set_majority(110, False)
    records.set_majority(111, True)
    assert states() == {NodeState.SILENT}
    for target in targets:
        target.state = ALIVE
    records.nodes_changed(200)
    assert states() == {NodeState.RETURNING}
    records.handle_timer(500)
    assert states() == {NodeState.REACHABLE}
