"""Kubernetes objects as the election sees them."""

from ipaddress import ip_address

import msgspec
import pytest

from cluster.config.model import Pool
from cluster.objects import EndpointSlice, Node, NodeCondition, NodeStatus, ObjectMeta, Service
from election.model import EndpointView
from speaker.decide.views import EXCLUDE_LABEL, MAINTENANCE_LABEL, node_view, service_view


def service(ingress: list[dict[str, str]], **spec: object) -> Service:
    return msgspec.convert(
        {
            "metadata": {"name": "web", "namespace": "default"},
            "spec": {"type": "LoadBalancer", **spec},
            "status": {"loadBalancer": {"ingress": ingress}},
        },
        Service,
    )


def piece(*endpoints: dict[str, object]) -> EndpointSlice:
    return msgspec.convert({"metadata": {"namespace": "default"}, "endpoints": endpoints}, EndpointSlice)


@pytest.mark.parametrize(
    ("conditions", "ready", "serving"),
    [
        ({}, True, False),
        ({"ready": True}, True, False),
        ({"ready": False}, False, False),
        ({"ready": False, "serving": True, "terminating": True}, False, True),
        ({"ready": True, "serving": True}, True, True),
    ],
)
def test_conditions_of_an_endpoint(conditions: dict[str, bool], ready: bool, serving: bool) -> None:
    view = service_view(
        service([{"ip": "198.18.1.0"}]), [piece({"nodeName": "n1", "conditions": conditions})]
    )
    assert view is not None
    assert view.endpoints == (EndpointView("n1", ready, serving),)


def test_equal_endpoints_are_folded_whatever_their_order() -> None:
    one = service_view(
        service([{"ip": "198.18.1.0"}]), [piece({"nodeName": "n2"}, {"nodeName": "n1"}), piece({})]
    )
    two = service_view(
        service([{"ip": "198.18.1.0"}]),
        [piece({"nodeName": "n1"}, {"nodeName": "n1"}, {}, {"nodeName": "n2"})],
    )
    assert one == two
    assert one is not None
    assert [endpoint.node for endpoint in one.endpoints] == [None, "n1", "n2"]


def test_addresses_policy_and_key() -> None:
    view = service_view(
        service(
            [{"ip": "198.18.1.0"}, {"hostname": "x"}, {"ip": "no"}, {"ip": "2001:2::1"}],
            externalTrafficPolicy="Local",
        ),
        [],
    )
    assert view is not None
    assert (view.key, view.local) == ("default/web", True)
    assert view.addresses == (ip_address("198.18.1.0"), ip_address("2001:2::1"))


@pytest.mark.parametrize(
    "other",
    [
        service([]),
        service([{"ip": "nonsense"}]),
        service([{"ip": "198.18.1.0"}], type="ClusterIP"),
        service([{"ip": "198.18.1.0"}], loadBalancerClass="example.org/other"),
    ],
)
def test_services_without_a_view(other: Service) -> None:
    assert service_view(other, []) is None


def test_node_view() -> None:
    node = msgspec.convert(
        {
            "metadata": {"name": "n1", "labels": {EXCLUDE_LABEL: ""}},
            "status": {"conditions": [{"type": "NetworkUnavailable", "status": "True"}]},
        },
        Node,
    )
    assert (node_view(node).name, node_view(node).network_unavailable, node_view(node).excluded) == (
        "n1",
        True,
        True,
    )
    assert not node_view(node, ignore_exclude_label=True).excluded
    assert node_view(node, ignore_exclude_label=True).network_unavailable
    plain = msgspec.convert(
        {
            "metadata": {"name": "n2"},
            "status": {"conditions": [{"type": "NetworkUnavailable", "status": "Unknown"}]},
        },
        Node,
    )
    assert (node_view(plain).network_unavailable, node_view(plain).excluded) == (False, False)


@pytest.mark.parametrize(
    ("labels", "maintenance"),
    [
        ({}, False),
        ({MAINTENANCE_LABEL: ""}, True),
        ({MAINTENANCE_LABEL: "true"}, True),
        ({MAINTENANCE_LABEL: "false"}, False),
    ],
)
def test_maintenance_is_any_value_but_false(labels: dict[str, str], maintenance: bool) -> None:
    node = msgspec.convert(
        {"metadata": {"name": "n1", "labels": labels}, "spec": {"unschedulable": True}}, Node
    )
    assert node_view(node, ignore_exclude_label=True).maintenance is maintenance


def test_addresses_of_a_node() -> None:
    addresses = [
        {"type": "Hostname", "address": "n1"},
        {"type": "InternalIP", "address": "198.18.0.11"},
        {"type": "ExternalIP", "address": "2001:2::11"},
    ]
    node = msgspec.convert({"metadata": {"name": "n1"}, "status": {"addresses": addresses}}, Node)
    assert node_view(node).addresses == {ip_address("198.18.0.11"), ip_address("2001:2::11")}


def test_a_node_that_shuts_down_is_in_maintenance() -> None:
    for message, expected in (("node is shutting down", True), ("PLEG is not healthy", False)):
        ready = NodeCondition("Ready", "False", f"[container runtime is down, {message}]")
        shutting = Node(metadata=ObjectMeta(name="n1"), status=NodeStatus(conditions=[ready]))
        assert node_view(shutting).maintenance is expected


def asking(value: str | None, **spec: object) -> Service:
    meta = ObjectMeta("web", "default", annotations={} if value is None else {"vipring.io/spread": value})
    return msgspec.structs.replace(service([{"ip": "198.18.1.0"}], **spec), metadata=meta)


@pytest.mark.parametrize(
    ("value", "pool", "spread"),
    [
        (None, False, False),
        (None, True, True),
        (" True", False, True),
        ("FALSE", True, False),
        ("yes", False, False),
        ("no", True, True),
    ],
)
def test_a_valid_spread_annotation_overrides_the_pool(value: str | None, pool: bool, spread: bool) -> None:
    view = service_view(asking(value, sessionAffinity="ClientIP"), [], None, lambda _: Pool("a", spread=pool))
    assert (view.spread, view.affinity) == (spread, spread)


def test_a_spread_service_under_local_counts_each_pod_once() -> None:
    def pods(*addresses: str) -> EndpointSlice:
        return piece(*({"nodeName": "n1", "addresses": [each]} for each in addresses))

    six = msgspec.structs.replace(pods("2001:2::1", "2001:2::2"), address_type="IPv6")
    slices = [pods("198.19.0.1", "198.19.0.2"), pods("198.19.0.2", "198.19.0.3"), six]
    for value, policy, count in (("true", "Local", 3), ("true", "Cluster", 1), (None, "Local", 1)):
        view = service_view(asking(value, externalTrafficPolicy=policy), slices)
        assert view.endpoints == (EndpointView("n1", True, False, count),)
