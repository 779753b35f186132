"""Which nodes stay in a relay group after an edit has moved its address."""

import pytest

from election.relay import LARGE, SMALL
from speaker.decide.views import MAINTENANCE_LABEL
from speaker.relay.planning.formerowners import FormerOwners
from speaker.relay.planning.spreading import LINGER_S
from tests.resources import config, l2, pool
from tests.unit.speaker.relay.common import ROUTED, VIP
from tests.unit.speaker.relay.planning.planner_bench import Bench
from tests.unit.speaker.relay.simulated import endpoint


def test_a_former_owner_expires_counted_from_its_latest_move():
    former = FormerOwners()
    former.add(VIP, "abc", 1)
    former.add(ROUTED, "ab", 1)
    former.add(VIP, "a", 2)
    former.forget(ROUTED)
    assert (former.of(VIP), former.of(ROUTED)) == (tuple("acb"), ())
    for now, affected, left in ((0, set(), "acb"), (1, {VIP}, "a"), (2, {VIP}, ""), (3, set(), "")):
        assert set(former.expire(now + LINGER_S)) == affected
        assert former.of(VIP) == tuple(left)


def test_only_the_latest_former_owners_that_fit_in_a_group_are_kept():
    former = FormerOwners()
    names = tuple(map(str, range(LARGE + 2)))
    for name in reversed(names):
        former.add(VIP, [name], 0)
    assert former.of(VIP) == names[:LARGE]


def ranked():
    """A cluster, the nodes that rank first for VIP, and the others."""
    bench = Bench(2 * SMALL)
    bench.set_service("web", VIP, on=["n1"])
    bench.decide()
    nodes = bench.view.ranking(VIP).nodes
    return bench, nodes[:SMALL], nodes[SMALL:]


def edit(bench, on, address=VIP, policy="Local", **options):
    bench.set_service("web", address, on=on, policy=policy, **options)
    bench.settle()


@pytest.mark.parametrize(
    ("options", "kept"), [({}, 1), ({"spread": True}, SMALL), ({"address": ROUTED}, SMALL)]
)
def test_the_nodes_that_got_connections_stay_for_a_while(options, kept):
    bench, first, last = ranked()
    bench.planner.set_time(10)
    edit(bench, first, **options)
    edit(bench, last, **options)
    for now, former in ((9, first[:kept]), (10, ())):
        bench.planner.set_time(now + LINGER_S)
        bench.settle()
        assert set(bench.members_of(options.get("address", VIP))) == {*last, *former}


def test_the_nodes_of_a_routed_address_stay_when_it_changes_to_layer_2():
    bench = Bench(2 * SMALL)
    edit(bench, ["n1"], ROUTED, "Cluster")
    bench.set_config(config(pool(addresses=f"{ROUTED}/32"), l2()))
    edit(bench, ["n1"], ROUTED, "Cluster")
    assert set(bench.members_of(ROUTED)) == set(bench.machines)


def test_no_former_owner_remains_from_the_start_or_from_a_deleted_service():
    bench, first, last = ranked()
    bench.step(may_commit=False)
    edit(bench, last)
    assert set(bench.members_of(VIP)) == set(last)
    edit(bench, first)
    bench.remove_service("web")
    bench.settle()
    edit(bench, first)
    assert set(bench.members_of(VIP)) == set(first)


@pytest.mark.parametrize("spread", [False, True])
def test_a_node_that_keeps_its_connections_in_an_edit_and_ends_them_later_is_no_former_owner(spread):
    bench, first, last = ranked()
    edit(bench, [first[0], last[0]], spread=spread)
    edit(bench, [first[0], *last], spread=spread)
    edit(bench, [endpoint(first[0], ready=False), *last], spread=spread)
    edit(bench, last, spread=spread)
    assert set(bench.members_of(VIP)) == set(last)


@pytest.mark.parametrize(("policy", "kept"), [("Local", 1), ("Cluster", 0)])
def test_a_move_without_an_edit_leaves_a_former_owner_only_with_policy_local(policy, kept):
    bench, first, last = ranked()
    for labels in ({MAINTENANCE_LABEL: "true"}, {}):
        for node in first:
            bench.set_node(node, labels)
        edit(bench, bench.machines, policy=policy)
    assert set(bench.members_of(VIP)) == {*first, *last[:kept]}
