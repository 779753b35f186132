"""When ticks come, whatever pings come meanwhile."""

import heapq
import itertools
import math
import random

import pytest

from gossip.fastlane.rhythm import _JITTER, _PULL, Rhythm
from gossip.fastlane.watch import Watch

PACE_S = 0.1
SEEDS = range(10)


def ticks(rhythms: list[Rhythm], starts: list[float], seconds: float, travel_s: float) -> list[list[float]]:
    """When each of some members ticks that follow all before them."""
    told: list[list[float]] = [[] for _ in rhythms]
    dues = [rhythm.begin(start) for rhythm, start in zip(rhythms, starts, strict=True)]
    pings: list[tuple[float, int]] = []
    while min(dues) < seconds:
        now = min(dues)
        who = dues.index(min(dues))
        if pings and pings[0][0] <= now:
            now, who = heapq.heappop(pings)
            if rhythms[who].align_with_ping(now) is None:
                continue
        dues[who] = rhythms[who].record_tick(now)
        told[who].append(now)
        for other in range(who + 1, len(rhythms)):
            heapq.heappush(pings, (now + travel_s, other))
    return told


@pytest.mark.parametrize("members", [2, 3, 5])
def test_members_that_follow_others_tick_with_them_after_some_seconds(members: int) -> None:
    for seed in SEEDS:
        rhythms = [Rhythm(PACE_S, random.Random(1000 * seed + number)) for number in range(members)]
        told = ticks(rhythms, [number * PACE_S / members for number in range(members)], 30.0, 0.0005)
        for number, times in enumerate(told):
            assert len(times) * PACE_S == pytest.approx(30.0, rel=0.02), f"the pace itself stays, {seed}"
            for other in told[:number]:
                assert all(
                    min(abs(one - two) for two in other) < 0.05 * PACE_S for one in times if one > 15.0
                ), seed


def test_no_ping_makes_a_member_hurry_or_fall_asleep() -> None:
    for seed in SEEDS:
        rng = random.Random(seed)
        rhythm = Rhythm(PACE_S, random.Random(seed))
        due = rhythm.begin(0.0)
        last = -math.inf
        for _ in range(200):
            nearest = rng.choice((0.01, 0.3, 0.5, 0.8))
            early = None
            for _ in range(rng.randrange(20)):
                early = rhythm.align_with_ping(due - PACE_S * nearest * rng.random())
            now = due if early is None else due - 0.05 * PACE_S
            after = rhythm.record_tick(now)
            if last > 0.0:
                assert 0.849 * PACE_S < now - last < 1.151 * PACE_S, seed
            assert 0.899 * PACE_S < after - due < 1.101 * PACE_S, seed
            due = after
            last = now


def test_a_tick_is_done_early_only_when_it_is_near() -> None:
    rhythm = Rhythm(PACE_S, random.Random(1))
    due = rhythm.record_tick(rhythm.begin(0.0))
    assert rhythm.align_with_ping(due - 0.06 * PACE_S) is None
    assert rhythm.align_with_ping(due - 0.04 * PACE_S) == due
    assert rhythm.align_with_ping(due) is None, "that is for the timer, which sees by how much it is late"


def test_after_a_late_tick_the_next_is_no_later_than_it_would_have_been() -> None:
    rhythm = Rhythm(PACE_S, random.Random(1))
    due = rhythm.record_tick(rhythm.begin(0.0))
    assert rhythm.record_tick(due + 0.3 * PACE_S) <= due + 1.01 * PACE_S
    due = rhythm.record_tick(due + PACE_S)
    assert rhythm.record_tick(due + 5 * PACE_S) == due + 5.5 * PACE_S


def test_only_a_tick_that_is_near_enough_is_waited_for() -> None:
    rhythm = Rhythm(PACE_S, random.Random(1))
    assert rhythm.nearest(7.0, 1.0) == 7.0, "no tick is known yet"
    due = rhythm.begin(5.0)
    assert rhythm.nearest(due + 20.3 * PACE_S, 0.4 * PACE_S) == pytest.approx(due + 20 * PACE_S)
    assert rhythm.nearest(due + 20.3 * PACE_S, 0.2 * PACE_S) == due + 20.3 * PACE_S


@pytest.mark.parametrize(("wait", "moved"), [(-1, 0), (0.002, 0), (0.12, 0.12), (0.5, 0.5), (0.9, 0)])
def test_a_postponed_tick_moves_the_following_ones(wait, moved):
    rhythm = Rhythm(PACE_S, random.Random(1))
    due = rhythm.begin(0.0)
    assert rhythm.postpone(due + wait * PACE_S, due) == bool(moved)
    assert rhythm.record_tick(due + moved * PACE_S) == pytest.approx(
        due + (1 + moved) * PACE_S, abs=PACE_S / 100
    )


def test_misses_are_due_a_pace_apart_and_later_delays_do_not_add_up():
    watch = Watch("n1")
    for asked_at, missed_at, due in [(5.04, 5.14, 5.14), (5.14, 5.26, 5.24), (5.26, 5.34, 5.34)]:
        watch.record_heartbeat(asked_at, signed=True)
        assert watch.next_miss_at(PACE_S) == pytest.approx(due)
        watch.record_miss(missed_at, proven=True)
    watch.record_indirect_reply()
    assert watch.next_miss_at(PACE_S) == math.inf


@pytest.mark.parametrize(("woken_at", "skipped"), [(-1.5, 0), (-0.5, 0), (0.5, 1), (1.5, 2), (3.5, 2)])
def test_a_rest_ends_at_the_next_heartbeat(woken_at, skipped):
    rhythm = Rhythm(PACE_S, random.Random(1))
    assert not rhythm.skipped
    due = rhythm.begin(5.0)
    assert 5.0 <= due < 5.0 + PACE_S
    rests_until = rhythm.rest(2)
    assert rhythm.rest(2) == rests_until
    assert rests_until == pytest.approx(due + 2 * PACE_S)
    assert rhythm.wake(due + woken_at * PACE_S) == pytest.approx(due + skipped * PACE_S)
    assert rhythm.skipped == skipped


@pytest.mark.parametrize(
    ("rest", "pinged_at", "off"), [(0, 0.2, 0.2), (0, 0.8, -0.2), (2, 0.8, -0.2), (2, 2.2, 0.2)]
)
def test_a_ping_pulls_the_nearest_heartbeat_towards_itself(rest, pinged_at, off):
    rhythm = Rhythm(PACE_S, random.Random(1))
    began = rhythm.begin(5.0)
    rhythm.record_tick(began)
    due = rhythm.rest(rest)
    rhythm.align_with_ping(began + pinged_at * PACE_S)
    assert (rhythm.record_tick(due) - due) / PACE_S == pytest.approx(1 + _PULL * off, abs=2 * _JITTER)


def test_jitter_is_small_and_goes_both_ways():
    rhythm = Rhythm(PACE_S, random.Random(1))
    (times,) = ticks([rhythm], [0.0], 20.0, 0.0)
    jitter = [(second - first) / PACE_S - 1 for first, second in itertools.pairwise(times)]
    assert (min(jitter), max(jitter)) == pytest.approx((-_JITTER, _JITTER), rel=0.2)
