"""Speakers, controllers and the reporter, started as the chart renders them and with the rights that it grants."""

import pytest

from tests.simulation.options import running
from tests.simulation.options.cluster import API_PORT, NODES
from tests.simulation.options.tour import (
    BESIDE_METALLB,
    FOR_OPENSHIFT,
    REVIEWS,
    SECURE_PORT,
    tour,
    unused_rights,
)

anyio_backend = running.anyio_backend

DURING_A_MOVE = BESIDE_METALLB | {
    *(
        f"ClusterRole {verb} {resource}"
        for verb in ("list", "watch")
        for resource in ("namespaces", "frrconfigurations", "servicel2statuses", "configurationstates")
    ),
    "Role list addresspools",
    "Role watch addresspools",
    "Role get pods",
}
"""Helm writes the roles before it replaces the first of MetalLB's speakers. `rbac.minimal` leaves these out."""

API_ADDRESS = "198.18.1.9"
API_SERVER = {"apiServer": {"address": API_ADDRESS}}
HTTPS = {"prometheus": {"secureMetricsPort": SECURE_PORT}}
REPORTER = {"reporter": {"enabled": True}}
MINIMAL = {"rbac": {"minimal": True}}


@pytest.mark.parametrize(
    ("values", "unused"),
    [
        ({}, {"speaker": REVIEWS | DURING_A_MOVE, "controller": REVIEWS}),
        (API_SERVER, {"speaker": REVIEWS | DURING_A_MOVE, "controller": REVIEWS}),
        (HTTPS, {"speaker": DURING_A_MOVE, "controller": set()}),
        (MINIMAL | REPORTER, {"speaker": set(), "controller": set(), "reporter": FOR_OPENSHIFT}),
        (
            MINIMAL | REPORTER | API_SERVER | HTTPS,
            {"speaker": set(), "controller": set(), "reporter": FOR_OPENSHIFT},
        ),
    ],
    ids=["default", "API address", "HTTPS", "minimal with the reporter", "minimal with everything"],
)
async def test_every_request_is_granted_and_every_right_is_used_or_has_a_reason(
    helm, tmp_path, values, unused
):
    async with running.running(helm.render(values), tmp_path) as cluster:
        await tour(cluster)
    assert cluster.api.refused == set()
    assert {program: unused_rights(cluster, program) for program in unused} == unused


async def test_with_a_class_only_the_lease_of_that_class_is_refused_and_the_common_one_is_used(
    helm, tmp_path
):
    async with running.running(helm.render({"loadBalancerClass": "example.org/lb"}), tmp_path) as cluster:
        await tour(cluster, loadBalancerClass="example.org/lb")
    assert [(request.verb, request.resource) for request in cluster.api.refused] == [("get", "leases")]
    assert [lease["metadata"]["name"] for lease in cluster.list("Lease")] == ["vipring-controller"]


@pytest.mark.parametrize("own_class", [False, True])
async def test_the_api_servers_address_is_announced_and_leaves_a_sick_server(helm, tmp_path, own_class):
    server = {"address": API_ADDRESS, "port": 443, "extraPorts": [9345], "ownClass": own_class}
    async with running.running(helm.render({"apiServer": server}), tmp_path) as cluster:
        cluster.add_pool()
        cluster.start("controller")
        await cluster.start_speakers()
        await cluster.until(lambda: cluster.owners(API_ADDRESS))
        assert [port["port"] for port in cluster.find("EndpointSlice", "metallb-api")["ports"]] == [
            API_PORT,
            9345,
        ]

        healthy = next(node for node in NODES if node not in cluster.owners(API_ADDRESS))
        cluster.api.sick = {cluster.addresses[node] for node in NODES if node != healthy}
        await cluster.until(lambda: cluster.owners(API_ADDRESS) == [healthy])
