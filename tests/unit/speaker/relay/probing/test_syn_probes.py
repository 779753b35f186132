"""The SYN probes to the Pods of nodes that miss pings, and each namespace's results."""

from collections import Counter

import pytest

from announcer.relay.probes import EndpointAddress
from speaker.relay.probing.nodeprobes import BACKOFF, PATIENT_MISSES, STEADY_S, WATCH_S
from speaker.relay.probing.nodestate import BOOT_S
from speaker.relay.probing.podprobes import AT_FULL_RATE, ENDPOINT_MISSES, SYNS_A_ROUND
from speaker.relay.probing.targets import LATE_S, RETRY_S, SILENT_S
from speaker.relay.probing.verdicts import NamespaceResults, State
from tests.unit.speaker.relay.common import GRACE_S
from tests.unit.speaker.relay.probing.probes_bench import (
    ALIVE,
    DEAD,
    DUAL,
    LAN,
    LEFT,
    PATIENT_S,
    QUICK_S,
    ROUTED,
    Network,
    address,
    gaps,
)

PODS = [EndpointAddress(bytes([198, 19, 64, number]), 80) for number in range(3 * SYNS_A_ROUND)]
A, B, C = PODS[:3]
N1 = frozenset(["n1"])


def firewalled(state=DEAD, lost=(), **namespaces):
    """n1 has just missed its first ping. By default, each of two namespaces has one Pod there."""
    network = Network(lost=lost).run(1)
    for namespace, pods in (namespaces or {"a": [A], "b": [B]}).items():
        network.set_endpoints("n1", namespace, pods)
    return network.cut("n1", state=state).run(RETRY_S)


def result(network, namespace="a"):
    return network.pods.results().of(namespace)


def syns(network):
    return [probe.endpoint for _, _, probe in network.sent if probe.endpoint]


@pytest.mark.parametrize(
    ("state", "count", "interval"),
    [(DEAD, 1, SILENT_S), (ALIVE, 1, STEADY_S), (DEAD, 2 * AT_FULL_RATE, 2 * SILENT_S)],
)
def test_the_interval_for_pods_that_answer(state, count, interval):
    network = firewalled(state, **{str(number): [PODS[number]] for number in range(count)}).run(
        1.5 * interval
    )
    network.set_endpoints("n1", "0", [B, A])
    assert gaps(network.run(2 * interval).times(A)) == [interval] * 3


def test_pods_that_fail_are_retried_like_a_node_and_get_their_own_grace_period():
    network = firewalled().run(30)
    network.lost.add(A)
    network.record(0).run_until(lambda: network.times(A))
    assert network.run_until(lambda: result(network).avoided) == pytest.approx(PATIENT_S)
    assert (result(network), result(network, "b")) == (NamespaceResults(N1, N1, N1, N1), NamespaceResults())
    assert GRACE_S <= network.run_until(lambda: not result(network).in_grace) <= GRACE_S + SILENT_S
    assert set(gaps(network.times(A))[PATIENT_MISSES:]) == {SILENT_S}
    network.set_endpoints("n1", "b", None)
    found = gaps(network.record(10 * STEADY_S).times(A))
    assert (found[1], found[-1]) == (pytest.approx(found[0] * (1 + BACKOFF)), STEADY_S)
    assert network.pods.results().own == {"a": NamespaceResults(N1, N1)}


@pytest.mark.parametrize("earlier", [ALIVE, DEAD])
@pytest.mark.parametrize("wait_s", [0, 2 * QUICK_S])
def test_the_rings_verdict_shortens_the_wait_for_pods(earlier, wait_s):
    network = firewalled(earlier).run(1.2)
    network.lost |= {A, B}
    network.report(ALIVE, "n1")
    assert network.run(wait_s).states() == {State.ALIVE}
    network.report(DEAD, "n1")
    assert network.run_until_state(State.SILENT) == pytest.approx(max(0, QUICK_S - wait_s))


def test_a_node_is_shown_as_alive_while_a_pod_answers():
    network = Network(links=DUAL, unseen=["n1"], lost=["n1"])
    network.set_endpoints("n1", "a", [A])
    assert network.run(QUICK_S).states() == {State.ALIVE}
    assert not any(each.avoided for each in network.run(1).probes.describe())
    network.lost.add(A)
    network.run_until_state(State.SILENT)
    assert {each.node for each in network.probes.describe() if each.avoided} == result(network).dead == N1
    assert [each.state for each in network.changes if each.address == address("n1")] == [
        State.ALIVE,
        State.SILENT,
    ]


def test_a_node_is_not_dead_if_nothing_has_ever_answered_there():
    network = Network(unseen=["n1"], lost=["n1", A])
    network.set_endpoints("n1", "a", [A])
    assert result(network.run(GRACE_S + 1)) == NamespaceResults(N1)


def test_no_node_is_dead_without_a_majority():
    network = firewalled(lost=[A]).run(1)
    assert result(network).dead
    assert not result(network.cut(*network.names).run(1)).dead


@pytest.mark.parametrize("after_s", [2, GRACE_S + 2])
@pytest.mark.parametrize("namespace", ["a", "new"])
def test_new_pods_start_afresh_and_get_a_grace_period_if_that_of_the_node_is_over(namespace, after_s):
    network = firewalled(lost=[A, C]).run(after_s)
    network.set_endpoints("n1", namespace, [C])
    assert network.run_until(lambda: network.times(C)) <= SILENT_S
    assert network.run_until(lambda: result(network, namespace).dead) == pytest.approx(
        ENDPOINT_MISSES * RETRY_S
    )
    assert bool(result(network.run(GRACE_S - 1), namespace).in_grace) == (after_s > GRACE_S)


def test_changing_endpoints_neither_speed_up_the_syns_nor_reset_their_result():
    network = firewalled(lost=[A]).run(20).record(0)
    for _ in range(12):
        network.set_endpoints("n1", "a", [A])
        assert result(network.run(SILENT_S / 4)).dead
    assert set(gaps(network.times(A))) == {SILENT_S}


def test_pods_are_tried_in_turn_and_untried_ones_first():
    network = firewalled(lost=PODS, a=[A, B, C]).run(1)
    assert syns(network)[:6] == [A, B, C] * 2
    for pods, first in [([A, B, *PODS[3:5]], PODS[3]), ([A, B, C, PODS[3]], C)]:
        network.set_endpoints("n1", "a", pods)
        network.record(0).run_until(lambda: syns(network))
        assert syns(network) == [first]


@pytest.mark.parametrize("left", [[], None])
@pytest.mark.parametrize("failing_s", [0, PATIENT_S / 2, 2 * PATIENT_S])
def test_syns_end_with_the_last_endpoint(left, failing_s):
    network = firewalled(a=[A]).run(GRACE_S + 1)
    network.lost.add(A)
    network.pods.probe_now("n1", network.now)
    network.run(failing_s).set_endpoints("n1", "a", left)
    network.record(GRACE_S + 1)
    assert (syns(network), network.pods.next_deadline(), network.states()) == ([], None, {State.SILENT})
    assert result(network) == NamespaceResults(N1, N1 if left == [] and failing_s > PATIENT_S else set())
    network.set_endpoints("n1", "a", [B])
    assert syns(network.run(0)) == [B]


@pytest.mark.parametrize("end", ["time", "ring", "new Pod"])
def test_pods_that_answer_again_are_avoided_while_their_node_may_be_booting(end):
    network = firewalled(a=[A]).run(GRACE_S)
    network.lost.add(A)
    network.run(2).lost.remove(A)
    network.run(1).pods.probe_now("n1", network.now)
    assert result(network) == NamespaceResults(N1)
    if end == "ring":
        network.report(ALIVE, "n1")
        network.report(LEFT, "n1")
    else:
        network.now += BOOT_S if end == "time" else 0
        network.set_endpoints("n1", "a", [A if end == "time" else B])
        network.run(SILENT_S)
    assert result(network) == NamespaceResults()


@pytest.mark.parametrize(
    ("namespace", "misses", "avoided"),
    [("new", ENDPOINT_MISSES - 1, False), ("new", ENDPOINT_MISSES, True), ("a", ENDPOINT_MISSES, False)],
)
def test_a_few_lost_syns_suggest_no_reboot(namespace, misses, avoided):
    network = firewalled(lost=[C]).run(1)
    network.set_endpoints("n1", namespace, [C])
    network.run_until(lambda: len(network.times(C)) == misses)
    network.lost.remove(C)
    assert bool(result(network.run(1), namespace).avoided) == avoided


def test_long_failing_pods_are_tried_afresh_on_every_node_that_should_now_be_in_the_ring():
    network = Network(plain=["n1", "n2"], lost=["n1", "n2", *PODS])
    for number, name in enumerate(["n1", "n2"] * 2):
        network.set_endpoints(name, str(number), [PODS[number]])
    network.run(30).probes.set_speakers(network.nodes, network.now)
    network.record(0).wake()
    assert syns(network.run(1.5 * RETRY_S)).count(A) == 2
    assert len(syns(network)) == 2 * 4


@pytest.mark.parametrize("links", [(LAN,), ROUTED])
def test_replies_to_pings_end_the_syns_and_the_next_failure_is_judged_afresh(links):
    network = Network(links=links).run(1)
    for name in "n1", "n2":
        network.set_endpoints(name, "a", [A])
        network.set_endpoints(name, "b", [B])
    network.cut("n1", "n2").run(1).lost.clear()
    syn = next(probe for _, _, probe in network.sent if probe.endpoint)
    network.run(SILENT_S).pods.receive_reply(syn, network.now)
    assert result(network.run(SILENT_S)).serving == ({A.address} if links == ROUTED else set())
    assert (network.run(SILENT_S).pods.next_deadline(), result(network).dead) == (None, set())
    assert bool(result(network, "other").avoided) == (links == ROUTED)
    assert network.run(WATCH_S).states("n2") == {State.ALIVE if links == ROUTED else State.PROVEN}
    network.lost = {A, B}
    assert not result(network.cut("n1", "n2").run(PATIENT_S / 2)).dead
    assert (result(network.run(1)).dead, result(network).disputed) == ({"n1", "n2"}, set())
    assert network.states("n1") == network.states("n2") == {State.SILENT}


def test_syns_are_sent_in_rounds():
    network = firewalled(**{str(pod): [pod] for pod in PODS}).run(QUICK_S)
    rounds = Counter(at for at, _, probe in network.sent if probe.endpoint)
    assert (list(rounds.values()), gaps(rounds)) == ([SYNS_A_ROUND] * 3, [RETRY_S] * 2)


def test_a_stall_extends_the_timeout_of_each_unanswered_syn_once():
    network = firewalled(lost=[A])
    for stalls, count in enumerate([1, 2, 2, 3], 1):
        network.now += SILENT_S + 2 * LATE_S
        network.wake()
        assert (len(network.times(A)), len(network.times(B))) == (count, 1 + stalls)


def test_a_grace_period_that_runs_out_in_a_stall_waits_for_another_syn():
    network = firewalled().run(GRACE_S)
    network.lost.add(A)
    network.run_until(lambda: result(network).dead)
    network.now += 2 * GRACE_S
    assert network.run_until(lambda: not result(network).in_grace) == pytest.approx(RETRY_S + SILENT_S)


def test_syns_end_for_all_nodes_that_are_no_longer_probed():
    network = firewalled()
    network.set_endpoints("n2", "a", [C])
    network.cut("n2").run(1).probes.set_versions([], network.now)
    network.wake()
    assert (list(network.pods.nodes), network.pods.next_deadline()) == ([], None)


def test_syns_that_were_missed_long_before_the_rings_verdict_do_not_count():
    network = firewalled(ALIVE, lost=[A]).run(30)
    network.report(DEAD, "n1")
    assert network.run_until(lambda: result(network).dead) == pytest.approx(ENDPOINT_MISSES * RETRY_S)


def test_a_reply_clears_the_misses_of_the_other_pods():
    network = firewalled(lost=[A], a=[A, B]).run(1)
    network.set_endpoints("n1", "a", [A, C])
    assert syns(network.record(SILENT_S))[0] == A


def test_pods_die_with_their_node_but_not_of_a_few_lost_syns_after_their_return():
    network = firewalled(lost=[A]).run(QUICK_S + GRACE_S)
    assert (result(network).dead, result(network).in_grace) == (N1, set())
    network.lost.remove(A)
    network.run_until(lambda: not result(network).dead)
    network.lost.add(A)
    assert result(network.run(SILENT_S + QUICK_S)) == NamespaceResults(N1)
