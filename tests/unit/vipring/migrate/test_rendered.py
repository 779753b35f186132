"""What a rollback takes from a rendered manifest, and what it removes because the manifest lacks it."""

import json
from copy import deepcopy

import pytest

from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import SHIPPED, Paper
from vipring.kube.objects import WEBHOOKS, Ref, of_kind, stored
from vipring.migrate import planner, rendered
from vipring.migrate.errors import MigrateError
from vipring.migrate.metallb import OLD_POOLS
from vipring.migrate.steps import Admitted, Delete, HandOver

NATIVE = Installation(16, True, "native", "lb")
WITH_FRR_K8S = Installation(16, True, "frr-k8s", "lb")
FRR = Ref("DaemonSet", "lb", "metallb-frr-k8s")
RELEASE = {"annotations": {"meta.helm.sh/release-name": "metallb"}}


def manifest(start, *more, without=None):
    trees = stored([*start.crds(), *start.objects(), *more])
    return rendered.Rendered("file", {ref: tree for ref, tree in trees.items() if ref != without})


def text(*trees):
    return "\n---\n".join(map(json.dumps, trees)).encode()


def test_native_mode_refuses_each_bfd_profile():
    paper = Paper(NATIVE)
    for name in ("fast", "slow"):
        paper.add("BFDProfile", name)
    lines = manifest(NATIVE).refusals(paper.objects, "lb")
    assert [line.partition(":")[0] for line in lines] == ["BFDProfile fast", "BFDProfile slow"]


def test_the_clusters_status_objects_are_trusted_for_a_manifest_of_0_16():
    paper = Paper(NATIVE)
    paper.add("ServiceL2Status", "web")
    assert manifest(NATIVE).metallb(paper.objects, "lb").status_protocols == ["layer2"]


def test_a_manifest_without_crds_keeps_those_of_the_cluster():
    metallb = rendered.Rendered("file", stored(NATIVE.objects())).metallb(Paper(NATIVE).objects, "lb")
    assert stored(metallb.crds) == stored(NATIVE.crds())


def test_the_crd_of_address_pools_and_foreign_daemon_sets_are_only_brought_back():
    old = Installation(13, True, "native", "lb")
    logs = thing("DaemonSet", "lb", "logs")
    metallb = manifest(old, logs).metallb(Paper(old).objects, "lb")
    assert {OLD_POOLS, Ref("DaemonSet", "lb", "logs")} <= stored(metallb.leftovers).keys()
    assert metallb.frr_daemons == []


def test_an_frr_k8s_stays_that_the_manifest_uses_but_does_not_bring():
    cluster = Paper(WITH_FRR_K8S).objects
    to = manifest(WITH_FRR_K8S, without=FRR)
    assert to.surplus(cluster, to.metallb(cluster, "lb")) == []


def test_a_daemon_set_of_frr_k8s_goes_with_its_pods_if_the_manifest_has_another():
    paper = Paper(WITH_FRR_K8S)
    renamed = deepcopy(paper.objects[FRR])
    renamed["metadata"]["name"] = "metallb-frr-k8s-daemon"
    move = planner.back(paper.objects, "lb", SHIPPED, to=manifest(WITH_FRR_K8S, renamed, without=FRR))
    assert Delete(FRR, orphan=False) in move.actions


def test_another_config_map_of_the_same_release_is_not_corrected():
    paper = Paper(NATIVE)
    paper.add("ConfigMap", "ingress", meta=RELEASE, data={"a": "new"})
    to = manifest(NATIVE, thing("ConfigMap", "lb", "ingress", data={"a": "old"}))
    assert list(rendered.outdated(paper.objects, to.metallb(paper.objects, "lb"))) == []


def back_to_umbrella(*own):
    paper = Paper(NATIVE)
    to = rendered.read("file", text(*NATIVE.crds(), *NATIVE.objects(), *own), "lb")
    return planner.back(paper.objects, "lb", SHIPPED, to=to).actions


def test_the_way_back_waits_for_the_webhook_only_if_helm_will_need_it():
    assert not any(isinstance(action, Admitted) for action in back_to_umbrella())
    *_, last = back_to_umbrella(thing("L2Advertisement", "lb", "own"))
    assert (last.webhooks.name, last.pool.kind) == ("metallb-webhook-configuration", "IPAddressPool")


def test_an_umbrella_charts_other_workloads_are_not_waited_for():
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web"}]}}
    spec = {"replicas": 0, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    beside = thing("Deployment", "lb", "web", spec=spec)
    elsewhere = [thing("Deployment", "shop", "web", spec=spec), thing("Secret", "shop", "filled-later")]
    more = [each for each in back_to_umbrella(beside, *elsewhere) if each not in back_to_umbrella()]
    assert [type(action).__name__ for action in more] == ["Put", "HandOver"]
    assert more[1].ref == Ref("Deployment", "lb", "web")


def test_the_fields_go_to_whoever_applies_the_speakers():
    paper = Paper(NATIVE)
    paper.speaker.tree["metadata"]["managedFields"] = [{"manager": "helm", "operation": "Apply"}]
    actions = planner.back(paper.objects, "lb", SHIPPED, to=manifest(NATIVE)).actions
    assert {each.successor for each in actions if isinstance(each, HandOver)} == {"helm"}


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"a: b\n\xff", "line 2: is not UTF-8, so kubectl would refuse it too: save the file as UTF-8"),
        (b"a: b\n\x01", "line 2: is not YAML: holds a control character, or one that is no character at all"),
    ],
)
def test_an_unreadable_file_gets_one_line_with_its_name_escaped(data, message):
    with pytest.raises(MigrateError) as error:
        rendered.read("odd\nname", data, "lb")
    assert str(error.value) == f"odd\\nname: {message}"


def test_one_daemon_set_of_vipring_spoils_the_manifest():
    ours = SHIPPED[Ref("DaemonSet", "metallb-system", "speaker")]
    with pytest.raises(MigrateError, match=r"^file: it has vipring; allowed: "):
        rendered.read("file", text(Paper(NATIVE).speaker.tree, ours), "lb")


def test_nulls_are_dropped_at_any_depth():
    paper = Paper(NATIVE)
    hooks = thing(WEBHOOKS, "", "hooks", webhooks=[{"name": "a", "rules": None}])
    objects = rendered.read("file", text(paper.speaker.tree, paper.controller.tree, hooks), "lb").objects
    assert [tree["webhooks"] for tree in of_kind(objects, WEBHOOKS).values()] == [[{"name": "a"}]]
