"""The check of Pod admission, on paper. tests/kube/test_admission.py compares it with Kubernetes."""

from copy import deepcopy
from fractions import Fraction

import pytest

from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import Paper
from vipring.kube.objects import Ref, of_kind, stored
from vipring.migrate import admission, rollouts
from vipring.migrate.errors import MigrateError
from vipring.migrate.quantities import of_pod, parsed
from vipring.migrate.steps import Move

CRITICAL = {"scopeName": "PriorityClass", "operator": "In", "values": ["system-node-critical"]}


def add_and_check(paper, kind, **spec):
    paper.add(kind, "tight", spec=spec)
    move = paper.forward()
    admission.check_resources(move, paper.objects, of_chart=False)
    return [line.rpartition(": ")[2] for line in move.refusals]


def test_quantities_are_exact():
    assert [*map(parsed, ("100m", 0.1, "1e3", "1.5Ki", "1E"))] == [Fraction(1, 10)] * 2 + [1000, 1536, 10**18]
    with pytest.raises(MigrateError, match="not a quantity"):
        parsed("1GB")


def test_an_init_container_counts_beside_earlier_sidecars_only():
    main, sidecar, init = ({"resources": {"limits": {"cpu": cores}}} for cores in (1, 2, 4))
    sidecar["restartPolicy"] = "Always"
    assert of_pod({"containers": [main], "initContainers": [sidecar, init]}) == {"limits.cpu": 6}
    assert of_pod({"containers": [main], "initContainers": [init, sidecar]}) == {"limits.cpu": 4}


@pytest.mark.parametrize(
    ("rule", "remedies"),
    [
        ({"max": {"memory": "256Mi"}}, ["raise it to 512Mi"]),
        ({"max": {"memory": "0.5Gi", "cpu": "1"}, "default": {"cpu": "1"}}, []),
        ({"min": {"cpu": "50m"}}, ["lower it to 20m"]),
        ({"default": {"cpu": "20m"}}, ["raise it to 50m"]),
        ({"maxLimitRequestRatio": {"memory": "3"}}, ["raise it to 7"]),
        ({"type": "Pod", "max": {"cpu": "1"}}, ["remove it, since there is no cpu limit"] * 2),
        ({"type": "PersistentVolumeClaim", "max": {"storage": "1"}}, []),
    ],
)
def test_limit_ranges(rule, remedies):
    assert (
        add_and_check(Paper(Installation()), "LimitRange", limits=[{"type": "Container"} | rule]) == remedies
    )


@pytest.mark.parametrize(
    ("hard", "scope", "remedies"),
    [
        ({"pods": "4"}, {}, ["raise it to 5"]),
        ({"pods": "5", "services": "0", "limits.ephemeral-storage": "0"}, {}, []),
        ({"cpu": "189m", "requests.memory": "460Mi"}, {}, ["raise it to 190m"]),
        ({"limits.cpu": "9"}, {}, ["remove that key from it"]),
        ({"pods": "0"}, {"scopes": ["BestEffort"]}, []),
        ({"limits.cpu": "0"}, {"scopes": ["Terminating"]}, []),
        ({"pods": "2"}, {"scopeSelector": {"matchExpressions": [CRITICAL]}}, ["raise it to 3"]),
    ],
)
def test_quotas(hard, scope, remedies):
    assert add_and_check(Paper(Installation()), "ResourceQuota", hard=hard, **scope) == remedies


def test_a_quota_counts_other_running_pods_and_no_node_without_a_speaker():
    paper = Paper(Installation())
    for phase in ("Running", "Failed"):
        paper.add("Pod", phase, spec={"containers": []}, status={"phase": phase})
    paper.objects |= stored(
        [thing("Node", "", "gpu", spec={"taints": [{"key": "gpu", "effect": "NoSchedule"}]})]
    )
    assert add_and_check(paper, "ResourceQuota", hard={"pods": "5"}) == ["raise it to 6"]


def test_frr_k8s_frees_its_share_with_each_speaker_but_after_the_controller():
    paper = Paper(Installation(mode="frr-k8s"))
    for ref, pod in of_kind(paper.objects, "Pod").items():
        if "frr-k8s-daemon" in ref.name:
            pod["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "100m"}}
    assert add_and_check(paper, "ResourceQuota", hard={"cpu": "300m"}) == ["raise it to 340m"]


def migrated():
    paper = Paper(Installation())
    return paper.take(paper.forward().actions)


def test_a_finished_migration_needs_no_room():
    assert not add_and_check(migrated(), "ResourceQuota", hard={"pods": "0"})


def test_helm_replaces_no_pod_for_another_spelling_or_under_on_delete():
    paper = migrated()
    speaker, controller = deepcopy((paper.speaker, paper.controller))
    controller.container["resources"]["limits"]["memory"] = "0.5Gi"
    speaker.container["image"] = "other"
    speaker.tree["spec"]["updateStrategy"] = {"type": "OnDelete"}
    assert not rollouts.of_chart(paper.objects, {"speaker": speaker, "controller": controller})
    controller.tree["spec"]["replicas"] = 3
    assert rollouts.of_chart(paper.objects, {"controller": controller})


@pytest.mark.parametrize(("pods", "refused", "noted"), [(5, 1, 0), (6, 0, 1), (7, 0, 0)])
def test_helm_is_refused_only_if_no_order_fits(pods, refused, noted):
    paper = migrated()
    controller = deepcopy(paper.controller)
    controller.container["image"] = "other"
    controller.tree["spec"]["strategy"]["rollingUpdate"] = {"maxSurge": "100%", "maxUnavailable": 0}
    reporter = rollouts.Rollout("reporter", controller, 1, [], 0)
    move = Move(rollouts=[*rollouts.of_chart(paper.objects, {"controller": controller}), reporter])
    paper.add("ResourceQuota", "tight", spec={"hard": {"pods": pods}})
    admission.check_resources(move, paper.objects, of_chart=True)
    assert (len(move.refusals), len(move.notes)) == (refused, noted)


POD_SECURITY = 'pods "speaker-dry-run" is forbidden: violates PodSecurity "baseline:latest": host namespaces'
KYVERNO = 'admission webhook "policies.test" denied the request: It violates PodSecurity "baseline:latest"'


def test_a_refusal_by_kyverno_keeps_its_message():
    move = Paper(Installation()).forward()
    admission.check_dry_run(move, {}, move.rollouts[-1], KYVERNO, "")
    (refusal,) = move.refusals
    assert refusal.endswith(KYVERNO)


@pytest.mark.parametrize(
    ("new", "old", "level", "refused"),
    [
        ("", "", "baseline", False),
        ("exceeded quota: tight", "", "", False),
        (POD_SECURITY, POD_SECURITY, "", True),
        (KYVERNO, KYVERNO, "privileged", False),
        ("no NET_ADMIN", "", "", True),
        ("no NET_ADMIN", "exceeded quota: tight", "", True),
        ("cannot create pods", "cannot create pods", "", False),
        ("cannot create pods", "cannot create pods", "baseline", True),
    ],
)
def test_what_a_dry_run_proves(new, old, level, refused):
    move = Paper(Installation()).forward()
    namespace = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": level}}}
    admission.check_dry_run(
        move, {Ref("Namespace", "", "metallb-system"): namespace}, move.rollouts[-1], new, old
    )
    assert bool(move.refusals) == refused
