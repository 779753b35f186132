"""The nodes that n1 must probe in a large cluster."""

from itertools import product
from types import SimpleNamespace

from election.model import EndpointView, ServiceView
from election.relay import LARGE, SMALL, GroupRule, Shortlist
from election.spread import Pods, SpreadRule
from speaker.relay.planning.dependencies import Dependencies
from tests.unit.speaker.relay.common import VIP, VIP6

NODES = frozenset({"n1", "n2", "n3", "owner", "target", "host"})
OTHERS = NODES - {"n1"}
TARGETS = frozenset({"n1", "target"})
LAYER2 = GroupRule("", SMALL)
BGP = GroupRule("", LARGE)
BGP_ELSEWHERE = GroupRule("", LARGE, OTHERS)
CASES = [
    # The rule, the shortlist with the next hop last, the owner, the spreading, and the expected peers.
    (None, "n1 n2", None, None, ""),
    (LAYER2, "n1", "owner", None, ""),
    (LAYER2, "n1 n2", "owner", None, "n1 n2 owner"),
    (LAYER2, "n2 n3", "n1", None, "n1 n2 n3"),
    (LAYER2, "n2 n3", "owner", SpreadRule(OTHERS), ""),
    (LAYER2, "n2 n3", "owner", SpreadRule(TARGETS), "n1 n3 target"),
    (LAYER2, "n2 n3", "owner", SpreadRule(), " ".join(NODES)),
    (BGP, "n1 n2", None, None, "n1 n2"),
    (BGP, "n2 n3", None, None, "n3"),
    (BGP_ELSEWHERE, "n2 n3", None, None, ""),
    (BGP_ELSEWHERE, "n2 n3", None, SpreadRule(None, (Pods("target", 1, 1, 1),)), "n3 target"),
]


def tracker():
    """Returns a Dependencies, and a function that applies a case to an address."""
    owners = {}
    views = [ServiceView("a/web", (VIP,), False, (EndpointView("host", True, True),))]
    view = SimpleNamespace(
        node="n1", owner=owners.get, node_names=lambda: NODES, cluster_views=lambda _: views
    )
    found = Dependencies(view)

    def apply(address, case):
        rule, listed, owner, spread, _ = case
        owners[address] = owner
        shortlist = Shortlist(rule or LAYER2)
        shortlist.update(frozenset(listed.split()), frozenset())
        found.set_address(address, rule, {shortlist: listed.split()[-1]}, spread)

    return found, apply


def test_the_dependencies_are_those_of_the_addresses_whose_packets_arrive_now():
    (found, apply) = tracker()
    state = {}
    before = set()
    for pair in product(CASES, CASES):
        for address, case in zip((VIP, VIP6), pair, strict=True):
            repeated = state.get(address) == case
            state[address] = case
            apply(address, case)
            peers = {node for each in state.values() for node in each[-1].split()}
            hosts = {"host"} if peers else set()
            assert (set(filter(found.is_peer, NODES)), set(filter(found.is_host, NODES))) == (peers, hosts)
            assert found.any_routed == any(each[-1] and each[0].size == LARGE for each in state.values())
            assert (peers | hosts) - before <= found.added <= (set() if repeated else peers | hosts)
            before = peers | hosts
            found.added.clear()


def test_a_node_may_become_a_peer_if_one_address_would_list_it():
    found, apply = tracker()
    apply(VIP, (BGP_ELSEWHERE, "n2 n3", "n1", None, ""))
    assert not found.may_become_peer("new")
    apply(VIP6, (BGP, "n2 n3", "n1", None, ""))
    assert found.may_become_peer("new")
