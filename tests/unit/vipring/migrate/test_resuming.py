"""Which workloads and Pods a migration or rollback touches when it finds the work partly done."""

from copy import deepcopy

import pytest

from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import NODES, SHIPPED, Paper
from vipring.kube.objects import CRD, REVISION, Ref, stored
from vipring.migrate import planner
from vipring.migrate.draft import Draft
from vipring.migrate.frrk8s import SESSION_CRD
from vipring.migrate.metallb import found_in
from vipring.migrate.steps import Delete, End, Established, Put, Ready
from vipring.migrate.workloads import Workload, node_of

SPACE = "metallb-system"
NATIVE = Installation()
WITH_FRR_K8S = Installation(mode="frr-k8s")
FRR = Ref("DaemonSet", SPACE, "frr-k8s-daemon")
ON_DELETE = {"type": "OnDelete"}
CHECKS = [f"Check the speaker on {node}" for node in NODES]


def titles(move, word=""):
    return [step.title for step in move.steps if word in step.title]


def migrate_until(paper, title):
    """Migrate up to and including the first step whose title has this text."""
    for step in paper.forward().steps:
        paper.take(step.actions)
        if title in step.title:
            return paper
    pytest.fail(f"no step has {title!r}")


def migrate_fully(paper=None):
    paper = paper or Paper(NATIVE)
    return paper.take(paper.forward().actions)


def pod_on(paper, workload, node):
    """Return the Pod, after giving it its own copy of its labels, so that a test can edit them."""
    (pod,) = (each for each in workload.pods(paper.objects).values() if node_of(each) == node)
    pod["metadata"]["labels"] = dict(pod["metadata"]["labels"])
    return pod


def installed(paper):
    return found_in(paper.objects, paper.speaker, paper.controller)


def speakers_back(paper, metallb, *, from_file):
    draft = Draft(paper.objects, metallb, from_file=from_file)
    draft.restore_speakers((), ())
    return draft.move


def restarted(move):
    return [action.pods.node for action in move.actions if isinstance(action, End)]


def deleted(move):
    return [action for action in move.actions if isinstance(action, Delete)]


def test_a_rollback_replaces_no_speaker_that_still_runs_metallb():
    paper = migrate_until(Paper(NATIVE), "no Pod is replaced yet")
    assert titles(paper.back(), "speaker on") == CHECKS


def test_a_rollback_replaces_a_controller_of_another_metallb():
    paper = migrate_until(Paper(NATIVE), "Save")
    paper.controller.container["image"] = "metallb/controller:v0.15.0"
    assert titles(paper.back(), "controller") == [
        "Label the Pods of Deployment controller that are to be replaced",
        "Replace the controller by metallb/controller:v0.16.2",
    ]


def test_a_rollback_keeps_the_users_changes_to_what_was_never_migrated():
    paper = migrate_until(Paper(WITH_FRR_K8S), "Save")
    paper.speaker.container["args"].append("--log-level=debug")
    paper.objects[FRR]["spec"]["updateStrategy"] = ON_DELETE
    assert titles(paper.back()) == [
        "Let MetalLB write its ServiceL2Status objects anew",
        "Remove the Secret vipring-migration",
    ]


def test_a_rollback_is_not_refused_for_nodes_that_lack_a_speaker():
    paper = migrate_until(Paper(NATIVE), "Save")
    metallb = installed(paper)
    paper.speaker.tree["status"] = {"desiredNumberScheduled": 4, "currentNumberScheduled": 3}
    pod_on(paper, paper.speaker, "n1")["metadata"]["labels"][REVISION] = "earlier"
    assert speakers_back(paper, metallb, from_file=False).refusals == []


def test_a_rollback_to_native_mode_does_not_wait_for_another_frr_k8s():
    paper = migrate_fully()
    paper.objects |= stored([thing(CRD, "", SESSION_CRD.name)])
    assert [action for action in paper.back().actions if isinstance(action, Established)] == []


def controller_actions(paper, wanted):
    draft = Draft(paper.objects, installed(Paper(NATIVE)))
    draft.replace_controller(wanted)
    return [type(action) for action in draft.move.actions]


def test_one_ready_controller_of_the_new_revision_is_enough():
    paper = migrate_fully()
    first = pod_on(paper, paper.controller, "n1")
    paper.add("Pod", "second", meta={"labels": dict(first["metadata"]["labels"])}, spec=first["spec"])
    assert controller_actions(paper, paper.controller) == []
    first["metadata"]["labels"][REVISION] = "earlier"
    assert controller_actions(paper, paper.controller) == [Ready]


def test_a_rewritten_controller_is_awaited_although_a_pod_is_ready():
    paper = migrate_fully()
    wanted = deepcopy(paper.controller)
    paper.controller.container["image"] = "mirror/vipring:other"
    assert controller_actions(paper, wanted) == [Put, Ready]


def test_a_controller_on_a_dead_node_blocks_only_its_own_replacement():
    paper = Paper(NATIVE)
    paper.objects[Ref("Node", "", "n1")]["status"] = {}
    del pod_on(paper, paper.controller, "n1")["spec"]["terminationGracePeriodSeconds"]
    (name,) = (ref.name for ref in paper.controller.pods(paper.objects))
    assert paper.forward().refusals == [
        f"Pod {name} is on a node that is down: first run `kubectl delete pod --force -n {SPACE} {name}`"
    ]
    migrate_until(paper, "Save")
    assert paper.back().refusals == []


def test_an_upgrade_keeps_the_update_strategy_that_the_user_has_set_since():
    paper = migrate_fully()
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 2}}
    paper.speaker.tree["spec"]["updateStrategy"] = strategy
    assert paper.forward("mirror/vipring:2").actions[-1].body == {"spec": {"updateStrategy": strategy}}


@pytest.mark.parametrize(
    ("flaw", "expected"),
    [
        ("none", []),
        ("old", [CHECKS[0], CHECKS[2], "Replace the speaker on n2"]),
        ("unready", ["Replace the speaker on n2", CHECKS[0], CHECKS[2]]),
        ("troubled", [CHECKS[1], CHECKS[0], CHECKS[2]]),
    ],
)
def test_under_on_delete_one_old_or_broken_speaker_shows_an_unfinished_migration(flaw, expected):
    paper = Paper(NATIVE)
    paper.speaker.tree["spec"]["updateStrategy"] = ON_DELETE
    migrate_fully(paper)
    pod = pod_on(paper, paper.speaker, "n2")
    if flaw == "old":
        del pod["metadata"]["labels"][REVISION]
    if flaw == "unready":
        pod["status"] = {}
    troubled = ["n2"] if flaw == "troubled" else []
    assert titles(planner.forward(paper.objects, SPACE, SHIPPED, troubled=troubled), "speaker on") == expected


def test_a_new_speaker_on_a_dead_node_is_left_alone():
    paper = migrate_until(Paper(NATIVE), "speaker on n1")
    pod_on(paper, paper.speaker, "n1")["status"] = {}
    paper.objects[Ref("Node", "", "n1")]["status"] = {}
    assert titles(paper.forward(), "speaker on") == ["Replace the speaker on n2", "Replace the speaker on n3"]


def test_a_resumed_migration_removes_frr_k8s_beside_a_replaced_speaker():
    paper = Paper(WITH_FRR_K8S)
    frr = Workload(paper.objects[FRR])
    beside = Ref("Pod", SPACE, pod_on(paper, frr, "n1")["metadata"]["name"])
    migrate_until(paper, "no Pod is replaced yet")
    paper.take([Delete(Ref("Pod", SPACE, pod_on(paper, paper.speaker, "n1")["metadata"]["name"]))])
    (check,) = (step for step in paper.forward().steps if step.title == CHECKS[0])
    assert check.actions[:-1] == [Delete(Ref("FRRConfiguration", SPACE, "metallb-n1")), Delete(beside)]


def with_two_frr_daemons():
    """A second DaemonSet of frr-k8s, as for nodes of another kind."""
    paper = Paper(WITH_FRR_K8S)
    second = deepcopy(paper.objects[FRR])
    second["metadata"]["name"] = "frr-k8s-second"
    second["spec"]["selector"]["matchLabels"] = {"a": "b"}
    second["spec"]["template"]["metadata"]["labels"] = {"a": "b"}
    paper.take([Put(second, new=True)])
    return paper, [Workload(paper.objects[FRR]), Workload(second)]


def test_a_rollback_restarts_frr_k8s_only_on_the_node_where_a_pod_is_outdated():
    paper, (_, second) = with_two_frr_daemons()
    pod_on(paper, second, "n2")["metadata"]["labels"][REVISION] = "unknown"
    move = speakers_back(paper, installed(paper), from_file=True)
    assert (titles(move), restarted(move), deleted(move)) == (CHECKS, ["n2", "n2"], [])


def test_a_rollback_corrects_each_daemon_set_of_frr_k8s():
    paper, daemons = with_two_frr_daemons()
    metallb = installed(paper)
    for daemon in daemons:
        daemon.pod["containers"][0]["image"] = "wrong/frr-k8s"
    assert titles(speakers_back(paper, metallb, from_file=True), "DaemonSet frr-k8s") == [
        "Label the Pods of DaemonSet frr-k8s-daemon that are to be replaced",
        "Correct DaemonSet frr-k8s-daemon; no Pod is replaced yet",
        "Label the Pods of DaemonSet frr-k8s-second that are to be replaced",
        "Correct DaemonSet frr-k8s-second; no Pod is replaced yet",
        "Give DaemonSet frr-k8s-daemon its update strategy back",
        "Give DaemonSet frr-k8s-second its update strategy back",
    ]


def test_a_migration_counts_the_pods_of_each_frr_k8s_with_their_nodes_speaker():
    paper, _ = with_two_frr_daemons()
    _, of_speakers = paper.forward().rollouts
    assert [len(pods) for pods in of_speakers.old] == [3, 3, 3]


@pytest.mark.parametrize("from_file", [True, False])
def test_only_a_rollback_to_a_file_removes_frr_configurations_that_native_mode_does_not_need(from_file):
    paper = Paper(NATIVE)
    metallb = installed(paper)
    paper.speaker.tree["spec"]["updateStrategy"] = ON_DELETE
    paper.objects |= stored([thing("Node", "", "spare")])
    for node in ("n2", "spare"):
        paper.add("FRRConfiguration", f"metallb-{node}")
    move = speakers_back(paper, metallb, from_file=from_file)
    of_n2, of_spare = (Ref("FRRConfiguration", SPACE, f"metallb-{node}") for node in ("n2", "spare"))
    assert deleted(move) == ([Delete(of_n2), Delete(of_spare, wait=False)] if from_file else [])


def test_a_rollback_waits_for_each_webhook_server_that_is_not_ready():
    paper = Paper(WITH_FRR_K8S)
    for name in ("frr-k8s-second", "frr-k8s-third"):
        spec = {"selector": {"matchLabels": {"app": name}}, "replicas": 0, "template": {}}
        paper.add("Deployment", name, spec=spec)
    migrate_until(paper, "Save")
    assert titles(paper.back(), "webhook") == [
        "Wait for the webhook in Deployment frr-k8s-second",
        "Wait for the webhook in Deployment frr-k8s-third",
    ]


def test_a_resumed_migration_gives_the_speakers_the_controllers_image():
    paper = Paper(NATIVE)
    for step in paper.forward("mirror/vipring:1").steps:
        if not paper.controller.ours:
            paper.take(step.actions)
    assert [each.wanted.image for each in paper.forward().rollouts] == ["mirror/vipring:1"]


def test_without_an_image_each_program_of_vipring_keeps_its_own():
    paper = Paper(NATIVE)
    assert {each.wanted.image.partition(":")[0] for each in paper.forward().rollouts} == {
        "registry.invalid/vipring"
    }
    image = migrate_fully(paper).speaker.image
    paper.controller.container["image"] = "mirror/vipring:2"
    assert migrate_fully(paper).speaker.image == image
