"""Which node holds a floating next hop as peers, election algorithms and relay reports change."""

from ipaddress import ip_address, ip_network

import pytest

from cluster.config.model import NextHops
from election.order import Order
from speaker.decide.relayreports import NO_RELAY, HopSegment, RelayReport, RelayReporter, name_hash
from tests.edits import edited, plus
from tests.unit.speaker.decide.racks import (
    CONFIG,
    FLOATING,
    HOP,
    LAN,
    LOCAL,
    NODES,
    PEER,
    RACK_A,
    RACK_B,
    SPREADING,
    WAN,
    WAN6,
    WITH_HOP,
    cluster,
    serve,
    settle,
)

HOP6 = ip_address("2001:2::100")
FLOATING6 = edited(PEER, {"next_hops": NextHops(ip_network("2001:2::/64"), (HOP6,))})
BOTH_HOPS = edited(WITH_HOP, {"peers": plus(FLOATING6)})
WORKING = dict.fromkeys(NODES, RelayReport(frozenset({4, 6})))
NO_RELAY_THERE = "the relay there is off, cannot spread, or has no proven neighbour"


def ranked(hop=HOP):
    """The nodes in the order in which they hold a next hop if nothing speaks against any."""
    return cluster(BOTH_HOPS).ranking(hop).nodes


def relayed(reports, on="n1"):
    made = cluster(BOTH_HOPS, on)
    made.set_relay_reports(reports)
    return serve(made, [WAN, WAN6], LOCAL, SPREADING)


def test_a_node_stops_answering_for_a_next_hop_that_has_moved_away():
    first, second, _ = ranked()
    made = cluster(WITH_HOP, first)
    assert made.table == {HOP}
    made.set_members([second], "memberDead")
    assert made.take(1.0).table == set()


def test_all_next_hops_that_leave_the_configuration_are_given_up():
    made = cluster(BOTH_HOPS)
    made.set_config(CONFIG)
    assert {(each.ip, each.owner) for each in made.take(1.0).owner_changes} == {(HOP, None), (HOP6, None)}
    assert made.addresses() == []


def test_an_older_ring_is_no_complaint_without_next_hops():
    made = cluster()
    made.set_algorithm(Order.V09, serving_alike=False, cause="metallbJoined")
    settle(made)
    assert made.why_no_next_hops() == ""


def test_peers_of_different_racks_share_their_next_hops():
    peers = tuple(edited(FLOATING, {"node_selectors": rack}) for rack in (RACK_A, RACK_B))
    made = cluster(edited(CONFIG, {"peers": peers}))
    assert [made.next_hop(name, FLOATING) for name in NODES] == [HOP, HOP, HOP]


@pytest.mark.parametrize(
    ("address", "changes", "place"),
    [(WAN, LOCAL | SPREADING, 1), (WAN, LOCAL, 0), (WAN, SPREADING, 0), (LAN, LOCAL | SPREADING, 0)],
    ids=["spread and Local", "not spread", "Cluster", "layer 2"],
)
def test_a_holder_needs_a_relay_only_for_a_spread_local_route(address, changes, place):
    nodes = ranked()
    made = cluster(WITH_HOP)
    made.set_relay_reports(WORKING | {nodes[0]: NO_RELAY})
    assert serve(made, [address], changes).owner(HOP) == nodes[place]


def test_a_relay_for_ipv4_only_does_not_serve_ipv6():
    first, second, _ = ranked(HOP6)
    made = relayed(WORKING | {first: RelayReport(frozenset({4}))})
    assert made.owner(HOP6) == second
    assert [made.why_local(each)(first) for each in (WAN, WAN6)] == ["", NO_RELAY_THERE]


def test_the_holder_need_not_relay_to_itself():
    """Its own hash is in its report if that of an unproven neighbour collides with it."""
    first = ranked()[0]
    made = relayed(WORKING | {first: RelayReport(frozenset({4}), frozenset({name_hash(first)}))})
    assert made.why_local(WAN)(first) == ""


def test_a_route_floats_only_if_the_holders_of_all_its_next_hops_reach_the_node():
    hops = [HOP + number for number in range(8)]
    peers = tuple(edited(FLOATING, {"next_hops addresses": (hop,)}) for hop in hops)
    made = serve(cluster(edited(CONFIG, {"peers": peers})), [WAN], LOCAL, SPREADING)
    node = made.owner(HOP)
    hop = next(each for each in hops if made.owner(each) != node)
    holder = made.owner(hop)
    made.set_relay_reports(WORKING | {holder: RelayReport(frozenset({4}), frozenset({name_hash(node)}))})
    settle(made)
    assert made.why_local(WAN)(node) == f"{holder} holds {hop}, and cannot relay there"


def test_the_same_reports_again_are_no_change():
    made = relayed(WORKING)
    made.set_relay_reports(dict(WORKING))
    assert not made.pending


def test_only_the_reports_that_are_named_as_changed_are_read():
    made = relayed(WORKING)
    made.set_relay_reports(dict.fromkeys(NODES, NO_RELAY), ["n2"])
    settle(made)
    assert [made.why_local(WAN)(name) for name in NODES] == ["", NO_RELAY_THERE, ""]


def test_reports_count_once_the_member_without_one_has_left_and_until_it_returns():
    first, second, third = ranked()
    others = {first: NO_RELAY, second: WORKING[second]}
    made = relayed(others | {third: None})
    holders = [made.owner(HOP)]
    for reports in (others, others | {third: None}):
        made.set_relay_reports(reports)
        settle(made)
        holders.append(made.owner(HOP))
    assert holders == [first, second, first]


def test_a_member_that_has_left_no_longer_counts_as_relaying():
    made = relayed(WORKING)
    made.set_relay_reports({"n1": WORKING["n1"], "n2": WORKING["n2"]})
    assert made.why_local(WAN)("n3") == NO_RELAY_THERE


def reporter():
    made = RelayReporter("n1")
    made.proven = frozenset({b"2"})
    return made


def test_a_relay_is_reported_only_if_it_works_on_every_segment_of_the_ip_version():
    silent = HopSegment(4, {b"3": "n3"})
    proven = HopSegment(4, {b"2": "n2"})
    assert reporter().update_report([proven], WORKING, 0.0).versions == {4}
    assert reporter().update_report([silent, proven], WORKING, 0.0).versions == set()


def test_the_wait_for_a_neighbours_proof_counts_from_when_it_is_first_missed():
    made = reporter()
    segments = [HopSegment(4, {b"2": "n2", b"3": "n3"})]
    unproven = [made.update_report(segments, WORKING, now).unproven for now in (100.0, 100.4, 100.6)]
    assert unproven == [set(), set(), {name_hash("n3")}]
