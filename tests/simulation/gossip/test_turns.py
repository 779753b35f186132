"""Watchers take turns in rings that have been idle for a while. VIPRING_SEED repeats a run."""

from collections import defaultdict
from itertools import pairwise

import pytest

from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.outputs import MemberDoubtful
from gossip.simulator.icmp import Icmp
from tests.simulation.gossip.rings import FAST, crash, cut, dead, ring, told

PACE_S = FastLaneConfig().pace_s
SETTLE_S = 12
WINDOW_S = 3


def idle_rings(seed, members):
    """The same ring and victim at six moments of a round."""
    for moment in range(6):
        simulation, names = ring(members, seed, loss=0.0)
        simulation.run(SETTLE_S + moment * PACE_S / 2)
        yield simulation, names, names[seed % members]


def note_echoes(monkeypatch, simulation, seconds):
    """The times of each member's ticks, and of the echoes that it got."""
    sent = defaultdict(set)
    got = defaultdict(list)
    send = Icmp.echo

    def note(icmp, host, target, nonce):
        sent[host.name].add(simulation.now)
        got[target.name].append(simulation.now)
        send(icmp, host, target, nonce)

    with monkeypatch.context() as patch:
        patch.setattr(Icmp, "echo", note)
        simulation.run(seconds)
    return sent, got


def echoes(monkeypatch, seed, members, config=FAST):
    simulation, _ = ring(members, seed, loss=0.0, config=config)
    simulation.run(SETTLE_S)
    sent, got = note_echoes(monkeypatch, simulation, WINDOW_S)
    assert len(sent) == len(got) == members
    return sent.values(), got.values()


@pytest.mark.parametrize("members", [3, 4, 5, 7])
def test_members_tick_once_a_round_except_where_the_circle_closes(monkeypatch, seed, members):
    sent, _ = echoes(monkeypatch, seed, members)
    in_a_round = sorted(round(3 * len(ticks) * PACE_S / WINDOW_S) for ticks in sent)
    assert in_a_round == [1] * (members - 1) + [(1, 3, 2)[members % 3]]


@pytest.mark.parametrize("members", [4, 5, 6, 7])
def test_a_member_with_three_watchers_gets_an_echo_in_every_pace(monkeypatch, seed, members):
    _, got = echoes(monkeypatch, seed, members)
    assert max(later - earlier for times in got for earlier, later in pairwise(times)) < 1.2 * PACE_S


@pytest.mark.parametrize(("members", "settings"), [(2, {}), (3, {"quick": True}), (3, {"misses": 3})])
def test_a_lone_or_quick_watcher_leaves_out_none(monkeypatch, seed, members, settings):
    sent, _ = echoes(monkeypatch, seed, members, SwimConfig(fast_lane=FastLaneConfig(**settings)))
    assert min(map(len, sent)) >= WINDOW_S / PACE_S - 1


@pytest.mark.parametrize("members", [3, 4, 5])
def test_a_power_cut_is_found_as_soon_at_every_moment_of_a_round(seed, members):
    for simulation, names, victim in idle_rings(seed, members):
        found_s = crash(simulation, names, [victim], 3)
        assert 0.39 < found_s < 0.52


@pytest.mark.parametrize("members", [3, 5])
def test_an_alert_that_overtakes_an_echo_counts(seed, members):
    for simulation, names, victim in idle_rings(seed, members):
        simulation.kill(victim)
        assert simulation.run_until(simulation.converged, within_s=0.72), names


@pytest.mark.parametrize("members", [3, 6])
def test_a_short_cut_is_no_death_and_earns_patience_for_a_longer_one(seed, members):
    for simulation, _, victim in idle_rings(seed, members):
        for seconds in (0.29, 0.45):
            cut(simulation, victim, seconds, then_s=3)
            assert not dead(simulation)
            misses = [each.what.misses for each in told(simulation, MemberDoubtful, victim)]
            if max(misses) < 3:
                break  # The cut fell between the heartbeats, so it earns too little.


@pytest.mark.parametrize("members", [3, 6])
def test_a_stall_is_no_death(seed, members):
    for simulation, _, victim in idle_rings(seed, members):
        simulation.stall(victim, 0.77, whole=True)
        simulation.run(2)
        assert not dead(simulation)


@pytest.mark.parametrize("members", [3, 4])
def test_a_short_stall_and_a_short_cut_do_not_add_up_to_a_death(seed, members):
    for simulation, _, victim in idle_rings(seed, members):
        simulation.stall(victim, 0.3)
        simulation.run(0.1)
        cut(simulation, victim, 0.29, then_s=1)
        assert not dead(simulation)


@pytest.mark.parametrize("members", [3, 6])
@pytest.mark.parametrize("late", ["the member", "its nearest watcher"])
def test_a_late_heartbeat_leaves_a_cut_as_much_room(monkeypatch, seed, members, late):
    """The cut begins just after a heartbeat was due, which then goes out late or is sent by another watcher."""
    for paces in (3, 4, 5):
        simulation, names = ring(members, seed, loss=0.0)
        simulation.run(SETTLE_S)
        victim = names[seed % members]
        _, got = note_echoes(monkeypatch, simulation, 0.4)
        simulation.run(got[victim][-1] + paces * PACE_S - 0.01 - simulation.now)
        simulation.stall(
            victim if late == "the member" else simulation.node(victim).watchers(victim)[0], 0.05
        )
        simulation.run(0.018)
        cut(simulation, victim, 0.297, then_s=1)
        assert not dead(simulation)


def test_a_member_that_was_late_does_not_rest_for_a_while(monkeypatch, seed):
    simulation, names = ring(3, seed, loss=0.0)
    simulation.run(SETTLE_S)
    for name in names:
        simulation.stall(name, 0.35)
    simulation.run(1.3)
    sent, _ = note_echoes(monkeypatch, simulation, 0.9)
    assert min(map(len, sent.values())) >= 8
    simulation.run(SETTLE_S)
    sent, _ = note_echoes(monkeypatch, simulation, 0.9)
    assert max(map(len, sent.values())) <= 4


@pytest.mark.parametrize(("plain", "probes"), [(0, 4), (1, 12)])
def test_memberlists_probes_are_rarer_only_if_every_member_has_watchers(seed, plain, probes):
    simulation, _ = ring(4, seed, loss=0.0, plain=plain)
    before = simulation.node("n0").counters.probes
    simulation.run(12)
    assert simulation.node("n0").counters.probes - before == pytest.approx(probes, abs=1)


@pytest.mark.parametrize("members", [3, 6])
def test_a_member_dies_together_with_its_nearest_watcher(seed, members):
    for simulation, names, victim in idle_rings(seed, members):
        assert crash(simulation, names, [victim, simulation.node(victim).watchers(victim)[0]], 3) < 0.72
