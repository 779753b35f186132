"""The way back to frr-k8s, and from a release of vipring's chart.

`make test-move` tries both with the real programs.
"""

import codecs
import json
from copy import deepcopy
from types import SimpleNamespace

import anyio
import pytest
import yaml
from typer.testing import CliRunner

from tests.unit.vipring.migrate.announcing import BGP, PEER, ROUTER, SPACE, WORKING, planned
from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import NODES, SHIPPED, Paper
from vipring.cli import app
from vipring.kube.objects import CRD, REVISION, Ref, at, of_kind, stored
from vipring.migrate import frrk8s, planner, rendered, shell
from vipring.migrate.announcements import SESSION, Baseline, Item, baseline_of
from vipring.migrate.errors import MigrateError
from vipring.migrate.steps import Delete, End, Established, Move, Patch, Put, Ready, Step
from vipring.migrate.workloads import Workload, speaker_in

DEFAULT = Installation(16, True, "frr-k8s", "lb")
RELEASE = {"meta.helm.sh/release-name": "metallb"}


def manifest(start=DEFAULT):
    """As Helm prints it: without its marks and records, and with kinds that a move leaves alone."""
    trees = [tree for tree in start.crds() + start.objects() if "sh.helm." not in tree["metadata"]["name"]]
    for tree in trees:
        tree["metadata"]["annotations"] = None
    return yaml.safe_dump_all([*trees, None, {"kind": "PodMonitor", "metadata": {"name": "other"}}])


def upgraded(start=DEFAULT):
    """A release after the upgrade to vipring's chart, whose Pods lack the label of a move."""
    paper = Paper(start)
    paper.take(planner.forward(paper.objects, "lb", SHIPPED, keep_helm=True).actions)
    paper.objects = {ref: deepcopy(tree) for ref, tree in paper.objects.items() if "frrk8s" not in ref.name}
    for tree in paper.objects.values():
        for holder in (tree, at(tree, "spec", "template")):
            at(holder, "metadata", "labels").pop(REVISION, None)
    return paper


def back(paper, text=None):
    to = rendered.read("metallb.yaml", (text or manifest(paper.installation)).encode(), "lb")
    return planner.back(paper.objects, "lb", SHIPPED, to=to)


def moved():
    paper = Paper(DEFAULT)
    return paper.take(paper.forward().actions)


@pytest.mark.parametrize("way", [lambda: moved().back(), lambda: back(upgraded())], ids=["saved", "chart"])
def test_no_speaker_goes_before_the_webhook_works_and_the_last_node_has_its_sessions(way):
    move = way()
    order = []
    for action in move.actions:
        match action:
            case Ready(pods) if "statuscleaner" in pods.labels:
                order.append("webhook")
            case Delete(ref) if ref.kind == "Pod":
                order.append("speaker")
            case End(pods):
                order.append(f"restart on {pods.node}")
            case Established("lb", node):
                order.append(f"sessions on {node}")
    turns = [word for node in NODES for word in ("speaker", f"restart on {node}", f"sessions on {node}")]
    assert order == ["webhook", *turns]
    assert not move.refusals
    assert not any("does not show" in note for note in move.notes)


@pytest.mark.parametrize(
    "start", [Installation(14, True, "frr-k8s", "lb"), Installation(16, True, "frr", "lb")]
)
def test_sessions_that_cannot_be_read_get_a_note(start):
    move = back(upgraded(start))
    assert not any(isinstance(action, Established) for action in move.actions)
    assert any("does not show its BGP sessions" in note for note in move.notes)


def test_helm_finds_all_objects_as_its_own_and_replaces_no_pod():
    paper = upgraded()
    start = Paper(DEFAULT)
    paper.take(back(paper).actions)
    assert paper.images() == start.images()
    for ref, tree in rendered.read("file", manifest().encode(), "lb").objects.items():
        assert paper.objects[ref].get("spec") == tree.get("spec"), ref
        assert paper.objects[ref].get("rules") == tree.get("rules"), ref
        assert RELEASE.items() <= paper.objects[ref]["metadata"]["annotations"].items(), ref
    assert not any(isinstance(action, Put | Delete | End) for action in back(paper).actions)


def test_after_any_action_the_way_back_goes_on():
    paper = upgraded()
    actions = back(paper).actions
    objects = deepcopy(paper.objects)
    for taken in range(1, len(actions), 3):
        paper.objects = deepcopy(objects)
        paper.take(actions[:taken])
        assert paper.take(back(paper).actions).images() == Paper(DEFAULT).images(), taken


def test_a_run_that_stopped_before_the_restart_of_frr_k8s_makes_up_for_it():
    paper = upgraded()
    actions = back(paper).actions
    paper.take(actions[: next(place for place, action in enumerate(actions) if isinstance(action, End))])
    for pod in Workload(paper.objects[DEFAULT.ref("DaemonSet", "frr-k8s")]).pods(paper.objects).values():
        pod["status"] = {}
    assert [action.pods.node for action in back(paper).actions if isinstance(action, End)] == [*NODES]


def state(paper):
    """The objects, and the Pods without their names."""
    pods = of_kind(paper.objects, "Pod").values()
    return paper.lasting(), sorted(json.dumps([pod["metadata"]["labels"], pod["spec"]]) for pod in pods)


@pytest.mark.parametrize(
    ("right", "wrong"),
    [
        ("metallb/speaker", "wrong/speaker"),
        ("metallb/frr-k8s", "wrong/frr-k8s"),
        ("--log-level=info", "--lb-class=wrong"),
        ("      containers:", "      nodeSelector: {rack: wrong}\n      containers:"),
        ("^veth.*", "^wrong.*"),
        ("targetPort: 9443", "targetPort: 1"),
        ("timeoutSeconds: 1", "timeoutSeconds: 2"),
        ("statuscleaner", "webhook-server"),
    ],
    ids=["speaker", "frr-k8s", "flag", "further field", "ConfigMap", "Service", "webhook", "name"],
)
def test_the_right_file_replaces_what_a_wrong_one_has_made(right, wrong):
    assert right in manifest()
    start = upgraded()
    del start.objects[Ref("ConfigMap", "lb", "metallb-excludel2")]
    wanted = state(deepcopy(start).take(back(start).actions))
    actions = back(start, manifest().replace(right, wrong)).actions
    kinds = [*map(type, actions)]
    for taken in (kinds.index(Ready), kinds.index(Established), len(actions)):
        paper = deepcopy(start).take(actions[:taken])
        assert state(paper.take(back(paper).actions)) == wanted, taken


def test_a_wrong_frr_k8s_is_replaced_node_by_node_also_after_an_interruption():
    start = upgraded()
    wanted = state(deepcopy(start).take(back(start).actions))
    start.take(back(start, manifest().replace("metallb/frr-k8s", "wrong/frr-k8s")).actions)
    actions = back(start).actions
    (put,) = (each for each in actions if isinstance(each, Put) and each.tree["kind"] == "DaemonSet")
    assert put.tree["spec"]["updateStrategy"] == {"type": "OnDelete"}
    turns = [type(each) for each in actions if isinstance(each, End | Established | Delete)]
    assert turns == [End, Established] * len(NODES)
    for taken, action in enumerate(actions):
        if isinstance(action, Put | Patch | End):
            paper = deepcopy(start).take(actions[:taken])
            assert state(paper.take(back(paper).actions)) == wanted, taken


def with_a_wrong_frr_k8s():
    paper = upgraded(Installation(16, True, "native", "lb"))
    paper.take(back(paper, manifest()).actions)
    paper.objects |= stored(DEFAULT.configuration(NODES))
    return paper


def test_an_frr_k8s_that_only_the_wrong_file_has_goes_node_by_node():
    paper = with_a_wrong_frr_k8s()
    for step in back(paper).steps:
        paper.take(step.actions)
        images = paper.images()
        served = [
            pod for pod in paper.speaker.pods(paper.objects).values() if speaker_in(pod).mode == "frr-k8s"
        ]
        assert images.count(DEFAULT.image("frr-k8s")) >= len(served)
        assert len(of_kind(paper.objects, "FRRConfiguration")) == len(served)
    assert not [ref for ref in paper.objects if "frr-k8s" in ref.name]


@pytest.mark.parametrize("why", ["another release", "the user's configuration"])
def test_an_frr_k8s_that_others_need_stays(why):
    paper = with_a_wrong_frr_k8s()
    before = {ref: tree for ref, tree in paper.objects.items() if "frr-k8s" in ref.name}
    if why == "another release":
        for tree in before.values():
            tree["metadata"]["annotations"] = dict.fromkeys(RELEASE, "frr")
    else:
        paper.add("FRRConfiguration", "mine")
    assert before.keys() <= paper.take(back(paper).actions).objects.keys()


def test_an_object_of_another_release_is_not_corrected():
    paper = upgraded()
    ref = Ref("ConfigMap", "lb", "metallb-excludel2")
    paper.take(back(paper).actions)
    paper.objects[ref]["metadata"]["annotations"] = dict.fromkeys(RELEASE, "other")
    paper.objects[ref]["data"] = {"theirs": "yes"}
    assert paper.take(back(paper).actions).objects[ref]["data"] == {"theirs": "yes"}


def test_certificates_and_the_other_objects_of_an_umbrella_chart_stay():
    paper = upgraded()
    paper.take(back(paper).actions)
    paper.add("Secret", "metallb-webhook-cert", data={"tls.crt": "Y2VydA=="})
    paper.add("ConfigMap", "ingress", data={"a": "new"})
    text = f"{manifest()}---\n{json.dumps(thing('ConfigMap', 'lb', 'ingress', data={'a': 'old'}))}"
    assert not any(isinstance(action, Put) for action in back(paper, text).actions)


def test_the_class_of_a_wrong_file_does_not_decide_what_is_awaited(monkeypatch):
    async def document(*_):
        return "cluster", '{"kind": "List", "items": []}'

    monkeypatch.setattr(shell, "cluster_document", document)
    monkeypatch.setattr(shell, "plan", lambda *_, lb_class, **__: lb_class)
    papers = Paper(Installation(flags=("--lb-class=wrong",))), upgraded()
    pods = [pod for paper in papers for pod in paper.speaker.pods(paper.objects).values()]
    assert anyio.run(shell.Cluster(None, "lb", 1, print)._plan, pods) == ""


def test_roles_outside_the_release_stay():
    paper = upgraded()
    paper.add("Role", "pod-lister", rules=[])
    assert Ref("Role", "lb", "pod-lister") in paper.take(back(paper).actions).objects


def test_native_mode_gets_no_bfd_profile():
    paper = upgraded(Installation(16, True, "native", "lb"))
    paper.add("BFDProfile", "fast")
    (refusal,) = back(paper).refusals
    assert refusal.startswith("BFDProfile fast: ")


def test_crds_outside_the_release_stay():
    paper = upgraded()
    before = deepcopy(of_kind(paper.objects, CRD))
    text = yaml.safe_dump_all(tree for tree in yaml.safe_load_all(manifest()) if tree and tree["kind"] != CRD)
    assert of_kind(paper.take(back(paper, text).actions).objects, CRD) == before


def test_the_wrong_way_names_the_right_one():
    with pytest.raises(MigrateError, match=r"helm get manifest .* --to FILE"):
        upgraded().back()
    with pytest.raises(MigrateError, match="leave out --to"):
        back(moved())
    (refusal,) = back(upgraded(), manifest().replace("name: metallb-", "name: other-")).refusals[:1]
    assert "metallb.yaml: DaemonSet other-speaker has another name or selector" in refusal
    for flags in (["--to=file"], ["--back", "--to=file", "--dry-run", "--files=dir"]):
        assert CliRunner().invoke(app, ["migrate", "--yes", *flags]).exit_code == 2


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "it has no DaemonSet of speakers"),
        ("a: [", "line "),
        ("kind: DaemonSet", "an object is incomplete"),
        ("kind: Service\nmetadata: 3", "an object is incomplete"),
        (yaml.safe_dump_all(SHIPPED.values()), "it has vipring"),
        (manifest().replace("namespace: lb", "namespace: other"), "is in other, and not in lb"),
        (manifest().replace("selector:", "other:"), "lacks its selector"),
    ],
    ids=range(7),
)
def test_a_bad_file_gets_one_line(text, said):
    with pytest.raises(MigrateError, match=f"^file: .*{said}[^\n]*$"):
        rendered.read("file", text.encode(), "lb")


def test_a_file_from_powershell_or_without_namespaces_reads_the_same():
    clean = rendered.read("file", manifest().encode(), "lb")
    windows = codecs.BOM_UTF16_LE + manifest().replace("\n", "\r\n").encode("utf-16-le")
    assert rendered.read("file", windows, "lb") == clean
    assert (
        rendered.read("file", manifest().replace("\n  namespace: lb\nspec", "\nspec").encode(), "lb") == clean
    )
    assert Workload(clean.objects[Ref("DaemonSet", "lb", "metallb-speaker")]).mode == "frr-k8s"


class FRRK8s:
    """Like the real one, it renews its BGPSessionState objects only when the node's FRRNodeState changes."""

    def __init__(self, comes_up):
        self.comes_up = comes_up
        self.state = "Connect"
        self.annotations = {}

    async def list(self, path, _model, label_selector):
        assert (path.split("/")[-2:], label_selector) == (
            ["lb", "bgpsessionstates"],
            "frrk8s.metallb.io/node=n1",
        )
        states = {"198.18.0.1": "Established", "2001-0002-0000-0000-0000-0000-0000-0001": self.state}
        return [{"status": {"peer": peer, "bgpStatus": state}} for peer, state in states.items()], ""

    async def patch(self, path, body, _model):
        assert path.endswith("/frrnodestates/n1")
        self.annotations |= body["metadata"]["annotations"]
        self.state = "Established" if self.comes_up else "Active"


@pytest.mark.parametrize("comes_up", [True, False])
def test_the_move_asks_frr_k8s_to_look_again(monkeypatch, comes_up):
    async def addresses():
        return {}

    monkeypatch.setattr(shell, "Survey", lambda *_: SimpleNamespace(addresses=addresses))
    monkeypatch.setattr(shell, "_SURVEY_S", 0)
    routers = frozenset(Item(SESSION, "n1", name) for name in ("198.18.0.1", "2001:2::1"))
    move = Move(steps=[Step("n1", [Established("lb", "n1")])], baseline=Baseline(routers))
    api = FRRK8s(comes_up)
    cluster = shell.Cluster(api, "lb", 60 if comes_up else -1, print)
    if comes_up:
        anyio.run(cluster.take, move, [])
    else:
        with pytest.raises(MigrateError, match=r"n1 has no BGP session with 2001:2::1\. .*--skip-peer"):
            anyio.run(cluster.take, move, [])
    assert api.annotations == {frrk8s.REFRESH: None}


@pytest.mark.parametrize(
    ("states", "partial", "waits"),
    [
        (("Established", "Established"), {}, False),
        (("Established", "Active"), {}, True),
        (("Established",), {}, True),
        (("Established", "Active"), {ROUTER: 1}, False),
        (("Active", "Active"), {ROUTER: 1}, True),
    ],
    ids=["both", "one is down", "one is not listed yet", "one was down before", "both are down"],
)
def test_a_router_is_awaited_in_every_vrf(states, partial, waits):
    red = thing("BGPPeer", SPACE, "red", spec=PEER["spec"] | {"vrf": "red"})
    baseline = baseline_of(planned(BGP, PEER, red), WORKING | {"n1": WORKING["n1"]._replace(partial=partial)})
    found = [{"status": {"peer": ROUTER, "bgpStatus": state}} for state in states]
    assert frrk8s.lacking(baseline, "n1", found) == [Item(SESSION, "n1", ROUTER)] * waits


@pytest.mark.parametrize("skipped", [(), (ROUTER,)])
def test_without_metrics_a_vrf_that_was_down_is_awaited_unless_its_router_is_skipped(skipped):
    red = thing("BGPPeer", SPACE, "red", spec=PEER["spec"] | {"vrf": "red"})
    baseline = baseline_of(planned(BGP, PEER, red), {}, skipped_peers=skipped)
    found = [{"status": {"peer": ROUTER, "bgpStatus": state}} for state in ("Established", "Active")]
    assert frrk8s.lacking(baseline, "n1", found) == ([] if skipped else [Item(SESSION, "n1", ROUTER)])
