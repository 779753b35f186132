"""What a Node says against announcing counts for layer 2 and BGP alike."""

from ipaddress import ip_address

import pytest

from election.anycast import announces
from election.election import Election
from election.model import EndpointView, NodeView, Reason, ServiceView
from election.order import Order
from vipring.health.wording.explanation import why

VIP = ip_address("198.18.0.1")
WEB = ServiceView("default/web", (VIP,), local=False, endpoints=(EndpointView("a", True, True),))

REFUSED = {
    Reason.NODE_UNKNOWN: NodeView("b"),
    Reason.NODE_NETWORK_UNAVAILABLE: NodeView("a", network_unavailable=True),
    Reason.NODE_EXCLUDED: NodeView("a", excluded=True),
    Reason.ADDRESS_OF_ANOTHER_NODE: NodeView("b", addresses=frozenset({VIP})),
}
"""The Node that keeps the member "a" from announcing."""


def refusals(order: Order, *nodes: NodeView) -> tuple[Reason | None, Reason | None]:
    """Why the only member does not announce on layer 2, and by BGP."""
    election = Election(order)
    election.set_members(["a"])
    election.set_service(WEB)
    for node in nodes:
        election.set_node(node)
    return election.ranking(VIP).reason("a"), announces(election, WEB, VIP)("a").refusal


@pytest.mark.parametrize("reason", REFUSED)
def test_both_protocols_give_the_same_reason(reason: Reason) -> None:
    own = [] if reason is Reason.NODE_UNKNOWN else [NodeView("a")]
    assert refusals(Order.CURRENT, *own, REFUSED[reason]) == (reason, reason)


def test_an_ordinary_node_announces_by_both_protocols() -> None:
    assert refusals(Order.CURRENT, NodeView("a")) == (None, None)


def test_beside_metallb_v09_layer_2_reads_no_node_and_bgp_no_exclude_label() -> None:
    assert refusals(Order.V09) == (None, Reason.NODE_UNKNOWN)
    unavailable = NodeView("a", network_unavailable=True)
    assert refusals(Order.V09, unavailable) == (None, Reason.NODE_NETWORK_UNAVAILABLE)
    assert refusals(Order.V09, NodeView("a", excluded=True)) == (None, None)


@pytest.mark.parametrize("reason", Reason)
def test_explain_has_a_sentence_for_every_reason(reason: Reason) -> None:
    assert reason.sentence
    assert why(reason.value) == f"{reason.value}: {reason.sentence}"


def test_the_reason_of_a_later_release_is_shown_as_its_code() -> None:
    assert why("nodeOnFire") == "nodeOnFire"
