"""When an unanswered write is repeated, in virtual time."""

from http import HTTPStatus
from itertools import pairwise

import pytest

from reporter import delivery
from reporter.core import Refused
from reporter.delivery import FIRST_PAUSE_S, GROWTH, LONGEST_FIRST_PAUSE_S, MAX_REPEATS, TIMEOUT_S
from reporter.throttle import NAMESPACE_WRITERS
from tests.simulation.reporter import schedule
from tests.simulation.reporter.cases import crowd, news, obstacles


def attempts(world, kind="pod"):
    """When each was sent."""
    return [at for at, write in world.referee.attempts if write.kind == kind]


def run_until_the_first_attempt(world, together=1):
    for _ in range(200):
        if len(attempts(world)) < together:
            world.clock.run(0.01)
    assert len(attempts(world)) == together
    return attempts(world)[0]


@pytest.mark.parametrize("election_s", [1.0, 1.3, 1.6, 1.9])
def test_all_marks_follow_soon_after_etcds_election(website, election_s):
    world = website(prepare=crowd(9))
    schedule.control_plane_node_dies(world, "n3")
    elected = schedule.etcd_election(world, "")
    world.clock.after(election_s, elected)
    world.clock.run(election_s + 0.8)
    assert len(world.kubernetes.marked()) == len(world.kubernetes.unready_endpoints()) == 10


def test_without_repeats_an_election_costs_the_timeout(website, monkeypatch):
    monkeypatch.setattr(delivery, "MAX_REPEATS", 0)
    world = website()
    schedule.power_cut(world, "n3")
    elected = schedule.etcd_election(world, "")
    world.clock.after(1.5, elected)
    world.clock.run(TIMEOUT_S)
    assert world.kubernetes.marked() == []


def test_repeats_have_growing_pauses_and_a_bound(website):
    world = website(reporters=["n1"])
    schedule.power_cut(world, "n3")
    schedule.etcd_election(world, "")
    run_until_the_first_attempt(world)
    world.clock.run(TIMEOUT_S)
    pauses = [later - at for at, later in pairwise(attempts(world))]
    assert (len(pauses), pauses == sorted(pauses)) == (MAX_REPEATS, True)
    assert pauses[0] == pytest.approx(FIRST_PAUSE_S, abs=0.03)
    assert pauses[-1] > 3 * pauses[0]


@pytest.mark.usefixtures("_real_grace")
@pytest.mark.parametrize("held_s", [0.5, 1.0, 1.5])
def test_only_the_first_writes_to_a_slow_server_are_repeated(website, held_s):
    world = website(reporters=["n1"], prepare=crowd(19))
    world.held_s = held_s
    schedule.power_cut(world, "n3")
    run_until_the_first_attempt(world, together=NAMESPACE_WRITERS)
    world.clock.run(held_s + 0.1)
    core = world.replicas[0].core
    repeats = core.repeat_count
    world.clock.run(20 * held_s)
    assert len(world.kubernetes.unready_endpoints()) == 20
    assert core.repeat_count == repeats > 0


def heal_and_measure_pauses(world, heal):
    """The node returns, and etcd drops the write that restores its endpoint.

    Returns the pauses between its attempts.
    """
    before = len(attempts(world, "slice"))
    schedule.etcd_election(world, "")
    heal()
    world.clock.run(LONGEST_FIRST_PAUSE_S + 2)
    return [later - at for at, later in pairwise(attempts(world, "slice")[before:])]


@pytest.mark.usefixtures("_real_grace")
@pytest.mark.parametrize(
    ("held_s", "idle_s", "pause_s"),
    [(0.3, 0, 0.9), (1.5, 0, LONGEST_FIRST_PAUSE_S), (1.5, TIMEOUT_S, FIRST_PAUSE_S)],
)
def test_recent_slow_answers_delay_only_the_first_repeat(website, held_s, idle_s, pause_s):
    world = website(reporters=["n1"])
    world.held_s = held_s
    heal = schedule.cable_cut(world, "n3")
    run_until_the_first_attempt(world)
    world.clock.run(4 * held_s + idle_s)
    assert heal_and_measure_pauses(world, heal)[:2] == pytest.approx(
        [pause_s, FIRST_PAUSE_S * GROWTH], abs=0.1
    )


def test_the_wait_for_an_election_is_no_slow_answer(website):
    world = website(reporters=["n1"])
    heal = schedule.cable_cut(world, "n3")
    elected = schedule.etcd_election(world, "")
    world.clock.after(1.5, elected)
    world.clock.run(2.5)
    assert len(world.kubernetes.marked()) == 1
    assert heal_and_measure_pauses(world, heal)[0] == pytest.approx(FIRST_PAUSE_S, abs=0.03)


def test_the_first_attempt_succeeds_after_a_webhook_has_held_it(website):
    world = website(reporters=["n1"])
    world.held_s = 4.2
    schedule.power_cut(world, "n3")
    sent_at = run_until_the_first_attempt(world)
    world.clock.run(10)
    ((marked_at, _, _),) = world.referee.marks
    assert marked_at - sent_at == pytest.approx(4.2)
    assert [result for kind, result in world.replicas[0].core.write_counts if kind == "pod"] == ["ok"]
    assert len(world.referee.publication.published()) == 1


@pytest.mark.parametrize("status", [HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.INTERNAL_SERVER_ERROR])
def test_the_error_of_a_repeat_does_not_end_the_first_attempt(website, status):
    world = website(reporters=["n1"])
    world.held_s = 4.2
    schedule.power_cut(world, "n3")
    run_until_the_first_attempt(world)
    world.held_s = 0
    world.api_answer = status
    world.clock.run(4)
    world.api_answer = None
    world.clock.run(0.3)
    counts = world.replicas[0].core.write_counts
    assert (len(attempts(world)) > 1, [result for kind, result in counts if kind == "pod"]) == (True, ["ok"])


def test_no_repeat_follows_once_the_node_answers(website):
    world = website(reporters=["n1"])
    heal = schedule.cable_cut(world, "n3")
    elected = schedule.etcd_election(world, "")
    run_until_the_first_attempt(world)
    heal()
    world.clock.run(0.2)
    elected()
    world.clock.run(TIMEOUT_S)
    assert (len(attempts(world)), world.referee.marks) == (1, [])


def test_a_lost_answer_is_no_fault_and_holds_nothing_up(website):
    world = website(reporters=["n1"], prepare=crowd(9))
    world.api_answer = 0
    schedule.power_cut(world, "n3")
    world.clock.run(4)
    (replica,) = world.replicas
    assert len(world.kubernetes.unready_endpoints()) == 10
    assert {result for _, result in replica.core.write_counts} == {"conflict"}
    assert (news(replica, Refused), obstacles(replica)) == ([], {})


def test_a_reset_is_followed_by_a_repeat_at_once(website):
    world = website(reporters=["n1"])
    world.resets = 3
    schedule.power_cut(world, "n3")
    sent_at = run_until_the_first_attempt(world)
    world.clock.run(1)
    ((marked_at, _, _),) = world.referee.marks
    assert (len(attempts(world)), marked_at - sent_at < FIRST_PAUSE_S / 2) == (4, True)


def test_endless_resets_lead_to_growing_pauses(website):
    world = website(reporters=["n1"])
    world.resets = 10**6
    schedule.power_cut(world, "n3")
    world.clock.run(10)
    assert MAX_REPEATS < len(attempts(world)) <= 6 * (1 + MAX_REPEATS)


def test_a_lost_publication_is_repeated_only_while_its_marks_last(website):
    world = website(reporters=["n1"])
    heal = schedule.cable_cut(world, "n3")
    run_until_the_first_attempt(world)
    world.clock.run(0.1)
    elected = schedule.etcd_election(world, "")
    world.clock.run(1.5)
    assert len(attempts(world, "configmap")) > 1
    heal()
    world.kubernetes.kubelet_reports("n3")
    world.clock.run(0.1)
    elected()
    world.clock.run(TIMEOUT_S)
    assert world.referee.publication.versions == []
