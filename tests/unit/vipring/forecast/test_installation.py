"""Which failover features the forecast finds in the speakers' Pods and statuses."""

import pytest
from msgspec.structs import replace

from speaker.relaystatus import RelayNeighbourStatus, RelayPartStatus, RelayStatus
from tests.clusters import Cluster
from vipring.forecast.installation import planned, running
from vipring.health.snapshot import Speaker
from vipring.health.topology import Topology

NODES = {"n1", "n2", "n3", "n4"}
RESETTING = RelayStatus("auto", "active", resets=RelayPartStatus(on=True))


def found(*, pod=(), status=(), **cluster):
    """Four nodes whose relays reset connections. `pod` and `status` change the speaker on n1."""
    snapshot = Cluster(4, 1, **cluster).snapshot()
    first, *others = (
        replace(each, status=each.status and replace(each.status, relay=RESETTING))
        for each in snapshot.speakers
    )
    first = replace(first, pod=replace(first.pod, **dict(pod)), status=replace(first.status, **dict(status)))
    return running(replace(snapshot, speakers=(first, *others)), Topology())


def test_only_a_ready_speaker_on_a_living_node_counts():
    have = found(pod={"ready": False}, dead=("n4",))
    assert (have.nodes, have.speakers) == ({"n1", "n2", "n3"}, {"n2", "n3"})


def test_a_speaker_without_a_pod_adds_no_node():
    snapshot = Cluster(4, 1).snapshot()
    snapshot = replace(snapshot, speakers=(*snapshot.speakers, Speaker(node="n5")))
    assert running(snapshot, Topology()).speakers == NODES


def test_one_speaker_of_metallb_makes_the_installation_metallb():
    assert (found().kind, found(pod={"metallb": True}).kind) == ("vipring", "metallb")


def test_a_relay_that_is_still_starting_avoids_no_pod():
    assert found(status={"relay": RelayStatus("auto", "starting")}).avoiding == NODES - {"n1"}


def test_only_nodes_without_a_speaker_count_as_watched():
    neighbours = tuple(
        RelayNeighbourStatus(node, "198.18.0.99", "alive", watched=watched)
        for node, watched in (("n2", True), ("worker", True), ("storage", False))
    )
    assert found(status={"relay": replace(RESETTING, neighbours=neighbours)}).watched == {"worker"}


@pytest.mark.parametrize(
    ("relay", "resets"),
    [
        (RESETTING, True),
        (None, False),
        (replace(RESETTING, resets=None), False),
        (replace(RESETTING, resets=RelayPartStatus(on=False)), False),
    ],
)
def test_the_resets_must_work_on_every_node(relay, resets):
    assert found(status={"relay": relay}).resets is resets


def test_the_detection_is_unknown_if_any_speaker_lacks_the_ring_or_its_timers():
    cluster = Cluster(4, 1)
    assert found().detection == "2s"
    assert found(status={"ring": replace(cluster.status("n1").ring, enabled=False)}).detection == "unknown"
    assert running(cluster.snapshot(), Topology(ring=False)).detection == "unknown"


@pytest.mark.parametrize(("nodes", "detection"), [(10, "10s"), (11, "30s")])
def test_without_heartbeats_a_ring_of_over_ten_detects_later(nodes, detection):
    assert running(Cluster(nodes, 1).snapshot(), Topology(silence_s=None)).detection == detection


def test_a_reporter_cannot_report_its_own_node_and_a_dead_one_does_not_count():
    assert found(reporters=("n2", "n4"), dead=("n4",)).reported == {"n1", "n3"}


def test_a_silent_reporter_on_a_living_node_leaves_the_reports_unknown():
    snapshot = Cluster(4, 1, reporters=("n2",)).snapshot()
    silent = replace(snapshot.reporters[0], status=None, silence="nothing within 1.5 s")
    assert running(replace(snapshot, reporters=(silent,)), Topology()).reported is None


@pytest.mark.parametrize(
    ("minor", "has_reporter", "reported"), [(None, False, None), (29, False, set()), (30, True, NODES)]
)
def test_the_reporter_is_planned_from_kubernetes_1_30_on(minor, has_reporter, reported):
    have = planned(found(), Topology(kubernetes_minor=minor))
    assert (have.has_reporter, have.reported) == (has_reporter, reported)
