"""Which rule chooses an address's relay group, and where a node relays to."""

from dataclasses import replace
from ipaddress import ip_address

import pytest

from election.model import EndpointView, Reason, Scope, ServiceView
from election.order import Order
from election.relay import LARGE, SMALL, group_rule, next_hop

VIP = ip_address("198.18.1.1")
NODES = frozenset("abcd")
ENDPOINTS = tuple(EndpointView(node, False, False) for node in ("a", "b", None))
WEB = ServiceView("default/web", (VIP,), False, ENDPOINTS, {"a": 1}, routed=frozenset("ad"))
SCOPED = replace(WEB, scope=Scope(frozenset("bc"), Reason.NO_MATCHING_ADVERTISEMENT))


@pytest.mark.parametrize(
    ("elected", "routed", "order", "nodes", "candidates"),
    [
        ([WEB], [], Order.CURRENT, None, "abcd"),
        ([WEB], [], Order.V09, None, "ab"),
        ([SCOPED], [], Order.CURRENT, "bc", "bc"),
        ([SCOPED], [], Order.V09, "bc", "b"),
        ([SCOPED, WEB], [], Order.CURRENT, None, "abcd"),
        ([], [WEB], Order.V09, "ad", "ad"),
        ([replace(SCOPED, local=True)], [WEB], Order.CURRENT, "abcd", "abd"),
    ],
)
def test_advertisements_limit_the_members_and_endpoints_the_candidates(
    elected, routed, order, nodes, candidates
):
    rule = group_rule(elected, routed, order)
    assert (rule.nodes, rule.size) == (nodes and set(nodes), LARGE if routed else SMALL)
    assert rule.candidates_among(NODES) == set(filter(rule.is_candidate, NODES)) == set(candidates)
    assert rule.candidates in (None, set(candidates))
    by_key = elected and order is Order.V09
    assert (rule.text, rule.weights) == ((WEB.key, {}) if by_key else (str(VIP), WEB.weights))


def test_members_relay_in_a_circle_and_others_to_the_first():
    assert [next_hop(("a", "b", "c"), node) for node in "abcd"] == list("bcaa")
    assert next_hop(("a",), "a") is next_hop((), "a") is None
