"""When nodes get pings, relay probes and path probes."""

from collections import Counter

import pytest

from announcer.relay.probes import Kind
from speaker.relay.probing import pathproofs
from speaker.relay.probing.nodeprobes import (
    BACKOFF,
    BURST,
    BURST_GAP_S,
    HOST_S,
    NO_RING_SHARE,
    PATIENT_MISSES,
    RELAY_PROBE_MISSES,
    RELAY_PROBE_RETRY_S,
    STEADY_AT_FULL_RATE,
    STEADY_S,
    WATCH_S,
    WATCHED_AT_FULL_RATE,
)
from speaker.relay.probing.targets import LATE_S, RETRY_S, SILENT_S
from speaker.relay.probing.verdicts import State
from tests.unit.speaker.relay.common import GRACE_S
from tests.unit.speaker.relay.probing.probes_bench import (
    ALIVE,
    CLIENTS,
    DUAL,
    LAN,
    LAN6,
    LEFT,
    PATIENT_S,
    QUICK_S,
    ROUTED,
    SECOND,
    THIRD,
    Network,
    address,
    gaps,
    names,
)

RELAY_PROBES = "n1", Kind.PROOF
MANY = 2 * WATCHED_AT_FULL_RATE


@pytest.mark.parametrize(
    ("options", "interval"),
    [
        ({}, STEADY_S),
        ({"links": ROUTED}, STEADY_S),
        ({"links": ROUTED, "plain": ["n1"]}, STEADY_S),
        ({"links": DUAL, "count": STEADY_AT_FULL_RATE}, 2 * STEADY_S),
        ({"ring": False}, STEADY_S * NO_RING_SHARE),
        ({"plain": ["n1"]}, WATCH_S),
        ({"links": ROUTED, "unseen": ["n1"]}, WATCH_S),
        ({"count": MANY, "unseen": names(MANY)}, 2 * WATCH_S),
    ],
)
def test_the_ping_interval_of_a_node_that_answers(options, interval):
    network = Network(**options).run(interval).record(3 * interval)
    assert set(gaps(network.times())) - {0} == {interval}


@pytest.mark.parametrize(
    ("options", "interval"),
    [({}, STEADY_S), ({"ring": False}, STEADY_S), ({"unseen": ["n1"]}, STEADY_S * NO_RING_SHARE)],
)
def test_the_relay_probe_interval_of_a_verified_neighbour(options, interval):
    network = Network(**options).run(interval).record(3 * interval)
    assert set(gaps(network.times(RELAY_PROBES))) == {interval}


@pytest.mark.parametrize("links", [DUAL, ROUTED])
def test_routine_probes_share_one_wake_up(links):
    network = Network(links=links).run(1)
    network.report(ALIVE, "n1")
    network.run(1).record(STEADY_S)
    assert network.times("n1") == network.times("n2") != []


def test_nodes_with_endpoints_and_no_speaker_share_a_bounded_ping_rate():
    hosts = names(BURST + 1)
    network = Network(BURST + 1, ROUTED, plain=hosts).run(1)
    probes = network.probes
    for change, rounds in [
        (lambda: probes.set_hosts(frozenset(hosts[:-1]), network.now), 1),
        (lambda: probes.set_hosts(frozenset(hosts), network.now), 2),
        (lambda: probes.set_speakers(["n0", "n2"], network.now), 1),
        (lambda: probes.set_speakers(["n0"], network.now), 2),
        (lambda: network.report(ALIVE, "n2"), 1),
    ]:
        change()
        network.run(rounds * HOST_S).record(3 * rounds * HOST_S)
        for name in "n1", "n3":
            assert gaps(network.times(name))[-1] == pytest.approx(rounds * HOST_S, abs=RETRY_S)
    assert len(network.times("n2")) <= 1


def test_every_address_of_a_node_without_a_speaker_is_pinged_soon_after_it_gets_endpoints():
    network = Network(links=DUAL, plain=["n1"], lost=[RELAY_PROBES]).run(10 * STEADY_S)
    network.record(0).run_until(network.times)
    network.probes.set_hosts(frozenset(["n1"]), network.now)
    assert len(network.record(HOST_S).times()) == len(DUAL)


@pytest.mark.parametrize(("lost", "least_s"), [("n1", SILENT_S), (RELAY_PROBES, RELAY_PROBE_RETRY_S)])
def test_failing_probes_back_off_to_the_steady_interval(lost, least_s):
    network = Network(links=ROUTED if lost == "n1" else (LAN,)).run(100)
    network.lost.add(lost)
    network.record(0).run_until(network.times)
    found = gaps(network.run(PATIENT_S + GRACE_S + 1).record(10 * STEADY_S).times())
    assert found == sorted(found)
    assert least_s < found[0] < found[-1] == STEADY_S
    assert found[1] == pytest.approx(found[0] * (1 + BACKOFF), abs=1e-4)


@pytest.mark.parametrize("event", ["own rules", "alive", "return"])
def test_the_backoff_of_relay_probes_starts_over(event):
    network = Network(links=DUAL, lost=[RELAY_PROBES]).run(100)
    if event == "own rules":
        network.probes.retry_relay_probes(network.now)
        assert network.probes.next_deadline() == network.now + RELAY_PROBE_RETRY_S
    elif event == "alive":
        network.report(ALIVE, "n1")
    else:
        network.cut("n1", state=None).run(30).lost.remove("n1")
        network.run_until_state(State.ALIVE)
    network.record(3.5 * RELAY_PROBE_RETRY_S)
    assert gaps(network.times(RELAY_PROBES))[:5] == [0, RELAY_PROBE_RETRY_S, 0, RELAY_PROBE_RETRY_S, 0]
    assert not network.times("n2")


def test_a_node_behind_a_router_gets_only_pings_and_is_not_waited_for():
    network = Network(links=ROUTED)
    assert network.probes.settled
    network.run(1).probes.retry_relay_probes(network.now)
    network.run(1)
    assert len(network.times("n1")) == 1
    assert network.probes.describe()[0] == ("n1", address("n1", None), "", State.ALIVE, False)


def test_only_relay_probes_that_are_missed_in_a_row_remove_a_neighbour():
    network = Network().run(1)
    for misses, states in [
        (RELAY_PROBE_MISSES - 1, []),
        (RELAY_PROBE_MISSES, [State.ALIVE, State.PROVEN]),
    ] * 2:
        network.lost = {RELAY_PROBES}
        network.changes = []
        network.record(0).run_until(network.times)
        network.run((misses - 0.5) * RELAY_PROBE_RETRY_S).lost.clear()
        assert [each.state for each in network.run(1).changes] == states


def test_relay_probes_keep_a_neighbour_whose_firewall_drops_pings():
    network = Network(unseen=["n1"]).run(0)
    network.lost.add(("n1", Kind.ECHO))
    network.run(2 * WATCH_S).record(PATIENT_S)
    assert network.times(RELAY_PROBES) == network.times()
    assert network.states() == {State.PROVEN}


def test_lost_pings_cause_no_relay_probes_to_a_neighbour_that_fails_them():
    network = Network(lost=[RELAY_PROBES]).run(100)
    network.record(0).run_until(network.times)
    assert not network.cut("n1", state=None).record(QUICK_S).times(RELAY_PROBES)


def test_requests_for_fresh_replies_are_rate_limited_and_skip_absent_nodes():
    network = Network(links=DUAL, lost=["n2", address("n1", LAN6)]).run(2).record(0)
    for _ in range(3):
        network.probes.ping_all(network.now)
        network.run(RETRY_S / 4)
    network.run(2 * RETRY_S)
    assert (len(network.times(address("n1"))), network.times("n2")) == (1, [])
    network.record(0)
    for _ in range(3):
        network.probes.probe_now("n3", network.now)
        network.run(RETRY_S / 2)
    assert gaps(network.times("n3")) == [0, RETRY_S, 0]


def test_bursts_keep_their_distance_when_the_timer_fires_early():
    network = Network(2 * BURST - 1, ROUTED)
    network.run(BURST_GAP_S / 2).wake()
    bursts = Counter(at for at, _, _ in network.run(1).sent)
    assert (list(bursts.values()), gaps(bursts)) == ([BURST, BURST - 1], [BURST_GAP_S])


def test_a_stall_extends_the_timeout_of_each_ping_once():
    network = Network().run(1).cut("n1").record(0)
    for pings in 1, 2, 2, 3, 3:
        network.now += RETRY_S + 2 * LATE_S
        network.wake()
        assert len(network.run(0).times()) == pings


def test_a_stall_does_not_delay_the_next_ping_after_a_reply():
    network = Network().run(1)
    network.now += 2 * STEADY_S
    assert network.record(0).times()


@pytest.mark.parametrize(("age", "counts"), [(0, True), (PATIENT_MISSES, True), (-1, False), (100, False)])
def test_only_a_reply_to_a_recent_probe_counts(age, counts):
    network = Network(1, unseen=["n1"]).run(100 * WATCH_S).cut("n1").run(2)
    ping = network.sent[-1][-1]
    network.probes.receive_reply(ping._replace(address=address("n9").packed), network.now)
    network.probes.receive_reply(ping._replace(sequence=(ping.sequence - age) % 2**16), network.now)
    assert (not network.results.silent) == counts
    assert set(gaps(each.sequence for _, _, each in network.sent if each.kind is Kind.ECHO)) == {1}


def with_paths(*lost):
    network = Network(links=DUAL, lost=lost).run(1)
    network.probes.set_paths({SECOND: LAN, THIRD: LAN}, network.now)
    return network


@pytest.mark.parametrize(("blocked", "passing"), [(SECOND, THIRD), (THIRD, SECOND)])
def test_each_secondary_network_gets_its_own_result(blocked, passing):
    network = with_paths(("n1", CLIENTS[blocked]), ("n2", CLIENTS[blocked]), ("n4", Kind.PROOF))
    assert not network.results.filtering
    assert network.run_until(lambda: network.probes.settled) == pytest.approx(
        pathproofs.MISSES * RELAY_PROBE_RETRY_S
    )
    assert network.results.filtering == {blocked: {"n1", "n2"}}
    assert network.results.proven.keys() == {*DUAL, passing}
    assert not network.record(1).times()
    network.lost.clear()
    assert network.run(STEADY_S).results.proven[blocked] == network.results.proven[LAN]


def test_only_path_probes_that_are_missed_in_a_row_count():
    network = with_paths(("n1", CLIENTS[THIRD])).run(2 * STEADY_S)
    for misses in [pathproofs.MISSES - 1, pathproofs.MISSES - 1, pathproofs.MISSES]:
        network.lost.add(("n1", CLIENTS[SECOND]))
        network.record(0).run_until(network.times)
        network.run((misses - 0.5) * RELAY_PROBE_RETRY_S)
        assert SECOND not in network.results.filtering
        if misses < pathproofs.MISSES:
            network.lost.remove(("n1", CLIENTS[SECOND]))
        assert (SECOND in network.run(RELAY_PROBE_RETRY_S).results.filtering) == (misses == pathproofs.MISSES)


def test_a_secondary_network_can_be_removed_while_its_probe_is_unanswered():
    network = with_paths(("n1", CLIENTS[THIRD])).record(0)
    assert not network.times(address("n1", LAN6))
    network.probes.set_paths({SECOND: LAN}, network.now)
    assert network.probes.settled
    assert network.run(1).results.proven.keys() == {*DUAL, SECOND}


def test_path_probes_that_are_lost_with_the_relay_probe_do_not_count():
    network = with_paths(RELAY_PROBES, ("n1", CLIENTS[SECOND]))
    network.report(LEFT, "n1")
    assert len(network.run(2).record(2 * WATCH_S).times(RELAY_PROBES)) <= len(DUAL)
    network.lost.remove(RELAY_PROBES)
    network.run_until_state(State.PROVEN)
    assert not network.results.filtering


def test_the_second_network_to_fail_takes_as_many_misses_as_the_first():
    paths = pathproofs.PathProbes()
    for links in [SECOND], [SECOND, THIRD]:
        paths.set_links(links)
        for misses in range(1, pathproofs.MISSES + 1):
            paths.sent()
            assert paths.count_misses() == (misses == pathproofs.MISSES)
    assert [paths.record_answers(each) for each in ([SECOND], [SECOND, THIRD], [THIRD])] == [
        True,
        True,
        False,
    ]
