"""Tables for the smaller decisions of a migration. The longer results are in recorded/parts.txt."""

import msgspec
import pytest
import yaml

from tests.edits import GONE, edited, plus
from tests.recorded import record
from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import READY, Paper
from vipring.kube.objects import CRD, Ref, stored
from vipring.kube.pods import RunningPod
from vipring.migrate import admission, checks, pruning, release, rendered, rollouts, routers
from vipring.migrate.errors import MigrateError
from vipring.migrate.metallb import MetalLB
from vipring.migrate.steps import Move, Observed
from vipring.migrate.workloads import Workload, speaker_in
from vipring.plan.planner import Allocation, PlanResult

OLD = Paper(Installation(15, True, "frr", "lb"))
SPEAKER = OLD.speaker.tree
CONTROLLER = OLD.controller.tree
POD = "spec template spec"
HELM = {"meta.helm.sh/release-name": "metallb"}
ARGO = "argocd.argoproj.io/tracking-id"
SYNC = "argocd.argoproj.io/sync-options"
PRUNE = "kustomize.toolkit.fluxcd.io/prune"


def marked(annotations=(), labels=(), managers=()):
    fields = [{"manager": each, "operation": "Update"} for each in managers]
    return thing(
        "Secret",
        "lb",
        "a",
        {"annotations": dict(annotations), "labels": dict(labels), "managedFields": fields},
    )


@pytest.mark.parametrize(
    ("toleration", "refused"),
    [
        ({"operator": "Exists"}, ""),
        ({"key": "a", "operator": "Exists"}, "c"),
        ({"key": "a", "value": "b"}, "c"),
        ({"key": "a", "value": "x"}, "ac"),
        ({"key": "c", "effect": "NoSchedule"}, "a"),
        ({"operator": "Exists", "effect": "NoExecute"}, "ac"),
    ],
)
def test_a_toleration_needs_the_key_the_value_and_the_effect(toleration, refused):
    taints = [{"key": "a", "value": "b"}, {"key": "node.kubernetes.io/unschedulable"}, {"key": "c"}]
    node = thing("Node", "", "n1", spec={"taints": [each | {"effect": "NoSchedule"} for each in taints]})
    speaker = Workload(edited(SPEAKER, {f"{POD} tolerations": [{"key": "other"}, toleration]}))
    assert [line.split()[2] for line in checks.of_taints(node, speaker)] == list(refused)


def test_what_a_plan_has_against_the_migration():
    lost = {
        key: Allocation([], None, None, [f"198.19.0.{at}"], "no pool")
        for at, key in enumerate(("a/a", "a/b"))
    }
    plan = PlanResult({"a/c": Allocation([], None, None)} | lost, {}, ["an error"])
    record(
        *checks.of_configuration(plan), "refused:", *checks.of_configuration(edited(plan, {"refused": True}))
    )


def test_only_an_interrupted_daemon_set_has_replaced_speakers():
    ours = edited(SPEAKER, {f"{POD} containers 0 args": ["speaker"]})
    pods = [
        edited(each["spec"]["template"], {"spec nodeName": node})
        for node, each in (("n1", ours), ("n2", SPEAKER))
    ]
    by_hand = {"spec updateStrategy type": "OnDelete"}
    other = edited(SPEAKER, by_hand, {"metadata name": "a", f"{POD} containers": []})
    assert checks.replaced_so_far(stored([other, ours]), pods) == {}
    assert checks.replaced_so_far(stored([other, edited(ours, by_hand)]), pods) == {"n1": True}


def test_no_pod_is_deleted_before_kubernetes_has_seen_the_template():
    live = Workload(edited(SPEAKER, {"metadata generation": 2, "status observedGeneration": 1}))
    assert checks.unobserved(live, Observed(live.ref)) == f"Kubernetes has not seen the change of {live.ref}"


def test_the_first_hopeless_pod_that_is_not_ending_is_named():
    statuses = [
        {"state": {"waiting": {"reason": each, "message": "why"}}}
        for each in ("ContainerCreating", "CrashLoopBackOff")
    ]
    pods = [
        {"metadata": {"name": "new"}},
        {
            "metadata": {"name": "ending", "deletionTimestamp": "now"},
            "status": {"containerStatuses": statuses},
        },
        {"metadata": {"name": "broken"}, "status": {"containerStatuses": statuses}},
    ]
    assert checks.hopeless(msgspec.convert(pods, list[RunningPod])) == "Pod broken: CrashLoopBackOff: why"


@pytest.mark.parametrize(
    ("tree", "tools", "of_chart", "outlives"),
    [
        (marked(), [], False, False),
        (marked(labels={"helm.sh/chart": "a"}, annotations={SYNC: "Prune=false"}), ["Argo CD"], True, True),
        (marked(labels={"a": "b", "app.kubernetes.io/instance": "a"}), ["Argo CD"], False, False),
        (marked(HELM | {"a": "b"}, {"app.kubernetes.io/instance": "a"}), [], True, False),
        (marked(HELM | dict([release.KEEP])), [], True, True),
        (
            marked(HELM | dict([release.KEEP]) | {ARGO: "a"}, managers=["a", "helm-controller"]),
            ["Argo CD", "Flux"],
            True,
            False,
        ),
        (marked(dict([release.KEEP]), {"helm.toolkit.fluxcd.io/name": "a"}), ["Flux"], False, False),
    ],
)
def test_who_manages_an_object(tree, tools, of_chart, outlives):
    assert (pruning.managers([marked(), tree]), release.from_chart(tree), release.outlives(tree)) == (
        tools,
        of_chart,
        outlives,
    )


@pytest.mark.parametrize(
    "before",
    [
        {},
        {SYNC: "Prune=true, Replace=true,", PRUNE: "enabled"},
        {pruning.BEFORE: "["},
        {pruning.BEFORE: "[]"},
    ],
)
def test_protection_from_pruning_and_its_end(before):
    tree = pruning.annotated(marked(before), pruning.protection(marked(before), ["Argo CD", "Flux"]))
    record(
        tree["metadata"]["annotations"],
        pruning.annotated(tree, pruning.restoration(tree))["metadata"]["annotations"],
    )


def test_fields_are_handed_over_as_a_union():
    def entry(manager, operation, fields, **more):
        return {"manager": manager, "operation": operation, "fieldsV1": fields, **more}

    entries = [
        entry("helm", "Apply", {"a": {}, "b": {"x": {}}, "c": {}, "d": {"x": {}}}),
        entry("vipring", "Update", {"a": {"y": {}}, "b": {}, "c": {}, "d": {"y": {}}}),
        entry("helm", "Apply", {"e": {}}, subresource="status"),
    ]
    kept, new = release.handed_over(thing("Secret", "lb", "a", {"managedFields": entries}), "helm")
    united = {"a": {".": {}, "y": {}}, "b": {".": {}, "x": {}}, "c": {}, "d": {"x": {}, "y": {}}}
    assert (kept, new["fieldsV1"]) == (entries[2], united)


PEERS = stored(
    thing("BGPPeer", "lb", name, spec=spec)
    for name, spec in (
        ("a", {"peerAddress": "198.18.0.1", "myASN": 1, "peerASN": 2, "password": "fine"}),
        ("b", {"interface": "eth1", "myASN": 1, "dynamicASN": "internal", "passwordSecret": {"name": "s"}}),
    )
)


def test_peers_are_skipped_by_name_address_or_interface():
    assert routers.named(PEERS, ["a", "eth1", "[2001:2:0::1]:179"]) == {"198.18.0.1", "eth1", "2001:2::1"}
    with pytest.raises(MigrateError, match="there is no BGPPeer c; allowed: the name"):
        routers.named(PEERS, ["a", "c"])


def test_a_later_peer_has_its_secret_and_its_local_preference_checked():
    cluster = PEERS | stored(
        [thing("Secret", "lb", "s", data={"password": "IGE="}), thing("BGPAdvertisement", "lb", "a")]
    )
    assert list(routers.password_secrets(cluster)) == [Ref("Secret", "lb", "s")]
    assert [each[:10] for each in routers.conflicts(cluster, MetalLB(SPEAKER, CONTROLLER))] == ["BGPPeer b:"]
    assert routers.sends_default_local_pref(cluster)
    del cluster[Ref("BGPPeer", "lb", "b")]
    assert not routers.sends_default_local_pref(cluster)


@pytest.mark.parametrize(
    ("value", "port", "frr_port"), [("8000", 8000, 8000), ("0", 7472, 0), ("$(PORT)", 7472, 0), ("", 7472, 0)]
)
def test_the_ports_of_a_speaker(value, port, frr_port):
    containers = [
        {"name": "speaker", "args": [f"--port={value}"]},
        {"name": "frr-metrics", "args": [f"--metrics-port={value}"]},
    ]
    speaker = speaker_in({"spec": {"containers": containers}})
    assert (speaker.port, speaker.frr_port) == (port, frr_port)


@pytest.mark.parametrize(("tag", "shows"), [("v0.15.2", True), ("v0.16.0", False), ("main", False)])
def test_metallb_shows_its_sessions_without_a_login_before_0_16(tag, shows):
    speaker = edited(SPEAKER, {f"{POD} containers 0 image": f"metallb/speaker:{tag}"})
    assert MetalLB(speaker, CONTROLLER).shows_sessions == shows


def read(*trees):
    return rendered.read("old.yaml", yaml.safe_dump_all(trees).encode(), "lb")


def test_a_manifest_gets_the_defaults_of_the_api_server():
    speaker = edited(
        SPEAKER,
        {
            "metadata namespace": GONE,
            "spec updateStrategy": None,
            f"{POD} containers 0 command": None,
            "status": {},
        },
    )
    found = read(speaker, CONTROLLER, thing(CRD, "lb", "a"), {"kind": "PodMonitor"}).objects
    assert found == stored(
        [thing(CRD, "", "a"), CONTROLLER, edited(SPEAKER, {f"{POD} containers 0 args": list})]
    )


@pytest.mark.parametrize(
    "changes",
    [{"metadata namespace": "other"}, {f"{POD} containers 0 image": ""}, {"spec selector": {}}, {"spec": 1}],
    ids=str,
)
def test_a_manifest_with_an_unusable_controller_is_refused(changes):
    with pytest.raises(MigrateError) as caught:
        read(SPEAKER, edited(CONTROLLER, changes))
    record(caught.value)


def sized(tree, **resources):
    return edited(tree, {f"{POD} containers * resources": resources})


LEASE = {f"{POD} containers 0 args": plus("--require-lease")}
NODES = [thing("Node", "", f"n{each}", status=READY) for each in (1, 2, 3)]


@pytest.mark.parametrize(
    ("part", "lease", "strategy", "unavailable"),
    [
        ("controller", False, {}, 4),
        ("controller", True, {"type": "Recreate"}, 4),
        ("controller", True, {"rollingUpdate": {"maxSurge": 1}}, 0),
        ("reporter", False, {"rollingUpdate": {"maxSurge": 0}}, 1),
        ("reporter", False, {"rollingUpdate": {"maxUnavailable": "70%"}}, 2),
    ],
)
def test_how_many_pods_end_before_the_first_new_one(part, lease, strategy, unavailable):
    wanted = Workload(
        edited(CONTROLLER, {"spec replicas": 4, "spec strategy": strategy}, LEASE if lease else {})
    )
    (rollout,) = rollouts.of_chart({}, {part: wanted})
    assert rollout.unavailable == unavailable


def limit_range(*rules, name="a"):
    return thing("LimitRange", "lb", name, spec={"limits": [{"type": "Container"} | each for each in rules]})


def quota(name="a", scopes=(), **hard):
    return thing(
        "ResourceQuota",
        "lb",
        name,
        spec={"hard": {key.replace("_", "."): each for key, each in hard.items()}, "scopes": scopes},
    )


def pod(name, phase="Running", meta=(), **spec):
    return thing(
        "Pod",
        "lb",
        name,
        meta,
        spec={"containers": [{"resources": {"requests": {"cpu": "1"}}}], **spec},
        status={"phase": phase},
    )


OTHERS = [
    pod("a"),
    pod("b", "Failed"),
    pod("c", meta={"deletionTimestamp": "now"}),
    pod("hook"),
    pod("d", activeDeadlineSeconds=9),
]
ADMISSION = {
    "bounds": [
        thing("LimitRange", "lb", "none", spec={}),
        limit_range({"min": {"cpu": "2", "memory": "1Mi"}}, {"maxLimitRequestRatio": {"cpu": "2"}}),
    ],
    "defaults": [
        limit_range(
            {"default": {"memory": "1Mi"}},
            {"default": {"gpu": "1"}, "max": {"gpu": "0.5"}, "maxLimitRequestRatio": {"gpu": "1"}},
        )
    ],
    "missing keys": [quota(limits_memory="1", pods="1"), quota("b", cpu="3.5")],
    "other Pods": [
        *OTHERS,
        quota(**{"count/pods": "1", "pods": "1"}),
        quota("b", ["NotTerminating"], pods="1"),
        quota("c", ["PriorityClass"], pods="0"),
    ],
    "best effort": [
        pod("a", containers=[]),
        quota(scopes=["BestEffort"], pods="0"),
        quota("b", ["NotBestEffort"], pods="0"),
    ],
    "order": [
        thing(
            "Pod",
            "lb",
            "old",
            {"labels": CONTROLLER["spec"]["selector"]["matchLabels"]},
            spec={"containers": [{"resources": {"requests": {"cpu": "20"}}}]},
        ),
        quota(cpu="12"),
        quota("b", cpu="1"),
    ],
}


@pytest.mark.parametrize("case", ADMISSION)
def test_limit_ranges_and_quotas(case):
    cluster = stored([*NODES, *ADMISSION[case]])
    speaker = edited(
        sized(SPEAKER, requests={"cpu": "1"}, limits={"cpu": "2"}),
        {f"{POD} containers": lambda old: old[:2], f"{POD} initContainers": None},
    )
    wanted = {
        "controller": Workload(sized(CONTROLLER, requests={"cpu": "0"}, limits={"cpu": "1"})),
        "speaker": Workload(speaker),
    }
    wanted["reporter"] = Workload(
        edited(
            CONTROLLER, {"metadata name": "off", "spec replicas": 0, "spec selector matchLabels": {"a": "b"}}
        )
    )
    for of_chart in (False, True):
        move = Move(rollouts=rollouts.of_chart(cluster, wanted), ending={Ref("Pod", "lb", "hook")})
        admission.check_resources(move, cluster, of_chart=of_chart)
        record(f"of a chart: {of_chart}", *move.refusals, "notes:", *move.notes)
    assert "memory" not in str(wanted)


def test_a_dry_run_that_fails_for_both_pods_gives_a_note():
    cluster = stored(
        [thing("Namespace", "", "lb", {"labels": {"pod-security.kubernetes.io/enforce": "baseline"}})]
    )
    move = Move()
    (rollout,) = rollouts.of_chart({}, {"controller": Workload(CONTROLLER)})
    admission.check_dry_run(move, cluster, rollout, "denied", "denied")
    assert (move.refusals, move.notes) == (
        [],
        ["a dry run cannot tell whether the controller's Pods are admitted: denied"],
    )
    assert admission.sample(rollout.wanted)["metadata"] == {
        "labels": CONTROLLER["spec"]["selector"]["matchLabels"],
        "name": "metallb-controller-dry-run",
    }
