"""The checks before a migration or a Helm upgrade name every obstacle, and nothing else."""

from copy import deepcopy
from fractions import Fraction

import msgspec
import pytest

from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import SHIPPED, Paper
from vipring.kube.objects import Ref, stored
from vipring.kube.pods import RunningPod
from vipring.migrate import (
    admission,
    architectures,
    checks,
    quantities,
    quotas,
    release,
    rollouts,
    startup,
    values,
)
from vipring.migrate.hook import Chart, prepare
from vipring.migrate.metallb import MetalLB
from vipring.migrate.workloads import Workload, convert_and_note

SPACE = "metallb-system"
FRR = Ref("DaemonSet", SPACE, "metallb-frr-k8s")


def chart_for(paper, *, crds=True):
    new = convert_and_note(paper.speaker, Workload(SHIPPED[Ref("DaemonSet", SPACE, "speaker")]), None, [])
    new.tree["metadata"]["labels"] = {"helm.sh/chart": "vipring-0.9.0"}
    return Chart(SPACE, "metallb", crds, new.tree)


def add_quota_and_check(paper, hard):
    paper.add("ResourceQuota", "tight", spec={"hard": hard})
    move = paper.forward()
    admission.check_resources(move, paper.objects, of_chart=False)
    return move.refusals


def test_a_full_quota_names_the_new_pods():
    assert add_quota_and_check(Paper(Installation()), {"pods": "4"}) == [
        "ResourceQuota tight has no room for the new Pods (2 controllers, 3 speakers), "
        "because pods is 4: raise it to 5"
    ]


def test_a_quotas_key_that_has_to_go_is_not_also_to_be_raised():
    paper = Paper(Installation())
    paper.controller.container["resources"] = {"limits": {"cpu": "1"}}
    assert add_quota_and_check(paper, {"limits.cpu": "1"}) == [
        "ResourceQuota tight rejects containers without limits.cpu (speaker): remove that key from it"
    ]


def test_resources_of_the_whole_pod_stand_in_for_those_of_its_containers():
    pod = {"containers": [{"name": "main"}]}
    assert quotas.unspecified({"spec": {}}, "cpu", pod) == ["main"]
    assert quotas.unspecified({"spec": {}}, "cpu", pod | {"resources": {"requests": {"cpu": "1"}}}) == []


def test_a_single_new_pod_needs_its_whole_request():
    controller = Paper(Installation()).controller
    controller.container["resources"] = {"requests": {"cpu": "2"}}
    rollout = rollouts.Rollout("controller", controller, 1, [], 0)
    assert list(quotas.needs({}, {"spec": {}}, "cpu", [rollout])) == [2]


@pytest.mark.parametrize(
    ("cores", "text"), [(Fraction(1, 2), "500m"), (Fraction(2), "2"), (Fraction(1, 3), "334m")]
)
def test_a_fraction_of_a_core_is_written_in_millicores(cores, text):
    assert quantities.written("limits.cpu", cores) == text


def test_a_pod_spec_without_containers_requests_nothing():
    assert quantities.of_pod({}) == {}


def test_speakers_under_on_delete_do_not_hide_the_controllers_rollout():
    paper = Paper(Installation())
    paper.speaker.container["args"].insert(0, "speaker")
    speaker, controller = deepcopy((paper.speaker, paper.controller))
    speaker.tree["spec"]["updateStrategy"] = {"type": "OnDelete"}
    controller.container["image"] = "other"
    found = rollouts.of_chart(paper.objects, {"speaker": speaker, "controller": controller})
    assert [each.part for each in found] == ["controller"]


def test_each_architecture_without_an_image_is_refused():
    nodes = stored(
        thing("Node", "", name, {"labels": {"kubernetes.io/arch": name}}) for name in ("s390x", "arm")
    )
    assert [line.partition(",")[0] for line in architectures.refusals(nodes, {"speaker": {}}, ())] == [
        "vipring has no image for arm",
        "vipring has no image for s390x",
    ]


@pytest.mark.parametrize(
    ("toleration", "keys"),
    [
        ({"operator": "Exists"}, []),
        ({"key": "gpu", "value": "yes"}, ["edge"]),
        ({"key": "gpu", "operator": "Exists"}, ["edge"]),
        ({"key": "gpu", "value": "no"}, ["gpu", "edge"]),
        ({"operator": "Exists", "effect": "NoExecute"}, ["gpu", "edge"]),
    ],
)
def test_each_taint_that_would_keep_the_new_speaker_away_is_refused(toleration, keys):
    paper = Paper(Installation())
    paper.speaker.pod["tolerations"] = [toleration]
    taints = [
        {"key": key, "value": "yes", "effect": "NoSchedule"}
        for key in ("node.kubernetes.io/unschedulable", "gpu", "edge")
    ]
    paper.objects[Ref("Node", "", "n2")]["spec"] = {"taints": taints}
    assert paper.forward().refusals == [
        f"the taint {key} would leave n2 without a speaker: tolerate it, or pass --skip-node n2"
        for key in keys
    ]


@pytest.mark.parametrize(
    ("key", "effect"), [("node.kubernetes.io/not-ready", "NoSchedule"), ("gpu", "NoExecute")]
)
def test_taints_of_kubernetes_and_those_that_evict_the_old_speaker_anyway_are_not_refused(key, effect):
    node = thing("Node", "", "n1", spec={"taints": [{"key": key, "effect": effect}]})
    assert list(checks.of_taints(node, Paper(Installation()).speaker)) == []


def test_a_long_message_of_the_kubelet_is_cut_at_500_characters():
    waiting = {"reason": "ImagePullBackOff", "message": "x" * 475}
    tree = {"metadata": {"name": "ab"}, "status": {"containerStatuses": [{"state": {"waiting": waiting}}]}}
    assert checks.hopeless([msgspec.convert(tree, RunningPod)]) == (
        f"Pod ab: ImagePullBackOff: {'x' * 474}… (501 characters)"
    )


def test_a_node_without_a_speaker_does_not_count_for_the_values():
    paper = Paper(Installation())
    paper.objects |= stored([thing("Node", "", "spare")])
    assert [node["metadata"]["name"] for node in values.nodes_of(paper.objects, paper.speaker)] == [
        "n1",
        "n2",
        "n3",
    ]


def test_a_first_installation_may_leave_out_crds_that_no_release_owns():
    paper = Paper(Installation(helm=True))
    assert prepare(stored(paper.installation.crds()), chart_for(paper, crds=False), "key").refusals == []


@pytest.mark.parametrize("ours", [False, True])
def test_frr_k8s_frees_its_quota_only_in_an_upgrade_from_metallb(ours):
    paper = Paper(Installation(helm=True, mode="frr-k8s"))
    chart = chart_for(paper)
    pods = Workload(paper.objects[FRR]).pods(paper.objects)
    if ours:
        paper.objects[paper.speaker.ref] = chart.daemon_set
    assert prepare(paper.objects, chart, "").ending & pods.keys() == (set() if ours else pods.keys())


def test_each_daemon_set_of_frr_k8s_that_helm_would_keep_is_refused():
    paper = Paper(Installation(helm=True, mode="frr-k8s"))
    paper.objects[FRR]["metadata"]["annotations"]["helm.sh/resource-policy"] = "keep"
    second = deepcopy(paper.objects[FRR])
    second["metadata"]["name"] = "metallb-frr-k8s-second"
    lines = prepare(paper.objects | stored([second]), chart_for(paper), "").refusals
    assert [line.partition(" would stay ")[0] for line in lines if "resource-policy" in line] == [
        "DaemonSet metallb-frr-k8s",
        "DaemonSet metallb-frr-k8s-second",
    ]


@pytest.mark.parametrize(
    ("owner", "doomed"), [("metallb", ["FRRConfiguration first", "FRRConfiguration second"]), ("frr", [])]
)
def test_the_users_frr_configurations_are_at_risk_only_with_the_releases_own_frr_k8s(owner, doomed):
    paper = Paper(Installation(helm=True, mode="frr-k8s"))
    paper.objects[FRR]["metadata"]["annotations"] = {"meta.helm.sh/release-name": owner}
    for name in ("first", "second"):
        paper.add("FRRConfiguration", name)
    lines = release.of_frr_k8s(paper.objects, MetalLB(paper.speaker.tree, {}), paper.speaker)
    assert [line.partition(" would be deleted ")[0] for line in lines] == doomed


RAW = {"capabilities": {"drop": ["ALL"], "add": ["NET_RAW"]}}
OF_POD = "from the Pod's securityContext"
OF_CONTAINER = "the securityContext of the container speaker"


@pytest.mark.parametrize(
    ("of_pod", "of_container", "edit"),
    [
        ({"runAsNonRoot": True, "runAsUser": 65532}, RAW, f"remove runAsNonRoot and runAsUser {OF_POD}"),
        ({"runAsNonRoot": True}, RAW | {"runAsUser": 0}, f"remove runAsNonRoot {OF_POD}"),
        ({}, RAW | {"runAsNonRoot": True}, f"remove runAsNonRoot from {OF_CONTAINER}"),
        ({}, {"privileged": True, "runAsUser": 7}, f"remove runAsUser from {OF_CONTAINER}"),
        (
            {"runAsUser": 7},
            RAW | {"runAsUser": 8},
            f"remove runAsUser {OF_POD}, and runAsUser from {OF_CONTAINER}",
        ),
        ({}, {"capabilities": {"drop": ["ALL"]}}, f"put it into capabilities.add in {OF_CONTAINER}"),
        ({}, {"capabilities": {"drop": ["ALL"], "add": ["ALL"]}}, f"into capabilities.add in {OF_CONTAINER}"),
        (
            {},
            {"capabilities": {"drop": ["NET_RAW"], "add": ["ALL"]}},
            f"move it from capabilities.drop to capabilities.add in {OF_CONTAINER}",
        ),
        ({"runAsNonRoot": True, "runAsUser": 7}, RAW | {"runAsNonRoot": False, "runAsUser": 0}, None),
        ({"runAsUser": 0, "fsGroup": 7}, {"capabilities": {"add": ["ALL"]}}, None),
        ({}, {"privileged": True, "capabilities": {"drop": ["ALL"]}}, None),
    ],
)
def test_a_speaker_that_could_not_start_is_refused_with_its_edit(of_pod, of_container, edit):
    paper = Paper(Installation())
    paper.speaker.pod["securityContext"] = of_pod
    paper.speaker.container["securityContext"] = deepcopy(of_container)
    ending = f"{edit}, with `kubectl edit daemonset speaker -n {SPACE}`"
    assert [line.endswith(ending) for line in paper.forward().refusals] == ([True] if edit else [])


@pytest.mark.parametrize(("runtime", "refused"), [("containerd://2.1.4", False), ("cri-o://1.34.0", True)])
def test_the_default_capabilities_depend_on_the_runtime(runtime, refused):
    paper = Paper(Installation())
    paper.speaker.container["securityContext"] = {"readOnlyRootFilesystem": True}
    node = paper.objects[Ref("Node", "", "n2")]
    node["status"] = node["status"] | {"nodeInfo": {"containerRuntimeVersion": runtime}}
    assert ["NET_RAW" in line for line in paper.forward().refusals] == [True] * refused


def test_a_controller_that_must_not_be_root_needs_a_user():
    paper = Paper(Installation())
    paper.controller.pod["securityContext"] = {"runAsNonRoot": True}
    (line,) = paper.forward().refusals
    assert "add runAsUser: 65534" in line
    # OpenShift's admission gives each Pod a user.
    (pod,) = paper.controller.pods(paper.objects).values()
    pod["spec"]["containers"][0]["securityContext"] = {"runAsUser": 1000680000}
    assert paper.forward().refusals == []


@pytest.mark.parametrize(
    ("flag", "host", "said"),
    [
        ("--gratuitous-arp-interval=-5", None, "would not start: --gratuitous-arp-interval"),
        ("--gratuitous-arp-interval=$(INTERVAL)", None, None),
        ("--health-probe-port=abc", None, "would not start: --health-probe-port"),
        ("--ml-bindport=7472", None, "set the flag --port to a free one"),
        ("--host=127.0.0.2", None, "remove --host or METALLB_HOST"),
        ("--log-level=info", "localhost", "remove --host or METALLB_HOST"),
        ("--host=localhost", None, None),
    ],
)
def test_a_setting_under_which_no_speaker_would_become_ready(flag, host, said):
    paper = Paper(Installation())
    paper.speaker.container["args"].append(flag)
    if host:
        paper.speaker.container["env"].append({"name": "METALLB_HOST", "value": host})
    assert [said in line for line in paper.forward().refusals] == ([True] if said else [])


def test_a_variable_from_an_annotation_is_not_judged():
    paper = Paper(Installation())
    source = {"fieldRef": {"fieldPath": "metadata.annotations['port']"}}
    paper.speaker.container["env"].append({"name": "METALLB_ML_BIND_PORT", "valueFrom": source})
    assert paper.forward().refusals == []


def test_the_hook_refuses_a_move_with_a_flag_that_vipring_lacks():
    paper = Paper(Installation(16, True))
    chart = chart_for(paper)
    chart.speaker.container["args"] += ["--help", "--no-such-flag=1"]
    (line,) = (line for line in prepare(paper.objects, chart, "").refusals if "extraArgs" in line)
    assert line.startswith(
        "speaker.extraArgs: vipring's speaker would not start: --no-such-flag: unknown flag"
    )


def test_the_rings_secret_must_still_have_the_key_that_is_mounted():
    paper = Paper(Installation())
    secret = Ref("Secret", SPACE, "memberlist")
    paper.objects[secret]["data"] = {"other": "a2V5"}
    (line,) = paper.forward().refusals
    assert line.startswith("Secret memberlist has no key secretkey")
    paper.speaker.pod["volumes"][0]["secret"]["items"] = [{"key": "other", "path": "secretkey"}]
    assert paper.forward().refusals == []
    del paper.objects[secret]
    (line,) = paper.forward().refusals
    assert line.startswith("Secret memberlist does not exist")


@pytest.mark.parametrize(
    ("pod", "port", "refused"),
    [
        ({"hostNetwork": True}, {"containerPort": 7472}, True),
        ({}, {"containerPort": 80, "hostPort": 7472}, True),
        ({}, {"containerPort": 7472}, False),
        ({"hostNetwork": True}, {"containerPort": 7472, "protocol": "UDP"}, False),
        ({"hostNetwork": True, "nodeSelector": {"zone": "other"}}, {"containerPort": 7472}, False),
    ],
)
def test_another_daemon_set_has_the_port_that_is_new_on_the_nodes(pod, port, refused):
    paper = Paper(Installation(16))
    template = {"spec": pod | {"containers": [{"name": "main", "ports": [port]}]}}
    other = thing("DaemonSet", "other", "exporter", spec={"template": template})
    lines = startup.of_host_ports(paper.objects, chart_for(paper).speaker, [paper.speaker.tree, other])
    assert ["other/exporter has the nodes' port 7472" in line for line in lines] == [True] * refused


@pytest.mark.parametrize(("limit", "noted"), [("100%", True), ("10%", False), (1, False)])
def test_a_note_names_the_price_of_replacing_all_speakers_at_once(limit, noted):
    paper = Paper(Installation())
    paper.speaker.tree["spec"]["updateStrategy"] = {"rollingUpdate": {"maxUnavailable": limit}}
    assert any("ends all at once" in note for note in paper.forward().notes) == noted
