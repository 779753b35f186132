"""manifests/crds.yaml on a real API server: every rule, the defaults, both versions of BGPPeer, and what kubectl shows."""

import pytest
import yaml

from cluster.config.resources.kinds import BGP_STATUS, KINDS, L2_STATUS, PEER
from tests.contract.client import MERGE
from tests.resources import NAMESPACE, RIGHT, WRONG, config, peer, resource

pytestmark = pytest.mark.usefixtures("installed")


@pytest.mark.parametrize("case", WRONG, ids=str)
def test_the_server_refuses_what_its_rules_can_see(api, case):
    tree = case.objects[-1]
    expect = 201 if case.server is None else (400, 422)
    answer = api.call(
        "POST",
        KINDS[tree["kind"]].path(NAMESPACE),
        tree,
        expect=expect,
        dryRun="All",
        fieldValidation="Strict",
    )
    if case.server is not None:
        assert case.server in answer["message"]
        assert "hunter2" not in answer["message"]


def test_stored_objects_mean_what_their_files_mean(api, kubectl):
    kubectl("apply", "-f", "-", stdin=yaml.safe_dump_all(RIGHT))
    old = f"{PEER.path(NAMESPACE)}/a".replace("v1beta2", "v1beta1")
    api.patch(old, {"metadata": {"labels": {"by": "v1beta1"}}})
    stored = [
        api.get(f"{KINDS[each['kind']].path(NAMESPACE)}/{each['metadata']['name']}")
        if each["kind"] in KINDS
        else each
        for each in RIGHT
    ]
    assert config(*stored) == config(*RIGHT)
    head, row = (" ".join(line.split()) for line in kubectl("get", "ipaddresspool", "a").splitlines())
    assert head == "NAME AUTO ASSIGN AVOID BUGGY IPS ADDRESSES"
    assert row.startswith('a true false ["198.18.1.240')


def unchangeable(api, path, patch):
    assert "cannot be changed" in api.call("PATCH", path, patch, media=MERGE, expect=422)["message"]


def test_graceful_restart_cannot_be_changed(api):
    api.post(PEER.path(NAMESPACE), peer("enableGracefulRestart: true", "kept"))
    unchangeable(api, f"{PEER.path(NAMESPACE)}/kept", {"spec": {"enableGracefulRestart": False}})


@pytest.mark.parametrize("kind", [L2_STATUS, BGP_STATUS], ids=lambda kind: kind.name)
def test_a_status_object_stays_with_its_node_and_service(api, kind):
    api.post(kind.path(NAMESPACE), resource(kind.name, "a", ""))
    path = f"{kind.path(NAMESPACE)}/a/status"
    for field in ("node", "serviceName", "serviceNamespace"):
        api.patch(path, {"status": {field: "x"}})
        unchangeable(api, path, {"status": {field: "z"}})
