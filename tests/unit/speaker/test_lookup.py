"""/status?service= explains a Service that the speaker does not watch."""

import msgspec
import pytest

from chaos.lab.apiserver.faults import Faults
from chaos.lab.apiserver.server import ApiServer, listening_socket
from cluster.api.client import ApiClient
from cluster.api.kubeconfig import kubeconfig_access
from speaker import lookup
from tests.unit.speaker.builders import CONFIG, VIP, piece

pytestmark = pytest.mark.system

SERVICES = "/api/v1/namespaces/default/services"


@pytest.fixture
async def asked(tmp_path, monkeypatch):
    monkeypatch.setattr(lookup, "INTERVAL_S", 0.0)
    async with ApiServer([listening_socket("127.0.0.1")], seed=1) as server:
        (tmp_path / "kubeconfig").write_text(server.kubeconfig())
        async with ApiClient(kubeconfig_access([tmp_path / "kubeconfig"])) as client:
            balancer = {"type": "LoadBalancer"}
            for name, spec in {
                "db": {},
                "own": balancer,
                "other": {**balancer, "loadBalancerClass": "a/b"},
            }.items():
                await client.create(
                    SERVICES, {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}], **spec}}, dict
                )
            await client.patch(
                f"{SERVICES}/other/status",
                {"status": {"loadBalancer": {"ingress": [{"ip": str(VIP)}]}}},
                dict,
            )
            endpoints = msgspec.to_builtins(piece("db", "n1", "n2")) | {"addressType": "IPv4"}
            await client.create(
                "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", endpoints, dict
            )
            made = lookup.ServiceLookup("")
            made.client = client
            yield server, lambda key: made.diagnose(key, CONFIG)


async def test_the_answers_are_those_of_a_speaker_that_watches_everything(asked):
    _, diagnose = asked
    db = await diagnose("default/db")
    other = await diagnose("default/other")
    assert (db.problem, db.type, db.ready_endpoints, db.endpoints) == ("notLoadBalancer", "ClusterIP", 2, 2)
    assert (other.problem, other.addresses, other.pools) == ("otherLoadBalancerClass", (str(VIP),), ("lan",))
    assert "another load balancer's" in other.notes[0]
    assert [await diagnose("default/own"), await diagnose("default/none")] == [None, None]


async def test_text_that_is_no_name_causes_no_request(asked):
    server, diagnose = asked
    before = server.audit.count()
    for key in ("/", "db", "../secrets", "default/db,spec.type=x", "default/db/status"):
        assert await diagnose(key) is None
    assert server.audit.count() == before


@pytest.mark.parametrize("faults", [Faults(error_code=500), Faults(hang=True)], ids=["error", "hang"])
async def test_without_the_api_server_the_service_is_unknown(asked, monkeypatch, faults):
    server, diagnose = asked
    monkeypatch.setattr(lookup, "PATIENCE_S", 0.1)
    server.set_faults(faults)
    assert await diagnose("default/db") is None
