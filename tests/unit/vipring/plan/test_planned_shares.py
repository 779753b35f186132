"""The shares and next hops that `vipring plan` tells of spread Services."""

import io

import msgspec
from rich.console import Console

from tests.unit.vipring.plan.inputs import CONFIG, NODES
from vipring.plan import render
from vipring.plan.objectfiles import load
from vipring.plan.overlay import plan_overlay
from vipring.plan.planner import Change, plan
from vipring.tables import shares_line

LAN = CONFIG.format(namespace="metallb-system")
ADDRESS = "10.20.30.1"
ROUTED = """
kind: IPAddressPool
apiVersion: metallb.io/v1beta1
metadata: {name: wan, namespace: metallb-system, annotations: {vipring.io/spread: "%s"}}
spec: {addresses: [10.20.30.1/32]}
---
kind: BGPAdvertisement
apiVersion: metallb.io/v1beta1
metadata: {name: wan, namespace: metallb-system}
---
kind: BGPPeer
apiVersion: metallb.io/v1beta2
metadata: {name: router, namespace: metallb-system, annotations: {vipring.io/next-hops: 198.18.0.200/24}}
spec: {myASN: 64512, peerASN: 64500, peerAddress: 198.18.0.1}
"""
NUMBERED = "---".join(
    f"\nkind: Node\nmetadata: {{name: node-{letter}}}\n"
    f"status: {{addresses: [{{type: InternalIP, address: 198.18.0.1{number}}}]}}\n"
    for number, letter in enumerate("abc")
)


def web(value, pods="abbb", policy="Local", protocol="TCP"):
    annotations = {} if value is None else {"vipring.io/spread": value}
    endpoints = [
        {"addresses": [f"198.19.0.{number}"], "nodeName": f"node-{letter}"}
        for number, letter in enumerate(pods)
    ]
    return f"""
kind: Service
metadata: {{name: web, namespace: default, annotations: {annotations}}}
spec: {{type: LoadBalancer, externalTrafficPolicy: {policy}, ports: [{{port: 80, protocol: {protocol}}}]}}
---
kind: EndpointSlice
metadata: {{name: web-1, namespace: default, labels: {{kubernetes.io/service-name: web}}}}
endpoints: {endpoints}
"""


def objects(*texts):
    return load([("x", "\n---\n".join(texts))])


def test_shares_follow_the_pods_under_local_and_the_nodes_under_cluster():
    local = plan(objects(LAN, NODES, web("true")))
    assert msgspec.to_builtins(local)["shares"] == {ADDRESS: {"node-a": 0.25, "node-b": 0.75}}
    render.plan(Console(file=(text := io.StringIO()), width=120), local)
    assert f"{ADDRESS}  node-a 25%, node-b 75%" in text.getvalue()
    cluster = plan(objects(LAN, NODES, web("true", policy="Cluster")), ["node-a", "node-c"])
    assert cluster.shares == {ADDRESS: {"node-a": 0.5, "node-c": 0.5}}
    assert "shares" not in msgspec.to_builtins(plan(objects(LAN, NODES, web(None))))


def test_an_overlay_shows_new_shares():
    result = plan_overlay(objects(LAN, NODES, web(None)), objects(LAN, NODES, web("true")), plan)
    assert result.changes == [Change("shares", ADDRESS, [], ["node-a 25%", "node-b 75%"])]


def test_a_bad_value_gets_one_line():
    rule = 'metadata.annotations.vipring.io/spread: must be "true" or "false"'
    result = plan(objects(LAN, NODES, web("yes")))
    assert (result.shares, result.remarks) == (
        msgspec.UNSET,
        [f"default/web: {rule}; the annotation is ignored"],
    )
    result = plan(objects(ROUTED % "yes", NODES))
    assert not result.errors
    assert f"IPAddressPool wan: {rule}; the annotation is ignored" in result.remarks


def test_a_spread_pool_gives_floating_next_hops_under_local():
    def hops(service):
        result = plan(objects(ROUTED % "True", NUMBERED, service))
        return result.peers["198.18.0.1"].next_hops, result.remarks

    own = ["198.18.0.10", "198.18.0.11"]
    assert hops(web(None)) == (["198.18.0.200"], [])
    assert hops(web("false")) == (own, [])
    assert hops(web(None, protocol="SCTP")) == (
        own,
        [
            "default/web: its SCTP ports are not spread: only TCP and UDP are",
            f"default/web: {ADDRESS} has no floating next hop on node-a, node-b: the relay carries only TCP and UDP",
        ],
    )


def test_the_shares_of_many_nodes_fit_one_line():
    shares = {f"n{number:02}": 1 / 52 for number in range(50)} | {"n50": 2 / 52}
    assert shares_line(shares) == "3.85% for n50; 1.92% for n00, n01, n02 and 47 more"
