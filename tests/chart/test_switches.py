"""Each boolean value changes what the chart renders. The other files say how, but for the few below."""

import pytest

from tests.chart.helm import CHART, VALUES, container, hook_job, objects, pod
from tests.chart.rendered import rights

PROMETHEUS = {"serviceAccount": "scraper", "namespace": "monitoring"}
NEEDS = {
    "raiseMemoryLimits": {"speaker": {"resources": {"limits": {"memory": "100Mi"}}}},
    "apiServer.ownClass": {"apiServer": {"address": "198.18.1.1"}},
    "speaker.netAdmin": {"speaker": {"relay": "off"}},
    "reporter.": {"reporter": {"enabled": True, "serviceAccount": {"name": "own"}}},
    "networkpolicies.defaultDeny": {"networkpolicies": {"enabled": True}},
    "prometheus.rbacPrometheus": {"prometheus": PROMETHEUS | {"podMonitor": {"enabled": True}}},
    "prometheus.podMonitor.": {"prometheus": PROMETHEUS},
    "prometheus.serviceMonitor.": {"prometheus": PROMETHEUS},
    "prometheus.prometheusRule.": {"prometheus": {"prometheusRule": {"enabled": True}}},
}
"""The other values that a switch needs, by the beginning of its key."""
PASSED_ON = ("securityContext", "tlsConfig")
"""The chart copies these without reading them."""


def switches(tree, prefix=""):
    for key, value in tree.items():
        if isinstance(value, bool):
            yield f"{prefix}{key}"
        elif isinstance(value, dict) and key not in PASSED_ON:
            yield from switches(value, f"{prefix}{key}.")


def with_hook(helm, values, *arguments):
    return objects(helm("template", "metallb", CHART, *arguments, values=values))


@pytest.mark.parametrize("key", list(switches(VALUES)))
def test_a_switch_changes_an_object_other_than_the_hooks_job(helm, key):
    """That Job's name has a hash of what it is told about the values."""
    needed = next((values for prefix, values in NEEDS.items() if key.startswith(prefix)), {})
    on, off = (with_hook(helm, needed, f"--set={key}={setting}") for setting in ("true", "false"))
    changed = {name for name in on.keys() | off.keys() if on.get(name) != off.get(name)}
    assert {name for name in changed if not name.startswith("Job/")}


@pytest.mark.parametrize(("raised", "limit"), [(True, "256Mi"), (False, "100Mi")])
def test_a_low_memory_limit_is_raised_unless_that_is_turned_off(helm, raised, limit):
    found = helm.render(NEEDS["raiseMemoryLimits"] | {"raiseMemoryLimits": raised})
    assert container(found, "speaker")["resources"]["limits"] == {"memory": limit}


@pytest.mark.parametrize("part", ["speaker", "controller", "reporter"])
def test_an_account_that_exists_already_is_used_and_not_created(helm, part):
    found = helm.render({part: {"enabled": True, "serviceAccount": {"create": False, "name": "own"}}})
    assert pod(found, part)["serviceAccountName"] == "own"
    assert "ServiceAccount/own" not in found


def test_the_hook_may_list_the_namespaces_limits_on_request(helm):
    usual, reading = (with_hook(helm, {"hook": {"readLimits": setting}}) for setting in (False, True))
    added = {
        right
        for right in rights(reading, "metallb-hook") - rights(usual, "metallb-hook")
        if right[2] != "jobs"
    }
    assert added == {("Role", "", resource, "list", "") for resource in ("limitranges", "resourcequotas")}


def test_the_hook_gets_its_resources(helm):
    resources = {"requests": {"cpu": "60m"}, "limits": {"memory": "256Mi"}}
    job = hook_job(with_hook(helm, {"hook": {"resources": resources}}))
    assert job["spec"]["template"]["spec"]["containers"][0]["resources"] == resources
