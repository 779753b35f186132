"""A speaker counts each node's failures once, blames the node that failed, and shows the counts everywhere alike."""

import time
from ipaddress import IPv4Address

import pytest

from cluster.annotations import MAINTENANCE_LABEL
from cluster.objects import Node, ObjectMeta
from gossip.member import MemberState
from gossip.outputs import MemberDead, MemberJoined
from speaker.journal.causes import Cause
from speaker.journal.failovers import APART_S, CUT_OFF_S, WINDOW_S, Failovers
from speaker.pages.metrics import registry
from speaker.pages.statuspage import ring_status
from speaker.ringstatus import FailoverStatus
from tests.unit.speaker.builders import VIP, node, our_meta, pod, view
from tests.unit.speaker.stage import Stage


def counts(failovers):
    return {name: len(failures) for name, failures in failovers.by_node().items()}


def tick(failovers, now, *, in_minority=False):
    failovers.tick(now, lambda _: False, in_minority=in_minority)


def test_a_failure_counts_once_however_many_addresses_move_and_however_long_that_takes():
    failovers = Failovers("n1")
    for number in range(1000):
        failovers.record("n2", Cause.NODE_DEAD, IPv4Address("198.18.1.0") + number, number / 100)
    assert counts(failovers) == {"n2": 1}
    failovers.record("n2", Cause.LINK_LOST, VIP, 10 + APART_S)
    failovers.record("n3", Cause.NODE_DEAD, VIP, 10 + APART_S)
    assert counts(failovers) == {"n2": 2, "n3": 1}


@pytest.mark.parametrize("cause", Cause)
def test_only_failures_count_and_a_stall_is_this_node_s(cause):
    failovers = Failovers("n1")
    failovers.record("n2", cause, VIP, 0.0)
    blamed = {Cause.NODE_DEAD: {"n2": 1}, Cause.LINK_LOST: {"n2": 1}, Cause.STALLED: {"n1": 1}}
    assert counts(failovers) == blamed.get(cause, {})


def test_failures_are_forgotten_one_by_one():
    failovers = Failovers("n1")
    for at in (0.0, 100.0):
        failovers.record("n2", Cause.NODE_DEAD, VIP, at)
    for now, left in ((WINDOW_S - 1, {"n2": 2}), (WINDOW_S, {"n2": 1}), (WINDOW_S + 100, {})):
        tick(failovers, now)
        assert counts(failovers) == left


def test_a_speaker_that_is_cut_off_withdraws_only_its_latest_blame_of_others():
    failovers = Failovers("n1")
    failovers.record("n2", Cause.NODE_DEAD, VIP, 0.0)
    for cause in (Cause.NODE_DEAD, Cause.STALLED):
        failovers.record("n2", cause, VIP, CUT_OFF_S)
    tick(failovers, CUT_OFF_S + 1, in_minority=True)
    assert counts(failovers) == {"n1": 1, "n2": 1}


def after_failures(*speakers):
    """n2 has owned the address and died three times, while n1 was the only other member."""
    stage = Stage()
    state = stage.state
    state.decider.set_node(node("n2"))
    for number, name in enumerate(speakers, 11):
        state.peers.set_pod(pod(f"speaker-{name}", name, f"198.18.0.{number}"))
    stage.news.joined()
    now = time.monotonic() - 9

    def settle():
        state.journal.apply_decisions(state.decider.take(now), now)

    settle()
    for _ in range(3):
        stage.news.heard(MemberJoined(stage.put(view("n2", "198.18.0.12", meta=our_meta()))))
        settle()
        assert state.decider.owner(VIP) == "n2"
        state.journal.record_withdrawal(VIP, "notOurs", now)
        state.journal.record_sighting(VIP, "n2", now)
        now += 3
        stage.news.heard(MemberDead(stage.put(view("n2", "198.18.0.12", MemberState.DEAD)), "n1"))
        settle()
        state.journal.record_announcement(VIP, now)
    stage.news.tick(now)
    return stage


def test_the_metric_and_the_status_page_have_the_same_count():
    state = after_failures("n1", "n2").state
    assert ring_status(state, brief=True).failovers == (FailoverStatus("n2", 3, ("nodeDead",), str(VIP)),)
    assert registry(state).get_sample_value("vipring_recent_failovers", {"member": "n2"}) == 3
    assert state.decider.is_down("n2")


def test_a_speaker_in_the_minority_blames_nobody():
    assert ring_status(after_failures("n1", "n2", "n3").state).failovers == ()


@pytest.mark.parametrize("deleted", [False, True], ids=["maintenance", "deleted"])
def test_a_node_starts_anew_after_its_maintenance_or_deletion(deleted):
    stage = after_failures("n1", "n2")
    decider = stage.state.decider
    if deleted:
        decider.remove_node("n2")
    else:
        decider.set_node(Node(ObjectMeta(name="n2", labels={MAINTENANCE_LABEL: "true"})))
    stage.news.tick(time.monotonic())
    decider.set_node(node("n2"))
    assert ring_status(stage.state).failovers == ()
