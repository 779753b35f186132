"""manifests/crds.yaml on a real API server.

This tests every rule, the defaults, both versions of BGPPeer, and what kubectl shows.
"""

import time

import pytest
import yaml

from cluster.config.resources import crds
from cluster.config.resources.kinds import BGP_ADVERTISEMENT, BGP_STATUS, KINDS, L2_STATUS, PEER
from tests.contract.client import MERGE
from tests.resources import (
    NAMESPACE,
    RIGHT,
    SPELLINGS,
    WRONG,
    aliases,
    bgp,
    config,
    l2,
    manifest,
    peer,
    pool,
    resource,
)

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
    assert head == "NAME AUTO ASSIGN AVOID BUGGY IPS ADDRESSES VALID"
    assert row.startswith('a true false ["198.18.1.240')


def test_the_server_accepts_the_spellings_that_plan_accepts(kubectl):
    texts = [manifest(kind, odd, f"odd{number}") for number, (kind, odd, _) in enumerate(SPELLINGS)]
    texts.append(manifest("BGPAdvertisement", "communities: ['site:east', '1:2:3']", "aliases"))
    said = kubectl("create", "--dry-run=server", "-f", "-", stdin="".join(texts))
    assert len(said.splitlines()) == len(texts)


def apply(kubectl, *trees):
    """As Argo CD and Flux do."""
    flags = ("--server-side", "--force-conflicts", "--field-manager=gitops")
    kubectl("apply", *flags, "-f", "-", stdin=yaml.safe_dump_all(trees))


def place(tree):
    return f"{KINDS[tree['kind']].path(NAMESPACE)}/{tree['metadata']['name']}"


def test_server_side_apply_removes_what_another_manager_added(api, kubectl):
    for tree, added in (
        (
            pool("serviceAllocation: {namespaces: [p]}", "git"),
            pool("serviceAllocation: {namespaces: [p, q]}"),
        ),
        (l2("ipAddressPools: [p], interfaces: [p]", "git"), l2("ipAddressPools: [p, q], interfaces: [p, q]")),
        (bgp("peers: [p], communities: [p]", "git"), bgp("peers: [p, q], communities: [p, q]")),
        (
            aliases("{name: p, value: '1:1'}", "git"),
            aliases("{name: p, value: '1:1'}, {name: q, value: '1:2'}"),
        ),
        (peer("passwordSecret: {name: p}", "git"), peer("passwordSecret: {name: p, namespace: q}")),
    ):
        apply(kubectl, tree)
        api.patch(place(tree), {"spec": added["spec"]})
        apply(kubectl, tree)
        assert api.get(place(tree))["spec"].items() >= tree["spec"].items()


def use_lists(api, *, sets):
    """Install the CRD of BGPAdvertisement as it is, or with the lists of the type `set` that earlier versions had."""
    crd = crds.crd(BGP_ADVERTISEMENT)
    fields = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    for name in ("ipAddressPools", "peers", "communities") if sets else ():
        fields[name]["x-kubernetes-list-type"] = "set"
    path = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{crd['metadata']['name']}"
    api.patch(path, {"spec": crd["spec"]})
    end = time.monotonic() + 30
    while True:
        made = api.call(
            "POST", BGP_ADVERTISEMENT.path(NAMESPACE), bgp("peers: [p]", "probe"), expect=201, dryRun="All"
        )
        if bool(made["metadata"]["managedFields"][0]["fieldsV1"]["f:spec"]["f:peers"]) == sets:
            return
        assert time.monotonic() < end, "the API server does not follow the CRD"


def test_lists_are_atomic_whichever_crd_recorded_their_managers(api, kubectl):
    before = "ipAddressPools: [p, q], peers: [p, q], communities: ['1:1', '1:2']"
    after = "ipAddressPools: [p], communities: ['1:1']"
    apply(kubectl, bgp(before, "from-atomic"), bgp(before, "through-sets"))
    use_lists(api, sets=True)
    apply(kubectl, bgp(before, "from-sets"), bgp(before, "patched"), bgp(after, "through-sets"))
    api.patch(place(bgp(name="patched")), {"spec": {"ipAddressPools": ["p", "q", "r"]}})
    use_lists(api, sets=False)
    trees = [bgp(after, name) for name in ("from-atomic", "through-sets", "from-sets", "patched")]
    apply(kubectl, *trees)
    for tree in trees:
        spec = api.get(place(tree))["spec"]
        assert {key: value for key, value in spec.items() if isinstance(value, list)} == tree["spec"], place(
            tree
        )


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
