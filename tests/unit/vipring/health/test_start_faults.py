"""Speakers that Kubernetes cannot create or start, and Services whose selector finds no Pod."""

from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from cluster.errors import ApiError
from cluster.startfaults import StartEvent
from tests.clusters import snapshot
from tests.recorded import recorded
from tests.unit.vipring.health.snapshots import ALL, ago, findings, speaker, unserved
from vipring.health.collecting.failures import start_failures
from vipring.health.collecting.objects import pod_facts
from vipring.health.collecting.selectors import meant_workloads
from vipring.health.inspection import Inspection
from vipring.kube.apitypes import Workload
from vipring.kube.pods import RunningPod

NO_SECRET = 'MountVolume.SetUp failed for volume "memberlist" : secret "vipring-memberlist" not found'
FORBIDDEN = 'Error creating: pods "speaker-x" is forbidden: violates PodSecurity "baseline:latest": hostPort'


def not_running(**pod):
    known = speaker(snapshot(), *ALL, pod={"ready": False, "phase": "Pending", **pod}, status=None)
    return replace(known, table=None)


@recorded
@pytest.mark.parametrize(
    ("pod", "cause", "remedy"),
    [
        (
            {"waiting": "ContainerCreating", "failed_mount": NO_SECRET, "created": ago(40)},
            'secret "vipring-memberlist" not found',
            "Create it with `kubectl create secret generic -n metallb-system vipring-memberlist --from-literal=",
        ),
        (
            {"waiting": "ContainerCreating", "secret": "lb-memberlist"},
            "ContainerCreating",
            "The usual cause is a missing Secret, which the Pod's Events name. "
            "Create it with `kubectl create secret generic -n metallb-system lb-memberlist ",
        ),
        (
            {"waiting": "ContainerCreating"},
            "ContainerCreating",
            "Start the kubelet of its node, or correct what the last Event",
        ),
        (
            {"waiting": "ImagePullBackOff", "image": "a/b:v1"},
            "ImagePullBackOff",
            "Set the container's image (now a/b:v1)",
        ),
        ({"waiting": "CrashLoopBackOff"}, "CrashLoopBackOff", "If port 7472 or 7946 is in use on node n1"),
        ({"scheduled": False}, "Pending", "Free the requested CPU and memory on node n1"),
    ],
)
def test_a_pod_that_cannot_start_is_the_only_finding(pod, cause, remedy):
    (found,) = findings(not_running(**pod))
    assert (found.id, found.cause) == ("SpeakerAbsent", f"the speaker's Pod does not run: {cause}")
    assert found.remedy.startswith(remedy)


@recorded
@pytest.mark.parametrize(
    ("event", "cause"), [(FORBIDDEN, 'violates PodSecurity "baseline:latest"'), ("", "Pod")]
)
def test_a_daemon_set_without_pods_gets_the_namespaces_label(event, cause):
    known = snapshot()
    (daemon_set,) = known.daemon_sets
    empty = replace(daemon_set, scheduled=0, failed_create=event)
    (found,) = findings(replace(known, speakers=(), table=None, daemon_sets=(empty,)))
    assert (found.id, found.cause.endswith(cause)) == ("SpeakerAbsent", True)
    assert "namespace metallb-system pod-security.kubernetes.io/enforce=privileged" in found.remedy


def creating(seconds):
    status = {
        "containerStatuses": [{"name": "speaker", "state": {"waiting": {"reason": "ContainerCreating"}}}]
    }
    spec = {
        "containers": [{"name": "speaker"}],
        "volumes": [{"configMap": {}}, {"secret": {"secretName": "lb-memberlist"}}],
    }
    return msgspec.convert(
        {"metadata": {"creationTimestamp": ago(seconds)}, "spec": spec, "status": status}, RunningPod
    )


def test_the_name_of_a_speakers_secret_is_taken_from_its_volumes():
    assert pod_facts(creating(40), speaker=True).secret == "lb-memberlist"
    assert pod_facts(creating(40), speaker=False).secret == ""


@pytest.mark.parametrize(("seconds", "expected"), [(5, {}), (40, {"1": NO_SECRET})])
async def test_events_are_read_only_for_a_pod_that_is_slow_to_start(seconds, expected):
    async def listed(path, item, field_selector):
        tree = {"involvedObject": {"uid": "1"}, "reason": "FailedMount", "message": NO_SECRET}
        return [msgspec.convert(tree, StartEvent)], ""

    assert (
        await start_failures(SimpleNamespace(list=listed), "lb", [creating(seconds)], [], ago(0)) == expected
    )


async def test_a_refusal_to_list_the_events_is_not_taken_for_their_absence():
    async def refused(path, item, field_selector):
        raise ApiError(403, "Forbidden", "events is forbidden")

    with pytest.raises(ApiError):
        await start_failures(SimpleNamespace(list=refused), "lb", [creating(40)], [], ago(0))


def deployment(key, replicas=1, **labels):
    namespace, name = key.split("/")
    spec = {"replicas": replicas, "template": {"metadata": {"labels": labels}}}
    return msgspec.convert({"metadata": {"name": name, "namespace": namespace}, "spec": spec}, Workload)


@recorded
@pytest.mark.parametrize(
    ("deployments", "why"),
    [
        (
            [deployment("a/web", app="wbee"), deployment("a/db", app="db")],
            "Deployment a/web have the similar labels app=wbee",
        ),
        ([deployment("a/web", app="web")], "Deployment a/web have the similar labels app=web"),
        ([deployment("a/web", name="wbe")], "Deployment a/web have the similar labels name=wbe"),
        ([deployment("shop/web", app="wbe")], "but a Service selects only Pods of its own namespace"),
        (
            [deployment("a/web", 0, app="wbe"), deployment("a/next", app="wbe2")],
            "Deployment a/web is scaled to zero",
        ),
        ([deployment("a/web", app="wbe")], "no Pod of Deployment a/web has started"),
        ([deployment("a/db", app="db")], "its selector is wrong or missing, or no Pod has started"),
    ],
)
def test_doctor_tells_a_wrong_selector_from_a_scale_to_zero(deployments, why):
    known = unserved(snapshot(), "noReadyEndpoint", "a/b", endpoints=0)
    inspection = Inspection(meant=meant_workloads(known, {"Deployment": deployments}))
    (found,) = (
        finding for finding in findings(replace(known, inspection=inspection)) if finding.id == "NoEndpoints"
    )
    assert (found.severity, found.cause.endswith(why)) == ("note", True)


def test_the_kubelets_message_does_not_give_the_pods_login_away():
    path = "/var/lib/kubelet/pods/{}/volumes: no space left on device"
    event = StartEvent(reason="FailedMount", message=path.format("0b1c2d3e-1111-2222-3333-444455556666"))
    assert event.failure == path.format("UID")
