"""The Planner's entries follow its inputs, and are committed in the documented order."""

import random
from ipaddress import ip_interface

import pytest

from announcer.relay import messages
from announcer.relay.messages import (
    Avoided,
    BucketMap,
    ClientListSize,
    Commit,
    DeleteClosed,
    DeleteFlows,
    InGrace,
    NextHop,
    ServiceAddress,
)
from announcer.relay.ruleset.ttl import SMALL_GROUP
from announcer.relay.segments import LocalSegment
from election.relay import SMALL
from speaker.relay.planning import avoidance, formerowners, planner, spreading
from speaker.relay.probing.verdicts import ProbeResults
from speaker.relay.topology import Link
from tests.seed import chosen_seed
from tests.unit.speaker.relay.common import ALL, ROUTED, VIP, VIP6
from tests.unit.speaker.relay.planning.planner_bench import LINK, LINK6, Bench, dead, kinds, proven
from tests.unit.speaker.relay.simulated import ETH0

ADDRESSES = (VIP, VIP6, ROUTED)
SECOND = LocalSegment(3, "eth1", ip_interface("198.18.8.1/24"))
INDEXES = {"eth0": ETH0, "eth1": 3, "eth2": 4}


def serving(*addresses, count=4, **options):
    bench = Bench(count)
    for number, address in enumerate(addresses):
        bench.set_service(f"s{number}", address, **{"on": ALL} | options)
    return bench


def settled(*addresses, **options):
    bench = serving(*addresses, **options)
    bench.settle()
    return bench


@pytest.fixture
def short_steps(monkeypatch):
    """A step plans one address, and computes half a map."""
    monkeypatch.setattr(planner, "WORK_PER_SLICE", 1)


def any_inputs(bench, rng):
    """Arguments for each of the planner's setters."""
    names = list(bench.machines)
    segments = rng.sample([*bench.segments, SECOND], rng.choice([1, 3, 3]))
    links = LINK, LINK6, Link(3, 4), Link(4, 4)
    neighbours = proven(rng.sample(names, rng.choice([0, 3, 9, 10, 10])), links, rng.choice([0, 32]))
    return {
        "set_segments": (segments, sorted(segments, key=str), rng.choice([{}, {4: "eth2"}])),
        "set_probe_results": (ProbeResults(neighbours),),
        "set_uncounted": (frozenset(rng.sample(names, rng.randrange(4))),),
        "set_connection_relaying_only": (frozenset(rng.choice([(), (), (4,), (6,)])),),
        "set_names": (rng.sample(names, 8),),
    }


def outcome(bench):
    """All that a planner has decided, without the numbers of maps and neighbours, which depend on the history."""
    plan = bench.planner
    numbered = BucketMap | messages.NeighbourNumber | messages.SpreadAddress
    groups = {(address, each) for address in ADDRESSES for each in plan.groups(address)}
    assert bench.rules.of(NextHop) == {
        NextHop(link.interface, address.packed, plan.results.proven[link][node], len(members) > SMALL_GROUP)
        for address, (interface, members, node, _) in groups
        if node
        for link in [Link(INDEXES[interface], address.version)]
    }
    entries = {(type(each), each) for each in bench.rules.entries.values() if not isinstance(each, numbered)}
    return entries, groups, [plan.shares(each) for each in ADDRESSES]


@pytest.mark.parametrize("run", range(3))
def test_after_any_history_the_rules_are_those_of_a_restart(monkeypatch, run):
    monkeypatch.setattr(formerowners, "LINGER_S", 0)
    monkeypatch.setattr(spreading, "LINGER_S", 0)
    rng = random.Random(chosen_seed() + run)
    bench = settled(*ADDRESSES, count=10)
    inputs = {}
    for _ in range(40):
        name, arguments = rng.choice(list(any_inputs(bench, rng).items()))
        inputs[name] = arguments
        getattr(bench.planner, name)(*arguments)
        number = rng.randrange(2 * len(ADDRESSES))
        if f"s{number}" in bench.services and rng.random() < 0.3:
            bench.remove_service(f"s{number}")
        elif number < len(ADDRESSES):
            options = {"policy": rng.choice(["Cluster", "Local"]), "spread": rng.random() < 0.3}
            ports = rng.sample([(53, "UDP"), (123, "UDP"), (80, "TCP")], 2)
            bench.set_service(f"s{number}", ADDRESSES[number], on=rng.sample(ALL, 2), ports=ports, **options)
        for _ in range(2):
            bench.planner.set_time(0)
            bench.settle()
        kept = (bench.planner, bench.rules)
        expected = outcome(bench)
        bench.restart()
        for name, arguments in inputs.items():
            getattr(bench.planner, name)(*arguments)
        bench.settle()
        assert outcome(bench) == expected
        bench.planner, bench.rules = kept


def test_unchanged_inputs_queue_no_work():
    bench = settled(VIP, spread=True)
    bench.planner.track_dependencies()
    bench.settle()
    bench.planner.track_dependencies()
    bench.planner.touch_routed()
    bench.planner.set_uncounted(frozenset())
    bench.planner.set_connection_relaying_only(frozenset())
    bench.planner.set_segments(bench.segments, bench.segments, {})
    bench.lose()
    assert not bench.planner.pending
    bench.planner.touch([VIP, ROUTED])
    assert not bench.step()


def test_a_change_of_peers_queues_only_the_routed_addresses():
    plan = settled(VIP, ROUTED).planner
    plan.touch_routed()
    assert (plan.interfaces(VIP), plan.interfaces(ROUTED)) == (["eth0"], None)


def test_origins_follow_the_names_and_the_verified_neighbours():
    bench = serving()
    bench.planner.set_names(ALL)
    bench.lose("n2", "n3")
    bench.settle()
    assert {each.number for each in bench.rules.of(messages.Origin)} == {
        bench.planner.origins.number_of("n4")
    }


def test_the_clock_ends_what_lingers_after_an_edit():
    bench = settled(VIP, spread=True)
    bench.planner.namespaces.set_probe_results(dead("n2"))
    assert bench.planner.behind
    bench.settle()
    bench.set_service("s0", VIP, on=["n1"])
    bench.settle()
    for now, kind in ((avoidance.PROXY_LAG_S, Avoided), (spreading.LINGER_S, BucketMap)):
        assert bench.rules.of(kind)
        bench.planner.set_time(now)
        bench.settle()
        assert not bench.rules.of(kind)


def test_a_new_link_has_the_neighbours_that_are_verified_already_and_a_router_brings_routed_addresses():
    bench = serving(VIP, ROUTED)
    bench.planner.set_probe_results(ProbeResults(proven(ALL, [Link(3, 4)])))
    bench.planner.set_segments([*bench.segments, SECOND], [SECOND], {ETH0: "eth0"})
    bench.settle()
    groups = {(each.interface, each.by_way_of, len(each.members)) for each in bench.planner.groups(ROUTED)}
    assert groups == {("eth1", "", len(ALL)), ("eth0", "eth1", 1)}


@pytest.mark.parametrize("spread", [False, True])
def test_only_an_address_that_is_not_spread_uses_a_spare_interface(spread):
    bench = serving(VIP, spread=spread)
    bench.planner.set_segments(bench.segments, bench.segments, {4: "eth2"})
    bench.settle()
    assert ("eth2" in bench.planner.interfaces(VIP)) != spread


def test_queries_leave_out_a_lost_interface_before_its_addresses_are_planned_again():
    bench = settled(VIP, spread=True)
    plan = bench.planner
    assert (plan.interfaces(VIP), plan.interfaces(ROUTED)) == (["eth0"], None)
    plan.set_segments([SECOND], [SECOND], {})
    assert (plan.interfaces(VIP), plan.groups(VIP), plan.shares(VIP)) == (None, [], {})


def test_an_address_that_the_node_itself_gets_leaves_no_entry():
    bench = settled(VIP, spread=True, ports=[(53, "UDP")])
    bench.planner.track_dependencies()
    bench.lose("n2", "n3", awaited=["n2"])
    bench.settle()
    bench.lose("n2", "n3", awaited=["n2", "n3"])
    bench.planner.set_segments(
        [*bench.segments, SECOND._replace(address=ip_interface(VIP))], bench.segments, {}
    )
    bench.settle()
    assert set(kinds(bench.rules.entries.values())) == {messages.Segment}
    assert not bench.planner.dependencies.is_peer("n4")


def test_connection_relaying_only_ends_spreading_and_avoidance_at_once():
    bench = settled(VIP, spread=True, ports=[(53, "UDP")])
    bench.planner.namespaces.set_probe_results(dead("n2"))
    bench.planner.set_connection_relaying_only(frozenset({4}))
    bench.settle()
    assert set(kinds(bench.rules.entries.values())) == {
        messages.Segment,
        ServiceAddress,
        NextHop,
        messages.ClientList,
    }


def test_the_dependencies_follow_the_verified_neighbours():
    bench = settled(VIP)
    bench.planner.track_dependencies()
    for lost in ("", "n2", "n3", "n4"):
        bench.lose(lost)
        bench.settle()
        assert set(filter(bench.planner.dependencies.is_peer, ALL)) == set(ALL) - {lost} | {bench.owner(VIP)}


# The order of work


def test_a_planner_without_any_entry_replaces_the_earlier_rules():
    assert planner.Planner(Bench().view).step(may_commit=True) == [Commit(1, replace=True)]


def test_changes_that_affect_no_group_are_committed_too():
    bench = settled(VIP)
    bench.planner.set_probe_results(ProbeResults(proven(ALL, [LINK])))
    assert kinds(bench.settle()) == [Commit]
    bench.planner.set_list_budget(limited=True)
    assert bench.planner.pending
    assert kinds(bench.step(may_commit=False)) == [ClientListSize]
    assert bench.step() == [Commit(3)]


def settle_and_list_commits(bench, *shown):
    return [each for each in kinds(bench.settle()) if each in {Commit, *shown}]


@pytest.mark.usefixtures("short_steps")
def test_groups_change_together_then_each_avoided_address_and_then_the_services():
    bench = settled(VIP, VIP + 1, count=2)
    bench.lose("n2")
    bench.planner.namespaces.set_probe_results(dead("n2"))
    bench.set_service("new", VIP + 2, VIP6)
    assert settle_and_list_commits(bench, NextHop, Avoided, DeleteFlows, ServiceAddress) == [
        *(NextHop, NextHop, Commit),
        *(Avoided, Commit) * 2,
        *(DeleteFlows, DeleteFlows),
        *(ServiceAddress, ServiceAddress, Commit),
    ]


@pytest.mark.usefixtures("short_steps")
def test_a_step_ends_with_its_budget_and_new_results_do_not_hasten_the_first_commit():
    bench = serving(VIP, VIP + 1, VIP + 2)
    assert kinds(bench.step()).count(ServiceAddress) == 1
    bench.lose("n2")
    assert settle_and_list_commits(bench, ServiceAddress) == [ServiceAddress, ServiceAddress, Commit]


def test_a_step_plans_fewer_addresses_in_a_larger_cluster(monkeypatch):
    monkeypatch.setattr(planner, "WORK_PER_SLICE", 300)
    small, large = (serving(*(VIP + each for each in range(10)), count=count).step() for count in (4, 50))
    assert kinds(small).count(ServiceAddress) > kinds(large).count(ServiceAddress)


def test_a_changed_service_does_not_delay_the_commit_of_a_death():
    bench = settled(VIP, count=2)
    bench.lose("n2")
    bench.set_service("new", VIP6)
    assert settle_and_list_commits(bench, NextHop, ServiceAddress) == [
        NextHop,
        Commit,
        ServiceAddress,
        Commit,
    ]


@pytest.mark.usefixtures("short_steps")
def test_a_finished_map_does_not_commit_a_part_of_the_groups():
    bench = settled(VIP, VIP + 1, VIP + 2, count=2, spread=True)
    bench.lose("n2")
    assert settle_and_list_commits(bench, NextHop) == [NextHop] * 3 + [Commit]


@pytest.mark.usefixtures("short_steps")
def test_a_finished_map_is_committed_before_all_services_are_read():
    bench = settled(VIP, VIP + 1, VIP + 2, spread=True)
    bench.planner.maps_wait = True
    bench.lose("n2")
    assert settle_and_list_commits(bench, BucketMap) == [Commit]
    bench.planner.maps_wait = False
    bench.planner.touch(bench.view.in_use())
    commands = bench.step()
    commands += bench.step()
    assert kinds(commands) == [BucketMap, Commit]


@pytest.mark.usefixtures("short_steps")
@pytest.mark.parametrize(("slices", "maps"), [(1, 0), (2, 1), (3, 1), (9, 2)])
def test_the_first_commit_waits_for_all_addresses_and_a_limited_time_for_maps(monkeypatch, slices, maps):
    monkeypatch.setattr(planner, "START_SLICES", slices)
    bench = serving(VIP, VIP6, spread=True)
    assert settle_and_list_commits(bench, BucketMap, ServiceAddress).index(Commit) == 2 + maps
    bench.restart()
    for _ in range(4):
        assert BucketMap not in kinds(bench.step(may_commit=False))
    assert not bench.planner.pending
    bench.planner.set_probe_results(ProbeResults(proven(ALL, offset=8)))
    assert settle_and_list_commits(bench, BucketMap, NextHop).index(Commit) == 2 + maps


@pytest.mark.parametrize("need", ["network", "node"])
@pytest.mark.parametrize("start", [serving, settled])
def test_only_the_first_commit_waits_for_new_probes(need, start):
    bench = start()
    bench.set_service("web", VIP, on=ALL)
    if need == "node":
        bench.planner.track_dependencies()
    else:
        bench.planner.set_segments(bench.segments, bench.segments, {4: "eth2"})
    assert (Commit in kinds(bench.step())) == (start is settled)


@pytest.mark.parametrize(
    ("in_grace", "avoided", "count"), [([], ["n2"], 1), (["n2"], ["n2"], 0), ([], ["n3"], 0)]
)
def test_closed_connections_are_deleted_after_the_commit_that_ends_a_dead_node_s_grace(
    in_grace, avoided, count
):
    bench = serving(VIP)
    bench.lose(in_grace=["n2"])
    for _ in range(2):
        bench.lose("n2", in_grace=in_grace, avoided=avoided)
    assert DeleteClosed not in kinds(bench.step(may_commit=False))
    assert settle_and_list_commits(bench, DeleteClosed) == [Commit] + [DeleteClosed] * count


# The grace period


def lose_and_settle(bench, lost, awaited):
    bench.lose(*lost, awaited=awaited)
    bench.settle()
    bench.planner.touch([VIP])
    assert not bench.settle(), "planning it again changes nothing"


def is_held(bench):
    """Whether packets of unknown connections to VIP are dropped."""
    return InGrace(VIP.packed) in bench.rules.of(InGrace)


def others(bench):
    return [each for each in bench.view.ranking(VIP).nodes if each != "n1"]


@pytest.mark.parametrize("spread", [False, True])
@pytest.mark.parametrize("last", [0, 1])
def test_an_address_is_held_until_the_last_of_its_lost_nodes_is_given_up(spread, last):
    bench = settled(VIP, count=9, spread=spread)
    bench.set_service("other", VIP6, on=ALL, spread=True)
    bench.settle()
    *members, outside = (others(bench)[place] for place in (0, 1, SMALL))
    lose_and_settle(bench, [outside], [outside])
    assert is_held(bench) == spread
    lose_and_settle(bench, [], [])
    assert not is_held(bench)
    lose_and_settle(bench, members[:1], members[:1])
    assert is_held(bench)
    lose_and_settle(bench, members, members)
    assert is_held(bench)
    lose_and_settle(bench, members, [members[last]])
    assert is_held(bench)
    lose_and_settle(bench, members, [])
    assert not is_held(bench)


def test_a_node_that_was_never_verified_holds_the_addresses_that_it_may_have_announced():
    bench = settled(VIP, on=["n2"], policy="Local")
    lost = ["n2", "n3"]
    for awaited in ([], ["n3"], lost, ["n2"], ["n3"]):
        lose_and_settle(bench, lost, awaited)
        assert is_held(bench) == ("n2" in awaited)


def test_lost_members_are_replaced_only_after_their_grace_period_or_if_one_member_is_left():
    bench = settled(VIP, count=9)
    group = set(bench.members_of(VIP))
    ranking = others(bench)
    for count in range(1, SMALL - 1):
        lose_and_settle(bench, ranking[:count], ranking[:count])
        assert set(bench.members_of(VIP)) == group - set(ranking[:count])
    for lost, awaited in ((ranking[:1], []), ([], []), (ranking[: SMALL - 1],) * 2):
        lose_and_settle(bench, lost, awaited)
        assert len(bench.members_of(VIP)) == SMALL
        outcome(bench)


def test_an_unverified_node_s_grace_period_does_not_end_a_member_s():
    bench = settled(VIP, count=9)
    member, *_, unverified = others(bench)
    lose_and_settle(bench, [unverified], [])
    for awaited in ([member], [member, unverified], [member]):
        lose_and_settle(bench, [member, unverified], awaited)
        assert is_held(bench)
        assert len(bench.members_of(VIP)) == SMALL - 1


def test_the_next_hops_follow_each_node_through_its_grace_period_and_its_return():
    bench = settled(*ADDRESSES, count=SMALL + 1)
    for node in others(bench):
        for lost, awaited in (([node], [node]), ([node], []), ([], [])):
            lose_and_settle(bench, lost, awaited)
            outcome(bench)
