"""Whole rings in virtual time. VIPRING_SEED repeats a run; the seed of a failure is printed."""

import random

import pytest

from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.outputs import MemberDead, MemberJoined, MemberLeft, MemberSuspect, MemberUpdated, Refuted
from gossip.simulator import Network, Simulation
from gossip.wire.keyring import Keyring
from tests.simulation.gossip.rings import subject, told
from tests.simulation.gossip.transcript import transcript

LOSSY = Network(loss=0.01)

ALL_KNOW_P99_S = 13.1
"""50 members, memberlist's LAN settings, one crash, no loss: all know of it in 99 of 100 runs."""

ALL_KNOW_BOUND_S = ALL_KNOW_P99_S + 6.9 + 1.0 + 0.9
"""The same for all but about one crash in 100,000, with 1 % loss.

What is random in a detection is the wait for the first probes of the dead member; its tail falls by e each probe
interval of 1 s, so from 1e-2 to 1e-5 it needs ln(1000) = 6.9 s more. One prober whose health score is up by one takes
another second, and 1 % loss may cost the news two more rounds of gossip (0.4 s) and a confirmation its next sender
(0.5 s).
"""


def ring(
    members: int, seed: int, network: Network | None = None, keyring: Keyring | None = None
) -> tuple[Simulation, list[str]]:
    """Members that all joined by the first and know each other."""
    simulation = Simulation(seed, network=network, keyring=keyring)
    names = [f"n{number}" for number in range(members)]
    simulation.launch(names[0])
    for name in names[1:]:
        simulation.launch(name, join=names[:1])
    assert simulation.run_until(lambda: simulation.agreed(names), within_s=30.0)
    return simulation, names


def ten_minutes(seed: int) -> tuple[Simulation, list[str], list[str]]:
    """50 members, 1 % loss, three crashes two minutes apart, each known to all in time; also names and victims."""
    simulation, names = ring(50, seed, LOSSY)
    victims = random.Random(seed).sample(names[1:], 3)
    living = list(names)
    for victim in victims:
        simulation.run(120.0)
        assert simulation.agreed(living), "nobody else is taken for dead"
        simulation.crash(victim)
        living.remove(victim)
        crashed_at = simulation.elapsed
        assert simulation.run_until(lambda: simulation.agreed(living), within_s=ALL_KNOW_BOUND_S), (
            f"not all know of {victim} after {simulation.elapsed - crashed_at} s"
        )
    simulation.run(600.0 - simulation.elapsed)
    return simulation, names, victims


@pytest.mark.heavy
@pytest.mark.timeout(180)
def test_fifty_members_for_ten_minutes_with_loss_and_three_deaths(seed: int) -> None:
    simulation, names, victims = ten_minutes(seed)
    assert simulation.elapsed >= 600.0
    living = [name for name in names if name not in victims]
    assert simulation.agreed(living)
    for name in living:
        assert set(simulation.node(name).members()) == set(living), "the dead are forgotten"
        assert set(simulation.node(name).former()) == set(victims), "but could be joined again"
    assert {subject(happening) for happening in told(simulation, MemberDead)} == set(victims)
    again, _, _ = ten_minutes(seed)
    assert (transcript(again), again.datagrams) == (transcript(simulation), simulation.datagrams)


def test_the_same_seed_gives_the_same_run_and_another_another(seed: int) -> None:
    def run(of: int) -> list[str]:
        simulation, names = ring(12, of, Network(loss=0.05, duplicate=0.05))
        simulation.crash(names[3])
        simulation.run(20.0)
        simulation.launch(names[3], join=names[:1])
        simulation.run(10.0)
        return [*transcript(simulation), str(simulation.datagrams)]

    first = run(seed)
    assert first == run(seed)
    assert len(first) > 100
    assert first != run(seed + 1)


def test_a_partition_parts_and_a_join_heals(seed: int) -> None:
    simulation, names = ring(10, seed, LOSSY)
    left, right = names[:4], names[4:]
    simulation.partition(left, right)
    parted = simulation.run_until(
        lambda: all(simulation.views()[name] == frozenset(left if name in left else right) for name in names),
        within_s=90.0,
    )
    assert parted
    simulation.run(60.0)
    simulation.heal()
    simulation.run(5.0)
    # Both sides have forgotten each other: they stay apart until somebody joins a former member.
    former = sorted(simulation.node("n0").former())
    assert former == sorted(right)
    simulation.join("n0", former[:1])
    assert simulation.run_until(lambda: simulation.agreed(names), within_s=10.0)


def test_a_short_partition_heals_by_itself(seed: int) -> None:
    simulation, names = ring(10, seed)
    simulation.partition(names[:5], names[5:])
    simulation.run(10.0)
    simulation.heal()
    # Some were declared dead, but the dead still get gossip for 30 s, and so can refute.
    simulation.run(60.0)
    assert simulation.agreed(names)
    assert told(simulation, MemberSuspect)


def test_a_quick_restart_is_no_death_but_a_refutation(seed: int) -> None:
    simulation, names = ring(5, seed)
    simulation.run(10.0)
    simulation.crash("n3")
    simulation.run(1.5)
    simulation.launch("n3", join=["n0"])
    simulation.run(30.0)
    assert simulation.agreed(names)
    assert not told(simulation, MemberDead)


def test_a_member_that_died_comes_back_by_refuting_its_death(seed: int) -> None:
    simulation, names = ring(5, seed)
    simulation.crash("n3")
    survivors = [name for name in names if name != "n3"]
    assert simulation.run_until(lambda: simulation.agreed(survivors), within_s=ALL_KNOW_BOUND_S)
    simulation.launch("n3", join=["n0"])
    back_at = simulation.elapsed
    assert simulation.run_until(lambda: simulation.agreed(names), within_s=5.0)
    (refuted,) = [happening for happening in told(simulation, Refuted) if happening.at >= back_at]
    assert refuted.member == "n3"
    for name in survivors:
        assert simulation.node(name).members()["n3"].incarnation >= 2
    rejoined = {h.member for h in told(simulation, MemberJoined, "n3") if h.at >= back_at}
    assert rejoined == set(survivors)


def test_a_leave_is_seen_as_left_and_no_suspicion(seed: int) -> None:
    simulation, names = ring(10, seed, LOSSY)
    simulation.leave("n4")
    others = [name for name in names if name != "n4"]
    assert simulation.run_until(
        lambda: {h.member for h in told(simulation, MemberLeft, "n4")} == set(others), within_s=3.0
    )
    simulation.crash("n4")
    simulation.run(30.0)
    assert not told(simulation, MemberDead)
    assert not told(simulation, MemberSuspect, "n4")
    assert simulation.agreed(others)


@pytest.mark.parametrize("fast", [False, True])
def test_all_leave_and_come_back_one_after_the_other(seed: int, fast: bool) -> None:
    config = SwimConfig(fast_lane=FastLaneConfig() if fast else None)
    simulation = Simulation(seed, config=config, network=LOSSY)
    names = [f"n{number}" for number in range(6)]
    simulation.form(names)
    for name in names:
        others = {other for other in names if other != name}
        simulation.leave(name)
        assert simulation.run_until(
            lambda: {h.member for h in told(simulation, MemberLeft, name)} >= others,  # noqa: B023 - called at once
            within_s=5.0,
        )
        # Whatever its loop does meanwhile: an exchange of state is no return.
        simulation.join(name, sorted(others)[:1])
        simulation.run(random.Random(seed).uniform(0.0, 40.0))
        assert not {h.member for h in told(simulation, MemberJoined, name)}
        simulation.come_back(name)
        simulation.join(name, sorted(others)[:2])
        assert simulation.run_until(lambda: simulation.agreed(names), within_s=5.0)
    simulation.run(60.0)
    assert simulation.agreed(names)
    assert not told(simulation, MemberDead)


def test_meta_reaches_everyone(seed: int) -> None:
    simulation, names = ring(20, seed, LOSSY)
    simulation.set_meta("n7", b"draining")
    assert simulation.run_until(
        lambda: len(told(simulation, MemberUpdated, "n7")) == len(names) - 1, within_s=5.0
    )
    assert {simulation.node(name).members()["n7"].meta for name in names} == {b"draining"}


def test_an_encrypted_ring_behaves_alike(seed: int) -> None:
    simulation, names = ring(6, seed, LOSSY, Keyring([bytes(32)]))
    simulation.crash("n2")
    survivors = [name for name in names if name != "n2"]
    assert simulation.run_until(lambda: simulation.agreed(survivors), within_s=ALL_KNOW_BOUND_S)


def test_heavy_loss_kills_nobody_for_good(seed: int) -> None:
    simulation, names = ring(8, seed, Network(loss=0.25))
    simulation.run(120.0)
    simulation.network = Network()
    assert simulation.run_until(lambda: simulation.agreed(names), within_s=60.0)


def test_a_ring_of_two_needs_no_second_opinion(seed: int) -> None:
    simulation, _ = ring(2, seed)
    simulation.crash("n1")
    crashed_at = simulation.elapsed
    assert simulation.run_until(lambda: simulation.agreed(["n0"]), within_s=10.0)
    (death,) = told(simulation, MemberDead, "n1")
    assert 4.0 <= death.at - crashed_at <= 8.0


def seconds_until_all_know(members: int, seed: int) -> float:
    simulation, names = ring(members, seed)
    simulation.run(3.0)
    victim = names[seed % members]
    simulation.crash(victim)
    crashed_at = simulation.elapsed
    survivors = [name for name in names if name != victim]
    assert simulation.run_until(lambda: simulation.agreed(survivors), within_s=30.0)
    return simulation.elapsed - crashed_at


def test_detection_is_as_fast_as_memberlists(seed: int) -> None:
    """Mean time until all know, over many crashes in rings of five: 5.9 s by memberlist's rules (p99 8.1 s)."""
    delays = [seconds_until_all_know(5, seed + run) for run in range(60)]
    mean = sum(delays) / len(delays)
    # Standard deviation about 0.7 s, so the mean of 60 lies within 0.4 s but for one run in 100,000.
    assert abs(mean - 5.9) < 0.4, f"mean {mean:.2f} s"
