"""Floating next hops for a spread Service under policy Local: never one whose holder cannot relay."""

from dataclasses import replace
from ipaddress import ip_address, ip_network
from itertools import product

import pytest
from msgspec.structs import replace as changed

from cluster.config.model import Config, NextHops, Peer, Pool
from cluster.objects import NodeAddress, NodeStatus, ServicePort
from election.order import Order
from gossip.meta import Meta
from speaker.decide.decider import Decider
from speaker.decide.relayreports import (
    MOST_UNPROVEN,
    NO_RELAY,
    UNPROVEN_S,
    HopSegment,
    RelayReport,
    RelayReporter,
    name_hash,
)
from speaker.decide.views import MAINTENANCE_LABEL
from tests.unit.speaker.builders import node, our_meta, piece, service

NODES = ("n1", "n2", "n3", "n4")
VIP = ip_address("198.18.2.7")
SIX = ip_address("2001:2:0:2::7")
HOPS = (ip_address("198.18.0.100"), ip_address("198.18.0.101"))
PEER = Peer(64512, 64500, ip_address("198.18.0.1"), next_hops=NextHops(ip_network("198.18.0.0/24"), HOPS))
PEER6 = Peer(
    64512,
    64500,
    ip_address("2001:2::1"),
    next_hops=NextHops(ip_network("2001:2::/64"), (ip_address("2001:2::100"),)),
)
POOL = Pool("wan", "bgp", (ip_network("198.18.2.0/24"), ip_network("2001:2:0:2::/64")), spread=True)
WORKS = RelayReport(frozenset({4, 6}))


def machine(name, **labels):
    made = node(name)
    addresses = [NodeAddress("InternalIP", f"{net}1{name[1]}") for net in ("198.18.0.", "2001:2::")]
    return changed(
        made, metadata=changed(made.metadata, labels=labels), status=NodeStatus(addresses=addresses)
    )


def settle(made, now=1.0):
    """Take the pending batches, and return the addresses that they touch."""
    touched = set()
    made.tick(now)
    while made.pending:
        touched.update(made.take(now).touched)
    return touched


def cluster(on="n1", *, spread=True, endpoints=NODES, **reports):
    made = Decider(node=on, order=Order.CURRENT, settle_s=2.0)
    for name in NODES:
        made.set_node(machine(name))
    made.set_config(Config(pools=(replace(POOL, spread=spread),), peers=(PEER, PEER6)))
    made.set_members(NODES, "joined")
    made.set_relay_reports(dict.fromkeys(NODES, WORKS) | reports)
    made.set_service(service("web", str(VIP), str(SIX), policy="Local"))
    made.set_slice(piece("web", *endpoints))
    settle(made)
    return made


def holders(made):
    return [made.owner(hop) for hop in HOPS]


def floating(made, address=VIP):
    return [name for name in NODES if not made.is_local(address, name)]


HOLDER = holders(cluster())[0]
PARTNER = next(name for name in NODES if name != HOLDER and cluster().next_hop(name, PEER) == HOPS[0])


def test_the_annotation_gives_floating_next_hops_and_moves_none():
    assert floating(cluster(spread=False)) == []
    assert floating(cluster()) == floating(cluster(), SIX) == list(NODES)
    assert floating(cluster(endpoints=[PARTNER])) == [PARTNER]
    assert holders(cluster()) == holders(cluster(spread=False))


def test_a_running_service_waits_until_the_holders_have_their_rules():
    made = cluster(spread=False)
    made.set_config(replace(made.config, pools=(POOL,)))
    settle(made, 10.0)
    settle(made, 11.9)
    assert floating(made) == []
    touched = settle(made, 12.0)
    assert VIP in touched
    assert floating(made) == list(NODES)
    touched = settle(made, 20.0)
    assert not touched


def test_a_node_without_a_relay_holds_a_next_hop_only_if_no_service_needs_one():
    made = cluster(**{HOLDER: NO_RELAY})
    assert holders(made)[0] == PARTNER
    assert floating(made) == [name for name in NODES if name != HOLDER]
    made.remove_service("default/web")
    settle(made)
    assert holders(made)[0] == HOLDER


def test_whatever_the_members_say_all_agree_and_no_route_leads_to_a_holder_without_a_relay():
    for said in product((WORKS, NO_RELAY, None), repeat=len(NODES)):
        reports = dict(zip(NODES, said, strict=True))
        one, other = cluster("n1", **reports), cluster("n4", **reports)
        assert holders(one) == holders(other)
        if None in said or WORKS not in said:
            assert holders(one) == holders(cluster(spread=False))
        for name in floating(one):
            assert reports[name] == reports[one.owner(one.next_hop(name, PEER))] == WORKS


def test_each_ip_version_counts_by_itself():
    made = cluster(n2=RelayReport(frozenset({4})))
    assert (floating(made), floating(made, SIX)) == (list(NODES), ["n1", "n3", "n4"])


def test_a_route_follows_what_the_holder_has_proven():
    made = cluster(PARTNER)
    for unproven in ({name_hash(PARTNER)}, set()):
        made.set_relay_reports(dict.fromkeys(NODES, WORKS) | {HOLDER: WORKS._replace(unproven=unproven)})
        touched = settle(made)
        assert VIP in touched
        assert made.is_local(VIP) == bool(unproven)


def test_the_death_of_the_holder_changes_no_route():
    made = cluster(PARTNER)
    left = [name for name in NODES if name != HOLDER]
    made.set_members(left, "memberDead")
    made.set_relay_reports(dict.fromkeys(left, WORKS))
    touched = settle(made)
    assert VIP not in touched
    assert (holders(made)[0], made.is_local(VIP)) == (PARTNER, False)


def test_a_node_that_advertises_as_a_last_resort_uses_its_own_address():
    made = cluster(endpoints=["n1"])
    made.set_node(machine("n1", **{MAINTENANCE_LABEL: "true"}))
    touched = settle(made)
    assert VIP in touched
    assert made.offers(VIP)
    assert made.is_local(VIP)


@pytest.mark.parametrize(
    ("annotation", "protocol", "protected"),
    [("true", "UDP", True), ("false", "UDP", False), ("true", "SCTP", False)],
)
def test_every_service_of_a_shared_address_counts(annotation, protocol, protected):
    made = cluster()
    other = service("other", str(VIP), policy="Local")
    metadata = changed(other.metadata, annotations={"vipring.io/spread": annotation})
    made.set_service(
        changed(other, metadata=metadata, spec=changed(other.spec, ports=[ServicePort(53, protocol)]))
    )
    made.set_slice(piece("other", *NODES))
    settle(made)
    assert made.is_local(VIP) != protected


def test_a_report_needs_a_proven_neighbour_on_the_segment_of_the_next_hops():
    segments = cluster().hop_segments()
    reporter = RelayReporter("n1")
    reporter.proven = {ip_address("198.19.0.12").packed, ip_address("2001:2::12").packed}
    assert reporter.update_report(segments, {}, 0.0) == RelayReport(frozenset({6}))


def test_a_neighbour_that_says_it_relays_is_reported_if_its_proof_stays_out():
    segments = cluster().hop_segments()
    reporter = RelayReporter("n1")
    reporter.proven = {ip_address("198.18.0.12").packed}
    reports = dict.fromkeys(NODES, WORKS) | {"n4": NO_RELAY}
    assert reporter.update_report(segments, reports, 0.0).unproven == set()
    assert reporter.update_report(segments, reports, UNPROVEN_S).unproven == {name_hash("n3")}


@pytest.mark.parametrize("failing", [MOST_UNPROVEN, MOST_UNPROVEN + 1])
def test_a_report_fits_the_metadata(failing):
    nodes = {bytes([number]): f"m{number}" for number in range(failing + 1)}
    reporter = RelayReporter("n1")
    reports = dict.fromkeys(nodes.values(), WORKS)
    reporter.proven = {b"\0"}
    for now in (0.0, UNPROVEN_S):
        report = reporter.update_report([HopSegment(4, nodes)], reports, now)
    assert report.works(4) == (failing <= MOST_UNPROVEN)
    said = Meta.decode(our_meta(relays=tuple(report.versions), unproven=tuple(report.unproven)))
    assert (said.eligible, set(said.relays), set(said.unproven)) == (True, *report)


def test_reports_settle_where_two_large_halves_cannot_prove_each_other() -> None:
    nodes = {bytes([number]): f"n{number}" for number in range(40)}
    reporters = {name: RelayReporter(name) for name in nodes.values()}
    for own, name in nodes.items():
        reporters[name].proven = {other for other in nodes if other != own and other[0] % 2 == own[0] % 2}
    rounds = [dict.fromkeys(reporters, NO_RELAY)]
    for second in range(8):
        said = rounds[-1]
        rounds.append(
            {
                name: each.update_report([HopSegment(4, nodes)], said, second)
                for name, each in reporters.items()
            }
        )
    assert all(each == rounds[3] for each in rounds[3:])
    assert not rounds[-1]["n0"].reaches("n1", 4)
