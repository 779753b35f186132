"""Heartbeats that kernels answer, and the setting `quick`, in whole rings. VIPRING_SEED repeats a run."""

import random
from statistics import median

import pytest

from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.loss import WINDOW_S
from gossip.outputs import MemberDoubtful
from gossip.simulator.network import Latency, Network
from tests.simulation.gossip.rings import FAST, crash, cut, dead, ring

QUICK = SwimConfig(fast_lane=FastLaneConfig(quick=True))
BOTH = pytest.mark.parametrize("config", [FAST, QUICK], ids=["default", "quick"])
RUNS = 15


def rings(seed, members=5, **options):
    """Fresh rings, each with one of its members. Watchers have no patience yet."""
    for run in range(seed, seed + RUNS):
        simulation, names = ring(members, run, **{"loss": 0.0, **options})
        yield simulation, names, random.Random(run).choice(names)


def run_until_found(simulation, names, victim):
    began = simulation.elapsed
    living = set(names) - {victim}
    assert simulation.run_until(
        lambda: all(simulation.views()[each] == living for each in living), within_s=3
    )
    return simulation.elapsed - began


def test_an_idle_member_gets_a_seventh_of_the_datagrams(seed):
    def sent(*, echoes):
        simulation, _ = ring(5, seed, loss=0.0, echoes=echoes)
        before = simulation.datagrams
        simulation.run(10)
        return simulation.datagrams - before

    assert sent(echoes=True) < sent(echoes=False) / 6.5


def test_a_power_cut_is_found_as_soon_as_without_echoes(seed):
    def times(*, echoes):
        return [
            crash(simulation, names, [victim], 3) for simulation, names, victim in rings(seed, echoes=echoes)
        ]

    assert max(times(echoes=True)) < 0.52
    assert max(times(echoes=False)) < 0.52


@pytest.mark.parametrize("members", [2, 3, 5, 12])
def test_quick_finds_it_in_a_third_of_the_time(seed, members):
    times = [
        crash(simulation, names, [victim], 3)
        for simulation, names, victim in rings(seed, members, config=QUICK)
    ]
    assert max(times) < 0.24


@pytest.mark.parametrize("victims", [2, 5])
def test_quick_is_never_slower_when_many_die(seed, victims):
    for simulation, names, _ in rings(seed, 10, config=QUICK):
        chosen = random.Random(simulation.now).sample(names, victims)
        assert crash(simulation, names, chosen, 3) < 0.9
        assert dead(simulation) == set(chosen)


@BOTH
@pytest.mark.parametrize("members", [2, 5])
def test_a_stall_is_no_death_while_the_kernel_answers(seed, config, members):
    for simulation, _, victim in rings(seed, members, config=config):
        simulation.stall(victim, 0.6, whole=True)
        simulation.run(2)
        assert not dead(simulation)


def test_without_echoes_it_is_one(seed):
    for simulation, _, victim in rings(seed, echoes=False):
        simulation.stall(victim, 0.6, whole=True)
        simulation.run(2)
        assert dead(simulation) == {victim}


@BOTH
def test_a_kernel_that_answers_keeps_no_hung_or_killed_member_alive(seed, config):
    hung = []
    killed = []
    for simulation, names, victim in rings(seed, config=config):
        simulation.stall(victim, 60, whole=True)
        hung.append(run_until_found(simulation, names, victim))
        waits = {
            code
            for each in simulation.happenings
            if isinstance(each.what, MemberDoubtful)
            for code in each.what.delays
        }
        assert waits == {"kernelAnswers"}
    for simulation, names, victim in rings(seed, config=config):
        simulation.kill(victim)
        killed.append(run_until_found(simulation, names, victim))
    assert max(hung) < 1.1
    assert max(killed) < 0.7
    assert median(killed) < median(hung) - 0.2, "the refusal of its port ends the patience"


@BOTH
def test_a_member_hangs_while_its_nearest_watcher_dies(seed, config):
    for simulation, names, victim in rings(seed, 8, config=config):
        watcher = simulation.node(victim).watchers(victim)[0]
        simulation.stall(victim, 60, whole=True)
        simulation.crash(watcher)
        names.remove(watcher)
        assert run_until_found(simulation, names, victim) < 1.1


def test_a_short_cut_moves_nothing_by_default(seed):
    for simulation, _, victim in rings(seed):
        cut(simulation, victim, 0.2)
        assert not dead(simulation)


def test_quick_takes_it_for_a_death_only_once(seed):
    for simulation, names, victim in rings(seed, config=QUICK):
        cut(simulation, victim, 0.25)
        assert dead(simulation) == {victim}
        assert simulation.agreed(names)
        simulation.happenings.clear()
        cut(simulation, victim, 1.5)
        assert not dead(simulation)


@BOTH
@pytest.mark.parametrize("seconds", [0.15, 0.25])
def test_a_node_that_reaches_only_its_gateway_for_a_moment_buries_nobody(seed, config, seconds):
    for simulation, names, victim in rings(seed, 8, config=config):
        simulation.partition(set(names) - {victim})
        simulation.run(seconds)
        simulation.heal()
        simulation.run(2)
        assert dead(simulation) <= {victim}


@BOTH
def test_a_remembered_stall_delays_no_power_cut(seed, config):
    for simulation, names, victim in rings(seed, config=config):
        simulation.stall(victim, 0.6, whole=True)
        simulation.run(2)
        assert crash(simulation, names, [victim], 3) < (0.24 if config is QUICK else 0.52)


@pytest.mark.heavy
@BOTH
@pytest.mark.parametrize("members", [2, pytest.param(5, marks=pytest.mark.slow(seconds=15))])
@pytest.mark.timeout(180)
def test_ten_minutes_of_loss_kill_nobody(seed, config, members):
    simulation, names = ring(members, seed, loss=0.05, config=config)
    for _ in range(20):
        simulation.run(30)
        assert not any(simulation.node(name).without_echoes() for name in names), "loss is no filter"
    assert not dead(simulation)
    assert all(simulation.node(name).counters.doubts for name in names)


@BOTH
@pytest.mark.parametrize("share", [0.6, 1.0], ids=["rate-limited", "filtered"])
def test_where_echoes_get_lost_signed_pings_take_over(seed, config, share):
    simulation, names = ring(4, seed, loss=0.0, config=config)

    def listed():
        return {
            name: simulation.node(name).without_echoes()
            for name in names
            if simulation.node(name).without_echoes()
        }

    assert listed() == {}
    simulation.host("n1").icmp_loss = share
    simulation.run(10)
    assert listed() == {name: [each for each in names if (each == "n1") != (name == "n1")] for name in names}
    simulation.host("n1").icmp_loss = 0.0
    simulation.run(61)
    assert listed() == {}
    simulation.host("n1").icmp_loss = share
    simulation.run(10)
    assert not dead(simulation)
    assert crash(simulation, names, ["n1"], 3) < 0.52


def lossy_pairs(simulation, names):
    return {
        frozenset((name, other))
        for name in names
        for other in simulation.node(name).loss_percent(simulation.now)
    }


def test_packet_loss_is_reported_for_the_pairs_of_its_node_while_it_lasts(seed):
    simulation, names = ring(3, seed, loss=0.0)
    simulation.set_loss("n1", loss_in=0.2, loss_out=0.2)
    simulation.run(WINDOW_S)
    expected = {frozenset(("n1", other)) for other in names if other != "n1"}
    assert simulation.run_until(lambda: lossy_pairs(simulation, names) == expected, within_s=WINDOW_S)
    simulation.set_loss("n1", loss_in=0.0, loss_out=0.0)
    simulation.run(WINDOW_S + 1)
    assert not lossy_pairs(simulation, names)


@pytest.mark.parametrize(("share", "percent"), [(0.6, 84), (0.8, 96)])
def test_heavy_loss_is_reported_at_its_rate(seed, share, percent):
    simulation, names = ring(3, seed, loss=0.0)
    simulation.set_loss("n1", loss_in=share, loss_out=share)
    simulation.run(WINDOW_S)
    reports = []
    for _ in range(6):
        simulation.run(5)
        reports += [
            lost for name in names for lost in simulation.node(name).loss_percent(simulation.now).values()
        ]
        assert all("n1" in pair for pair in lossy_pairs(simulation, names))
    assert median(reports) == pytest.approx(percent, abs=8)


@pytest.mark.parametrize(("round_trip_ms", "listed"), [(2, 1), (140, 2), (1500, 2)])
def test_delay_is_reported_as_a_round_trip_and_not_as_loss(seed, round_trip_ms, listed):
    simulation, names = ring(3, seed, loss=0.0)
    simulation.network = Network(latency=Latency(least_s=round_trip_ms / 2000, spread_s=0))
    simulation.run(25)
    measured = simulation.node("n0").diagnostics(simulation.now).round_trip_ms
    assert list(measured.values()) == [pytest.approx(round_trip_ms, abs=1)] * listed
    assert not lossy_pairs(simulation, names)


def test_a_stall_is_no_long_round_trip(seed):
    simulation, names = ring(3, seed, loss=0.0)
    simulation.run(10)
    simulation.stall("n1", 2.5)
    simulation.run(3)
    assert all(
        max(simulation.node(name).diagnostics(simulation.now).round_trip_ms.values()) < 5 for name in names
    )


@pytest.mark.parametrize("loss_out", [0.0, 0.2])
def test_packet_loss_that_has_ended_leaves_no_report_of_a_filter(seed, loss_out):
    simulation, names = ring(3, seed, loss=0.0)
    simulation.set_loss("n1", loss_in=0.2, loss_out=loss_out)
    simulation.run(20)
    simulation.set_loss("n1", loss_in=0.0, loss_out=0.0)
    simulation.run(WINDOW_S + 1)
    assert not any(simulation.node(name).without_echoes() for name in names)


def test_stalls_a_cut_and_a_filter_for_ping_are_no_packet_loss(seed):
    simulation, names = ring(3, seed, loss=0.0)
    for _ in range(8):
        simulation.stall("n1", 0.5, whole=True)
        simulation.run(1)
    cut(simulation, "n1", 0.3)
    simulation.host("n1").icmp_loss = 0.6
    simulation.run(5)
    assert not lossy_pairs(simulation, names)
