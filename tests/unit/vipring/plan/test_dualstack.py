"""`vipring plan` for dual-stack Services: manifests alone, and changes to a running cluster."""

import json

import pytest

from tests.remedies import cause_of
from tests.unit.controller.dualstack_cases import CONFIGS, TABLE
from vipring.plan.objectfiles import load
from vipring.plan.planner import PlanResult, plan

FOUR = "198.18.1.1"
SIX = "2001:2::101"


def config(name):
    return {
        "kind": "ConfigMap",
        "metadata": {"name": "config", "namespace": "metallb-system"},
        "data": CONFIGS[name].data,
    }


def manifest(policy, *families, **spec):
    fields = {"type": "LoadBalancer", "ipFamilyPolicy": policy, "ipFamilies": list(families), **spec}
    return {"kind": "Service", "metadata": {"name": "web", "namespace": "default"}, "spec": fields}


def live(policy, ips, held):
    """The same Service as `kubectl get -o json` shows it."""
    families = ["IPv6" if ":" in ip else "IPv4" for ip in ips]
    made = manifest(policy, *families, clusterIP=ips[0], clusterIPs=ips)
    made["metadata"] |= {"uid": "1", "resourceVersion": "7"}
    return {**made, "status": {"loadBalancer": {"ingress": [{"ip": ip} for ip in held]}}}


def read(*objects) -> PlanResult:
    return plan(load([("x", json.dumps(each)) for each in objects]))


@pytest.mark.parametrize(("policy", "first", "name", "ips", "why"), TABLE)
def test_a_manifest_gets_what_the_controller_gives(policy, first, name, ips, why):
    result = read(config(name), manifest(policy, f"IPv{first}"))
    allocation = result.allocations["default/web"]
    assert (allocation.ips, allocation.reason) == (ips, None if ips else why)
    assert [*map(cause_of, result.errors)] == (
        [f'Failed to allocate IP for "default/web": {why}'] if why and not ips else []
    )
    said = [remark for remark in result.remarks if "only one of two addresses" in remark]
    assert said == ([f"default/web: only one of two addresses was allocated: {why}"] if why and ips else [])


@pytest.mark.parametrize("policy", ["PreferDualStack", "RequireDualStack"])
def test_a_pool_that_gains_a_family_and_a_service_that_wants_it(policy):
    before = live("SingleStack", ["10.0.0.9"], [FOUR])
    assert read(config("both"), before).allocations["default/web"].ips == [FOUR]
    change = manifest(policy)
    del change["spec"]["ipFamilies"]
    after = read(config("both"), before, change).allocations["default/web"]
    assert (after.ips, after.released, after.pool) == ([FOUR, "2001:2::100"], [], "p")
    kept = read(config("four"), before, change).allocations["default/web"]
    assert (kept.ips, kept.released) == ([FOUR], [])


def test_a_service_that_is_single_stack_again_loses_the_second_address_only():
    before = live("PreferDualStack", ["10.0.0.9", "fd00::9"], [FOUR, SIX])
    assert read(config("both"), before).allocations["default/web"].ips == [FOUR, SIX]
    change = manifest("SingleStack")
    del change["spec"]["ipFamilies"]
    after = read(config("both"), before, change).allocations["default/web"]
    assert (after.ips, after.released, after.lost) == ([FOUR], [SIX], "the Service has no IPv6 clusterIP")


@pytest.mark.parametrize("policy", [None, "SingleStack"])
def test_two_families_need_a_policy(policy):
    result = read(config("both"), manifest(policy, "IPv4", "IPv6"))
    assert any("default/web: the API server refuses two ipFamilies" in error for error in result.errors)


def test_a_cluster_of_one_family_keeps_its_one_cluster_address():
    before = live("PreferDualStack", ["10.0.0.9"], [FOUR])
    for objects in ([before], [before, manifest("PreferDualStack", "IPv4")]):
        result = read(config("both"), *objects)
        assert result.allocations["default/web"].ips == [FOUR]
        assert not any("only one of two addresses" in remark for remark in result.remarks)


def test_a_running_controller_refuses_a_pool_without_the_second_family():
    before = live("PreferDualStack", ["10.0.0.9", "fd00::9"], [FOUR, SIX])
    result = read(config("four"), before)
    assert result.allocations["default/web"].ips == [FOUR]
    (error,) = result.errors
    assert SIX in error
    assert "refuses the configuration while it runs" in error
