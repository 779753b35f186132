"""Which nodes announce an address by BGP."""

from ipaddress import ip_address

import pytest

from election.anycast import announces, announcing_nodes
from election.election import Election
from election.model import EndpointView, NodeView, Reason, ServiceView
from election.order import Order

VIP = ip_address("198.18.1.1")


@pytest.mark.parametrize(
    ("fields", "ready", "routed", "announcing", "refusal", "backup"),
    [
        ({}, True, "ab", "ab", None, False),
        ({}, False, "ab", "b", Reason.NO_READY_ENDPOINT, False),
        ({"maintenance": True}, True, "", "b", Reason.NODE_IN_MAINTENANCE, False),
        ({"maintenance": True}, True, "a", "ab", None, False),
        ({"maintenance": True, "cordoned": True}, True, "ab", "ab", None, True),
        ({"addresses": frozenset({VIP})}, True, "ab", "a", None, False),
    ],
)
def test_a_node_beside_a_healthy_one_and_one_without_endpoints(
    fields, ready, routed, announcing, refusal, backup
):
    election = Election(Order.CURRENT)
    for node in (NodeView("a", **fields), NodeView("b"), NodeView("c")):
        election.set_node(node)
    endpoints = EndpointView("a", ready, True), EndpointView("b", True, True)
    service = ServiceView("default/web", (VIP,), True, endpoints, routed=frozenset(routed))
    answer = announces(election, service, VIP)("a")
    assert (answer.refusal, answer.backup) == (refusal, backup)
    for among in (set("abc"), set("ac")):
        assert set(announcing_nodes(election, service, VIP, among)) == among & set(announcing)
