"""What `vipring migrate` and the Helm hook print for typical installations, compared with recorded/cases.txt.

test_boundaries.py has the corner cases.
"""

from pathlib import Path

import pytest

from speaker.decide.views import EXCLUDE_LABEL
from tests.edits import GONE, edited, plus
from tests.recorded import record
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
from vipring.kube.objects import CRD, Ref
from vipring.migrate.announcements import SESSION, Baseline, Item
from vipring.migrate.command import findings
from vipring.migrate.errors import MigrateError
from vipring.migrate.script import Script
from vipring.migrate.steps import (
    Clear,
    Create,
    Delete,
    End,
    Established,
    Gone,
    HandOver,
    Observed,
    Patch,
    Pods,
    Put,
    Ready,
    rights,
)

DUAL_STACK = {"IPAddressPool pool spec addresses": plus("2001:2::/120")}


def record_plan(move):
    """Record the notes and the numbered steps, as the command shows them before it asks for confirmation."""
    assert not move.refusals
    record(*findings(move), *(f"{number:3}. {step.title}" for number, step in enumerate(move.steps, 1)))


def record_refusal(move):
    assert move.refusals
    record(*findings(move))


def test_native_mode_from_the_manifests():
    record_plan(forward(installed(NATIVE)))


def test_metallb_0_13_with_frr_from_the_manifests():
    record_plan(forward(installed(Installation(13, False, "frr", "lb"))))


def test_frr_mode_from_helm_with_both_ip_families():
    record_plan(forward(changed(installed(FRR), DUAL_STACK)))


def test_frr_k8s_from_helm():
    record_plan(forward(installed(FRR_K8S)))


def test_frr_k8s_with_keep_helm():
    record_plan(forward(installed(FRR_K8S), keep_helm=True))


def test_keep_helm_after_an_earlier_migration():
    record_plan(forward(migrated(FRR), keep_helm=True))


def test_a_migration_that_was_interrupted_after_the_first_speaker():
    record_plan(forward(migrated(FRR_K8S, until="speaker on n1")))


def test_a_migration_that_is_complete():
    record_plan(forward(migrated(NATIVE)))


def test_a_node_is_down():
    record_plan(forward(changed(installed(NATIVE), N1_IS_DOWN)))


def test_argo_cd_manages_metallb():
    tracking = {"argocd.argoproj.io/tracking-id": "app:apps/DaemonSet:lb/speaker"}
    record_plan(forward(changed(installed(NATIVE), {f"{DAEMON_SET} metadata annotations": tracking})))


def test_customised_flags_and_limits():
    limits = {"limits": {"cpu": "1", "memory": "100Mi"}}
    changes = {
        f"{SPEAKER} args": plus("--host=localhost", "--novel"),
        f"{SPEAKER} resources": limits,
        f"{CONTROLLER} resources": limits,
    }
    record_plan(forward(changed(installed(NATIVE), changes)))


def test_the_way_back_to_frr_k8s():
    record_plan(back(migrated(FRR_K8S)))


def test_the_way_back_before_any_speaker_was_replaced():
    record_plan(back(migrated(FRR, until="no Pod is replaced")))


def test_the_way_back_to_a_revision_of_helm():
    record_plan(back(upgraded(FRR), to=manifest(FRR)))


def test_the_way_back_from_viprings_chart_needs_a_manifest():
    with pytest.raises(MigrateError) as raised:
        back(upgraded(FRR))
    record(raised.value)


def test_the_way_back_to_native_mode_with_a_bfd_profile():
    objects = changed(upgraded(FRR), added("BFDProfile", "fast", spec={}))
    record_refusal(back(objects, to=manifest(Installation(15, True, "native", "lb"))))


def test_an_operator_owns_the_speakers():
    owner = {"apiVersion": "metallb.io/v1beta1", "kind": "MetalLB", "name": "metallb", "uid": "1"}
    record_refusal(forward(changed(installed(NATIVE), {f"{DAEMON_SET} metadata ownerReferences": [owner]})))


def test_configuration_that_only_metallb_reads():
    objects = changed(
        installed(Installation(13, False, "frr", "lb")),
        added("AddressPool", "old", spec={"protocol": "layer2", "addresses": ["198.18.1.0/28"]}),
        added("ConfigMap", "bgpextras", data={"extras": "log stdout debugging"}),
        {f"{PEER} password": "secret "},
    )
    record_refusal(forward(objects))


def test_nodes_on_which_no_new_speaker_could_run():
    changes = {
        "Node n2 spec taints": [{"key": "dedicated", "effect": "NoSchedule"}],
        "Node n3 metadata labels": {"kubernetes.io/arch": "s390x"},
    }
    record_refusal(forward(changed(installed(NATIVE), changes, A_NODE_LACKS_ITS_SPEAKER)))


def test_the_users_own_session_of_frr_k8s_with_the_same_router():
    router = {"asn": 64500, "neighbors": [{"address": "198.19.0.1", "asn": 64501}]}
    own = added("FRRConfiguration", "mine", spec={"bgp": {"routers": [router]}})
    record_refusal(forward(changed(installed(FRR_K8S), own, {f"{PEER} nodeSelectors": GONE})))


def test_keep_helm_without_a_release():
    record_refusal(forward(installed(NATIVE), keep_helm=True))


def test_the_hook_replaces_frr_mode():
    record_plan(hook(installed(FRR), chart(FRR)))


def test_the_hook_after_keep_helm():
    record_plan(hook(migrated(FRR, keep_helm=True), chart(FRR)))


def test_the_hook_with_sessions_of_frr_k8s():
    record_refusal(hook(installed(FRR_K8S), chart(FRR_K8S)))


def test_the_hook_with_both_ip_families():
    record_refusal(hook(changed(installed(FRR), DUAL_STACK), chart(FRR)))


def test_the_hook_after_a_migration_without_keep_helm():
    record_refusal(hook(migrated(FRR), chart(FRR)))


def test_the_hook_with_values_that_differ_from_the_running_speakers():
    changes = {
        f"{SPEAKER} args": plus("--ignore-exclude-lb"),
        f"{SPEAKER} env name=METALLB_ML_BIND_ADDR": GONE,
        "Node n2 metadata labels": {EXCLUDE_LABEL: ""},
    }
    record_refusal(hook(changed(installed(FRR), changes), chart(FRR)))


def test_the_hook_while_the_controllers_node_is_down():
    grace = {"Pod controller-n1 spec terminationGracePeriodSeconds": 30}
    record_refusal(hook(changed(installed(FRR), N1_IS_DOWN, grace), chart(FRR)))


def test_the_hook_with_a_chart_that_would_delete_the_crds():
    of_release = {f"{CRD} * metadata annotations": {"meta.helm.sh/release-name": "metallb"}}
    record_refusal(hook(changed(installed(FRR), of_release), edited(chart(FRR), {"crds": False})))


def test_the_hook_with_another_name_for_the_release():
    renamed = {
        f"{DAEMON_SET} metadata name": "old-speaker",
        f"{DEPLOYMENT} metadata name": "old-controller",
    }
    record_refusal(hook(changed(installed(FRR), renamed), chart(FRR)))


ROLE = Ref("Role", "lb", "speaker")
SPEAKERS = Ref("DaemonSet", "lb", "speaker")
SPEAKER_ON_N1 = Pods("lb", "component=speaker", "n1")
SCRIPTED_ACTIONS = [
    Put(thing("Role", "lb", "speaker", rules=[]), new=True),
    Put(thing("RoleBinding", "lb", "speaker", roleRef={"kind": "Role", "name": "speaker"}), new=False),
    Patch(ROLE, {"metadata": {"annotations": {"old": None}}}),
    Delete(ROLE),
    Delete(Ref("DaemonSet", "lb", "frr-k8s"), orphan=True, wait=False),
    Clear(Ref("ServiceL2Status", "lb")),
    Observed(SPEAKERS),
    Observed(SPEAKERS, spared=1),
    End(SPEAKER_ON_N1),
    Ready(Pods("lb", "component=controller")),
    Ready(SPEAKER_ON_N1, port=7472),
    Established("lb", "n1"),
]
OTHER_ACTIONS = [Create(thing("Secret", "lb", "memberlist")), HandOver(ROLE, "helm"), Gone(SPEAKER_ON_N1)]
EXPECTED_OF_N1 = Baseline(
    frozenset(
        {
            Item(SESSION, "n1", "198.18.0.1"),
            Item("bgp", "n1", "198.19.0.1/32"),
            Item("bgp", "n1", "198.19.1.0/24"),
            Item("bgp", "n1", "2001:2::1/128"),
            Item("layer2", "n1", "198.19.0.2"),
        }
    )
)


def test_each_action_as_a_command():
    script = Script(baseline=EXPECTED_OF_N1)
    for action in SCRIPTED_ACTIONS:
        record(script.add_command(action))


def test_commands_that_read_their_objects_from_files():
    script = Script("config", Path("out"), context="lab")
    for action in SCRIPTED_ACTIONS[:2]:
        record(script.add_command(action))
    for path, text in script.files.items():
        record(f"# {path.as_posix()}", text)


def test_the_rights_of_each_action():
    for action in (*SCRIPTED_ACTIONS, *OTHER_ACTIONS):
        record(f"{type(action).__name__}: {', '.join(map(str, rights(action))) or 'none'}")
