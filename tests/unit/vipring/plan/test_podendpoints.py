"""A Service that does not exist yet gets its endpoints from the Pods that it selects."""

import json

import pytest
import yaml
from typer.testing import CliRunner

from tests.resources import bgp, peer, pool
from tests.unit.vipring.fakeapi import fake_api
from tests.unit.vipring.plan.twonodes import CLUSTER
from vipring.cli import app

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


@pytest.mark.system
@pytest.mark.parametrize(("answer", "code"), [({"items": [pod()]}, 0), (403, 2)])
def test_live_does_not_pass_without_the_right_to_list_them(tmp_path, monkeypatch, answer, code):
    async def document(*_):
        return "cluster", yaml.safe_dump_all([*CLUSTER, pool(), bgp(), peer()])

    monkeypatch.setattr("vipring.plan.command.cluster_document", document)
    with fake_api(tmp_path, objects={"/api/v1/namespaces/shop/pods": answer}) as api:
        words = ["plan", "--live", "--kubeconfig", api.kubeconfig, "--overlay", "-"]
        said = CliRunner().invoke(app, words, input=json.dumps(NEW))
    assert (said.exit_code, "the right to list pods in shop" in said.stderr) == (code, bool(code))
