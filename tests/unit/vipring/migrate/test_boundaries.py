"""The corner cases of a migration's plan, by what it refuses and what it would write."""

import pytest

from tests.edits import GONE, edited, plus
from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.situations import (
    A_NODE_LACKS_ITS_SPEAKER,
    CONTROLLER,
    DAEMON_SET,
    DEPLOYMENT,
    FRR,
    FRR_K8S,
    N1_IS_DOWN,
    NATIVE,
    PEER,
    SPEAKER,
    added,
    back,
    changed,
    chart,
    forward,
    hook,
    installed,
    manifest,
    migrated,
    upgraded,
)
from vipring.kube.objects import REVISION, Ref, ref_of
from vipring.migrate.errors import MigrateError
from vipring.migrate.metallb import SAVED
from vipring.migrate.script import Script
from vipring.migrate.steps import Create, Delete, HandOver, Patch, Put, Ready
from vipring.migrate.workloads import Workload


def replaced_nodes(move):
    return [action.pods.node for action in move.actions if isinstance(action, Ready) and action.pods.node]


def new_speaker(move):
    trees = (action.tree for action in move.actions if isinstance(action, Put))
    return Workload(next(tree for tree in trees if tree["kind"] == "DaemonSet"))


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param({DAEMON_SET: GONE}, id="no speakers"),
        pytest.param({DEPLOYMENT: GONE}, id="no controller"),
        pytest.param({f"{CONTROLLER} name": "other"}, id="another container in the controller"),
        pytest.param({f"{SPEAKER} env name=METALLB_ML_SECRET_KEY_PATH": GONE}, id="a ring without a secret"),
    ],
)
def test_there_is_no_plan_for_an_incomplete_metallb(changes):
    with pytest.raises(MigrateError):
        forward(changed(installed(NATIVE), changes))


def test_there_is_no_plan_for_two_sets_of_speakers():
    second = edited(installed(NATIVE)[NATIVE.ref("DaemonSet", "speaker")], {"metadata name": "second"})
    with pytest.raises(MigrateError, match="second"):
        forward(installed(NATIVE) | {ref_of(second): second})


@pytest.mark.parametrize("plan", [forward, back])
def test_vipring_without_a_saved_metallb_can_neither_go_on_nor_back(plan):
    with pytest.raises(MigrateError, match=SAVED):
        plan(changed(migrated(NATIVE), {f"Secret {SAVED}": GONE}))


def test_a_manifest_is_not_taken_while_a_saved_metallb_exists():
    with pytest.raises(MigrateError, match="--to"):
        back(migrated(FRR), to=manifest(FRR))


def test_a_manifest_with_other_names_is_refused():
    assert back(upgraded(FRR), to=manifest(Installation(15, False, "frr", "lb"))).refusals


@pytest.mark.parametrize(("version", "is_refused"), [("v0.12.1", True), ("v0.13.0", False), ("main", False)])
def test_only_a_metallb_that_is_known_to_be_older_than_0_13_is_refused(version, is_refused):
    move = forward(changed(installed(NATIVE), {f"{SPEAKER} image": f"metallb/speaker:{version}"}))
    assert bool(move.refusals) == is_refused


def test_each_workload_with_the_label_of_an_earlier_migration_is_refused():
    labels = {f"{path} spec template metadata labels {REVISION}": "old" for path in (DAEMON_SET, DEPLOYMENT)}
    assert len(forward(changed(installed(NATIVE), labels)).refusals) == 2


def test_a_speaker_that_is_unready_or_troubled_is_replaced_first():
    unready = changed(installed(NATIVE), {"Pod speaker-n2 status": {}})
    assert replaced_nodes(forward(installed(NATIVE))) == ["n1", "n2", "n3"]
    assert replaced_nodes(forward(unready)) == ["n2", "n1", "n3"]
    assert replaced_nodes(forward(installed(NATIVE), troubled=["n3"])) == ["n3", "n1", "n2"]


def test_a_node_without_a_speaker_can_be_skipped():
    objects = changed(installed(NATIVE), A_NODE_LACKS_ITS_SPEAKER)
    assert forward(objects).refusals
    assert not forward(objects, skipped=["n4"]).refusals


@pytest.mark.parametrize(("limit", "expected"), [("10Mi", "256Mi"), ("9Gi", "9Gi")])
def test_a_speakers_memory_limit_only_rises(limit, expected):
    move = forward(changed(installed(NATIVE), {f"{SPEAKER} resources": {"limits": {"memory": limit}}}))
    assert new_speaker(move).container["resources"]["limits"] == {"memory": expected}


def test_keep_helm_names_the_values_for_a_class_and_another_ring_port():
    changes = {
        f"{SPEAKER} args": plus("--lb-class=own", "--ml-bindport=7000"),
        f"{CONTROLLER} args": plus("--lb-class=own"),
    }
    values = forward(changed(installed(FRR), changes), keep_helm=True).helm_values
    assert (values["loadBalancerClass"], values["speaker.memberlist.mlBindPort"]) == ("own", "7000")


@pytest.mark.parametrize(("peers_vrf", "is_refused"), [("red", True), ("", False)])
def test_a_session_of_frr_k8s_conflicts_only_in_the_same_vrf(peers_vrf, is_refused):
    router = {"vrf": "red", "neighbors": [{"address": "198.19.0.1"}]}
    own = added("FRRConfiguration", "mine", spec={"bgp": {"routers": [router]}})
    objects = changed(installed(FRR_K8S), own, {f"{PEER} nodeSelectors": GONE, f"{PEER} vrf": peers_vrf})
    assert bool(forward(objects).refusals) == is_refused


@pytest.mark.parametrize(
    ("limit", "is_refused"), [(0, False), (2, True), (3, False), ("50%", True), ("51%", False)]
)
def test_the_hook_needs_a_max_unavailable_above_the_two_of_four_nodes_that_are_stuck(limit, is_refused):
    objects = changed(installed(FRR), N1_IS_DOWN, A_NODE_LACKS_ITS_SPEAKER)
    values = {"daemon_set spec updateStrategy rollingUpdate maxUnavailable": limit}
    assert bool(hook(objects, edited(chart(FRR), values)).refusals) == is_refused


def test_the_hook_accepts_a_node_that_is_down_under_on_delete():
    on_delete = edited(chart(FRR), {"daemon_set spec updateStrategy type": "OnDelete"})
    assert not hook(changed(installed(FRR), N1_IS_DOWN), on_delete).refusals


def test_the_hook_ignores_the_speakers_of_another_class():
    other = {f"{DAEMON_SET} metadata name": "other-speaker", f"{SPEAKER} args": plus("--lb-class=other")}
    assert not hook(changed(installed(FRR), other), chart(FRR)).refusals


def test_the_hook_leaves_a_conversion_webhook_of_another_namespace_on():
    peers = Ref("CustomResourceDefinition", "", "bgppeers.metallb.io")
    service = f"{peers.kind} {peers.name} spec conversion webhook clientConfig service"

    def is_patched(objects):
        return any(
            isinstance(action, Patch) and action.ref == peers for action in hook(objects, chart(FRR)).actions
        )

    assert is_patched(installed(FRR))
    assert not is_patched(changed(installed(FRR), {f"{service} namespace": "other"}))


def test_the_way_back_deletes_the_controllers_lease():
    objects = changed(migrated(FRR), added("Lease", "vipring-controller"))
    assert Delete(Ref("Lease", "lb", "vipring-controller")) in back(objects).actions


@pytest.mark.parametrize(
    "action",
    [
        pytest.param(Create(thing("Secret", "lb", "a")), id="create"),
        pytest.param(HandOver(Ref("Role", "lb", "a"), "helm"), id="hand over"),
        pytest.param(Put(thing("BGPPeer", "lb", "a", spec={"password": "hunter2"}), new=True), id="password"),
    ],
)
def test_a_script_refuses_what_kubectl_cannot_do_or_must_not_print(action):
    with pytest.raises(MigrateError):
        Script().add_command(action)
