"""What the chart's hook refuses and does, on paper. tests/kube/test_helm_hook.py runs it with the chart."""

import re
from copy import deepcopy

import pytest
from typer.testing import CliRunner

from cluster.annotations import CONTROL_PLANE, EXCLUDE_LABEL
from tests.unit.vipring.migrate.installations import Bitnami, Installation, thing
from tests.unit.vipring.migrate.paper import SHIPPED, Paper
from vipring.cli import app
from vipring.kube.objects import BINDINGS, CRD, ROLES, Ref, at, of_kind, stored
from vipring.migrate import planner, release
from vipring.migrate.command import findings
from vipring.migrate.hook import Chart, prepare
from vipring.migrate.steps import Create, HandOver
from vipring.migrate.workloads import Workload, convert_and_note

PEER = Ref("BGPPeer", "lb", "router")
SECRET = Ref("Secret", "lb", "metallb-memberlist")


def released(minor=16, mode="native", kind=Installation):
    paper = Paper(kind(minor, True, mode, "lb"))
    paper.objects[SECRET]["data"] = {"secretkey": "a2V5"}
    for crd in of_kind(paper.objects, CRD).values():
        crd["metadata"]["annotations"] = {"meta.helm.sh/release-name": "metallb"}
    return paper


def chart_for(paper, *args, crds=True):
    """A chart whose speakers are set up like the running ones, but for these arguments."""
    new = convert_and_note(
        paper.speaker, Workload(SHIPPED[Ref("DaemonSet", "metallb-system", "speaker")]), None, []
    )
    new.container["args"] += args
    new.tree["metadata"]["labels"] = {"helm.sh/chart": "vipring-0.2.0"}
    return Chart("lb", "metallb", crds, new.tree)


def refusal(paper, chart=None):
    (only,) = prepare(paper.objects, chart or chart_for(paper), "").refusals
    return only


def keep_helm(paper):
    return planner.forward(paper.objects, "lb", SHIPPED, keep_helm=True)


@pytest.mark.parametrize("paper", [released(13, "frr"), released(), released(15, "frr", Bitnami)])
def test_a_second_run_has_nothing_to_do(paper):
    chart = chart_for(paper)
    move = prepare(paper.objects, chart, "")
    assert (move.refusals, len(move.steps)) == ([], 4)
    paper.take(move.actions)
    assert not [ref for ref in paper.objects if "webhook" in str(ref).lower() or "frr-startup" in ref.name]
    assert prepare(paper.objects, chart, "").steps == []


def test_the_secret_is_created_only_where_there_is_none():
    paper = released()
    (action,) = prepare({}, chart_for(paper), "key").actions
    assert action == Create(thing("Secret", "lb", SECRET.name, data={"secretkey": "a2V5"}))
    paper.objects[SECRET]["data"] = {"other": "a2V5"}
    assert "has no key secretkey" in refusal(paper)


def test_the_webhooks_of_another_namespace_stay():
    elsewhere = stored([*Installation().crds(), *Installation().objects()])
    cluster = {ref: tree for ref, tree in elsewhere.items() if not ref.namespace}
    assert [type(action) for action in prepare(cluster, chart_for(released()), "").actions] == [Create]


def test_crds_may_be_left_out_only_where_they_would_stay():
    paper = released()
    chart = chart_for(paper, crds=False)
    assert refusal(paper, chart).endswith("set crds.enabled=true")
    keep = {"helm.sh/resource-policy": "keep"}
    argo = {"argocd.argoproj.io/tracking-id": "metallb:x"}
    for annotations, stay in (
        ({}, True),
        (keep | {"meta.helm.sh/release-name": "metallb"}, True),
        (keep | argo, False),
        (argo | {"argocd.argoproj.io/sync-options": "Prune=false"}, True),
    ):
        for crd in of_kind(paper.objects, CRD).values():
            crd["metadata"]["annotations"] = annotations
        assert (not prepare(paper.objects, chart, "").refusals) == stay


@pytest.mark.parametrize(
    ("minor", "mode", "argument", "way_out"),
    [
        (16, "native", "--lb-class=other", 'loadBalancerClass=""'),
        (16, "native", "--ml-bindport=7000", "speaker.memberlist.mlBindPort=7946"),
        (16, "native", "--ignore-exclude-lb", "speaker.ignoreExcludeLB=false"),
        (13, "native", "--ignore-exclude-lb=false", "speaker.ignoreExcludeLB=true"),
        (15, "frr", "--default-local-pref=0", "speaker.defaultLocalPref=100"),
    ],
)
def test_a_value_that_would_change_the_speakers_is_named(minor, mode, argument, way_out):
    paper = released(minor, mode)
    chart = chart_for(paper, argument)
    assert bool(prepare(paper.objects, chart, "").refusals) == (
        "speaker.memberlist" in way_out or "Class" in way_out
    )
    paper.objects[Ref("Node", "", "n2")]["metadata"]["labels"] = {EXCLUDE_LABEL: ""}
    paper.objects[PEER]["spec"]["peerASN"] = paper.objects[PEER]["spec"]["myASN"]
    paper.add("BGPAdvertisement", "all")
    assert f"set {way_out}, as" in refusal(paper, chart)

    paper.objects[paper.speaker.ref] = chart_for(paper).daemon_set
    assert not prepare(paper.objects, chart, "").refusals, "after the move any value may change"


def test_the_charts_default_is_refused_only_if_a_labelled_worker_would_lose_its_addresses():
    paper = released(13)
    chart = chart_for(paper, "--ignore-exclude-lb=control-plane")
    metadata = paper.objects[Ref("Node", "", "n2")]["metadata"]
    metadata["labels"] = {EXCLUDE_LABEL: "", CONTROL_PLANE: ""}
    assert not prepare(paper.objects, chart, "").refusals
    metadata["labels"] = {EXCLUDE_LABEL: ""}
    assert "set speaker.ignoreExcludeLB=true, as" in refusal(paper, chart)


def test_another_secret_name_or_selector_is_refused():
    paper = released()
    chart = chart_for(paper)
    next(each for each in chart.speaker.pod["volumes"] if "secret" in each)["secret"]["secretName"] = "other"
    assert "set speaker.secretName=metallb-memberlist" in refusal(paper, chart)
    chart = chart_for(paper)
    chart.daemon_set["spec"]["selector"]["matchLabels"]["app.kubernetes.io/name"] = "vipring"
    assert "keep the release's name and nameOverride" in refusal(paper, chart)
    chart.fullname = "vipring"
    chart.daemon_set["metadata"]["name"] = "vipring-speaker"
    assert refusal(paper, chart).endswith("set fullnameOverride=metallb")
    del paper.speaker.tree["metadata"]["annotations"]
    assert "no chart has installed: use `vipring migrate -n lb`" in refusal(paper, chart)


def test_common_labels_in_the_selector_are_no_reason_to_refuse():
    paper = released()
    chart = chart_for(paper)
    paper.speaker.tree["spec"]["selector"]["matchLabels"]["team"] = "network"
    assert not prepare(paper.objects, chart, "").refusals


@pytest.mark.parametrize(("limit", "refused"), [(1, True), ("33%", True), (2, False), ("50%", False)])
def test_a_node_that_is_down_must_not_stall_the_roll(limit, refused):
    paper = released()
    paper.objects[Ref("Node", "", "n3")]["status"] = {}
    chart = chart_for(paper)
    chart.daemon_set["spec"]["updateStrategy"]["rollingUpdate"] = {"maxUnavailable": limit}
    refusals = prepare(paper.objects, chart, "").refusals
    assert [line.endswith("maxUnavailable=2") for line in refusals] == [True] * refused


def test_a_move_is_not_misled_by_the_label_of_an_earlier_one():
    paper = released()
    paper.speaker.tree["spec"]["template"]["metadata"]["labels"]["vipring.io/revision"] = "earlier"
    (only,) = paper.forward().refusals
    assert "`kubectl patch daemonset metallb-speaker -n lb" in only


def test_frr_k8s():
    paper = released(16, "frr-k8s")
    assert "run `vipring migrate --keep-helm -n lb`" in refusal(paper)
    del paper.objects[PEER]
    assert not prepare(paper.objects, chart_for(paper), "").refusals
    annotations = paper.objects[Ref("DaemonSet", "lb", "metallb-frr-k8s")]["metadata"]["annotations"]
    annotations["helm.sh/resource-policy"] = "keep"
    assert "remove its annotation helm.sh/resource-policy" in refusal(paper)
    del annotations["helm.sh/resource-policy"]
    paper.add("FRRConfiguration", "mine")
    assert "FRRConfiguration mine would be deleted" in refusal(paper)
    assert keep_helm(paper).refusals == [refusal(paper)]


def test_peers_that_get_both_families_go_by_keep_helm():
    paper = released(14, "frr")
    paper.add("IPAddressPool", "six", spec={"addresses": ["2001:2::/120"]})
    assert "--keep-helm" in refusal(paper)
    paper.take(keep_helm(paper).actions)
    assert not prepare(paper.objects, chart_for(paper), "").refusals


def test_a_hidden_release_is_given_back_first():
    paper = released()
    paper.take(paper.forward().actions)
    assert "--keep-helm" in refusal(paper)


@pytest.mark.parametrize("moved_before", [False, True])
@pytest.mark.parametrize("start", [(13, "frr"), (16, "frr-k8s"), (15, "frr", Bitnami)])
def test_keep_helm_leaves_only_objects_of_the_release(start, moved_before):
    paper = released(*start)
    plain = released(*start)
    before = deepcopy(paper.objects)
    if moved_before:
        paper.take(paper.forward().actions)
    move = keep_helm(paper)
    assert not move.refusals
    paper.take(move.actions)
    plain.take(plain.forward().actions)
    assert paper.images() == plain.images()
    assert grants(paper) == grants(plain)
    assert {ref.kind for ref in paper.objects.keys() - before.keys()} <= {"Pod", CRD}
    assert of_kind(paper.objects, "Secret") == of_kind(before, "Secret")
    for crd in of_kind(paper.objects, CRD).values():
        assert release.release_of(crd) == "metallb"
    assert HandOver(paper.speaker.ref, "") in move.actions
    assert keep_helm(paper).steps == []
    assert not prepare(paper.objects, chart_for(paper), "").refusals


def grants(paper):
    return {
        (ref.kind, subject["name"], str(rule))
        for ref, binding in of_kind(paper.objects, *BINDINGS).items()
        for subject in binding["subjects"]
        for rule in paper.objects[Ref(binding["roleRef"]["kind"], ref.namespace, binding["roleRef"]["name"])][
            "rules"
        ]
    }


def test_keep_helm_leaves_roles_alone_that_are_not_the_releases():
    paper = released()
    for tree in of_kind(paper.objects, *ROLES, *BINDINGS).values():
        del tree["metadata"]["annotations"]
    plain = deepcopy(paper)
    paper.take(keep_helm(paper).actions)
    plain.take(plain.forward().actions)
    assert grants(paper) == grants(plain)


def test_keep_helm_needs_a_chart():
    paper = Paper(Installation(namespace="lb"))
    assert keep_helm(paper).refusals == ["no chart has installed DaemonSet speaker: leave out --keep-helm"]


def test_a_move_says_that_alerts_on_frr_k8s_go_silent():
    assert any("frrk8s_*" in note for note in released(16, "frr-k8s").forward().notes)
    assert not any("frrk8s_*" in note for note in released().forward().notes)


def test_fields_are_handed_to_the_applier_or_dropped():
    def entry(manager, operation, fields):
        return {"manager": manager, "operation": operation, "fieldsV1": fields}

    other = entry("kube-controller-manager", "Update", {"f:status": {}})
    ours = entry("vipring", "Update", {"f:spec": {"f:replicas": {}, "f:strategy": {"f:type": {}}}})
    helms = entry("helm", "Apply", {"f:spec": {"f:strategy": {}}})
    tree = thing("Deployment", "lb", "controller", {"managedFields": [helms, ours, other]})
    kept, heir = release.handed_over(tree, release.applier(tree))
    assert (kept, heir["manager"]) == (other, "helm")
    assert at(heir, "fieldsV1", "f:spec") == {"f:replicas": {}, "f:strategy": {".": {}, "f:type": {}}}
    tree["metadata"]["managedFields"] = [ours]
    assert release.handed_over(tree, release.applier(tree)) == [{}]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("helm-hook", "VIPRING_CHART"),
        ("migrate --keep-helm --back", "--keep-helm cannot be combined with --back"),
    ],
)
def test_wrong_calls_get_one_line(words, said):
    done = CliRunner().invoke(app, words.split())
    assert (done.exit_code, said in done.stderr) == (2, True)


@pytest.mark.parametrize(("mode", "told"), [("frr-k8s", 2), ("frr", 1), ("native", 0)])
def test_a_move_names_what_would_change_in_silence(mode, told):
    def notes(move):
        return [note for note in move.notes if "180 s to 90 s" in note or "BGPSessionState" in note]

    paper = released(16, mode)
    assert len(notes(paper.forward())) == told
    assert len(notes(prepare(paper.objects, chart_for(paper), ""))) == bool(told)
    paper.objects[PEER]["spec"]["holdTime"] = "180s"
    assert not any("hold time" in note for note in paper.forward().notes)


def test_before_its_first_change_a_move_names_every_value_that_the_hook_will_ask_for():
    paper = Paper(Installation(16, True, "frr-k8s", "lb", ("--lb-class=mine", "--ml-bindport=7000")))
    paper.objects[SECRET]["data"] = {"secretkey": "a2V5"}
    paper.objects[Ref("Node", "", "n2")]["metadata"]["labels"] = {EXCLUDE_LABEL: ""}
    paper.objects[PEER]["spec"]["peerASN"] = paper.objects[PEER]["spec"]["myASN"]
    paper.add("BGPAdvertisement", "all")
    move = keep_helm(paper)
    assert paper.forward().helm_values == move.helm_values
    assert "needs --set loadBalancerClass=mine --set " in findings(move)[-1]

    paper.take(move.actions)
    defaults = chart_for(
        paper, "--lb-class=", "--ml-bindport=7946", "--ignore-exclude-lb", "--default-local-pref=0"
    )
    asked = [
        re.search(r"set (\S+)=(\S+),", line).groups()
        for line in prepare(paper.objects, defaults, "").refusals
    ]
    assert dict(asked) == move.helm_values
    assert len(asked) == 4


def test_the_values_that_only_some_releases_need():
    assert not released().forward().helm_values
    assert not Paper(Installation(mode="frr")).forward().helm_values
    paper = released(16, "frr-k8s")
    paper.add(
        "Service",
        "metallb-frr-k8s-frr-k8s-monitor-service",
        meta={"annotations": paper.speaker.tree["metadata"]["annotations"]},
        spec={},
    )
    paper.objects[Ref("Node", "", "n3")]["status"] = {}
    assert keep_helm(paper).helm_values == {
        "speaker.defaultLocalPref": "100",
        "prometheus.frrk8sMetricNames": "true",
        "speaker.updateStrategy.rollingUpdate.maxUnavailable": "2",
    }
