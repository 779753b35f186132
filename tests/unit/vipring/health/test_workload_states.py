"""Findings on the speakers' DaemonSets, the controllers and the reporters.

These cases have several of each, or incomplete data.
"""

import pytest

from cluster.services.inventory import Entry
from reporter.status import Obstacle, ObstacleStatus
from tests.clusters import snapshot
from tests.edits import GONE, edited, plus
from tests.unit.vipring.health.changes import (
    MAIL,
    WEB,
    A,
    cluster,
    compared,
    fields_of,
    leader,
    pod,
    silent,
    starting,
)
from tests.unit.vipring.health.snapshots import ago, leader_says
from vipring.health.checks.controllers import (
    check_cancelled_writes,
    check_controllers,
    check_staleness,
    restart_controller,
    why_no_leader,
)
from vipring.health.checks.reporters import check_reporters, current_statuses, would_report
from vipring.health.checks.speakers import check_daemon_sets, is_creating_pods
from vipring.health.checks.updates import check_updates
from vipring.health.snapshot import Controller, DaemonSetFacts, Difference, NodeFacts, PodFacts

LONG = "x" * 501
CUT = "x" * 500 + "… (501 characters)"
CRASHING = silent("n2") | pod("n2", ready=False, waiting="CrashLoopBackOff")
NO_POD_ON_N3 = {"speakers node=n3": GONE}


def daemon_set(name="speaker", age_s=7200, desired=3, scheduled=3, updated=1):
    return DaemonSetFacts(
        name=name,
        created=ago(age_s),
        desired=desired,
        scheduled=scheduled,
        updated=updated,
        max_unavailable=1,
    )


def sets(*found):
    return {"daemon_sets": found}


def stuck_on(*changes):
    return fields_of(check_updates(cluster(*changes)), "nodes")


def obstacle(replicas, code, message="why", nodes=()):
    return {f"reporters {replicas} status obstacles": (ObstacleStatus(code, message, nodes),)}


def test_no_speaker_runs_only_if_there_is_no_pod_and_no_daemon_set_wants_one():
    idle = daemon_set("idle", desired=0, scheduled=0)
    assert [*check_daemon_sets(cluster(sets(idle)))] == []
    found = check_daemon_sets(cluster({"speakers": ()}, sets(idle, daemon_set(scheduled=0))))
    assert fields_of(found, "object", "cause") == [
        ("DaemonSet speaker", "only 0 of 3 nodes have a speaker's Pod")
    ]


def test_a_new_daemon_set_does_not_excuse_the_missing_pods_of_an_old_one():
    both = sets(daemon_set("new", age_s=1, scheduled=1), daemon_set("old", scheduled=2))
    found = check_daemon_sets(cluster(both, starting("n1")))
    assert fields_of(found, "id", "object") == [("SpeakerAbsent", "DaemonSet old")]


def test_each_daemon_set_that_lacks_pods_is_reported():
    both = sets(daemon_set("amd64", scheduled=2), daemon_set("arm64", scheduled=1))
    assert fields_of(check_daemon_sets(cluster(both)), "object") == ["DaemonSet amd64", "DaemonSet arm64"]


def test_each_daemon_set_is_stuck_on_its_own_pods():
    other = silent("n3") | pod("n3", name="other-n3", ready=False, waiting="CrashLoopBackOff")
    assert stuck_on(CRASHING, other, sets(daemon_set(), daemon_set("other"))) == [("n2",), ("n3",)]


def test_a_speaker_whose_pod_is_unknown_shows_nothing_about_an_update():
    unknown = {"speakers node=n1 pod": None}
    assert not is_creating_pods(cluster(unknown), daemon_set())
    assert stuck_on(unknown, CRASHING, sets(daemon_set())) == [("n2",)]
    assert stuck_on(unknown, CRASHING, sets(daemon_set("other"), daemon_set())) == [("n2",)]


def test_all_pods_belong_to_the_only_daemon_set_whatever_their_names():
    assert stuck_on(CRASHING, sets(daemon_set("renamed"))) == [("n2",)]


def test_an_update_has_ended_when_the_wanted_pods_are_updated():
    assert stuck_on(CRASHING, sets(daemon_set(desired=2, updated=2))) == []


def test_a_restarted_speaker_does_not_block_an_update_while_it_starts():
    assert stuck_on(starting("n2"), pod("n2", ready=False), sets(daemon_set())) == []


def test_an_outdated_count_of_pods_does_not_blame_a_node_that_is_not_selected():
    assert stuck_on({"nodes": plus(NodeFacts(name="n4"))}, sets(daemon_set(scheduled=2))) == []


def test_a_tainted_node_is_not_the_one_that_lacks_its_pod():
    tainted = {"nodes": plus(NodeFacts(name="n4", taint="gpu:NoSchedule"))}
    assert stuck_on(tainted, NO_POD_ON_N3, sets(daemon_set(scheduled=2))) == [("n3",)]


def test_one_new_daemon_set_shows_that_the_controller_is_being_installed():
    known = cluster({"controllers": ()}, sets(daemon_set(), daemon_set("new", age_s=1)))
    assert fields_of(check_controllers(known), "id", "cause") == [("PodStarting", "it has no Pod yet")]


def test_the_lack_of_a_leader_is_explained_by_the_controller_that_answers():
    crashed = Controller(pod=PodFacts(name="crashed", node="n2", waiting="CrashLoopBackOff"))
    known = cluster(leader(at_work=False), {"controllers": lambda old: (crashed, *old)})
    assert fields_of(check_controllers(known), "id", "node") == [
        ("ControllerNotReady", "n2"),
        ("NoLeader", "n1"),
    ]
    assert restart_controller(known) == "make sure that a controller runs and becomes the leader"


def test_a_standby_controllers_error_is_cut_at_500_characters():
    standby = edited(cluster().leader(), {"api_errors": {"leases": LONG}})
    assert why_no_leader(standby) == f"no controller is the leader: {CUT}"


def test_one_unknown_pending_service_makes_a_stale_controller_an_error():
    differences = (
        Difference(service=WEB, listed=Entry("1", (A,))),
        Difference(service=MAIL, listed=Entry("2", ())),
    )
    assert fields_of(check_staleness(cluster(compared(differences=differences))), "severity") == ["error"]


def test_a_replica_that_is_not_ready_would_report_no_death():
    assert would_report(cluster(reporters=["n1"]), "n3")
    assert not would_report(cluster({"reporters 0 status ready": False}, reporters=["n1"]), "n3")


@pytest.mark.parametrize(("cut_off", "believed"), [("0", ["n2"]), ("*", ["n1", "n2"])])
def test_a_replica_without_the_api_server_is_believed_only_if_none_has_it(cut_off, believed):
    known = cluster(obstacle(cut_off, Obstacle.API), reporters=["n1", "n2"])
    assert fields_of(current_statuses(known), "node") == believed


def test_an_unscheduled_replica_is_reported_if_the_other_is_on_a_dead_node():
    pending = PodFacts(name="pending", phase="Pending", scheduled=False)
    changes = {"reporters 0 pod": pending, "reporters 0 status": None, "nodes * cordoned": True}
    found = check_reporters(cluster(changes, dead=["n3"], reporters=["n1", "n3"]))
    assert fields_of(found, "object", "cause") == [("reporter pending", "its Pod does not run: Pending")]


@pytest.mark.parametrize(
    ("code", "kind"),
    [(Obstacle.CANNOT_PUBLISH, "ResetsUnavailable"), (Obstacle.POLICY, "ReporterCannotWork")],
)
def test_a_replicas_error_is_cut_at_500_characters(code, kind):
    (found,) = check_reporters(cluster(obstacle("0", code, LONG), reporters=["n1", "n2"]))
    assert (found.id, found.cause.rpartition(": ")[2]) == (kind, CUT)


@pytest.mark.parametrize(
    ("nodes", "unreachable", "severity"),
    [(3, ("n3",), "note"), (3, ("n2", "n3"), "warning"), (2, ("n2",), "warning")],
)
def test_an_obstacle_is_a_warning_if_no_other_replica_covers_one_of_its_nodes(nodes, unreachable, severity):
    blocked = obstacle("0", Obstacle.PODS_UNREACHABLE, nodes=unreachable)
    found = check_reporters(cluster(blocked, nodes=nodes, reporters=["n1", "n2"]))
    assert fields_of(found, "severity") == [severity]


def test_only_a_write_that_was_cancelled_repeatedly_is_reported():
    known = leader_says(snapshot(), cancelled_writes={"default/once": 1, "default/twice": 2})
    (found,) = check_cancelled_writes(known)
    assert (found.id, found.services) == ("WritesCancelled", ("default/twice",))
