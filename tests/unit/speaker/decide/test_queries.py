"""What a Decider answers about nodes and shared addresses, also while changes are pending."""

import pytest

from cluster.annotations import EXCLUDE_LABEL
from cluster.config.model import BgpAdvertisement
from cluster.config.selectors import Selector
from cluster.limits import Limit
from cluster.objects import Endpoint, Node, NodeCondition
from election.order import Order
from speaker.decide.decider import Decider
from speaker.decide.relayreports import RelayReport
from tests.edits import GONE, edited, plus
from tests.unit.speaker.decide.racks import (
    CONFIG,
    ENDING,
    HOP,
    LAN,
    LOCAL,
    NODES,
    OUTSIDE,
    RACK_A,
    READY,
    SPREADING,
    WAN,
    WEB,
    WITH_HOP,
    advertising,
    balancer,
    cluster,
    machine,
    pods,
    serve,
    settle,
)


def test_a_slice_whose_endpoints_are_null_has_none():
    made = serve(cluster(), [LAN])
    made.set_slice(edited(pods(), {"endpoints": None}))
    assert made.endpoints(WEB) == list(made.endpoint_kinds(WEB)) == []


def test_an_unknown_node_is_an_empty_one():
    assert cluster().node_object("n9") == Node()


def test_there_is_no_route_before_the_configuration():
    assert not Decider(node="n1", order=Order.CURRENT).has_route(WAN)


@pytest.mark.parametrize(
    "barred",
    [
        {"metadata labels": {EXCLUDE_LABEL: ""}},
        {"status conditions": [NodeCondition("NetworkUnavailable", "True")]},
    ],
    ids=["excluded", "without network"],
)
def test_a_barred_node_counts_as_absent_only_under_the_order_that_ignores_node_objects(barred):
    made = cluster()
    made.set_node(machine("n3", barred))
    made.set_members(["n1", "n2"], "memberDead")
    settle(made)
    assert made.absent_nodes() == set()
    made.set_algorithm(Order.V09, serving_alike=False, cause="metallbJoined")
    assert made.absent_nodes() == {"n3"}
    made.remove_node("n3")
    assert made.absent_nodes() == set()


def test_a_pool_address_among_many_new_addresses_of_a_node_is_warned_of():
    made = cluster()
    assert made.pools_over_nodes() == {}
    made.set_node(machine("n3", addresses=[*(OUTSIDE + number for number in range(50)), LAN]))
    assert list(made.pools_over_nodes()) == ["lan"]


def test_a_floating_next_hop_has_no_relay_group():
    made = cluster(WITH_HOP)
    assert made.is_elected(HOP)
    assert made.group_rule(HOP) is None


def test_a_route_whose_advertisement_has_just_gone_is_neither_relayed_nor_spread():
    made = serve(cluster(), [WAN], SPREADING)
    made.set_config(advertising("wan"))
    assert (made.group_rule(WAN), made.spread(WAN)) == (None, None)


@pytest.mark.parametrize(("policy", "ending"), [(LOCAL, {"n2"}), ({}, set())], ids=["Local", "Cluster"])
def test_only_named_nodes_under_policy_local_count_as_ending(policy, ending):
    made = serve(cluster(), [LAN], policy)
    made.set_slice(edited(pods(n1=READY, n2=ENDING), {"endpoints": plus(Endpoint(["198.19.64.9"], ENDING))}))
    settle(made)
    assert made.ending_nodes(LAN) == ending


def test_a_service_with_too_many_ports_is_spread_if_it_asks_for_that_itself():
    made = serve(cluster(), [LAN], SPREADING, {"past_limits": (Limit.PORTS,)})
    assert made.spread(LAN).services == {WEB}


def test_only_the_addresses_of_services_that_ask_for_it_are_listed_as_spread():
    assert serve(serve(cluster(), [LAN], name="other"), [WAN], SPREADING).spread_addresses() == [WAN]


@pytest.mark.parametrize(
    ("web", "other", "replaced"),
    [
        ([WAN], [WAN], True),
        ([WAN], [OUTSIDE, WAN], True),
        ([WAN], None, True),
        ([WAN], [LAN, WAN], False),
        ([WAN], [OUTSIDE], False),
        ([WAN], [], False),
    ],
    ids=["both moved", "beside a foreign address", "deleted", "still shown", "foreign address", "no address"],
)
def test_an_address_is_replaced_once_each_of_its_services_shows_a_pooled_one_instead(web, other, replaced):
    made = serve(serve(cluster(), [LAN]), [LAN], name="other")
    made.set_service(balancer(web))
    if other is None:
        made.remove_service("default/other")
    else:
        made.set_service(balancer(other, name="other"))
    assert made.replaced(LAN, edited(CONFIG, {"pools name=lan": GONE})) is replaced


def relaying(config=WITH_HOP, **options):
    made = cluster(config, **options)
    made.set_relay_reports(dict.fromkeys(NODES, RelayReport(frozenset({4}))))
    return made


def test_one_service_that_is_limited_to_some_nodes_keeps_a_shared_route_from_floating():
    everywhere = BgpAdvertisement(service_selectors=(Selector((("app", "shop"),)),))
    config = advertising("wan", everywhere, BgpAdvertisement(node_selectors=RACK_A), config=WITH_HOP)
    made = serve(relaying(config), [WAN], {"metadata labels": {"app": "shop"}})
    assert made.why_local(WAN)("n1") == ""
    assert (
        serve(made, [WAN], name="other").why_local(WAN)("n1") == "the advertisements select only some nodes"
    )


def test_one_local_service_that_is_not_spread_keeps_a_shared_route_from_floating():
    made = serve(serve(relaying(), [WAN]), [WAN], LOCAL, name="other")
    assert made.why_local(WAN)("n1") == "not all Services of the address are spread"


def test_one_service_whose_spreading_has_just_begun_keeps_a_shared_route_from_floating():
    made = serve(relaying(settle_s=2.0), [WAN], LOCAL, SPREADING, name="other")
    serve(serve(made, [WAN], LOCAL), [WAN], LOCAL, SPREADING, now=10.0)
    assert made.why_local(WAN)("n1") == "spreading has only just begun"
    settle(made, 12.0)
    assert made.why_local(WAN)("n1") == ""


def test_the_route_of_a_node_with_only_terminating_pods_does_not_float():
    made = serve(relaying(), [WAN], LOCAL, SPREADING, on={"n1": READY, "n2": ENDING})
    assert [made.why_local(WAN)(name) for name in ("n1", "n2")] == [
        "",
        "no ready endpoint there, or in maintenance",
    ]


def test_the_route_of_a_deleted_service_floats_until_the_next_batch():
    made = serve(relaying(), [WAN], LOCAL, SPREADING)
    made.remove_service(WEB)
    assert not made.is_local(WAN)
