"""The buckets of spreading, and a model of the rules that follow them.

tests/lab/support/relay/spread_cases.py uses the kernel.
"""

from collections import Counter
from dataclasses import replace
from functools import cache
from itertools import islice

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from announcer.relay import messages
from announcer.relay.ruleset import ttl
from election.model import EndpointView, Reason, Scope, ServiceView
from election.relay import LARGE
from election.spread import (
    BUCKETS,
    PARTS,
    Bucket,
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
    return [each.target for each in buckets(counts, counts, part, min(counts))]


def test_the_rules_have_as_many_buckets():
    assert BUCKETS == messages.BUCKETS == PARTS * len(targets({"a": 1}, 0))


def test_every_release_computes_the_same_buckets():
    """Speakers of different releases share a ring."""
    found = buckets({"a": 1, "b": 2, "c": 4}, {"a": 1, "b": 2, "c": 4, "d": 1}, 7, "a")[:6]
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
    for first, second in zip(buckets(one, one, part, "x"), buckets(other, other, part, "x"), strict=True):
        assert len(first.group) == 1 + min(len(one), LARGE)
        assert {"x", first.target} <= set(first.group)
        assert [n for n in first.group if n in second.group] == [n for n in second.group if n in first.group]


def test_a_large_group_does_not_depend_on_who_gets_new_connections():
    held = dict.fromkeys(NAMES, 1)
    for one, other in zip(buckets(held, held, 0, "x"), buckets({"n1": 1}, held, 0, "x"), strict=True):
        assert one.group == other.group


def test_a_target_asks_the_first_of_its_group_before_its_own_successor():
    assert hops(Bucket("b", ("a", "b", "c")), "b") == (None, "a", "c")


def searches(owner, view_of, part, left=64):
    """For each bucket, the nodes that a packet without SYN reaches before its address's own group, if none keeps it.

    `view_of` gives the weights and the holders that a node believes in.
    """
    seen_by = cache(lambda node: buckets(*view_of(node), part, node))

    def search(index, node, left):
        while True:
            yield node
            target, first, following = hops(seen_by(node)[index], node)
            if left > ttl.SPREADING.floor and target:
                node = target
                left = ttl.SPREADING.top - 1
                continue
            left = min(left, ttl.BUCKET_SEARCH.top)
            node = (first if left == ttl.BUCKET_SEARCH.top else None) or following
            if left <= ttl.BUCKET_SEARCH.floor or not node:
                return
            left -= 1

    return [list(islice(search(index, owner, left), 300)) for index in range(BUCKETS // PARTS)]


@few
@given(weighted(), st.sets(names), names, parts)
def test_a_packet_visits_its_target_first_and_then_the_whole_group(held, spared, owner, part):
    counts = {name: count for name, count in held.items() if name not in spared} or held
    paths = searches(owner, lambda _: (counts, held), part)
    for bucket, visited in zip(buckets(counts, held, part, "x"), paths, strict=True):
        assert visited[owner != bucket.target] == bucket.target
        assert set(bucket.group) - {"x"} <= set(visited)


@few
@given(st.lists(weighted(), min_size=2, max_size=3), st.randoms(), names, st.integers(1, 255), parts)
def test_no_packet_is_relayed_without_end_whatever_the_nodes_believe(views, rng, owner, left, part):
    believes = {name: rng.choice(views) for name in NAMES}
    assert max(map(len, searches(owner, lambda node: (believes[node],) * 2, part, left))) <= 2 + LARGE


@few
@given(weighted(LARGE), st.randoms(), names, parts)
def test_nodes_that_disagree_on_weights_and_members_find_every_node_that_all_count(held, rng, owner, part):
    agreed = rng.sample(sorted(held), rng.randint(1, len(held)))

    def view():
        members = {name: rng.randint(1, 5) for name in held if name in agreed or rng.random() < 0.5}
        return {
            name: rng.randint(1, 5) for name in rng.sample(sorted(members), rng.randint(1, len(members)))
        }, members

    believes = {name: view() for name in NAMES}
    assert all(set(agreed) <= set(visited) for visited in searches(owner, believes.get, part))


def test_with_fifty_nodes_planned_changes_leave_the_former_target_a_few_hops_away():
    before = {f"n{number}": 1 + number % 3 for number in range(50)}
    maintenance = {name: count for name, count in before.items() if name not in {"n1", "n2", "n3"}}
    grown = before | {f"n{number}": 2 for number in range(45, 65)}
    for view in ((maintenance, before), (grown, grown)):
        distances = [
            visited.index(old) - 1
            for part in range(2)
            for old, visited in zip(
                targets(before, part), searches("x", lambda _, v=view: v, part), strict=True
            )
            if old != visited[1]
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


def test_a_cordoned_node_is_preferred_to_one_with_the_maintenance_label():
    assert weights(RULE, set("ab"), "ab", "ab", cordoned="b") == {"b": 1}


def test_under_local_a_node_serves_while_one_of_its_endpoints_answers():
    assert list(filter(RULE.serves, "abcde")) == list("abc")


def service(key, nodes, *, local=True, spread=True, **fields):
    endpoints = tuple(EndpointView(node, True, True, count) for node, count in sorted(Counter(nodes).items()))
    return ServiceView(key, (), local, endpoints, spread=spread, **fields)


def counting(*elected, routed=()):
    how = spread_of(elected, routed)
    return "".join(sorted(how.services)), weights(how.rule, set("abcd"), "abcd", "")


def test_under_cluster_the_advertised_nodes_count_alike():
    scope = Scope(frozenset("bc"), Reason.NO_MATCHING_ADVERTISEMENT)
    assert SpreadRule().among({"a"}) == [Pods("a", 1, 1, 1)]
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
    assert counting(service("x", "a"), service("y", "b"), service("z", "a")) == ("xz", {"a": 1})
    assert counting(service("x", "")) == ("x", {})
    routed = [service(key, "abc", routed=frozenset(node)) for key, node in ("xa", "yb")]
    assert counting(routed=routed) == ("xy", {"a": 1, "b": 1})
    assert spread_of([service("x", "a"), service("y", "a", affinity=True)], []).by_client


@pytest.mark.parametrize("ready", [False, True])
def test_ready_and_terminating_endpoints_serve_and_all_may_hold_connections(ready):
    endpoints = (
        EndpointView("a", ready, not ready, 2),
        EndpointView("a", False, False),
        EndpointView(None, False, False),
    )
    mixed = replace(service("y", ""), endpoints=endpoints)
    assert spread_of([service("x", ""), mixed], []).rule.pods == (Pods("a", 2 * ready, 2, 3),)
    for shared in ([mixed, service("z", "ab")], [service("x", "ab"), mixed]):
        assert spread_of(shared, []).rule.pods == (Pods("a", int(ready), 1, 3), Pods("b", 0, 0, 1))
