"""What the account of manifests/reporter.yaml may write, on a real API server.

No controller runs, so the objects stay as made.
"""

import itertools
import json
import random

import anyio
import msgspec
import pytest

from chaos.lab.kubernetes.plane import ControlPlane
from cluster.api.client import ApiClient
from cluster.api.events import EventRecorder
from reporter import news, wire, writes
from reporter.addresses import MAX_BYTES
from reporter.core import Reported, Unmarked
from reporter.marks import DEAD, LABEL, MANAGED_BY, POLICY_PREFIX, RETURNED
from reporter.objects import MAX_GATES, ConfigMap, Pod, Slice
from reporter.policy import policy_fault, publication_fault
from reporter.reports import NodeReport
from tests.contract.client import APPLY, DEADLINE_S, JSON_PATCH, MERGE, STRATEGIC, Api, eventually
from tests.contract.server import Endpoint
from tests.kube.conftest import MANIFESTS, NAMESPACE

PODS = "/api/v1/namespaces/default/pods"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
EVENTS = "/api/v1/namespaces/default/events"
MAP = writes.config_map_path(NAMESPACE)
NAMES = (f"thing-{number}" for number in itertools.count())
THEN = "2020-01-01T00:00:00Z"
NOW = "2020-01-02T00:00:00Z"
OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "1", "controller": True}
BOOT = "0a3f6c1e-5b7d-4e29-8c41-9d2b7f60e5a8"
(MARK,) = writes.mark(Pod(), boot=BOOT, node_since=THEN, wall=NOW).body["status"]["conditions"]
(REMOVAL,) = writes.unmark(Pod()).body["status"]["conditions"]
CLAIM = {"persistentVolumeClaim": {"claimName": "data"}}
SIZE = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
EPHEMERAL = {"ephemeral": {"volumeClaimTemplate": {"spec": SIZE}}}
HOST_PATH = {"hostPath": {"path": "/data"}}


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("plane"), controllers=()) as found:
        yield found


class Account:
    """Makes objects as an administrator, and writes as the reporter.

    A write returns `allowed`, `conflict`, `RBAC` or the policy's message. `mark`, `unmark` and `set_ready` are the
    product's.
    """

    def __init__(self, admin, own):
        self.admin = admin
        self.own = own

    def write(self, method, path, body=None, media="application/json", **params):
        answer = self.own.call(method, path, body, media=media, expect=(200, 201, 403, 409, 422), **params)
        if answer.get("status") != "Failure":
            return "allowed"
        if answer["code"] != 422:
            return {403: "RBAC", 409: "conflict"}[answer["code"]]
        # A policy answers 422. Any other text would be an invalid request of this test, or an error in an expression.
        _, prefix, message = answer["message"].partition(f"denied request: {POLICY_PREFIX} ")
        assert prefix, answer["message"]
        return message

    def create_pod(self, *conditions, labels=None, owner=OWNER, **spec):
        """A running Pod. The conditions change those of a ready one."""
        labels = {"app": "web", **(labels or {})}
        metadata = {"name": next(NAMES), "labels": labels, "ownerReferences": [owner] if owner else []}
        spec = {"nodeName": "n1", "containers": [container()], **spec}
        self.admin.post(PODS, {"metadata": metadata, "spec": spec})
        kinds = ("Initialized", "Ready", "ContainersReady", "PodScheduled")
        known = {kind: {"type": kind, "status": "True", "lastTransitionTime": THEN} for kind in kinds}
        running = {"image": "web", "imageID": "", "ready": True, "restartCount": 0, "state": {"running": {}}}
        status = {
            "phase": "Running",
            "podIP": "198.19.0.1",
            "podIPs": [{"ip": "198.19.0.1"}],
            "conditions": list((known | {each["type"]: each for each in conditions}).values()),
            "containerStatuses": [{"name": each["name"], **running} for each in spec["containers"]],
        }
        return self.admin.patch(f"{PODS}/{metadata['name']}/status", {"status": status})

    def patch_status(self, pod, body, media=STRATEGIC):
        return self.write("PATCH", f"{PODS}/{pod['metadata']['name']}/status", body, media)

    def send(self, write):
        return self.write("PATCH", write.path, write.body, write.content_type)

    def mark(self, pod):
        """Also asserts that the policy allows just the Pods that the reporter would choose."""
        read = Pod.of(msgspec.convert(pod, wire.Pod))
        answer = self.send(writes.mark(read, boot=BOOT, node_since=THEN, wall=NOW))
        assert (answer in ("allowed", "conflict")) == (read.exempt is None), answer
        return answer

    def unmark(self, pod):
        return self.send(writes.unmark(Pod.of(msgspec.convert(pod, wire.Pod))))

    def create_slice(self, size=3, *, labels=None, name=None):
        labels = dict([MANAGED_BY.split("=")]) if labels is None else labels
        endpoints = [
            {
                "addresses": [f"198.19.{number // 250}.{number % 250 + 1}"],
                "conditions": {"ready": True, "serving": True, "terminating": False},
                "hostname": f"web-{number}",
                "nodeName": "n1",
                "zone": "a",
                "hints": {"forZones": [{"name": "a"}]},
                "targetRef": {
                    "kind": "Pod",
                    "namespace": "default",
                    "name": f"web-{number}",
                    "uid": str(number),
                },
            }
            for number in range(size)
        ]
        metadata = {
            "name": name or next(NAMES),
            "labels": {"kubernetes.io/service-name": "web", **labels},
            "ownerReferences": [OWNER | {"apiVersion": "v1", "kind": "Service"}],
        }
        body = {"metadata": metadata, "addressType": "IPv4", "ports": [{"port": 80}], "endpoints": endpoints}
        return self.admin.post(SLICES, body)

    def edit(self, tree, *operations):
        return self.write("PATCH", f"{SLICES}/{tree['metadata']['name']}", operations, JSON_PATCH)

    def set_ready(self, tree, indexes, ready):
        uids = {str(index) for index in indexes}
        return self.send(
            writes.set_endpoints(Slice.of(msgspec.convert(tree, wire.Slice)), "n1", uids, ready=ready)
        )


def container(name="web", *mounts, **more):
    mounted = [{"name": volume, "mountPath": f"/{volume}", **more} for volume in mounts]
    return {"name": name, "image": "web", "volumeMounts": mounted}


def conditions(*items, metadata=None, **status):
    return {"metadata": metadata or {}, "status": {"conditions": items, **status}}


def add(path, value):
    return {"op": "add", "path": path, "value": value}


def remove(path):
    return {"op": "remove", "path": path}


def client_of(kubeconfig):
    return ApiClient.from_kubeconfig(str(kubeconfig), None)


def event(**changes):
    return {
        "metadata": {"name": next(NAMES)},
        "involvedObject": {"kind": "Node", "name": "n1"},
        "type": "Warning",
        "reason": DEAD,
        "source": {"component": "vipring-reporter"},
        **changes,
    }


@pytest.fixture(scope="module")
def account(plane, api, kubectl):
    kubectl("apply", *(f"--filename={MANIFESTS / name}.yaml" for name in ("namespace", "reporter")))
    own = Api(Endpoint(plane.url, plane.mint_token(NAMESPACE, "reporter"), plane.ca_pem, plane.kubeconfig))
    with own.http:
        found = Account(api, own)
        pod = found.create_pod()
        foreign = found.create_slice(labels={})

        def try_forbidden_writes():
            answers = (
                found.patch_status(pod, {}),
                found.edit(foreign),
                found.write("POST", EVENTS, event(reason="X")),
                found.write("PATCH", MAP, writes.forbidden("x"), MERGE, dryRun="All"),
            )
            return not {"allowed", "RBAC"} & set(answers)

        eventually("the policies refuse", try_forbidden_writes)
        yield found


def test_a_pod_is_marked_unmarked_and_marked_again(account, api):
    pod = account.create_pod()
    path = f"{PODS}/{pod['metadata']['name']}"
    for write, wanted in [(account.mark, MARK), (account.unmark, REMOVAL), (account.mark, MARK)]:
        assert write(pod) == "allowed"
        pod = api.get(path)
        (ready,) = (each for each in pod["status"]["conditions"] if each["type"] == "Ready")
        assert (ready["status"], ready["reason"]) == (wanted["status"], wanted["reason"])


def test_the_second_replicas_write_is_a_conflict_and_no_refusal(account):
    pod = account.create_pod()
    marked = account.create_pod(MARK)
    tree = account.create_slice()
    for wanted in ("allowed", "conflict"):
        assert account.mark(pod) == wanted
        assert account.unmark(marked) == wanted
        assert account.set_ready(tree, [0], False) == wanted


FORBIDDEN = {
    "a new label": ("metadata", {"metadata": {"labels": {"x": "y"}}}),
    "a changed label": ("metadata", {"metadata": {"labels": {"app": "other"}}}),
    "no labels": ("metadata", {"metadata": {"labels": None}}),
    "the opt-in": ("metadata", {"metadata": {"labels": {LABEL: "true"}}}),
    "an annotation": ("metadata", {"metadata": {"annotations": {"x": "y"}}}),
    "a finalizer": ("metadata", {"metadata": {"finalizers": ["example.com/x"]}}),
    "the address": (
        "status",
        {"podIP": "198.19.0.2", "podIPs": [{"ip": "198.19.0.2"}, {"$patch": "replace"}]},
    ),
    "the phase": ("status", {"phase": "Failed"}),
    "a new field": ("status", {"message": "x"}),
    "a field less": ("status", {"containerStatuses": None}),
}


@pytest.mark.parametrize("what", FORBIDDEN)
@pytest.mark.parametrize(("before", "write"), [((), MARK), ((MARK,), REMOVAL)], ids=["mark", "removal"])
def test_nothing_else_of_a_pod_changes_with_an_allowed_write(account, what, before, write):
    part, change = FORBIDDEN[what]
    assert f"a Pod's {part}" in account.patch_status(account.create_pod(*before), conditions(write, **change))


NOT_READY = {"type": "Ready", "status": "False", "reason": "ContainersNotReady"}
UNREADY_CONTAINERS = {"type": "ContainersReady", "status": "False"}
TRANSITIONS = {
    "another condition": ([], [MARK, UNREADY_CONTAINERS], "only the condition Ready"),
    "a new condition": (
        [],
        [MARK, {"type": "DisruptionTarget", "status": "True"}],
        "only the condition Ready",
    ),
    "a condition less": ([], [MARK, {"type": "Initialized", "$patch": "delete"}], "only the condition Ready"),
    "Ready deleted": ([], [{"type": "Ready", "$patch": "delete"}], "of the condition Ready"),
    "the time of the probe": ([], [MARK | {"lastProbeTime": NOW}], "of the condition Ready"),
    "another reason": ([], [MARK | {"reason": "Other"}], "Ready may only go"),
    "no reason": ([], [MARK | {"reason": None}], "Ready may only go"),
    "Unknown": ([], [MARK | {"status": "Unknown"}], "Ready may only go"),
    "a long message": ([], [MARK | {"message": "x" * 1025}], "Ready may only go"),
    "a mark on an unready Pod": ([NOT_READY], [MARK], "Ready may only go"),
    "a changed mark": ([MARK], [MARK | {"message": "other"}], "Ready may only go"),
    "a removal from a ready Pod": ([], [REMOVAL], "Ready may only go"),
    "a removal of the kubelet's verdict": ([NOT_READY], [REMOVAL], "Ready may only go"),
    "a removal without a reason": ([MARK], [REMOVAL | {"reason": None}], "Ready may only go"),
    "a removal with a message": ([MARK], [REMOVAL | {"message": "x"}], "Ready may only go"),
    "a removal with unready containers": ([MARK, UNREADY_CONTAINERS], [REMOVAL], "ContainersReady"),
}


@pytest.mark.parametrize("what", TRANSITIONS)
def test_other_changes_of_conditions_are_refused(account, what):
    before, written, message = TRANSITIONS[what]
    assert message in account.patch_status(account.create_pod(*before), conditions(*written))


@pytest.mark.parametrize(("status", "answer"), [("True", "allowed"), ("False", "gates"), (None, "gates")])
def test_a_mark_is_removed_only_while_the_readiness_gates_are_true(account, status, answer):
    names = [f"example.com/gate-{number}" for number in range(MAX_GATES)]
    found = [{"type": name, "status": "True"} for name in names[:-1]]
    found += [{"type": names[-1], "status": status}] if status else []
    pod = account.create_pod(MARK, *found, readinessGates=[{"conditionType": name} for name in names])
    assert answer in account.unmark(pod)


def test_other_kinds_of_patch_are_confined_too(account):
    pod = account.create_pod()
    assert "of the condition Ready" in account.patch_status(
        pod, [add("/status/conditions/-", MARK)], JSON_PATCH
    )
    assert "only the condition Ready" in account.patch_status(pod, conditions(MARK), MERGE)
    assert "only the condition Ready" in account.patch_status(pod, {"status": {"conditions": None}}, MERGE)
    applied = {"apiVersion": "v1", "kind": "Pod", "status": {"phase": "Failed"}}
    path = f"{PODS}/{pod['metadata']['name']}/status"
    assert "a Pod's status" in account.write("PATCH", path, applied, APPLY, fieldManager="x", force="true")


def with_volume(source, **mount):
    return {"volumes": [{"name": "data", **source}], "containers": [container("web", "data", **mount)]}


SPARED = {
    "no owner": ({"owner": None}, "without a ReplicaSet"),
    "DaemonSet": ({"owner": OWNER | {"kind": "DaemonSet"}}, "without a ReplicaSet"),
    "StatefulSet": ({"owner": OWNER | {"kind": "StatefulSet"}}, "without a ReplicaSet"),
    "foreign ReplicaSet": ({"owner": OWNER | {"apiVersion": "example.com/v1"}}, "without a ReplicaSet"),
    "no controller": ({"owner": OWNER | {"controller": None}}, "without a ReplicaSet"),
    "claim": (with_volume(CLAIM), "volume claim"),
    "read-only claim": (with_volume(CLAIM, readOnly=True), "volume claim"),
    "generic ephemeral volume": (with_volume(EPHEMERAL), "volume claim"),
    "host path": (with_volume(HOST_PATH), "writable host path"),
    "host path of an init container": (
        with_volume(HOST_PATH, readOnly=True) | {"initContainers": [container("init", "data")]},
        "writable host path",
    ),
}
MARKED = {
    "no volume": {},
    "emptyDir": with_volume({"emptyDir": {}}),
    "ConfigMap": with_volume({"configMap": {"name": "web"}}),
    "read-only host path": with_volume(HOST_PATH, readOnly=True),
    "unmounted host path": with_volume(HOST_PATH) | {"containers": [container()]},
}


@pytest.mark.parametrize("what", SPARED)
def test_some_pods_are_marked_only_with_the_label(account, what):
    pod, message = SPARED[what]
    assert message in account.mark(account.create_pod(**pod))
    assert message in account.mark(account.create_pod(labels={LABEL: "yes"}, **pod))
    assert account.mark(account.create_pod(labels={LABEL: "true"}, **pod)) == "allowed"
    assert account.unmark(account.create_pod(MARK, **pod)) == "allowed"


@pytest.mark.parametrize("what", MARKED)
def test_the_others_are_marked_unless_they_opt_out(account, what):
    pod = MARKED[what]
    assert account.mark(account.create_pod(**pod)) == "allowed"
    assert f"{LABEL}=false" in account.mark(account.create_pod(labels={LABEL: "false"}, **pod))
    assert account.unmark(account.create_pod(MARK, labels={LABEL: "false"}, **pod)) == "allowed"


def test_a_large_pod_is_within_the_cost_limit(account, api):
    paths, scratch = ([f"{kind}-{number}" for number in range(50)] for kind in ("path", "scratch"))
    volumes = [{"name": name, **HOST_PATH} for name in paths] + [
        {"name": name, "emptyDir": {}} for name in scratch
    ]
    mounts = container("", *paths, readOnly=True)["volumeMounts"] + container("", *scratch)["volumeMounts"]
    containers = [container(f"web-{number}") | {"volumeMounts": mounts} for number in range(25)]
    pod = account.create_pod(volumes=volumes, containers=containers[:20], initContainers=containers[20:])
    assert account.mark(pod) == "allowed"
    assert account.unmark(api.get(f"{PODS}/{pod['metadata']['name']}")) == "allowed"


@pytest.mark.parametrize("size", [1, 100, 1000])
def test_all_endpoints_of_a_slice_may_change_at_once(account, api, size):
    tree = account.create_slice(size)
    for ready in (False, True):
        assert account.set_ready(tree, range(size), ready) == "allowed"
        tree = api.get(f"{SLICES}/{tree['metadata']['name']}")
        wanted = {"ready": ready, "serving": ready, "terminating": False}
        assert [each["conditions"] for each in tree["endpoints"]] == [wanted] * size


@pytest.mark.parametrize(("size", "index"), [(10, 9), (11, 10), (101, 100), (1000, 567), (1000, 999)])
def test_every_endpoint_is_compared(account, size, index):
    assert "of an endpoint" in account.edit(
        account.create_slice(size), add(f"/endpoints/{index}/nodeName", "n2")
    )


EDITS = {
    "terminating": (add("/endpoints/0/conditions/terminating", True), "of an endpoint"),
    "no terminating": (remove("/endpoints/0/conditions/terminating"), "of an endpoint"),
    "an address": (add("/endpoints/0/addresses", ["198.19.9.9"]), "of an endpoint"),
    "hints": (add("/endpoints/0/hints/forZones/0/name", "b"), "of an endpoint"),
    "no targetRef": (remove("/endpoints/0/targetRef"), "of an endpoint"),
    "a new endpoint": (add("/endpoints/-", {"addresses": ["198.19.9.9"]}), "of an endpoint"),
    "an endpoint less": (remove("/endpoints/2"), "of an endpoint"),
    "no endpoints": (remove("/endpoints"), "of an endpoint"),
    "the order": ({"op": "move", "from": "/endpoints/0", "path": "/endpoints/2"}, "of an endpoint"),
    "a port": (add("/ports/0/port", 1), "only the endpoints"),
    "no ports": (remove("/ports"), "only the endpoints"),
    "its Service": (add("/metadata/labels/kubernetes.io~1service-name", "other"), "only the endpoints"),
    "an annotation": (add("/metadata/annotations", {"x": "y"}), "only the endpoints"),
    "a finalizer": (add("/metadata/finalizers", ["example.com/x"]), "only the endpoints"),
    "no owner": (remove("/metadata/ownerReferences"), "only the endpoints"),
}


@pytest.mark.parametrize("what", EDITS)
def test_nothing_else_of_a_slice_changes(account, what):
    operation, message = EDITS[what]
    assert message in account.edit(
        account.create_slice(), add("/endpoints/1/conditions/ready", False), operation
    )


def test_an_empty_slice_gets_no_endpoint(account):
    assert "of an endpoint" in account.edit(
        account.create_slice(0), add("/endpoints", [{"addresses": ["198.19.9.9"]}])
    )


@pytest.mark.parametrize("manager", [None, "endpointslicemirroring-controller.k8s.io"])
def test_the_slices_of_others_do_not_change(account, manager):
    key, ours = MANAGED_BY.split("=")
    tree = account.create_slice(labels={key: manager} if manager else {})
    assert "own controller" in account.set_ready(tree, [0], False)
    assert "own controller" in account.edit(tree, add(f"/metadata/labels/{key.replace('/', '~1')}", ours))


@pytest.mark.anyio
async def test_the_reporters_events_are_created_and_counted(plane, account, api):
    told = (Reported(NodeReport("n7", 0.0, BOOT, {}), 1, 1), Unmarked("n7", 1))
    async with (
        client_of(plane.write_kubeconfig(NAMESPACE, "reporter")) as client,
        anyio.create_task_group() as tasks,
    ):
        events = EventRecorder(client, component="vipring-reporter", host="n1", rng=random.Random(0))
        tasks.start_soon(events.run)
        for each in told * 2:
            news.log_and_post(each, events)
            await events.flush(DEADLINE_S)
        tasks.cancel_scope.cancel()
    found = api.get(EVENTS, fieldSelector="involvedObject.name=n7")["items"]
    assert {each["reason"]: each["count"] for each in found} == {DEAD: 2, RETURNED: 2}
    path = f"{EVENTS}/{found[0]['metadata']['name']}"
    assert "an Event must" in account.write("PATCH", path, {"reason": "Other"}, MERGE)


@pytest.mark.parametrize(
    "change",
    [
        {"reason": "NodeNotReady"},
        {"reason": None},
        {"type": "Normal"},
        {"source": {"component": "kubelet"}},
        {"source": None},
        {"involvedObject": {"kind": "Pod", "namespace": "default", "name": "web"}},
    ],
    ids=json.dumps,
)
def test_other_events_are_neither_created_nor_taken_over(account, api, change):
    foreign = event(**change)
    assert "an Event must" in account.write("POST", EVENTS, foreign)
    api.post(EVENTS, foreign)
    ours = event(metadata={})
    assert "an Event must" in account.write("PATCH", f"{EVENTS}/{foreign['metadata']['name']}", ours, MERGE)


def test_events_stay_in_the_namespace_default(account):
    body = event(involvedObject={"kind": "Node", "name": "n1", "namespace": "kube-system"})
    assert "an Event must" in account.write("POST", EVENTS.replace("default", "kube-system"), body)


@pytest.mark.anyio
async def test_the_dry_runs_are_refused_with_the_prefix_and_only_for_this_account(plane, account, api):
    own = api.get(f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/reporter")["spec"]["template"]
    own["metadata"]["name"] = "reporter-a"
    api.post(f"/api/v1/namespaces/{NAMESPACE}/pods", own)
    # As on k0s, the slice of the API servers has a generated name.
    account.create_slice(labels={"kubernetes.io/service-name": "kubernetes"}, name="kubernetes-x7k2p")
    async with client_of(plane.write_kubeconfig(NAMESPACE, "reporter")) as client:
        assert await policy_fault(client, NAMESPACE, "reporter-a") == ""
        assert await publication_fault(client, NAMESPACE) == ""
        assert "not by the admission policy: 403" in await publication_fault(client, "default")
    async with client_of(plane.kubeconfig) as client:
        assert "was allowed" in await policy_fault(client, NAMESPACE, "reporter-a")
        assert "was allowed" in await publication_fault(client, NAMESPACE)


def publication(api, data):
    return writes.publish(ConfigMap.of(msgspec.convert(api.get(MAP), wire.ConfigMap)), data)


def test_the_data_of_the_configmap_are_added_changed_and_removed_by_one_replica(account, api):
    largest = {f"n{number}": '"' * (MAX_BYTES // 200) for number in range(200)}
    for data in ({"n1": "a", "n2": "b"}, {"n2": "c"}, largest, {}):
        write = publication(api, data)
        assert account.send(write) == "allowed"
        assert account.send(write) == "conflict"
        assert api.get(MAP).get("data", {}) == data


@pytest.mark.parametrize(
    "change",
    [
        {"immutable": True},
        {"binaryData": {"x": "eA=="}},
        {"metadata": {"labels": None}},
        {"metadata": {"annotations": {"x": "y"}}},
        {"metadata": {"finalizers": ["example.com/x"]}},
        {"metadata": {"ownerReferences": [OWNER]}},
    ],
    ids=json.dumps,
)
def test_nothing_else_of_the_configmap_changes(account, change):
    assert "only the data" in account.write("PATCH", MAP, {"data": {"n1": "a"}, **change}, MERGE)


def test_the_account_reaches_no_other_configmap_and_cannot_create_its_own(account, api, kubectl):
    maps, _, name = MAP.rpartition("/")
    api.post(maps, {"metadata": {"name": "config"}})
    assert account.write("GET", maps, fieldSelector=f"metadata.name={name}") == "allowed"
    answers = {
        account.write("GET", maps),
        account.write("PATCH", f"{maps}/config", {"data": {"a": "b"}}, MERGE),
        account.write("DELETE", MAP),
    }
    api.delete(MAP)
    new = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}
    answers.add(account.write("PATCH", MAP, new, APPLY, fieldManager="x"))
    kubectl("apply", f"--filename={MANIFESTS}/reporter.yaml")
    assert answers == {"RBAC"}


def test_the_account_has_no_other_right(account):
    review = {"spec": {"namespace": NAMESPACE}}
    rules = account.own.post("/apis/authorization.k8s.io/v1/selfsubjectrulesreviews", review)["status"]
    granted = {
        (resource, verb)
        for rule in rules["resourceRules"]
        for resource, verb in itertools.product(rule["resources"], rule["verbs"])
        if not resource.startswith(("selfsubject", "clustertrustbundles"))
    }
    assert granted == {
        *itertools.product(["nodes", "pods", "services", "endpointslices", "configmaps"], ["list", "watch"]),
        *itertools.product(["pods/status", "endpointslices", "events", "configmaps"], ["patch"]),
        *itertools.product(["events", "endpointslices/restricted"], ["create"]),
    }


def test_other_verbs_and_resources_are_refused(account):
    pod = account.create_pod()
    tree = account.create_slice()
    pod_path = f"{PODS}/{pod['metadata']['name']}"
    slice_path = f"{SLICES}/{tree['metadata']['name']}"
    new = {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4"}
    answers = {
        account.write("PATCH", pod_path, {}, MERGE),
        account.write("PUT", f"{pod_path}/status", pod),
        account.write("POST", f"{pod_path}/eviction", {}),
        account.write("DELETE", pod_path),
        account.write("PUT", slice_path, tree),
        account.write("DELETE", slice_path),
        account.write("PATCH", f"{SLICES}/new", new | {"metadata": {"name": "new"}}, APPLY, fieldManager="x"),
        account.write("PATCH", "/api/v1/nodes/n1/status", {}, MERGE),
        account.write("POST", "/apis/events.k8s.io/v1/namespaces/default/events", {}),
    }
    assert answers == {"RBAC"}
