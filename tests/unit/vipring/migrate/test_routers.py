"""When vipring and an frr-k8s that stays would both want the same BGP session."""

import pytest

from tests.unit.vipring.migrate.installations import Installation, thing
from tests.unit.vipring.migrate.paper import Paper
from vipring.kube.objects import Ref, stored
from vipring.migrate import routers
from vipring.migrate.metallb import MetalLB

SPACE = "metallb-system"
ROUTER = "198.19.0.1"
SOURCE = "198.18.0.11"
NEIGHBOR = {"address": ROUTER}


def metallb(mode="frr-k8s", minor=16, **fields):
    return MetalLB(Paper(Installation(minor, mode=mode)).speaker.tree, {}, **fields)


def on(node):
    return {"matchLabels": {"name": node}}


def configuration(name, *bgp_routers):
    """The user's FRRConfiguration for n1."""
    return thing(
        "FRRConfiguration", SPACE, name, spec={"nodeSelector": on("n1"), "bgp": {"routers": bgp_routers}}
    )


def conflicts(*configurations, found=None, **peer):
    nodes = (thing("Node", "", node, {"labels": {"name": node}}) for node in ("n1", "n2"))
    cluster = stored(
        [*nodes, *configurations, thing("BGPPeer", SPACE, "router", spec={"peerAddress": ROUTER, **peer})]
    )
    return [line.partition(" both peer ")[0] for line in routers.conflicts(cluster, found or metallb())]


MINE = configuration("mine", {"neighbors": [NEIGHBOR]})
CONFLICT = "FRRConfiguration mine and BGPPeer router"


def test_every_router_of_every_configuration_is_compared():
    second = configuration("second", {"asn": 1}, {"neighbors": [NEIGHBOR]})
    assert conflicts(MINE, second) == [CONFLICT, "FRRConfiguration second and BGPPeer router"]


@pytest.mark.parametrize(("nodes", "expected"), [(["n2"], []), (["n2", "n1"], [CONFLICT]), ([], [CONFLICT])])
def test_a_conflict_needs_a_node_that_both_select(nodes, expected):
    assert conflicts(MINE, nodeSelectors=[*map(on, nodes)]) == expected


@pytest.mark.parametrize(
    ("source", "expected"), [(SOURCE, [CONFLICT]), ("", [CONFLICT]), ("198.18.0.12", [])]
)
def test_only_two_different_source_addresses_keep_the_sessions_apart(source, expected):
    mine = configuration("mine", {"neighbors": [NEIGHBOR | {"sourceaddress": source}]})
    assert conflicts(mine, sourceAddress=SOURCE) == expected


@pytest.mark.parametrize(
    ("mode", "daemons"), [("native", []), ("frr-k8s", [thing("DaemonSet", SPACE, "frr-k8s")])]
)
def test_there_is_no_conflict_with_an_frr_k8s_that_is_unused_or_goes(mode, daemons):
    assert conflicts(MINE, found=metallb(mode, frr_daemons=daemons), bfdProfile="fast") == []


def test_passwords_are_checked_also_while_no_speaker_runs():
    paper = Paper(Installation(mode="frr"))
    paper.objects[Ref("BGPPeer", SPACE, "router")]["spec"]["password"] = " padded"
    for ref in paper.speaker.pods(paper.objects):
        del paper.objects[ref]
    (refusal,) = paper.forward().refusals
    assert refusal.startswith("BGPPeer router: its password begins or ends with a space")


def test_a_peer_that_has_both_families_already_is_not_patched():
    pool = thing("IPAddressPool", SPACE, "six", spec={"addresses": ["2001:2::/120"]})
    peers = (
        thing("BGPPeer", SPACE, name, spec={"peerAddress": ROUTER, "dualStackAddressFamily": both})
        for name, both in (("done", True), ("due", False))
    )
    assert [each.ref.name for each in routers.both_families(stored([pool, *peers]), metallb("frr", 14))] == [
        "due"
    ]
