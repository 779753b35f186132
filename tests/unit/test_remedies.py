"""Every reason has a remedy that says what to change, and each everyday mistake leads to its own."""

import ast
import re
from dataclasses import replace
from ipaddress import ip_address, ip_network

import pytest

from announcer.bgp.faults import Fault
from cluster.api.aggregation import MAX_MESSAGE, ObjectReference
from cluster.config.reading import MISSING, no_pool
from cluster.objects import Node, NodeAddress, NodeCondition, NodeStatus, ObjectMeta
from cluster.remedies.advice import Advice, Remedy
from cluster.remedies.allocation import Allocation
from cluster.remedies.announcement import Announcement, Placement
from cluster.remedies.sessions import Session, session_advice
from controller.allocator.errors import PendingCode
from controller.reconcile import Reconciler
from election.model import Reason
from election.order import Order
from speaker.decide.decider import Decider
from speaker.decide.placement import placement_note
from speaker.decide.views import EXCLUDE_LABEL
from tests.edits import edited
from tests.remedies import cause_of
from tests.resources import RACK, bgp, config, l2, peer, pool, sources
from tests.unit.controller import builders
from tests.unit.controller.settling import settle
from tests.unit.pages import DOCS, ROOT
from tests.unit.speaker.builders import VIP, node, piece, service
from tools.generate.tables.remedies import TABLES
from vipring.health.wording.remedies import OF_PROBLEMS

EVERY = [remedy for table in Remedy.__subclasses__() for remedy in table]


def test_every_session_error_and_allocation_error_has_a_remedy():
    assert {remedy.value for remedy in Session} == set(Fault)
    assert [code for code in PendingCode if Allocation.of(code) is None] == []


def test_every_reason_that_can_leave_an_address_without_a_node_has_a_remedy():
    # These apply only while another node has the address.
    harmless = {
        Reason.NOT_OWNER,
        Reason.NODE_IN_MAINTENANCE,
        Reason.PACKET_LOSS,
        Reason.API_SERVER_NOT_READY,
        Reason.FORWARDING_OFF,
        Reason.NO_DEFAULT_ROUTE,
        Reason.PODS_UNREACHABLE,
        Reason.OUTSIDE_SUBNET,
    }
    assert {reason for reason in Reason if Announcement.of(reason) is None} == harmless


def test_every_problem_of_a_service_has_a_remedy():
    tree = ast.parse((ROOT / "speaker/decide/diagnosis.py").read_text())
    deciding = [
        definition
        for definition in tree.body
        if getattr(definition, "name", "") in ("service_problem", "address_problem")
    ]
    returns = (part for function in deciding for part in ast.walk(function) if isinstance(part, ast.Return))
    constants = (
        part.value for statement in returns for part in ast.walk(statement) if isinstance(part, ast.Constant)
    )
    assert {value for value in constants if isinstance(value, str)} == set(OF_PROBLEMS)


def test_every_allocation_error_names_its_remedy():
    calls = [
        (path.name, part)
        for path in (ROOT / "controller").rglob("*.py")
        for part in ast.walk(ast.parse(path.read_text()))
        if isinstance(part, ast.Call) and getattr(part.func, "id", "") == "AllocationError"
    ]
    assert calls
    assert [
        (name, call.lineno) for name, call in calls if "remedy" not in [k.arg for k in call.keywords]
    ] == []


@pytest.mark.parametrize("source", ["resources", "configmap"])
@pytest.mark.parametrize("remedy", EVERY, ids=str)
def test_a_remedy_is_in_whole_sentences_and_does_not_just_point_elsewhere(remedy, source):
    text = Advice(remedy, source=source).text
    assert re.fullmatch(r"[A-Z][^{}<>|]+\.", text)
    assert not re.search(r"^(See|Check|Look)\b|\b[Cc]heck\b|`vipring ", text)


def test_a_remedy_with_long_names_fits_into_an_event_beside_its_cause():
    name = "n" * 63
    names = Advice(EVERY[0], f"{name}/{name}", (name,), name, (name,), name, now=name, name=name)
    assert max(len(replace(names, remedy=remedy).text) for remedy in EVERY) < MAX_MESSAGE - 400


def test_the_manual_has_every_remedy():
    page = (DOCS / "reference/trouble.md").read_text()
    assert set(TABLES.values()) == set(Remedy.__subclasses__())
    assert [remedy for remedy in EVERY if Advice(remedy).text not in page] == []


def test_users_text_stays_text():
    text = Advice(Announcement.NO_PODS, service="a/b", now="{namespace}=<myASN>\n").text
    assert r"(now {namespace}=<myASN>\n)" in text


def test_a_config_maps_peer_is_advised_in_its_own_words():
    text = session_advice("wrongMyAsn", "", (64513, 64500), ["n1"]).text
    assert text.startswith("Set the key my-asn (now 64513) of the ConfigMap's peer to")


# Services that stay pending


def asking(name="web", ports=("TCP/80",), spec=(), **annotations):
    keys = {"ips": "loadBalancerIPs", "pool": "address-pool", "key": "allow-shared-ip"}
    written = {f"metallb.io/{keys[key]}": value for key, value in annotations.items()}
    return builders.service(name, ports=ports, annotations=written, **dict(spec))


LAN = pool(name="lan", addresses="198.18.1.10/32")
SIX = pool(name="six", addresses="'2001:2::100/120'")
OVERLAPPING = pool(name="more", addresses="198.18.1.10-198.18.1.20")
RESERVED = pool("serviceAllocation: {namespaces: [shop]}", "lan")
BOTH = builders.stacks("RequireDualStack")
PENDING = [
    ([], [asking()], Allocation.NO_POOL, "set their metadata.namespace to lb"),
    (
        [LAN],
        [asking("first"), asking()],
        Allocation.POOL_EXHAUSTED,
        'spec.addresses of the IPAddressPool "lan"',
    ),
    ([LAN], [asking(pool="lna")], Allocation.UNKNOWN_POOL, "address-pool of Service default/web"),
    (
        [LAN],
        [asking(ips="198.18.9.9")],
        Allocation.NOT_IN_POOL,
        "the annotation metallb.io/loadBalancerIPs of",
    ),
    (
        [LAN],
        [asking(spec={"loadBalancerIP": "198.18.9.9"})],
        Allocation.NOT_IN_POOL,
        "Correct spec.loadBalancerIP",
    ),
    (
        [pool("autoAssign: false", "lan")],
        [asking()],
        Allocation.NO_AUTOMATIC_POOL,
        'of the IPAddressPool "lan"',
    ),
    ([SIX], [asking()], Allocation.POOL_LACKS_FAMILY, 'of the IPAddressPool "six"'),
    ([RESERVED], [asking()], Allocation.POOL_RESERVED, 'of the IPAddressPool "lan"'),
    ([RESERVED], [asking(pool="lan")], Allocation.POOL_RESERVED, 'of the IPAddressPool "lan"'),
    (
        [LAN],
        [asking("first", ips="198.18.1.10"), asking(ips="198.18.1.10")],
        Allocation.ADDRESS_IN_USE,
        "allow-shared-ip",
    ),
    (
        [LAN],
        [asking("first", ips="198.18.1.10", key="k"), asking(ips="198.18.1.10", key="k")],
        Allocation.PORT_IN_USE,
        "spec.ports of Service default/web",
    ),
    ([LAN], [asking(ips="198.18.1.10/32")], Allocation.INVALID_REQUEST, "without a prefix length"),
    ([LAN, SIX], [asking(ips="2001:2::100")], Allocation.WRONG_FAMILY, "spec.ipFamilies"),
    ([LAN, SIX], [asking(ips="198.18.1.10", pool="six")], Allocation.WRONG_POOL, "Remove the annotation"),
    ([LAN, SIX], [asking(ips="198.18.1.10,2001:2::100", spec=BOTH)], Allocation.TWO_POOLS, "from one pool"),
    (
        [LAN],
        [asking(spec={"ipFamilyPolicy": "RequireDualStack"})],
        Allocation.ONE_CLUSTER_IP,
        "PreferDualStack",
    ),
]


def allocate(readings, services):
    core = Reconciler()
    core.set_config_namespace("lb")
    core.no_pool = no_pool("lb")
    for objects in readings:
        core.take_config(sources(*objects).update_reading().found if objects else MISSING)
    for requested in services:
        core.set_service(requested)
    core.set_synced()
    events = [event for step in settle(core) for event in step.events if event.reason == "AllocationFailed"]
    return core, events


@pytest.mark.parametrize(("objects", "services", "remedy", "names"), PENDING)
def test_the_event_of_a_pending_service_has_its_remedy(objects, services, remedy, names):
    core, (event,) = allocate([objects], services)
    pending = core.pending["default/web"]
    assert pending.advice.remedy is remedy
    assert remedy.symptom in pending.error
    assert event.message == f'Failed to allocate IP for "default/web": {pending.error}. {pending.advice.text}'
    assert names in core.remedies()["default/web"]


def test_a_service_of_a_refused_pool_learns_of_the_overlap_as_it_was_written():
    _, (event,) = allocate([[LAN], [LAN, OVERLAPPING]], [asking(pool="more")])
    assert "198.18.1.10-198.18.1.20 overlaps with 198.18.1.10/32 of IPAddressPool lan" in event.message
    assert "create the pool" not in event.message


# Addresses that nobody announces


def speaker(
    *objects, policy="Cluster", pods=("n3",), ready=True, nodes=(), members=("n1", "n2", "n3"), dead=()
):
    made = Decider(node="n1", order=Order.CURRENT)
    made.set_config(config(pool(name="lan"), *objects))
    made.configured_by = ObjectReference("IPAddressPool", "lan", "lb")
    for known in (node("n1"), node("n2"), node("n3"), *nodes):
        made.set_node(known)
    made.set_members(members, "joined")
    for name in dead:
        made.set_dead(name, dead=True)
    made.set_service(edited(service("web", str(VIP), policy=policy), {"spec selector": {"app": "ngnix"}}))
    made.set_slice(piece("web", *pods, ready=ready))
    made.take(0.0)
    return made


def labelled(name, labels):
    return Node(ObjectMeta(name=name, labels=labels))


IN_RACK = labelled("n1", {"rack": "a"})
EXCLUDED = [labelled(name, {EXCLUDE_LABEL: ""}) for name in ("n1", "n2", "n3")]
NO_NETWORK = Node(ObjectMeta(name="n3"), status=NodeStatus([NodeCondition("NetworkUnavailable", "True")]))
SILENT = Node(ObjectMeta(name="n3"), status=NodeStatus([NodeCondition("Ready", "Unknown")]))
PEER6 = peer(name="six", base="myASN: 64512, peerASN: 64500, peerAddress: '2001:2::1'")
UNANNOUNCED = [
    ([], {}, Announcement.NO_ADVERTISEMENT, "in namespace lb with lan in spec.ipAddressPools"),
    ([l2("ipAddressPools: [lna]")], {}, Announcement.NO_ADVERTISEMENT, "misspells the pool's name, correct"),
    ([peer()], {}, Announcement.NO_ADVERTISEMENT_WITH_PEER, "so create a BGPAdvertisement in namespace lb"),
    (
        [l2("serviceSelectors: [{matchLabels: {a: b}}]")],
        {},
        Announcement.SERVICE_NOT_SELECTED,
        "Service default/web",
    ),
    ([l2()], {"pods": ()}, Announcement.NO_PODS, "spec.selector (now app=ngnix) of Service default/web"),
    ([l2()], {"ready": False}, Announcement.PODS_NOT_READY, "readinessProbe"),
    ([l2()], {"ready": False, "dead": ["n3"]}, Announcement.POD_NODES_DOWN, "Start node n3, or"),
    ([l2()], {"ready": False, "nodes": [SILENT]}, Announcement.POD_NODES_DOWN, "Start node n3, or"),
    (
        [l2()],
        {"ready": False, "pods": ("n2", "n3"), "dead": ["n3"]},
        Announcement.PODS_NOT_READY,
        "readinessProbe",
    ),
    ([l2(RACK)], {}, Announcement.NO_NODE_SELECTED, 'for the IPAddressPool "lan"'),
    ([l2(RACK)], {"members": ["n1"]}, Announcement.NO_NODE_SELECTED, 'for the IPAddressPool "lan"'),
    ([bgp(RACK), peer()], {}, Announcement.NO_NODE_SELECTED, 'for the IPAddressPool "lan"'),
    (
        [l2(RACK)],
        {"policy": "Local", "nodes": [IN_RACK]},
        Announcement.POD_NODES_NOT_SELECTED,
        "select node n3",
    ),
    ([l2()], {"policy": "Local", "members": ["n1"]}, Announcement.NO_SPEAKER_BESIDE_PODS, "on node n3"),
    (
        [bgp(), peer()],
        {"policy": "Local", "members": ["n1"]},
        Announcement.NO_SPEAKER_BESIDE_PODS,
        "on node n3",
    ),
    (
        [l2(RACK)],
        {"nodes": [IN_RACK], "members": ["n2"]},
        Announcement.SPEAKER_NOT_ALIVE,
        "speaker on node n1,",
    ),
    ([l2()], {"nodes": EXCLUDED}, Announcement.NODE_EXCLUDED, "kubectl label node n1"),
    ([l2()], {"policy": "Local", "nodes": [NO_NETWORK]}, Announcement.NETWORK_UNAVAILABLE, "on node n3"),
    ([bgp()], {}, Announcement.NO_PEER, "Create a BGPPeer in namespace lb"),
    ([bgp("peers: [another]"), peer()], {}, Announcement.PEER_NOT_NAMED, "spec.peers"),
    ([bgp(), PEER6], {}, Announcement.PEER_OF_OTHER_FAMILY, 'of the BGPPeer "six"'),
    ([bgp(), peer(RACK, "tor")], {}, Announcement.PEER_ON_OTHER_NODES, 'of the BGPPeer "tor"'),
]


@pytest.mark.parametrize(("objects", "cluster", "remedy", "names"), UNANNOUNCED)
def test_the_diagnosis_of_an_unannounced_service_has_its_remedy(objects, cluster, remedy, names):
    found = speaker(*objects, **cluster).diagnose("default/web")
    assert found.why_code == remedy.value
    assert remedy.symptom in found.why
    assert names in found.remedy


@pytest.mark.parametrize(
    ("objects", "subnet", "remedy"),
    [
        ([l2()], "198.18.0.0/16", None),
        ([l2()], "198.18.0.0/24", Placement.OUTSIDE_SUBNET),
        ([l2()], "2001:2::/64", None),
        ([l2(), bgp(), peer()], "198.18.0.0/24", None),
        ([bgp(), peer()], "198.18.0.0/24", None),
        ([bgp(), peer()], "198.18.0.0/16", Placement.BGP_INSIDE_SUBNET),
    ],
)
def test_only_an_unusual_address_gets_a_note(objects, subnet, remedy):
    note = placement_note(speaker(*objects), "default/web", VIP, [ip_network(subnet)])
    assert note == "" if remedy is None else cause_of(note).startswith(f"{VIP} {remedy.symptom}")


def test_a_broadcast_address_and_a_nodes_own_get_a_note():
    subnets = [ip_network("198.18.1.0/24")]
    own = Node(ObjectMeta(name="n1"), status=NodeStatus(addresses=[NodeAddress("InternalIP", str(VIP))]))
    note = placement_note(speaker(l2(), nodes=[own]), "default/web", VIP, subnets)
    assert cause_of(note) == f"{VIP} is the own address of node n1"
    made = speaker(l2())
    made.set_service(service("last", "198.18.1.255"))
    made.take(1.0)
    assert Placement.SUBNET_END.symptom in placement_note(
        made, "default/last", ip_address("198.18.1.255"), subnets
    )
