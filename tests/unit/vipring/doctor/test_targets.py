"""What doctor reads of the Pods and NetworkPolicies behind a Service whose connection failed."""

import anyio
import msgspec
import pytest
from msgspec.structs import replace

from tests.unit.vipring.fakeapi import fake_api
from vipring.health.collecting.objects import service_facts
from vipring.health.collecting.targets import target_of, with_targets
from vipring.health.inspection import Connection, Target
from vipring.health.snapshot import Snapshot
from vipring.kube.apitypes import DetailedService, ServingPod
from vipring.kube.client import Where
from vipring.kube.networkpolicy import NetworkPolicy

POD = {
    "metadata": {"name": "web-a", "labels": {"app": "web"}},
    "spec": {
        "containers": [
            {"ports": [{"name": "http", "containerPort": 80}, {"containerPort": 53, "protocol": "UDP"}]}
        ],
        "initContainers": [{"ports": [{"containerPort": 9090}]}],
    },
}
OPEN = Target(pod="web-a", port=80, declared=((80, "http"), (9090, "")), policies=())
CLOSED = replace(OPEN, policies=("p0",))
PODS = "/api/v1/namespaces/shop/pods"
POLICIES = "/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies"


def service(target_port="http"):
    ports = [{"port": 53, "protocol": "UDP", "targetPort": 53}, {"port": 443, "targetPort": target_port}]
    tree = {
        "metadata": {"namespace": "shop", "name": "web"},
        "spec": {"selector": {"app": "web"}, "ports": ports},
    }
    return service_facts(msgspec.convert(tree, DetailedService))


def policies(*specs):
    return [{"metadata": {"name": f"p{number}"}, "spec": spec} for number, spec in enumerate(specs)]


def target(*specs, target_port="http"):
    read = msgspec.convert(policies(*specs), list[NetworkPolicy])
    return target_of(service(target_port), [msgspec.convert(POD, ServingPod)], read)


@pytest.mark.parametrize(("target_port", "number"), [("http", 80), (8080, 8080), ("web", 0)])
def test_the_target_port_is_resolved(target_port, number):
    assert target(target_port=target_port) == replace(OPEN, port=number)


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({}, CLOSED),
        ({"policyTypes": ["Egress"]}, OPEN),
        ({"podSelector": {"matchLabels": {"app": "db"}}}, OPEN),
        ({"podSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}}, CLOSED),
        (
            {"podSelector": {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["web"]}]}},
            OPEN,
        ),
        ({"ingress": [{}]}, OPEN),
        ({"ingress": [{"ports": [{"port": "http"}]}]}, OPEN),
        ({"ingress": [{"ports": [{"protocol": "TCP"}]}]}, OPEN),
        ({"ingress": [{"ports": [{"port": 70, "endPort": 80}]}]}, OPEN),
        ({"ingress": [{"ports": [{"port": 443}]}]}, CLOSED),
        ({"ingress": [{"ports": [{"port": 80, "protocol": "UDP"}]}]}, CLOSED),
        ({"ingress": [{"from": [{"namespaceSelector": {}}]}]}, CLOSED),
        (
            {"ingress": [{"from": [{"ipBlock": {"cidr": "198.18.0.0/16", "except": ["198.18.1.0/24"]}}]}]},
            replace(CLOSED, admitted=("198.18.0.0/16",), excepted=("198.18.1.0/24",)),
        ),
    ],
)
def test_a_policy_counts_only_if_it_closes_the_pods_port(spec, expected):
    assert target(spec) == expected


def test_the_policy_that_doctor_advises_opens_the_port():
    advised = {"podSelector": {"matchLabels": {"app": "web"}}, "ingress": [{"ports": [{"port": 80}]}]}
    assert target({}, advised) == OPEN


@pytest.mark.system
@pytest.mark.parametrize(
    ("refused", "expected"), [("", CLOSED), (POLICIES, replace(OPEN, policies=None)), (PODS, None)]
)
def test_a_refused_read_only_leaves_its_part_unknown(tmp_path, refused, expected):
    objects = {PODS: {"items": [POD]}, POLICIES: {"items": policies({})}, refused: 403}
    tried = [Connection(service="shop/web", outcome=outcome) for outcome in ("timeout", "connected")]

    async def read(api):
        async with Where(kubeconfig=api.kubeconfig).client() as client:
            return await with_targets(client, Snapshot(services=(service(),)), tried)

    with fake_api(tmp_path, objects=objects) as api:
        assert [connection.target for connection in anyio.run(read, api)] == [expected, None]
