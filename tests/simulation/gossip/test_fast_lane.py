"""The fast lane in whole rings. VIPRING_SEED repeats a run; the seed of a failure is printed."""

import random
from collections.abc import Callable

import pytest

from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.circle import Circle
from gossip.member import MemberState
from gossip.outputs import MemberDead, Refuted
from gossip.simulator import Network, Simulation
from tests.simulation.gossip.rings import FAST, crash, dead, ring, total_packets
from tests.simulation.gossip.transcript import transcript

THREE_MISSES = SwimConfig(fast_lane=FastLaneConfig(misses=3))

IN_TURNS_S = 0.1
"""Some of half a rack are asked a pace late: without a wire the median of 20 was up to 1.21 s in 40 tries, p99 1.35."""

MOMENTS_S = {2: 18.0, 5: 28.0, 30: 28.0}
"""Slices of 5 ms a second in which anything comes to a member; of members that tick when they like 20, 39 and 39."""

CONFIRMED_S = 4.0
"""Least time that a plain member of a small ring gives a suspect (memberlist's LAN settings)."""


def percentile(times: list[float], share: float) -> float:
    return sorted(times)[min(len(times) - 1, int(share * len(times)))]


SIZES = [(2, 1), (3, 1), (5, 1), (10, 1), (5, 2), (5, 3), (10, 5)]


@pytest.mark.heavy
@pytest.mark.parametrize(("members", "victims"), SIZES)
@pytest.mark.parametrize(
    ("config", "echoes", "median_s", "p99_s"),
    [(FAST, True, 0.6, 0.9), (FAST, False, 0.6, 0.9), (THREE_MISSES, True, 0.5, 0.8)],
    ids=["four", "without echoes", "three"],
)
@pytest.mark.timeout(180)
def test_where_the_wire_is_silent_all_know_of_a_death_in_half_a_second(
    seed: int, members: int, victims: int, config: SwimConfig, echoes: bool, median_s: float, p99_s: float
) -> None:
    times = []
    for run in range(20):
        simulation, names = ring(members, seed + run, config=config, echoes=echoes)
        chosen = random.Random(seed + run).sample(names, victims)
        times.append(crash(simulation, names, chosen, 10.0))
        assert dead(simulation) == set(chosen)
    assert percentile(times, 0.5) <= median_s
    assert percentile(times, 0.99) <= p99_s


@pytest.mark.heavy
@pytest.mark.parametrize(("members", "victims"), SIZES)
@pytest.mark.timeout(180)
def test_without_a_wire_it_takes_a_second(seed: int, members: int, victims: int) -> None:
    times = []
    for run in range(20):
        simulation, names = ring(members, seed + run, wire=False)
        chosen = random.Random(seed + run).sample(names, victims)
        times.append(crash(simulation, names, chosen, 10.0))
        assert dead(simulation) == set(chosen)
    assert percentile(times, 0.5) <= 1.2 + (IN_TURNS_S if victims > 1 else 0.0)
    assert percentile(times, 0.99) <= 1.6


@pytest.mark.heavy
@pytest.mark.parametrize(
    "wire", [True, pytest.param(False, marks=pytest.mark.slow(seconds=25))], ids=["wire", "no wire"]
)
@pytest.mark.timeout(180)
def test_it_takes_no_longer_among_a_hundred(seed: int, wire: bool) -> None:
    simulation, names = ring(100, seed, wire=wire)
    living = list(names)
    for victim in random.Random(seed).sample(names, 4):
        assert crash(simulation, living, [victim], 10.0) <= (0.9 if wire else 1.6)
        living.remove(victim)
        simulation.run(0.5)
    assert dead(simulation) == set(names) - set(living)


@pytest.mark.parametrize("agreement", [1, 3])
@pytest.mark.parametrize("members", [2, 3, 4, 10])
def test_any_agreement_finds_the_dead_and_only_the_dead(seed: int, members: int, agreement: int) -> None:
    config = SwimConfig(fast_lane=FastLaneConfig(agreement=agreement))
    for run in range(5):
        simulation, names = ring(members, seed + run, config=config)
        victim = random.Random(seed + run).choice(names)
        assert crash(simulation, names, [victim], 10.0) <= 0.9
        assert dead(simulation) == {victim}


def test_a_member_and_two_of_its_watchers_die_at_once(seed: int) -> None:
    for run in range(5):
        simulation, names = ring(12, seed + run)
        watched = random.Random(seed + run).choice(names)
        circle = Circle()
        for name in names:
            circle.add(name)
        watchers = circle.after(watched)
        assert crash(simulation, names, [watched, next(watchers), next(watchers)], 10.0) <= 1.0


@pytest.mark.parametrize("after_s", [0.05, 0.15, 0.25])
def test_a_member_that_starts_after_a_death_does_not_delay_the_verdict(seed: int, after_s: float) -> None:
    def seconds_to_verdict(*, restart: bool) -> float:
        simulation, _ = ring(3, seed, loss=0.0)
        simulation.leave("n2")
        simulation.run(0.5)
        simulation.kill("n2")
        simulation.run(1.0)
        simulation.crash("n0")
        died = simulation.elapsed
        simulation.run(after_s)
        if restart:
            simulation.launch("n2", join=["n1"])
        assert simulation.run_until(lambda: dead(simulation) == {"n0"}, within_s=5.0)
        return simulation.elapsed - died

    assert seconds_to_verdict(restart=True) <= seconds_to_verdict(restart=False) + 0.02


def test_restarted_members_soon_count_again_against_a_monitor_whose_path_is_broken(seed: int) -> None:
    simulation, _ = ring(4, seed, loss=1e-9)
    broken = {id(simulation.host(name).link) for name in ("n0", "n1")}
    rng = random.Random(seed)
    loss = 0.0

    def draw_loss(near, far):
        ends = {id(near), id(far)}
        return ends == broken or (id(simulation.host("n0").link) in ends and rng.random() < loss)

    simulation.draw_loss = draw_loss
    simulation.run(3.0)
    for name in ("n2", "n3"):
        simulation.leave(name)
        simulation.run(0.5)
        simulation.kill(name)
        simulation.launch(name, join=["n0", "n1"])
        simulation.run(3.0)
    loss = 0.2
    simulation.run(15.0)
    assert "n1" not in dead(simulation)


def test_alone_on_a_wire_where_nothing_proves_the_own_link_nobody_accuses_fast(seed: int) -> None:
    simulation, names = ring(2, seed, gateway=False)
    assert crash(simulation, names, ["n1"], 10.0) > CONFIRMED_S, "ordinary probing decides"
    assert simulation.node("n0").counters.verdicts == 0
    assert simulation.node("n0").counters.vetoes == 1


@pytest.mark.parametrize(
    ("members", "wire"), [(5, True), (5, False), (2, True)], ids=["wire", "no wire", "two and a wire"]
)
def test_who_sends_but_cannot_hear_is_found_and_accuses_nobody(seed: int, members: int, wire: bool) -> None:
    simulation, names = ring(members, seed, wire=wire)
    deaf = random.Random(seed).choice(names)
    simulation.set_loss(deaf, loss_in=1.0)
    others = [name for name in names if name != deaf]

    def found() -> bool:
        return all(simulation.node(name).members()[deaf].state is MemberState.DEAD for name in others)

    assert simulation.run_until(found, within_s=1.5)
    simulation.run(1.0)
    assert simulation.node(deaf).counters.verdicts == 0
    assert dead(simulation) == {deaf}


@pytest.mark.heavy
@pytest.mark.parametrize("loss", [0.001, 0.01, 0.05])
@pytest.mark.timeout(180)
def test_lost_packets_kill_nobody(seed: int, loss: float) -> None:
    simulation, names = ring(4, seed, loss=loss)
    simulation.run(300.0)
    assert not dead(simulation)
    assert sum(simulation.node(name).counters.doubts for name in names) > 0, "packets were lost"


@pytest.mark.parametrize(
    ("stall_s", "wire", "whole"),
    [(0.3, True, True), (0.3, False, False), (0.9, True, False), (0.9, False, False)],
)
def test_a_stalled_member_is_not_declared_dead(seed: int, stall_s: float, wire: bool, whole: bool) -> None:
    simulation, names = ring(5, seed, wire=wire, loss=0.0)
    for _ in range(10):
        simulation.stall(random.Random(seed).choice(names), stall_s, whole=whole)
        simulation.run(5.0)
    assert sum(simulation.node(name).counters.doubts for name in names) > 0, "the stalls were noticed"
    assert not dead(simulation)


def test_a_wrong_verdict_is_refuted_and_makes_the_watchers_patient(seed: int) -> None:
    simulation, names = ring(3, seed, loss=0.0)
    simulation.stall("n1", 1.5, whole=True)
    simulation.run(1.2)
    assert dead(simulation) == {"n1"}, "with the wire silent too, nothing speaks for it"
    assert simulation.run_until(lambda: simulation.agreed(names), within_s=1.5)
    assert [
        happening.member for happening in simulation.happenings if isinstance(happening.what, Refuted)
    ] == ["n1"]
    assert sum(simulation.node(name).counters.false_deaths for name in names) == 2
    simulation.happenings.clear()
    simulation.run(5.0)
    simulation.stall("n1", 1.5, whole=True)
    simulation.run(5.0)
    assert not dead(simulation), "once wrong, the watchers wait longer"


def test_a_recently_stalled_member_is_found_dead_after_two_seconds(seed: int) -> None:
    simulation, names = ring(3, seed, loss=0.0)
    simulation.stall("n1", 1.5, whole=True)
    simulation.run(8.0)
    # The last heartbeat may just have been answered, and the verdict has to spread.
    found_s = crash(simulation, names, ["n1"], 10.0)
    assert 1.5 < found_s <= 2.2


def test_a_restarted_member_was_dead_indeed(seed: int) -> None:
    simulation, names = ring(3, seed, loss=0.0)
    for _ in range(2):
        assert crash(simulation, names, ["n1"], 10.0) <= 0.9
        simulation.launch("n1", join=["n0"])
        assert simulation.run_until(lambda: simulation.agreed(names), within_s=2.0)
        simulation.run(2.0)
    assert not any(simulation.node(name).counters.false_deaths for name in names)


def test_a_restarted_member_may_soon_come_back_at_another_address(seed: int) -> None:
    simulation, names = ring(3, seed, loss=0.0)
    crash(simulation, names, ["n1"], 10.0)
    simulation.run(5.1)
    simulation.launch("n1", join=["n0"], move=True)
    assert simulation.run_until(lambda: simulation.agreed(names), within_s=2.0)


def test_who_says_something_else_of_itself_is_heard_by_all_at_once(seed: int) -> None:
    for run in range(40):
        simulation, names = ring(5, seed + run, loss=0.0)
        meta = simulation.node("n0").members()["n0"].meta + b"\x00"
        simulation.set_meta("n0", meta)
        simulation.run(0.1)
        heard = {simulation.node(name).members()["n0"].meta for name in names}
        assert heard == {meta}, "gossip alone misses one of five in one of 150 times"


def test_all_agree_on_who_watches_whom(seed: int) -> None:
    simulation, names = ring(6, seed, plain=1)
    told = {name: [simulation.node(asked).watchers(name) for asked in names[:5]] for name in names}
    for name in names[:5]:
        (watchers,) = set(told[name])
        assert len(set(watchers) - {name}) == 3
        assert set(watchers) <= set(names[:5])
    assert set(told[names[5]]) == {()}, "a plain member has no watchers"


@pytest.mark.parametrize("parted_s", [5.0, 30.0, 90.0])
def test_a_parted_ring_is_one_again_within_a_second(seed: int, parted_s: float) -> None:
    simulation, names = ring(6, seed)
    simulation.partition(names[:3])
    simulation.run(parted_s)
    assert simulation.views()["n0"] == frozenset(names[:3])
    healed = len(simulation.happenings)
    simulation.heal()
    assert simulation.run_until(lambda: simulation.agreed(names), within_s=1.0)
    simulation.run(2.0)
    given_up = [one for one in simulation.happenings[healed:] if isinstance(one.what, MemberDead)]
    assert not given_up, "who has just come back together, or never was apart"


@pytest.mark.parametrize("ours", [1, 3])
def test_ours_and_plain_members_find_each_other_within_two_seconds(seed: int, ours: int) -> None:
    simulation, names = ring(6, seed, plain=6 - ours)
    side = [names[0], *names[-2:]]
    simulation.partition(side)
    simulation.run(90.0)
    assert simulation.views()["n0"] == frozenset(side)
    simulation.heal()
    assert simulation.run_until(lambda: simulation.agreed(names), within_s=2.0)


def test_a_dead_plain_member_is_asked_after_by_three(seed: int) -> None:
    simulation, names = ring(8, seed, plain=1, loss=0.0)
    simulation.crash(names[-1])
    # Until the member is forgotten, memberlist's probes keep their full rate.
    simulation.run(55.0)
    before = simulation.datagrams
    simulation.run(10.0)
    asked = simulation.datagrams - before
    simulation, names = ring(7, seed, loss=0.0)
    simulation.run(30.0)
    before = simulation.datagrams
    simulation.run(10.0)
    assert asked - (simulation.datagrams - before) == pytest.approx(3 * 4 * 10, rel=0.2)


def test_plain_members_hear_suspicions_and_decide_by_their_own_timers(seed: int) -> None:
    simulation, names = ring(6, seed, plain=3)
    before = simulation.elapsed
    simulation.crash("n0")

    def know(names: list[str]) -> Callable[[], bool]:
        return lambda: all(simulation.node(name).members()["n0"].state is MemberState.DEAD for name in names)

    assert simulation.run_until(know(["n1", "n2"]), within_s=0.9)
    assert simulation.run_until(know(names[3:]), within_s=10.0)
    told = [
        happening.at - before
        for happening in simulation.happenings
        if isinstance(happening.what, MemberDead) and happening.member in names[3:]
    ]
    assert len(told) == 3
    assert min(told) >= CONFIRMED_S


def test_a_few_plain_members_among_many_of_ours_hear_of_a_death_as_soon_as_ever(seed: int) -> None:
    simulation, names = ring(50, seed, plain=5)
    simulation.crash("n0")
    # A suspicion that is confirmed takes 6.8 s in a ring of 50.
    assert simulation.run_until(lambda: "n0" not in simulation.views()[names[-1]], within_s=9.0)
    assert simulation.run_until(lambda: simulation.agreed(names[1:]), within_s=1.0)


def test_two_of_ours_among_plain_members_prove_their_link_without_a_wire(seed: int) -> None:
    # An ordinary probe proves the link by chance in two of three rings.
    for run in range(10):
        simulation, _ = ring(4, seed + run, plain=2, wire=False)
        simulation.crash("n0")
        found = simulation.run_until(
            lambda: "n0" not in simulation.views()["n1"],  # noqa: B023 - called at once
            within_s=1.6,
        )
        assert found


def test_no_verdict_on_a_living_member_reaches_a_plain_one(seed: int) -> None:
    simulation, names = ring(6, seed, plain=3)
    for _ in range(10):
        simulation.stall("n0", 1.2, whole=True)
        simulation.run(30.0)
    heard = {
        happening.member
        for happening in simulation.happenings
        if isinstance(happening.what, MemberDead) and happening.what.view.name == "n0"
    }
    assert heard == set(names[1:3]), "ours gave it up, and told each other alone"
    assert simulation.agreed(names)


@pytest.mark.heavy
@pytest.mark.parametrize("stopped", [False, True], ids=["started anew", "stopped for a while"])
def test_no_verdict_on_a_living_member_reaches_a_plain_one_that_is_just_coming_back(
    seed: int, stopped: bool
) -> None:
    verdicts = 0
    for run in range(12):
        simulation, names = ring(5, seed + run, plain=1, loss=0.0)
        back = names[-1]
        if stopped:
            simulation.stall(back, 12.3 + 0.04 * run, whole=True)
        else:
            simulation.crash(back)
        simulation.run(12.0)
        simulation.stall(names[0], 1.2, whole=True)
        simulation.run(0.04 * run)
        if not stopped:
            simulation.launch(back, join=names[1:3], meta=b"")
        simulation.run(30.0)
        verdicts += simulation.node(names[1]).counters.verdicts + simulation.node(names[2]).counters.verdicts
        assert not [
            happening
            for happening in simulation.happenings
            if isinstance(happening.what, MemberDead)
            and (happening.member, happening.what.view.name) == (back, names[0])
        ]
    assert verdicts > 0, "the stalled one was given up"


def test_a_ring_of_plain_members_is_the_same_with_and_without_the_lane(seed: int) -> None:
    def run(config: SwimConfig) -> list[str]:
        simulation = Simulation(seed, config=config, network=Network(loss=0.02))
        names = [f"n{number}" for number in range(8)]
        simulation.launch(names[0], meta=b"")
        for name in names[1:]:
            simulation.launch(name, join=names[:1], meta=b"")
        simulation.run(20.0)
        # Nobody dies of it: who died is asked after where there is a lane.
        simulation.stall(names[3], 3.0, whole=True)
        simulation.run(30.0)
        simulation.leave(names[4])
        simulation.run(10.0)
        return [*transcript(simulation), str(simulation.datagrams), str(simulation.datagram_bytes)]

    first = run(SwimConfig())
    assert first == run(FAST)
    for event in ("MemberSuspect", "MemberAlive", "MemberLeft"):
        assert any(event in line for line in first), event


@pytest.mark.parametrize("members", [2, 5, 30])
def test_those_that_watch_each_other_tick_together(seed: int, members: int) -> None:
    simulation, names = ring(members, seed, loss=0.0, echoes=False)
    simulation.run(8.0)
    watchers = min(3, members - 1)
    moments = 0
    packets = 0
    slice_s = 0.005
    before = {name: total_packets(simulation.node(name).counters.received) for name in names}
    for _ in range(1000):
        simulation.run(slice_s)
        for name in names:
            came = total_packets(simulation.node(name).counters.received)
            moments += came > before[name]
            packets += came - before[name]
            before[name] = came
    each = len(names) * 1000 * slice_s
    assert packets / each == pytest.approx(20 * watchers + 1.5, rel=0.04), (
        "a ping and an ack a pace and watcher"
    )
    assert moments / each < MOMENTS_S[members]
