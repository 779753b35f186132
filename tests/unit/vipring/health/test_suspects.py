"""What `doctor --connect` says of a first installation: one Service, and no working address to compare with.

Each case gives the endings of the connections, as kube-proxy, a firewall or a router causes them.
"""

import textwrap

import pytest
from msgspec.structs import replace

from tests.clusters import ROUTER, snapshot
from tests.edits import edited
from tests.unit.vipring.health.snapshots import diagnosis
from vipring.doctor.diagnosis import ping_hint
from vipring.health.checks.datapath import wanted_connections
from vipring.health.checks.suspectremedies import REMEDIES
from vipring.health.checks.suspects import Suspect
from vipring.health.inspection import Inspection, KubeProxy, Target

CLIENT, GATEWAY = "198.18.0.2", "198.18.0.254"
PEER = ROUTER.partition(":")[0]
LAYER2, BGP = snapshot(3, 1), snapshot(3, 1, routed=1)
(ADDRESS,) = LAYER2.services[0].addresses
PODS = Target(pod="web-0-a", port=80, declared=((80, "http"),), policies=())
DENIED = replace(PODS, policies=("deny",))
LAN_ONLY = replace(DENIED, admitted=("198.18.0.0/24",))
LOCAL = edited(LAYER2, {"services * local": True})
OUTSIDE = edited(LAYER2, {"speakers * status responder networks": ("198.18.0.0/16",)})
REFUSED = {"outcome": "refused", "node_outcome": "refused"}
NODE_PORTS_WORK = {"node_outcome": "connected", "failing": ()}
NO_ARP = {"outcome": "unreachable", "reason": "noNeighbour", **NODE_PORTS_WORK}
ALL = ("n1", "n2", "n3")


def with_target_port(value):
    return edited(LAYER2, {"services * ports * target_port": value})


def with_ranges(*ranges):
    return edited(LAYER2, {"services * restricted": True, "services * source_ranges": ranges})


def tried(cluster, failing=ALL, **ending):
    """By default, the address and every NodePort time out for a client on the nodes' segment."""
    (wanted,) = wanted_connections(cluster)
    others = tuple(replace(each, failures=int(each.node in failing)) for each in wanted.others)
    usual = {"node_outcome": "timeout", "failures": 1, "others": others, "source": CLIENT, "target": PODS}
    return replace(cluster, inspection=Inspection(connections=(replace(wanted, **usual | ending),)))


def unreachable(sender):
    return {"outcome": "unreachable", "reported_by": sender, **NODE_PORTS_WORK}


CASES = {
    # The cluster, the ending, the object of the finding, and words of its likeliest cause.
    "firewall": (LAYER2, {}, "node n3", ["firewall of n3", "forward chain", "TCP port 80"]),
    "firewall of the owner": (LAYER2, {"failing": ()}, "node n3", ["firewall of n3"]),
    "firewall of a Pod's node": (LAYER2, NODE_PORTS_WORK | {"failing": ("n2",)}, "node n2", ["firewall of n2"]),
    "firewall that rejects": (LAYER2, REFUSED | {"reported_by": ADDRESS}, "node n3", ["firewall of n3"]),
    "firewall that prohibits": (LAYER2, {"outcome": "unreachable", "reason": "prohibited", "reported_by": ADDRESS, "node_outcome": "unreachable"}, "node n3", ["firewall of n3"]),
    "firewall behind BGP": (BGP, {}, "nodes n1, n2, n3", ["firewall of n1, n2, n3"]),
    "firewall of one next hop": (BGP, NODE_PORTS_WORK | {"failing": ("n2",)}, "node n2", ["firewall of n2"]),
    "client behind a firewall": (LAYER2, {"source": "198.19.200.9"}, "pool default", ["before the nodes", "tcpdump"]),
    "router's policy": (BGP, unreachable(PEER), f"router {PEER}", ["no bgp ebgp-requires-policy"]),
    "router's policy and a default route": (BGP, NODE_PORTS_WORK, "pool default", ["no bgp ebgp-requires-policy"]),
    "router's policy, seen from another subnet": (BGP, unreachable("198.19.200.1") | {"source": "198.19.200.9"}, "pool default", [f"router {PEER} filters"]),
    "no route to the BGP router": (BGP, unreachable(GATEWAY), "pool default", [f"{GATEWAY} has no route", f"through the BGP router {PEER}"]),
    "no route at all": (BGP, {"outcome": "noRoute", "node_outcome": None}, "this machine", [f"BGP router {PEER}"]),
    "pool outside the subnet": (OUTSIDE, unreachable(GATEWAY), "node n3 or the way to it", ["no subnet of the nodes (198.18.0.0/16)"]),
    "pool outside the subnet, and a default route": (OUTSIDE, NODE_PORTS_WORK, "node n3 or the way to it", ["no subnet of the nodes"]),
    "targetPort": (with_target_port(8080), REFUSED | {"target": replace(PODS, port=8080)}, "Service team-0/web-0", ["is 8080", "only 80 (http)", "targetPort of port 80 to 80"]),
    "targetPort behind a policy": (with_target_port(8080), {"target": replace(DENIED, port=8080)}, "Service team-0/web-0", ["is 8080"]),
    "targetPort's name": (with_target_port("web"), REFUSED | {"reported_by": "198.18.0.13", "target": replace(PODS, port=0)}, "Service team-0/web-0", ["the name web", "80 (http)"]),
    "undeclared port behind a firewall": (with_target_port(8080), {"target": replace(PODS, port=8080)}, "node n3", ["TCP port 8080"]),
    "application on localhost": (LAYER2, REFUSED, "Service team-0/web-0", ["127.0.0.1", "port-forward -n team-0 web-0-a 8000:80"]),
    "NetworkPolicy": (LAYER2, {"target": DENIED}, "Service team-0/web-0", ["NetworkPolicy team-0/deny", '{"app": "web"}', "{port: 80}"]),
    "NetworkPolicy that rejects": (LAYER2, REFUSED | {"reported_by": ADDRESS, "target": DENIED}, "Service team-0/web-0", ["NetworkPolicy team-0/deny"]),
    "NetworkPolicy that expects the client's address": (LAYER2, {"target": LAN_ONLY}, "Service team-0/web-0", ["only 198.18.0.0/24", "a node's address"]),
    "NetworkPolicy that admits the nodes": (BGP, NODE_PORTS_WORK | {"target": LAN_ONLY}, "pool default", ["no bgp ebgp-requires-policy"]),
    "NetworkPolicy for only some Pods": (LAYER2, {"target": replace(DENIED, partly_isolated=True)}, "Service team-0/web-0", ["to spec.ingress of one of these policies"]),
    "NetworkPolicy that sees the client's address": (LOCAL, {"target": LAN_ONLY}, "node n3", ["firewall of n3"]),
    "NetworkPolicy for everybody": (LAYER2, {"target": replace(DENIED, admitted=("0.0.0.0/0",))}, "node n3", ["firewall of n3"]),
    "application without IPv6": (LAYER2, {"address": "2001:2::1", "outcome": "refused", **NODE_PORTS_WORK}, "node n3 or the way to it", ["listen on [::]"]),
    "firewall for IPv6, without an IPv4 NodePort": (LAYER2, {"address": "2001:2::1", "node_outcome": "refused"}, "node n3", ["firewall of n3"]),
    "hypervisor": (LAYER2, NO_ARP, "node n3 or the way to it", ["hypervisor"]),
    "Wi-Fi": (edited(LAYER2, {"speakers node=n3 status vips * interfaces": ("wlan0",)}), NO_ARP, "node n3 or the way to it", ["ip link set wlan0 promisc on"]),
    "source ranges": (with_ranges("198.19.9.0/24"), NODE_PORTS_WORK, "connections to team-0/web-0", [f"add {CLIENT}/32"]),
    "source ranges and a firewall": (with_ranges("198.18.0.0/24"), {}, "connections to team-0/web-0", ["firewall of n3"]),
    "source ranges and NAT": (with_ranges("198.19.200.0/24"), NODE_PORTS_WORK | {"source": "198.19.200.9"}, "connections to team-0/web-0", ["translates"]),
}  # a table  # fmt: skip


def finding_of(known):
    (only,) = (each for each in diagnosis(known).findings if each.id in {"ConnectionFailed", "NotChecked"})
    return only


@pytest.mark.parametrize("name", CASES)
def test_the_likeliest_cause_comes_first_and_fits_on_the_screen(name):
    cluster, ending, what, words = CASES[name]
    found = finding_of(tried(cluster, **ending))
    likeliest = found.remedy.partition(" (2) ")[0]
    assert (found.object, [each for each in words if each not in likeliest]) == (what, [])
    assert len(textwrap.wrap(f"{found.cause} {found.remedy}", 120)) <= 15


@pytest.mark.parametrize(
    ("cluster", "ending", "words"),
    [
        (LAYER2, {"target": replace(PODS, policies=None)}, "kubectl get networkpolicy -n team-0"),
        (LAYER2, {"target": None}, "kubectl get networkpolicy -n team-0"),
        (LOCAL, {}, "--hostname-override"),
        (LAYER2, {"address": "2001:2::1"}, "net.ipv6.conf.all.forwarding"),
        (LAYER2, {"address": "2001:2::1", **NO_ARP}, "MLD snooping"),
    ],
)
def test_a_cause_that_the_evidence_allows_is_listed(cluster, ending, words):
    assert words in finding_of(tried(cluster, **ending)).remedy
    assert words not in finding_of(tried(LAYER2)).remedy


def test_frrs_default_is_not_blamed_for_ibgp():
    internal = edited(BGP, {"speakers * status peers * peer_asn": 64512})
    remedy = finding_of(tried(internal, **unreachable(PEER))).remedy
    assert ("inbound filter" in remedy, "ebgp" in remedy) == (True, False)


def test_a_filter_on_the_segment_is_sought_at_the_owner_although_another_node_is_suspected():
    found = finding_of(tried(LAYER2, **NODE_PORTS_WORK | {"failing": ("n2",)}))
    assert found.nodes == ("n2",)
    assert "because that is not the address of n3" in found.remedy


def test_every_suspect_has_a_remedy():
    assert set(REMEDIES) == set(Suspect)


def test_many_services_behind_one_firewall_share_a_finding():
    cluster = edited(snapshot(3, 12), {"services 5 local": True})
    failed = (
        replace(each, node_outcome="timeout", source=CLIENT, target=PODS, others=())
        for each in wanted_connections(cluster)
    )
    (only,) = diagnosis(replace(cluster, inspection=Inspection(connections=tuple(failed)))).findings
    assert (only.nodes, len(only.services)) == (ALL, 12)
    assert "externalTrafficPolicy Local" in only.remedy


def test_with_the_policy_local_only_nodes_with_pods_are_compared():
    seen = Inspection(endpoint_nodes={LAYER2.services[0].key: ("n2", "n3")})
    for cluster, nodes in ((LOCAL, ["n2"]), (LAYER2, ["n2", "n1"])):
        (wanted,) = wanted_connections(replace(cluster, inspection=seen))
        assert [each.node for each in wanted.others] == nodes


def test_ping_is_mentioned_only_where_all_connect_and_the_annotation_would_help():
    well = tried(LAYER2, outcome="connected")
    assert "`kubectl annotate ipaddresspool -n metallb-system default vipring.io/ping=true`" in ping_hint(
        well
    )
    assert "vipring.io/ping=default" in ping_hint(edited(well, {"table config source": "configmap"}))
    ipvs = edited(well, {"inspection kube_proxy": KubeProxy(ipvs=True)})
    for known in (LAYER2, tried(LAYER2), tried(BGP, outcome="connected"), ipvs):
        assert ping_hint(known) == ""
