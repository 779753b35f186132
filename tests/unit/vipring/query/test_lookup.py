"""The commands explain a Service that the speakers do not watch."""

import msgspec
import pytest

from chaos.lab.apiserver.faults import Faults
from chaos.lab.apiserver.server import ApiServer, listening_socket
from cluster.api.client import ApiClient
from cluster.api.kubeconfig import kubeconfig_access
from cluster.errors import ClusterError
from tests.unit.speaker.builders import VIP, piece
from vipring.kube.lookup import look_up
from vipring.kube.pods import RunningPod

pytestmark = pytest.mark.system

SERVICES = "/api/v1/namespaces/default/services"


@pytest.fixture
async def asked(tmp_path):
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
            pool = {"name": "lan", "protocol": "layer2", "addresses": [f"{VIP}/32"]}
            config = {"config": msgspec.json.encode({"address-pools": [pool]}).decode()}
            await client.create(
                "/api/v1/namespaces/default/configmaps",
                {"metadata": {"name": "config"}, "data": config},
                dict,
            )
            speaker = msgspec.convert({"metadata": {"name": "speaker", "namespace": "default"}}, RunningPod)
            yield server, lambda key: look_up(client, speaker, key)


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


async def test_an_error_is_not_taken_for_a_missing_service(asked):
    server, diagnose = asked
    server.set_faults(Faults(error_code=500))
    with pytest.raises(ClusterError):
        await diagnose("default/db")
