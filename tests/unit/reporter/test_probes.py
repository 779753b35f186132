"""Which targets of a node get routine probes, when, and what their answers prove."""

from collections import Counter
from itertools import pairwise

import pytest

from reporter.objects import TERMINATING
from reporter.probes import (
    FORGET_MISSES,
    HOST,
    KNOWN_NAMESPACES,
    KNOWN_PODS,
    MISSES,
    NODES_AT_ONCE,
    RETRY_S,
    ROUTINE_S,
    SEARCHED_PODS,
    Answer,
    Probe,
)
from reporter.status import Spared
from tests.unit.reporter.core_bench import Bench

ACCEPTED = Answer.ACCEPTED
RESET = Answer.RESET
REJECTED = Answer.REJECTED
NOTHING = ([], [])
NODE = (["n1"], [])
PODS = ([], ["n1"])


class Node(Bench):
    """The probes of n1. A Pod's first letter is its namespace, and h stands for hostNetwork."""

    def __init__(self, *pods):
        super().__init__(0)
        self.probes = self.core.detector.probes
        self.probes.set_nodes({"n1": "n1"})
        for name in pods:
            self.serve(name)

    def serve(self, name, **fields):
        self.add_slice(f"s-{name}", self.add_pod(name, "n1", name[0], host_network=name[0] == "h", **fields))

    def run_rounds(self, steps=1, default=ACCEPTED, **answers):
        """Take steps of RETRY_S, with answers by address. Return the probed addresses by step."""
        found = {}
        for step in range(steps):
            self.now += RETRY_S
            for probe in self.probes.take_routine_probes((), self.now):
                found.setdefault(step, []).append(probe.address)
                if answer := answers.get(probe.address, default):
                    self.probes.receive_answer(probe, self.now + RETRY_S / 4, answer)
        return found

    def take_targets(self):
        taken = self.probes.take_suspect_probes("n1")
        return sorted(each.address for each in taken if each.pod)


def pauses(rounds):
    return [(second - first) * RETRY_S for first, second in pairwise(rounds)]


@pytest.mark.parametrize("target", ["n1", "a"])
@pytest.mark.parametrize("answer", [None, RESET])
def test_the_pause_doubles_while_a_target_fails_and_starts_anew_after_a_return(target, answer):
    node = Node("a")
    for _ in range(2):
        found = pauses(node.run_rounds(250, **{target: answer}))
        assert found[:6] == [RETRY_S * 2**each for each in range(6)]
        assert all(found[5] < each <= ROUTINE_S for each in found[6:])
        node.probes.recheck("n1")
    found = pauses(node.run_rounds(250))
    assert all(ROUTINE_S / 2 < each <= ROUTINE_S for each in found)
    assert pauses(node.run_rounds(100, n1=RESET))[:2] == [RETRY_S, 2 * RETRY_S]


@pytest.mark.parametrize(
    ("pods", "answers", "answered", "pod_network", "unreachable"),
    [
        ("a", {}, True, True, NOTHING),
        ("", {}, False, False, NOTHING),
        ("h", {}, True, False, NOTHING),
        ("a", {"n1": None}, False, True, NODE),
        ("a", {"n1": RESET}, True, True, NODE),
        ("a", {"a": None}, False, False, PODS),
        ("h", {"h": None}, False, False, PODS),
        ("ab", {"a": None}, True, True, NOTHING),
        ("ah", {"a": None}, True, False, PODS),
        ("ah", {"a": REJECTED}, True, True, PODS),
    ],
)
def test_what_the_answers_prove(pods, answers, answered, pod_network, unreachable):
    node = Node(*pods)
    probes = node.probes
    for _ in range(2):
        for _ in range(MISSES):
            assert probes.unreachable(()) == NOTHING
            node.now += ROUTINE_S
            node.run_rounds(**answers)
            assert probes.unreachable(["n1"]) == unreachable
        assert probes.unreachable(()) == unreachable
        assert (probes.has_answered("n1"), probes.knows_pod_network("n1")) == (answered, pod_network)
        assert node.take_targets() == sorted({*pods} - ({"a"} if "b" in pods else set()))
        probes.recheck("n1")


def test_only_ready_pods_are_expected_to_accept():
    node = Node("a", "b")
    for name, expected in ("a", PODS), ("b", NOTHING):
        node.change(name, ready=False)
        node.run_rounds(10, None, n1=ACCEPTED)
        assert node.probes.unreachable(()) == expected


def test_a_target_that_falls_silent_is_retried_and_then_forgotten():
    node = Node("a", "b")
    node.run_rounds()
    node.now += ROUTINE_S
    assert len(node.run_rounds(FORGET_MISSES, a=None)) == FORGET_MISSES
    assert node.take_targets() == ["a", "b"]
    assert len(node.run_rounds(5, a=None)) == 1
    assert node.take_targets() == ["b"]


@pytest.mark.parametrize("order", [1, -1], ids=["hostNetwork first", "hostNetwork last"])
def test_the_targets_are_bounded_and_host_network_takes_no_namespaces_place(order):
    groups = [HOST, *"abcdefg"[: KNOWN_NAMESPACES + 1]][::order]
    node = Node()
    for group in groups:
        for name in (f"{group or 'h'}{number}" for number in range(KNOWN_PODS + 1)):
            node.serve(name)
            node.probes.receive_answer(Probe("n1", name, 80, name, group), node.now)
    assert [*Counter(name[0] for name in node.take_targets()).values()] == [KNOWN_PODS] * (
        KNOWN_NAMESPACES + 1
    )
    rounds = node.run_rounds()
    targets = node.take_targets()
    assert {*rounds[0]} == {"n1", *targets}


@pytest.mark.parametrize("namespaces", [1, 5 * SEARCHED_PODS])
def test_all_pods_are_tried_in_turn_before_they_count_as_unreachable(namespaces):
    pods = [f"{chr(0x100 + number % namespaces)}{number}" for number in range(5 * SEARCHED_PODS)]
    node = Node(*pods)
    found = [*node.run_rounds(4, None, n1=ACCEPTED).values()]
    assert (node.probes.unreachable(()), node.probes.unreachable(["n1"])) == (NOTHING, PODS)
    found += node.run_rounds(1, None, n1=ACCEPTED).values()
    assert (set().union(*found), node.probes.unreachable(())) == ({"n1", *pods}, PODS)
    assert {name for _ in range(5) for name in node.take_targets()} == {*pods}


def test_large_namespaces_take_turns_too():
    node = Node(*(f"{chr(0x100 + number // 3)}{number}" for number in range(6 * SEARCHED_PODS)))
    targets = node.take_targets()
    targets += node.take_targets()
    assert len({name[0] for name in targets}) == 2 * SEARCHED_PODS


def test_few_refusing_pods_are_kept_and_a_new_pod_is_tried_first():
    node = Node(*(f"a{number}" for number in range(SEARCHED_PODS + KNOWN_PODS)))
    node.run_rounds(1, RESET)
    node.serve("a-new")
    found = node.take_targets()
    assert (len(found), "a-new" in found) == (SEARCHED_PODS + KNOWN_PODS, True)


def test_a_target_that_begins_to_refuse_is_replaced_soon_and_may_return():
    first, *others = (f"a{number}" for number in range(KNOWN_PODS + 1))
    node = Node(first, *others)
    node.run_rounds()
    node.now += ROUTINE_S
    assert list(node.run_rounds(5, a0=RESET)) == [0, 1]
    assert node.take_targets() == others
    node.delete(others.pop())
    assert list(node.run_rounds(5)) == [0]
    assert node.take_targets() == [first, *others]


CHANGES = {
    "a new endpoint": (lambda node: node.serve("b1"), True),
    "its Pod arrives late": (lambda node: node.add_pod("late", "n1", "b"), True),
    "another address": (lambda node: node.change("a0", addresses=("new",)), True),
    "a deleted Pod": (lambda node: node.delete("a0"), True),
    "a deleted slice": (lambda node: node.delete("s-a0"), True),
    "a terminating endpoint": (lambda node: node.change("s-a0", states=bytes([TERMINATING])), True),
    "a refusal": (
        lambda node: node.probes.receive_answer(Probe("n1", "b", 80, "b", "b"), node.now, RESET),
        True,
    ),
    "a return": (lambda node: node.probes.recheck("n1"), True),
    "a full namespace": (lambda node: node.serve("a-more"), False),
    "the same Pod": (lambda node: node.change("b"), False),
    "the same slice": (lambda node: node.change("s-b"), False),
    "no endpoint": (lambda node: node.delete(node.add_pod("job", "n1", "b")), False),
    "a stranger returns": (lambda node: node.probes.recheck("n9"), False),
    "the same node": (lambda node: node.probes.set_nodes({"n1": "n1"}), False),
}


@pytest.mark.parametrize(("change", "early"), CHANGES.values(), ids=CHANGES)
def test_which_changes_bring_the_next_probes_forward(change, early):
    node = Node("b", *(f"a{number}" for number in range(KNOWN_PODS)))
    node.add_slice("early", "b", uids="late")
    node.run_rounds()
    change(node)
    assert node.probes.take_routine_probes((), node.now + RETRY_S / 2) == []
    assert list(node.run_rounds(5)) == [0] * early


def test_a_node_with_a_new_address_must_answer_there():
    node = Node("a")
    node.run_rounds()
    late = node.probes.take_suspect_probes("n1")[0]
    node.probes.set_nodes({"n1": "new"})
    for probe in late, late._replace(node="gone"):
        node.probes.receive_answer(probe, node.now)
    assert not node.probes.has_answered("n1")
    assert node.run_rounds(5) == {0: ["new", "a"]}


def test_each_address_is_probed_at_a_tcp_port_of_its_family():
    node = Node()
    node.serve("a-database", exempt=Spared.VOLUME)
    node.serve("a", addresses=("a", "a::"))
    node.add_slice("udp", "a", port=53, ports=())
    assert node.take_targets() == ["a"]
    node.add_slice("six", "a", address_type="IPv6", port=86)
    taken = node.probes.take_suspect_probes("n1")
    assert {(each.address, each.port) for each in taken if each.pod} == {
        ("a", 80),
        ("a::", 86),
    }


def test_spared_pods_with_host_network_are_probed_only_for_want_of_others():
    node = Node()
    for name in "h1", "h2":
        node.serve(name, exempt=Spared.NO_REPLICA_SET)
    assert node.take_targets() == ["h1", "h2"]
    node.serve("a")
    assert node.take_targets() == ["a"]


def test_the_round_trip_is_that_of_the_first_answer_to_a_recent_routine_probe():
    probes = Node().probes
    for at, delays in (100.0, [RETRY_S / 4, RETRY_S / 2]), (200.0, [2 * RETRY_S]):
        (probe,) = probes.take_routine_probes((), at)
        for delay_s in delays:
            probes.receive_answer(probe, at + delay_s)
        assert probes.round_trip_s("n1") == RETRY_S / 4


def test_many_nodes_take_turns():
    probes = Node().probes
    probes.set_nodes({str(number): "a" for number in range(2 * NODES_AT_ONCE)})
    first = set(probes.take_routine_probes((), 0.0))
    second = set(probes.take_routine_probes((), ROUTINE_S))
    assert len(first) == len(second - first) == NODES_AT_ONCE
    assert probes.unreachable(["1", "2"]) == (["1", "2"], [])


def test_the_test_for_a_proxy_needs_an_own_address_and_its_result_lasts_until_the_next():
    node = Node()
    probes = node.probes
    node.add_node("n1")
    node.change("n1", address="")
    assert probes.take_control_probe("n1", 100.0) == []
    assert probes.take_control_probe("n9", 100.0) == []
    node.add_node("n1")
    (probe,) = probes.take_control_probe("n1", 100.0)
    probes.receive_answer(probe, 100.0)
    assert probes.count_heard(0.0) == 0
    assert [probes.take_control_probe("n1", 100.0 + each * ROUTINE_S) for each in (0.9, 1)] == [[], [probe]]
    assert [probes.intercepted(100.0 + each * ROUTINE_S) for each in (1.1, 2)] == [True, False]
