"""A rolling update of the speakers that cannot go on."""

import msgspec
import pytest
from msgspec.structs import replace

from speaker.status import KUBE_PROXY, Unready, WaitStatus
from tests.clusters import snapshot
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import ago, each_of, findings, says, speaker, told
from vipring.health.collecting.objects import daemon_set_facts
from vipring.kube.apitypes import Workload

HEALTHY = snapshot(routed=2)
NO_SESSION = "no BGP session yet: 198.18.0.1:179: connection refused"


def updating(known, **fields):
    return replace(known, daemon_sets=each_of(**{"updated": 1, **fields})(known.daemon_sets))


def new_pod(age_s, **fields):
    return {"ready": False, "created": ago(age_s), "changed": ago(age_s), **fields}


def without_session(known, node, age_s=60):
    return says(
        speaker(known, node, pod=new_pod(age_s)),
        node,
        ready=False,
        since=ago(age_s),
        not_ready=NO_SESSION,
        not_ready_code=Unready.NO_SESSION,
        peers=each_of(state="active", error="connection refused", routes=0),
    )


def stuck(known):
    return [each for each in findings(known) if each.id == "UpdateStuck"]


def test_a_missing_session_stops_the_update_and_keeps_its_own_finding():
    known = updating(without_session(HEALTHY, "n2"))
    assert told(known) == [("warning", "BgpSessionDown", "n2"), ("warning", "UpdateStuck", "n2")]
    (found,) = stuck(known)
    assert ("1 of 3" in found.cause, found.cause.endswith(NO_SESSION)) == (True, True)


@recorded
@pytest.mark.parametrize(
    ("pod", "fields", "words"),
    [
        (new_pod(20, phase="Pending", waiting="ImagePullBackOff"), {"status": None}, "ImagePullBackOff"),
        (new_pod(200), {"status": None, "silence": "connection refused"}, "does not answer"),
        (new_pod(200), {}, "does not see the speaker's Pod as ready"),
        ({"terminating": True, "deleted": ago(60)}, {}, "stuck in Terminating"),
    ],
)
def test_other_reasons(pod, fields, words):
    (found,) = stuck(updating(speaker(HEALTHY, "n2", pod=pod, **fields)))
    assert (found.node, words in found.cause) == ("n2", True)


def test_a_dead_node_counts_once_kubernetes_misses_its_speaker():
    known = updating(snapshot(dead=["n3"]))
    assert stuck(known) == []
    (found,) = stuck(speaker(known, "n3", pod={"ready": False}))
    assert (found.node, "dead in the ring" in found.cause) == ("n3", True)


def test_a_pod_that_is_never_created():
    known = replace(HEALTHY, speakers=HEALTHY.speakers[:2])
    (found,) = stuck(updating(known, scheduled=2))
    assert (found.node, "no Pod" in found.cause) == ("n3", True)
    assert stuck(updating(speaker(known, "n1", pod={"created": ago(5)}), scheduled=2)) == []
    assert stuck(updating(known, scheduled=2, updated=2)) == [], "there is no update"


@pytest.mark.parametrize(
    "known",
    [
        HEALTHY,
        without_session(HEALTHY, "n2", age_s=5),
        speaker(HEALTHY, "n2", pod=new_pod(60, phase="Pending", waiting="ContainerCreating"), status=None),
        speaker(HEALTHY, "n2", pod=new_pod(3)),
        speaker(HEALTHY, "n2", pod={"terminating": True, "deleted": ago(-2)}),
        says(without_session(HEALTHY, "n2"), "n2", wait=WaitStatus(KUBE_PROXY)),
    ],
    ids=["between two Pods", "connecting", "pulling", "before the first probe", "ending", "booted"],
)
def test_an_update_that_goes_on(known):
    assert stuck(updating(known)) == []


@pytest.mark.parametrize("fields", [{"updated": 3}, {"max_unavailable": 0}, {"max_unavailable": 2}])
def test_an_unready_speaker_that_holds_up_no_other(fields):
    assert told(updating(without_session(HEALTHY, "n2"), **fields)) == [("warning", "BgpSessionDown", "n2")]


@recorded
def test_speakers_with_one_reason_share_a_finding():
    known = updating(without_session(without_session(HEALTHY, "n2"), "n3"), updated=2, max_unavailable=2)
    assert [each.nodes for each in stuck(known)] == [("n2", "n3")]


def test_a_speaker_stops_only_its_own_daemon_set():
    known = without_session(HEALTHY, "n2")
    (own,) = known.daemon_sets
    other = replace(own, name="edge")
    assert stuck(replace(known, daemon_sets=(own, replace(other, updated=1)))) == []
    assert len(stuck(replace(known, daemon_sets=(replace(own, updated=1), other)))) == 1


@pytest.mark.parametrize(
    ("strategy", "expected"),
    [
        ({}, 1),
        ({"type": "OnDelete"}, 0),
        ({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 2}}, 2),
        ({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": "25%"}}, 3),
        ({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}}, 1),
    ],
)
def test_the_limit_is_read_from_the_daemon_set(strategy, expected):
    tree = {"spec": {"updateStrategy": strategy}, "status": {"desiredNumberScheduled": 10}}
    assert daemon_set_facts(msgspec.convert(tree, Workload)).max_unavailable == expected
