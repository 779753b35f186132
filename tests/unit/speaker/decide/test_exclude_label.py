"""With --ignore-exclude-lb=control-plane, a worker with the exclude label announces only what no other node may."""

import pytest

from cluster.annotations import CONTROL_PLANE_LABELS, EXCLUDE_LABEL, MAINTENANCE_LABEL, SPREAD
from election.model import Reason
from election.order import Order
from speaker.decide.decider import Decider
from speaker.decide.spreading import planned_shares
from tests.edits import edited
from tests.resources import bgp, config, l2, peer, pool
from tests.unit.speaker.builders import VIP, node, piece, service

NODES = ("n1", "n2", "n3")
EXCLUDED = {EXCLUDE_LABEL: ""}
CORDONED = {"cordoned": ""}


def decided(labels, *, pods=NODES, policy="Cluster", annotations=()):
    """A Decider for one address on layer 2 and by BGP. `labels` are by node, and CORDONED also cordons it."""
    decider = Decider(node="n1", order=Order.CURRENT, ignore_exclude_label=True)
    decider.heed_cordon(True)
    decider.set_config(config(pool(), l2(), bgp(), peer()))
    for name in NODES:
        own = labels.get(name, {})
        decider.set_node(edited(node(name), {"metadata labels": own, "spec unschedulable": own == CORDONED}))
    decider.set_members(NODES, "joined")
    web = service("web", str(VIP), policy=policy)
    decider.set_service(edited(web, {"metadata annotations": dict(annotations)}))
    decider.set_slice(piece("web", *pods))
    settle(decider)
    decider.rank_workers_last(True)
    settle(decider)
    return decider


def settle(decider):
    while decider.pending:
        decider.take(100.0)


def routing(decider):
    return sorted(decider.announcing(VIP, {}))


FIRST, SECOND, THIRD = decided({}).ranking(VIP).nodes


def test_a_labelled_worker_ranks_last_and_withdraws_its_route_until_the_rule_ends():
    decider = decided({FIRST: EXCLUDED})
    assert (decider.owner(VIP), decider.ranking(VIP).nodes) == (SECOND, (SECOND, THIRD, FIRST))
    assert decider.anycast_refusals(VIP) == {FIRST: Reason.NODE_EXCLUDED, SECOND: None, THIRD: None}
    decider.rank_workers_last(False)
    settle(decider)
    assert (decider.owner(VIP), routing(decider)) == (FIRST, [*NODES])


def test_it_takes_over_from_the_last_other_node_and_gives_the_address_back():
    decider = decided({FIRST: EXCLUDED})
    for members, expected in (([FIRST], FIRST), ([FIRST, THIRD], THIRD)):
        decider.set_members(members, "changed")
        settle(decider)
        assert (decider.owner(VIP), routing(decider)) == (expected, [expected])


@pytest.mark.parametrize("role", CONTROL_PLANE_LABELS)
def test_the_label_of_a_control_plane_node_is_ignored(role):
    decider = decided({FIRST: EXCLUDED | {role: ""}})
    assert (decider.owner(VIP), routing(decider)) == (FIRST, [*NODES])


def test_if_all_have_the_label_all_serve_as_usual():
    decider = decided(dict.fromkeys(NODES, EXCLUDED))
    assert (decider.owner(VIP), routing(decider)) == (FIRST, [*NODES])


def test_it_keeps_the_address_of_its_own_pods_and_explain_says_so():
    decider = decided({FIRST: EXCLUDED}, pods=[FIRST], policy="Local")
    assert (decider.owner(VIP), routing(decider)) == (FIRST, [FIRST])
    (note,) = decider.diagnose("default/web").notes
    assert note.startswith(f"{FIRST} has the label {EXCLUDE_LABEL}")


def test_it_relieves_nodes_that_are_about_to_be_switched_off():
    decider = decided({FIRST: {MAINTENANCE_LABEL: "true"}, SECOND: CORDONED, THIRD: EXCLUDED})
    assert (decider.owner(VIP), routing(decider)) == (THIRD, sorted([SECOND, THIRD]))
    assert decider.backups(VIP, NODES) == [SECOND]


def test_it_gets_no_share_of_spread_connections():
    decider = decided({FIRST: EXCLUDED}, annotations={SPREAD: "true"})
    assert dict(planned_shares(decider, [VIP])) == {VIP: {SECOND: 0.5, THIRD: 0.5}}
