"""Which endpoints of a node are tried, and on which port."""

from types import SimpleNamespace

import pytest

from cluster.objects import (
    Endpoint,
    EndpointConditions,
    EndpointPort,
    EndpointSlice,
    ObjectMeta,
    Service,
    ServiceSpec,
)
from speaker.relay.probing.endpoints import (
    CONTROLLER,
    MAX_ENDPOINTS,
    MAX_READ,
    endpoints_to_try,
    pods_to_try,
    trusted_slices,
)
from tests.unit.speaker.relay.simulated import endpoint, pod_ip

POD = pod_ip("n2")


def piece_of(endpoints, ports=((80,),), labels=(CONTROLLER,), kind="IPv4"):
    return EndpointSlice(
        ObjectMeta(labels=dict(labels)), kind, endpoints, tuple(EndpointPort(*each) for each in ports)
    )


@pytest.mark.parametrize(
    ("ports", "tried"),
    [
        ([(53, "UDP"), (8080, "TCP")], [8080]),
        ([(53, "UDP"), (8080, None)], [8080]),
        ([(53, "UDP")], [53]),
        ([(None, "TCP"), (0, "TCP"), (65_536, "TCP")], []),
        ([(1, "TCP")], [1]),
        ([(65_535, "TCP")], [65_535]),
        ([], []),
    ],
)
def test_a_tcp_port_is_preferred(ports, tried):
    piece = piece_of([endpoint("n2")], ports)
    assert endpoints_to_try("n2", [piece]) == [(POD.packed, port) for port in tried]


def test_a_pod_has_up_to_four_ports_from_all_its_slices():
    first = piece_of([endpoint("n2")], [(443, "TCP"), (53, "UDP"), (80, "TCP")])
    second = piece_of([endpoint("n2")], [(port, "TCP") for port in (80, 81, 82, 83)])
    (pod,) = pods_to_try("n2", [first, second])
    assert pod == tuple((POD.packed, port) for port in (80, 443, 81, 82))


def test_only_different_serving_endpoints_of_the_node_count():
    starting = Endpoint([str(POD + 99)], EndpointConditions(ready=False, serving=False), "n2")
    useless = [endpoint("n1"), starting, Endpoint(node_name="n2")]
    useful = [endpoint("n2", POD + number, ready=number != 1) for number in (0, *range(MAX_ENDPOINTS + 1))]
    expected = [((POD + number).packed, 80) for number in range(MAX_ENDPOINTS)]
    assert endpoints_to_try("n2", [piece_of([*useless, *useful])]) == expected


def test_a_pod_that_is_not_serving_is_tried_if_there_is_no_other():
    failing = Endpoint([str(POD)], EndpointConditions(ready=False, serving=False), "n2")
    assert endpoints_to_try("n2", [piece_of([endpoint("n1"), failing])]) == [(POD.packed, 80)]


@pytest.mark.parametrize(
    "address",
    ["127.0.0.1", "169.254.0.1", "224.0.0.1", "::", "::1", "fe80::1", "::ffff:127.0.0.1", "web.example"],
)
def test_an_address_that_no_pod_can_have_is_never_tried(address):
    assert not endpoints_to_try("n2", [piece_of([endpoint("n2", address)])])


def test_only_the_slices_of_kubernetes_own_controller_count():
    others = [{"labels": ()}, {"labels": [(CONTROLLER[0], "staff")]}, {"kind": "FQDN"}]
    assert not endpoints_to_try("n2", [piece_of([endpoint("n2")], **other) for other in others])


def test_useless_slices_are_skipped_and_a_pod_without_conditions_is_serving():
    pods = [endpoint("n2"), Endpoint([str(POD + 1)], node_name="n2")]
    no_ports = EndpointSlice(ObjectMeta(labels=dict([CONTROLLER])), endpoints=pods, ports=None)
    slices = [piece_of(pods, kind="FQDN"), no_ports, piece_of(None), piece_of(pods)]
    assert endpoints_to_try("n2", slices) == [(POD.packed, 80), ((POD + 1).packed, 80)]


@pytest.mark.parametrize(("endpoints", "count"), [(None, MAX_READ), ([endpoint("n2")] * (MAX_READ // 2), 2)])
def test_the_scan_of_full_or_empty_slices_is_bounded(endpoints, count):
    view = SimpleNamespace(
        services={"web": Service(ObjectMeta(), spec=ServiceSpec(selector={"app": "web"}))},
        slices=lambda _: [piece_of(endpoints)] * 2 * count,
    )
    assert len(list(trusted_slices(view, ["deleted", "web"]))) == count
