"""The buckets of spreading, and a model of the rules that follow them. tests/lab/spread_cases.py uses the kernel."""

from collections import Counter
from itertools import islice

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from announcer.relay import messages, ttl
from election.model import EndpointView, Reason, Scope, ServiceView
from election.relay import LARGE
from election.spread import (
    BUCKETS,
    PARTS,
    Pods,
    SpreadRule,
    buckets,
    holders,
    hops,
    shares,
    spread_of,
    weights,
)

NAMES = [f"n{number}" for number in range(24)]
names = st.sampled_from(NAMES)
parts = st.integers(0, PARTS - 1)
few = settings(max_examples=25)


def weighted(most=None):
    sizes = st.integers(1, most or len(NAMES))
    counts = sizes.flatmap(lambda size: st.lists(st.integers(1, 5), min_size=size, max_size=size))
    return st.builds(
        lambda order, counts: dict(zip(order, counts, strict=False)), st.permutations(NAMES), counts
    )


def targets(counts, part):
    return [each.target for each in buckets(counts, counts, part, only_for="")]


def test_the_rules_have_as_many_buckets():
    assert BUCKETS == messages.BUCKETS == PARTS * len(targets({"a": 1}, 0))


def test_every_release_computes_the_same_buckets():
    """Speakers of different releases share a ring."""
    found = buckets({"a": 1, "b": 2, "c": 4}, {"a": 1, "b": 2, "c": 4, "d": 1}, 7)[:6]
    assert [f"{each.target}:{''.join(each.group)}" for each in found] == [
        "c:dcab",
        "a:acbd",
        "b:bdac",
        "c:dbca",
        "b:badc",
        "a:adcb",
    ]


@pytest.mark.parametrize(
    ("counts", "within"),
    [([1, 1, 2, 4], 0.12), ([1, 1], 0.05), ([1] * 6, 0.12), ([1, 30], 0.3), ([1] * 50, 0.35)],
)
def test_each_node_gets_its_share(counts, within):
    nodes = {f"n{number}": count for number, count in enumerate(counts, 1)}
    found = Counter(target for part in range(PARTS) for target in targets(nodes, part))
    assert {node: found[node] / BUCKETS for node in nodes} == pytest.approx(shares(nodes), rel=within)


@few
@given(weighted(), names, st.integers(0, 9), parts)
def test_a_change_of_one_node_moves_buckets_only_from_it_or_only_to_it(before, node, count, part):
    after = {name: each for name, each in (before | {node: count}).items() if each} or before
    grows = count > before.get(node, 0)
    for old, new in zip(targets(before, part), targets(after, part), strict=True):
        assert old == new or (new if grows else old) == node


@few
@given(weighted(), weighted(), parts)
def test_groups_have_one_order_whatever_the_weights_and_members(one, other, part):
    for first, second in zip(buckets(one, one, part), buckets(other, other, part), strict=True):
        assert len(first.group) == min(len(one), LARGE)
        assert first.target in first.group
        assert [n for n in first.group if n in second.group] == [n for n in second.group if n in first.group]


@few
@given(weighted(), st.sets(names), names, parts)
def test_the_shortcut_for_one_node_changes_none_of_its_hops(held, spared, node, part):
    counts = {name: 1 for name in held if name not in spared} or held
    whole, short = (buckets(counts, held, part, only_for) for only_for in (None, node))
    assert [hops(each, node) for each in whole] == [hops(each, node) for each in short]


def search(node, left, bucket_of):
    """Each node that a packet without SYN reaches before its address's own group, if none keeps it."""
    while True:
        yield node
        target, first, following = hops(bucket_of(node), node)
        if left > ttl.SPREADING.floor and target:
            node, left = target, ttl.SPREADING.top - 1
            continue
        left = min(left, ttl.BUCKET_SEARCH.top)
        node = (first if left == ttl.BUCKET_SEARCH.top else None) or following
        if left <= ttl.BUCKET_SEARCH.floor or not node:
            return
        left -= 1


@few
@given(weighted(), st.sets(names), names, parts)
def test_a_packet_visits_its_target_first_and_then_the_whole_group(held, spared, owner, part):
    counts = {name: count for name, count in held.items() if name not in spared} or held
    for bucket in buckets(counts, held, part):
        visited = list(search(owner, 64, lambda _, bucket=bucket: bucket))
        assert visited[owner != bucket.target] == bucket.target
        assert set(bucket.group) <= set(visited)


@few
@given(st.lists(weighted(), min_size=2, max_size=3), st.randoms(), names, st.integers(1, 255), parts)
def test_no_packet_is_relayed_without_end_whatever_the_nodes_believe(views, rng, owner, left, part):
    believes = {name: rng.randrange(len(views)) for name in NAMES}
    for seen in zip(*(buckets(view, view, part) for view in views), strict=True):
        path = search(owner, left, lambda node, seen=seen: seen[believes[node]])
        assert len(list(islice(path, 300))) <= 2 + LARGE


@few
@given(weighted(LARGE), st.randoms(), names, parts)
def test_nodes_that_disagree_on_weights_and_maintenance_still_find_every_holder(held, rng, owner, part):
    views = [
        {name: rng.randint(1, 5) for name in rng.sample(sorted(held), rng.randint(1, len(held)))}
        for _ in "ab"
    ]
    believes = {name: rng.randrange(2) for name in NAMES}
    for seen in zip(*(buckets(view, held | view, part) for view in views), strict=True):
        assert held.keys() <= set(search(owner, 64, lambda node, seen=seen: seen[believes[node]]))


def test_with_fifty_nodes_planned_changes_leave_the_former_target_a_few_hops_away():
    before = {f"n{number}": 1 + number % 3 for number in range(50)}
    maintenance = {name: count for name, count in before.items() if name not in {"n1", "n2", "n3"}}
    grown = before | {f"n{number}": 2 for number in range(45, 65)}
    for counts, held in ((maintenance, before), (grown, grown)):
        distances = [
            list(search(new.target, 64, lambda _, new=new: new)).index(old)
            for part in range(8)
            for old, new in zip(targets(before, part), buckets(counts, held, part), strict=True)
            if old != new.target
        ]
        assert sum(distances) / len(distances) < 3


# Which nodes count

RULE = SpreadRule(None, (Pods("a", 2, 3, 4), Pods("b", 1, 1, 1), Pods("c", 0, 2, 2), Pods("d", 0, 0, 1)))


@pytest.mark.parametrize(
    ("reached", "eligible", "maintenance", "expected"),
    [
        ("abcde", "abcde", "", {"a": 2, "b": 1}),
        ("bcde", "abcde", "", {"b": 1}),
        ("abcde", "bcde", "", {"b": 1}),
        ("abcde", "abcde", "b", {"a": 2}),
        ("abcde", "abcde", "ab", {"a": 2, "b": 1}),
        ("abcde", "cde", "", {"c": 2}),
        ("bde", "de", "", {"b": 1}),
        ("de", "abcde", "", {}),
    ],
)
def test_under_local_the_best_nodes_with_endpoints_count(reached, eligible, maintenance, expected):
    assert weights(RULE, set(reached), eligible, maintenance) == expected
    assert holders(RULE, set(reached)).keys() == set(reached) - {"e"}


def service(key, nodes, *, local=True, spread=True, **fields):
    endpoints = tuple(EndpointView(node, True, True, count) for node, count in sorted(Counter(nodes).items()))
    return ServiceView(key, (), local, endpoints, spread=spread, **fields)


def counting(*elected, routed=()):
    how = spread_of(elected, routed)
    return "".join(sorted(how.services)), weights(how.rule, set("abcd"), "abcd", "")


def test_under_cluster_the_advertised_nodes_count_alike():
    scope = Scope(frozenset("bc"), Reason.NO_MATCHING_ADVERTISEMENT)
    assert counting(service("x", "aab", local=False)) == ("x", dict.fromkeys("abcd", 1))
    assert counting(service("x", "aab", local=False, scope=scope)) == ("x", {"b": 1, "c": 1})
    assert counting(routed=[service("x", "aab", routed=frozenset("ad"))]) == ("x", {"a": 2})


def test_a_node_counts_for_a_shared_address_if_it_serves_all_spread_services():
    assert spread_of([service("x", "ab", spread=False)], []) is None
    assert counting(service("x", "c", spread=False), service("y", "aab")) == ("y", {"a": 2, "b": 1})
    assert counting(service("x", "aabc"), service("y", "aab")) == ("xy", {"a": 2, "b": 1})
    assert counting(service("x", "c", local=False), service("y", "ab")) == ("xy", {"a": 1, "b": 1})
    assert counting(service("x", "a"), service("y", "b")) == ("x", {"a": 1})
    assert counting(service("x", ""), service("y", "b")) == ("y", {"b": 1})
    assert spread_of([service("x", "a"), service("y", "a", affinity=True)], []).by_client
