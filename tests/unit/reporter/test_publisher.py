"""When the ConfigMap of marked Pods is written, and with what."""

import random
from http import HTTPStatus

import pytest

from cluster.api.backoff import MAX_RETRY_AFTER_S
from reporter import addresses
from reporter.core import URGENT
from reporter.delivery import RetryDecision
from reporter.objects import ConfigMap, Meta
from reporter.publisher import APART_S, BYTES_PER_S, GATHER_S, OVERRULE_S, RETRY_S, Publisher
from reporter.view import ClusterView
from tests.seed import chosen_seed
from tests.unit.reporter.core_bench import MARKED, RESTORED, Bench


@pytest.fixture
def bench():
    """No speaker runs, so only the ConfigMap is written. The Pod a has just been marked."""
    made = Bench(0)
    made.add_node("n1")
    made.add_node("n2")
    take(made.start(), 0)
    made.add_pod("a", "n1", **MARKED)
    return made


def take(bench, seconds=2 * OVERRULE_S[1]):
    return bench.run(seconds, lambda: bench.core.take_publication(bench.now))


def take_after(bench, seconds):
    began = bench.now
    write = take(bench, seconds + 1)
    assert bench.now - began == pytest.approx(seconds)
    return write


def store(bench, write):
    bench.core.write_ended(write, HTTPStatus.OK, bench.now)
    merged = bench.stored["map"].data | write.body["data"]
    bench.change("map", data={key: text for key, text in merged.items() if text})


def doubling(first_s, longest_s):
    return [first_s, *doubling(2 * first_s, longest_s)] if first_s < longest_s else [longest_s] * 2


def test_after_any_changes_the_data_equals_a_fresh_computation(bench):
    rng = random.Random(chosen_seed())
    view = bench.core.view
    for _ in range(1000):
        name = rng.choice("abc")
        node = rng.choice(["n1", "n2"])
        found = (rng.choice("wxyz"),)
        match rng.choice(["pod", "pod", "slice", "node", "delete"]):
            case "pod":
                bench.add_pod(name, node, addresses=found, **rng.choice([MARKED, MARKED, RESTORED]))
            case "slice":
                bench.add_slice("s", *sorted(view.pods), ports=(rng.randint(80, 82),))
            case "node" if node in bench.stored:
                bench.change(
                    node, **rng.choice([{"addresses": found}, {"boot_id": "id"}, {"boot_id": "new"}])
                )
            case "node":
                bench.add_node(node)
            case _ if (gone := rng.choice([name, node])) in bench.stored:
                bench.delete(gone)
        if write := take(bench, APART_S):
            store(bench, write)
        fresh = addresses.data({each: addresses.of_node(view, each) for each in view.marked})
        assert bench.stored["map"].data == fresh


def test_changes_are_gathered_and_writes_keep_apart(bench):
    assert not take(bench, GATHER_S / 2)
    bench.add_pod("b", "n2", **MARKED)
    write = take_after(bench, GATHER_S / 2)
    assert write.body["data"].keys() == {"n1", "n2"}
    bench.add_pod("c", "n2", **MARKED)
    assert not take(bench, 1), "one write at a time"
    assert bench.core.decide_retry(write, bench.now) is RetryDecision.WANTED
    store(bench, write)
    take_after(bench, APART_S)


def test_a_port_of_the_node_goes_when_an_unmarked_pod_takes_it(bench):
    bench.add_slice("s", bench.add_pod("a", "n1", addresses=("n1",), host_network=True, **MARKED))
    store(bench, take(bench))
    bench.add_pod("b", "n1", host_ports=(80,))
    assert take(bench).body["data"] == {"n1": None}


@pytest.mark.parametrize("status", [HTTPStatus.OK, HTTPStatus.CONFLICT])
def test_errors_double_the_pause_until_the_version_is_replaced(bench, status):
    for name in "bc":
        write = take(bench)
        for pause_s in doubling(*RETRY_S):
            bench.core.write_ended(write, HTTPStatus.INTERNAL_SERVER_ERROR, bench.now)
            write = take_after(bench, pause_s)
        bench.core.write_ended(write, status, bench.now)
        bench.add_pod(name, "n2", **MARKED)
        assert not take(bench, 2 * RETRY_S[1]), "the watch has not delivered the new version"
        bench.change("map")


@pytest.mark.parametrize("asked_s", [0, 3, 2 * MAX_RETRY_AFTER_S])
def test_a_429_holds_the_next_attempt_back(bench, asked_s):
    write = take(bench)
    bench.core.write_throttled(write, asked_s, bench.now)
    assert bench.core.decide_retry(write, bench.now) is RetryDecision.HELD
    bench.core.write_ended(write, HTTPStatus.TOO_MANY_REQUESTS, bench.now)
    if asked_s:
        take_after(bench, min(asked_s, MAX_RETRY_AFTER_S))


def test_foreign_data_is_overwritten_ever_later_until_this_replica_has_news(bench):
    bench.change("a", **RESTORED)
    for name in "bc":
        for pause_s in doubling(*OVERRULE_S):
            bench.change("map", data={"foreign": "text"})
            store(bench, take_after(bench, pause_s))
        assert bench.core.undone(bench.now) == {"ConfigMap": ["vipring-marked-pods"]}
        bench.add_pod(name, "n2", **MARKED)
        store(bench, take_after(bench, APART_S))
        assert bench.core.undone(bench.now) == {}


def test_overwrites_that_are_far_apart_are_no_conflict(bench):
    bench.change("a", **RESTORED)
    for _ in range(6):
        bench.change("map", data={"foreign": "text"})
        store(bench, take(bench, 10))
        assert not take(bench, 130)
    assert bench.core.undone(bench.now) == {}


@pytest.mark.parametrize(("size", "wait_s"), [(1, OVERRULE_S[0]), (3 * BYTES_PER_S, 3)])
def test_a_new_replica_waits_before_it_overwrites_and_longer_for_a_large_configmap(size, wait_s):
    bench = Bench(0).start()
    bench.change("map", data={"foreign": "x" * size})
    take_after(bench, wait_s)


def test_changes_that_concern_no_marked_pod_schedule_nothing(bench):
    bench.add_pod("b", "n2", "e", **MARKED)
    store(bench, take(bench))
    bench.delete("b")
    store(bench, take(bench))
    take(bench, 2 * APART_S)
    bench.run(bench.core.next_deadline() - bench.now)
    before = bench.core.next_deadline()
    bench.change("n1")
    bench.add_slice("t", bench.add_pod("b", "n2", "e"))
    assert bench.core.next_deadline() == before


def test_news_lasts_through_a_conflict_until_either_replica_has_stored_it(bench):
    bench.core.write_ended(take(bench), HTTPStatus.CONFLICT, bench.now)
    bench.change("map")
    write = take_after(bench, APART_S)
    bench.core.write_ended(write, HTTPStatus.CONFLICT, bench.now)
    bench.change("map", data=write.body["data"])
    assert not take(bench, 1)
    bench.change("map", data={})
    bench.add_pod("unpublished", "n2", addresses=(), **MARKED)
    take_after(bench, OVERRULE_S[0])


CHANGES = {
    "a new version": (lambda bench: bench.change("map"), "REPLACED", True),
    "no ConfigMap": (lambda bench: bench.delete("map"), "REPLACED", False),
    "no policy": (lambda bench: bench.core.set_publication_policy("gone", bench.now), "HELD", False),
    "no watch": (lambda bench: bench.core.set_watching(URGENT[0], False, bench.now), "HELD", False),
    "a Pod's port": (lambda bench: bench.add_slice("t", "a"), "WANTED", True),
    "a node's port": (lambda bench: bench.change("s", ports=(81,)), "WITHDRAWN", True),
    "a Pod returns": (lambda bench: bench.change("a", **RESTORED), "WITHDRAWN", True),
}


@pytest.mark.parametrize(("change", "decision", "goes_on"), CHANGES.values(), ids=CHANGES)
def test_what_a_change_does_to_an_unanswered_write_and_to_the_next(bench, change, decision, goes_on):
    bench.add_slice("s", bench.add_pod("h", "n2", addresses=("n2",), host_network=True, **MARKED))
    write = take(bench)
    change(bench)
    assert bench.core.decide_retry(write, bench.now).name == decision
    bench.core.write_ended(write, 0, bench.now)
    assert bool(take(bench, 1)) == goes_on


def test_no_two_writes_in_a_row_are_withdrawn(bench):
    for address, decision in zip("xyz", ["WITHDRAWN", "HELD", "WITHDRAWN"], strict=True):
        write = take(bench)
        bench.change("a", addresses=(address,))
        assert bench.core.decide_retry(write, bench.now).name == decision
        bench.core.write_ended(write, 0, bench.now)


def test_an_untested_policy_is_a_fault():
    publisher = Publisher(ClusterView())
    publisher.set_stored(ConfigMap(Meta(), {}), 0.0)
    assert "dry run" in publisher.fault()
