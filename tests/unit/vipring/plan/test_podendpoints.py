"""A Service that does not exist yet gets its endpoints from the Pods that it selects."""

import pytest

from tests.resources import bgp, peer, pool
from tests.unit.vipring.plan.twonodes import CLUSTER

NEW = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "new", "namespace": "shop"},
    "spec": {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "selector": {"app": "new"}},
}


def pod(namespace="shop", app="new", ready="True"):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "new-1", "namespace": namespace, "labels": {"app": app, "more": "x"}},
        "spec": {"nodeName": "n2"},
        "status": {"podIP": "10.244.2.5", "conditions": [{"type": "Ready", "status": ready}]},
    }


def test_the_routes_of_a_new_service_are_previewed(run):
    planned = run("plan --json", [*CLUSTER, pool(), bgp(), peer(), pod()], [NEW])
    assert "problem" not in planned["allocations"]["shop/new"]
    assert [change["after"] for change in planned["changes"] if change["what"] == "route"] == [["n2"]]


@pytest.mark.parametrize("other", [pod(namespace="other"), pod(app="other"), pod(ready="False")])
def test_only_its_own_ready_pods_count(run, other):
    planned = run("plan --json", [*CLUSTER, pool(), bgp(), peer(), other], [NEW])
    assert planned["allocations"]["shop/new"]["problem"] == "noReadyEndpoint"
