"""What `status` says during a maintenance, a node's removal and a rotation of the secret, and what it waits for."""

import pytest

from speaker.ringstatus import SecretStatus
from speaker.status import ApiStatus, ConfigStatus, Unready
from tests.clusters import snapshot
from tests.edits import edited
from tests.recorded import recorded
from tests.unit.vipring.health.changes import WEB, A, cluster, owned, routed, starting, status, unready
from tests.unit.vipring.health.snapshots import ago, findings, told
from vipring.health.overview import overview
from vipring.status import goals

LABELLED = {"nodes name=n3 maintenance": True}
CORDONED = {"nodes name=n3 cordoned": True}
HEEDED = {"speakers * pod heeds_cordon": True}
DELETED = {"nodes": lambda nodes: nodes[:2]}
OFF = snapshot(dead=["n3"], reporters=("n1", "n2"))
LOST = {"nodes name=n3 ready": "Unknown"}


def obstacle(goal, known):
    return goal.obstacle(known, overview(known))


def spared(*changes, connections=0):
    return cluster(LABELLED, status("n3", maintenance=True, relay__connections=connections), *changes)


@recorded
@pytest.mark.parametrize(
    "changes", [LABELLED, LABELLED | CORDONED, CORDONED | HEEDED], ids=["label", "both", "cordon"]
)
def test_a_node_that_is_off_in_maintenance_is_no_fault_but_is_waited_for(changes):
    known = edited(OFF, changes)
    assert told(known) == [("note", "Maintenance", "n3")]
    assert overview(known).summary.startswith("All is well so far")
    assert obstacle(goals.healthy(), known)


@recorded
def test_a_deleted_node_is_no_fault_and_is_not_waited_for():
    known = edited(OFF, DELETED)
    assert told(known) == [("note", "Maintenance", "n3")]
    assert not obstacle(goals.healthy(), known)


@recorded
@pytest.mark.parametrize(
    "changes",
    [
        CORDONED,
        {"nodes name=n2 maintenance": True},
        {"nodes": ()},
        DELETED | {"unread": {"nodes": "timeout"}},
    ],
    ids=["cordon", "another label", "no list", "old list"],
)
def test_without_evidence_of_a_plan_a_death_is_a_warning(changes):
    assert ("warning", "NodeDown", "n3") in told(edited(OFF, changes))


def test_a_death_beside_a_maintenance_is_a_warning():
    known = edited(snapshot(5, dead=["n2", "n3"]), LABELLED)
    assert told(known) == [("warning", "NodeDown", "n2"), ("note", "Maintenance", "n3")]


@recorded
def test_a_node_that_boots_in_maintenance_is_no_fault_but_is_waited_for():
    booting = unready("n3", Unready.FIRST_LIST) | status("n3", api=ApiStatus(False, "refused", "noAnswer"))
    assert told(cluster(booting)) == [("warning", "StartedWithoutApi", "n3")]
    assert told(cluster(booting, LABELLED)) == [("note", "StartedWithoutApi", "n3")]
    assert obstacle(goals.healthy(), cluster(booting, LABELLED))


def test_a_node_in_maintenance_keeps_its_warnings_while_it_announces_an_address():
    cut_off = status("n3", api=ApiStatus(False, "refused", "noAnswer"))
    assert overview(spared(cut_off)).verdict == "well"
    assert overview(spared(cut_off, owned(A, "n3", (WEB,)))).verdict == "atRisk"


def test_a_cordon_stays_a_maintenance_while_another_speaker_has_no_pod():
    known = edited(OFF, CORDONED, HEEDED, {"speakers node=n1 pod": None})
    assert known.in_maintenance() == {"n3"}


def test_a_refused_change_puts_clients_at_no_risk_but_hides_no_death():
    refused = status("n1,n2", config=ConfigStatus(True, True, "overlap", ("default",)))
    assert overview(cluster(refused)).summary.startswith("Clients are served, but a change")
    assert overview(edited(OFF, refused)).summary.startswith("Clients are at risk")


def test_a_refused_change_that_keeps_a_speaker_from_working_puts_clients_at_risk():
    refused = status("n1,n2,n3", config=ConfigStatus(True, True, "overlap", ("default",)))
    restarted = status("n3", config__loaded=False) | unready("n3", Unready.NO_CONFIG)
    assert overview(cluster(refused, restarted)).summary.startswith("Clients are at risk")


def test_speakers_that_all_start_are_not_called_a_risk_but_are_waited_for():
    installed = overview(cluster(starting("n1,n2,n3")))
    assert (installed.summary.partition(":")[0], installed.verdict) == ("No speaker is ready yet", "atRisk")
    assert overview(edited(OFF, starting("n1,n2"))).summary.startswith("Clients are at risk")


BACKUP = routed(A, ("n1", "n2", "n3")) | status("n1,n2,n3", routed_versions=(4,))
DRAINING = {
    "drained": (spared(), ""),
    "connections": (spared(connections=13), "still carries 13 open connections"),
    "not counted": (spared(connections=None), "has not counted"),
    "no relay": (spared(status("n3", relay__state="off"), connections=None), ""),
    "address": (spared(owned(A, "n3", (WEB,))), f"still announces {A}"),
    "route": (spared(BACKUP), f"still announces {A}"),
    "backup route": (spared(BACKUP, status("n3", cordoned=True)), ""),
    "no label": (cluster(), "is not in maintenance"),
    "label not seen": (cluster(LABELLED), "has not begun"),
    "only the speaker may be dead": (edited(OFF, LABELLED), "does not answer"),
    "off": (edited(OFF, LABELLED, LOST), ""),
    "no API server": (cluster({"failure": "refused"}), "ClusterUnreachable"),
}


@recorded
@pytest.mark.parametrize("case", DRAINING)
def test_a_node_is_drained_without_addresses_and_connections(case):
    known, words = DRAINING[case]
    told(known)
    left = obstacle(goals.drained("n3"), known)
    assert (words in left, bool(left)) == (True, bool(words))


def test_connections_are_in_the_table_and_do_not_hold_up_a_plain_wait():
    known = spared(connections=13)
    assert [row.connections for row in overview(known).speakers] == [None, None, 13]
    assert not obstacle(goals.healthy(), known)


def test_a_misspelt_node_ends_the_wait():
    with pytest.raises(goals.UnreachableGoalError, match='no Node "n33"'):
        obstacle(goals.drained("n33"), cluster())


def rotating(nodes, age_s):
    new = SecretStatus("beef", ago(age_s), ago(age_s - 600))
    return cluster(status("n1,n2,n3", ring__secret=SecretStatus("0123")), status(nodes, ring__secret=new))


@recorded
@pytest.mark.parametrize(
    ("nodes", "age_s", "expected", "settled"),
    [
        ("n1,n2", 20, ("note", "SecretRotation", "n3"), False),
        ("n1,n2", 200, ("warning", "SecretRotation", "n3"), True),
        ("n1,n2,n3", 200, ("note", "SecretRotation"), True),
    ],
)
def test_a_rotation_shows_who_lacks_the_new_secret(nodes, age_s, expected, settled):
    known = rotating(nodes, age_s)
    assert (told(known), overview(known).settled) == ([expected], settled)
    assert bool(obstacle(goals.rotated("beef"), known)) == ("n3" in expected)


@recorded
def test_the_pods_that_keep_the_prefix_keys_alive_are_named():
    known = cluster(status("n1,n2", ring__secret=SecretStatus("0123", prefix_keys_for=("speaker-x7k2p",))))
    assert [(each.id, each.object) for each in findings(known)] == [("PrefixKeysInUse", "Pod speaker-x7k2p")]
    assert overview(known).settled
    assert not findings(cluster(status("n1", ring__secret=SecretStatus("0123", prefix_keys_until=ago(-60)))))


def test_a_rotation_is_waited_for_before_any_speaker_knows_of_it():
    known = cluster(status("n1,n2,n3", ring__secret=SecretStatus("0123")))
    assert told(known) == []
    assert "n1, n2, n3 has not read" in obstacle(goals.rotated("beef"), known)
    assert not obstacle(goals.rotated("0123"), known)


def test_a_rotation_waits_for_a_silent_speaker_unless_it_is_off_on_purpose():
    known = edited(OFF, status("n1,n2", ring__secret=SecretStatus("beef")))
    assert "n3 does not answer" in obstacle(goals.rotated("beef"), known)
    assert not obstacle(goals.rotated("beef"), edited(known, LABELLED))


def test_a_speaker_that_reports_no_secret_ends_the_wait():
    with pytest.raises(goals.UnreachableGoalError, match="has no secret"):
        obstacle(goals.rotated("beef"), cluster())
