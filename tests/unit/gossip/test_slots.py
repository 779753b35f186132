"""When a member sends its signed ping, and which heartbeats it skips. Times are in heartbeat intervals."""

import random

import pytest

from gossip.context import Context
from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.schedule import Schedule
from gossip.fastlane.slots import _IN_STEP, _MISSED, SIGNED_S, HeartbeatSlots
from tests.unit.gossip.helpers import START
from tests.unit.gossip.lane_bench import FAST, PACE_S


def clock(intervals):
    return START + intervals * PACE_S


def play(slots, pings, *, until=30, follow=True, monitors=2):
    """Tick in every interval from 1 on. Return the ticks with a signed ping, each with its spare ticks."""
    signed = {}
    for at, is_ping in sorted([(at, False) for at in range(1, until + 1)] + [(at, True) for at in pings]):
        if is_ping:
            slots.record_ping(clock(at), follow=follow)
        elif slots.tick(clock(at), 0, monitors=monitors):
            signed[at] = slots.spare_ticks
        else:
            assert not slots.spare_ticks
    return signed


@pytest.mark.parametrize("pace_s", [0.05, 0.1, 0.3, 1.0])
def test_signed_pings_keep_their_period_at_any_pace(pace_s):
    period = max(1, round(SIGNED_S / pace_s))
    assert list(play(HeartbeatSlots(FastLaneConfig(pace_s=pace_s)), [])) == list(range(period, 31, period))


@pytest.mark.parametrize("offset", [-_IN_STEP / 2, _IN_STEP / 2])
@pytest.mark.parametrize("first", [3, 4])
def test_the_slot_moves_behind_the_monitors_and_rests_two_periods_later(first, offset):
    signed = play(HeartbeatSlots(FastLaneConfig()), [at + offset for at in range(first, 30, 3)])
    moved = first + 4
    assert [signed[at] for at in range(moved, moved + 12, 3)] == [0, 0, 2, 2]
    assert all(signed.keys() & {at, at + 1, at + 2} for at in range(1, 28))


@pytest.mark.parametrize(
    ("settings", "behind", "monitors", "spare"),
    [
        ({}, 1, 2, 2),
        ({}, 2, 2, 1),
        ({}, 3, 2, 0),
        ({}, 1 + 2 * _IN_STEP, 2, 0),
        ({}, 1, 1, 0),
        ({"quick": True}, 1, 2, 0),
        ({"misses": 3}, 1, 2, 0),
        ({"pace_s": 0.05}, 0.5, 2, 0),
    ],
    ids=str,
)
def test_only_heartbeats_that_others_cover_are_skipped(settings, behind, monitors, spare):
    slots = HeartbeatSlots(FastLaneConfig(**settings))
    assert not slots.spare_ticks
    signed = play(slots, [27 - behind, 30 - behind], follow=False, monitors=monitors)
    assert signed[30] == spare
    for ahead in (1, 2, 3):
        assert slots.awake_at(clock(33 + ahead)) - clock(33) == pytest.approx(
            (ahead > spare) * ahead * PACE_S, abs=1e-6
        )


def test_a_monitor_that_pings_in_every_interval_does_not_move_the_slot():
    assert list(play(HeartbeatSlots(FastLaneConfig()), range(30))) == list(range(3, 31, 3))


def test_the_monitors_ping_counts_for_the_nearest_interval():
    slots = HeartbeatSlots(FastLaneConfig())
    play(slots, [29])
    slots.record_ping(clock(31.4), follow=False)
    assert slots.missed_at() - clock(32) == pytest.approx(_MISSED * PACE_S)
    slots.record_ping(clock(31.6), follow=False)
    assert slots.missed_at() is None


def test_other_work_moves_to_a_heartbeat_that_is_not_skipped():
    schedule = Schedule(FastLaneConfig(), Context(FAST, random.Random(1)))
    play(schedule.slots, [29], until=31)
    schedule.postpone(clock(32), clock(31.9))
    assert schedule.tick_near(clock(34.1), PACE_S / 5) == pytest.approx(clock(33))
    assert schedule.tick_near(clock(35.1), PACE_S / 5) == pytest.approx(clock(33))
    assert schedule.tick_near(clock(34.3), PACE_S / 5) == clock(34.3)


def test_only_a_monitor_that_is_followed_brings_a_heartbeat_forward():
    context = Context(FAST, random.Random(1))
    schedule = Schedule(FastLaneConfig(), context)
    schedule.start(START)
    due = context.timers.next()
    assert [schedule.record_ping(due - 0.001, nearest=False, follow=each) for each in (False, True)] == [
        None,
        due,
    ]
