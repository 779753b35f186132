"""Custom kinds and Leases, as far as vipring relies on them."""

from collections.abc import Iterator

import pytest

from tests.contract.client import MERGE, Api, eventually

pytestmark = pytest.mark.slow(seconds=1)

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
PORT = {"type": "object", "properties": {"port": {"type": "integer", "default": 179}}}
VERSION = {
    "served": True,
    "subresources": {"status": {}},
    "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": PORT, "status": PORT}}},
}


@pytest.fixture(scope="module")
def group(api: Api, namespace: str) -> Iterator[str]:
    name = f"{namespace}.example.com"
    spec = {
        "group": name,
        "scope": "Namespaced",
        "names": {"plural": "peers", "kind": "Peer"},
        "versions": [{"name": "v1", "storage": False, **VERSION}, {"name": "v2", "storage": True, **VERSION}],
    }
    api.post(DEFINITIONS, {"metadata": {"name": f"peers.{name}"}, "spec": spec})
    eventually("the kind is served", lambda: api.http.get(f"/apis/{name}/v2/peers").is_success)
    yield name
    api.delete(f"{DEFINITIONS}/peers.{name}")


def test_an_object_is_read_and_written_through_every_version(api: Api, group: str, namespace: str) -> None:
    old, new = (f"/apis/{group}/{version}/namespaces/{namespace}/peers" for version in ("v1", "v2"))
    api.post(old, {"apiVersion": f"{group}/v1", "kind": "Peer", "metadata": {"name": "a"}, "spec": {}})
    (found,) = api.get(new)["items"]
    assert (found["apiVersion"], found["spec"]) == (f"{group}/v2", {"port": 179})

    api.patch(f"{new}/a/status", {"spec": {"port": 1}, "status": {"port": 2}})
    found = api.patch(f"{new}/a", {"metadata": {"labels": {"a": "b"}}})
    assert (found["spec"]["port"], found["status"]["port"], found["metadata"]["generation"]) == (179, 2, 1)

    found = api.patch(f"{old}/a", {"spec": {"port": 3}, "status": {"port": 4}})
    assert (found["spec"]["port"], found["status"]["port"], found["metadata"]["generation"]) == (3, 2, 2)


def test_only_one_of_two_candidates_gets_a_lease(api: Api, namespace: str) -> None:
    leases = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
    free = api.post(leases, {"metadata": {"name": "a"}, "spec": {"leaseDurationSeconds": 10}})
    api.put(f"{leases}/a", {**free, "spec": {"holderIdentity": "one"}})
    late = {**free, "spec": {"holderIdentity": "two"}}
    api.refused("PUT", f"{leases}/a", late, code=409, reason="Conflict")
    api.refused("PATCH", f"{leases}/a", late, code=409, reason="Conflict", media=MERGE)
