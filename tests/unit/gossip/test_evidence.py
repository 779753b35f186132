"""What a monitor records about a member's silence, its packet loss, and this node's own health."""

import math
import random

import pytest

from gossip.context import Context
from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.linkproof import LinkProof
from gossip.fastlane.loss import _LEAST_GAPS, _LEAST_PERCENT, _OUTAGE, WINDOW_S, PacketLoss
from gossip.fastlane.probes import LIFETIME_S, PendingProbes, Way
from gossip.fastlane.timeouts import _LONGEST, _MEMBERS_MAX, _MEMORY_S, _PUNCTUAL_TICKS, Lateness, Timeouts
from gossip.fastlane.watch import Watch
from tests.unit.gossip.lane_bench import FAST, PACE_S


def send_echo(watch, now):
    watch.record_heartbeat(now, signed=False)
    watch.echoes.send(b"nonce", now)


STEPS = {
    "echo": send_echo,
    "ping": lambda watch, now: watch.record_heartbeat(now, signed=True),
    "reply": lambda watch, _: watch.record_echo(b"nonce"),
    "ack": Watch.record_answer,
    "end": Watch.interval_ended,
    "miss": lambda watch, now: watch.record_miss(now, proven=False),
    "alert": lambda watch, now: watch.record_miss(now, proven=True, skipped=True),
    "skip": lambda watch, _: watch.record_skipped(2),
    "elsewhere": Watch.record_miss_elsewhere,
    "refused": lambda watch, _: watch.record_refusal(),
    "reached": lambda watch, _: watch.record_indirect_reply(),
    "accuse": lambda watch, _: watch.accuse(),
    "agree": lambda watch, now: watch.record_accusation("other", now),
    "retry": lambda watch, _: watch.record_retry(punctual=True, proven=True),
    "unproven": lambda watch, _: watch.record_retry(punctual=True, proven=False),
}


def after(steps):
    """The steps happen at the seconds 1, 2, 3 and so on."""
    watch = Watch("a")
    for now, step in enumerate(steps.split(), 1):
        STEPS[step](watch, now)
    return watch


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("", {"echo_only": False, "unanswered": False, "heard_at": None}),
        ("echo reply", {"is_healthy": True, "heard_at": 1}),
        ("echo reply ping", {"is_healthy": False, "is_worth_a_retry": False}),
        ("echo reply miss", {"is_healthy": False, "stalled": True}),
        ("echo reply echo ack", {"is_healthy": False, "is_worth_a_retry": False}),
        ("echo end echo reply", {"is_healthy": False}),
        ("echo", {"is_worth_a_retry": False}),
        ("echo retry reply", {"unanswered": True}),
        ("ping ack refused", {"port_closed": False}),
        ("ping miss miss alert", {"misses": 3, "misses_with_link": 2, "silent_intervals": 2}),
        (
            "ping miss accuse reached",
            {"misses": 0, "misses_with_link": 0, "silent_intervals": 1, "accused": False},
        ),
        ("skip echo miss", {"unseen_misses": 0, "misses_with_link": 1}),
        *((f"skip echo {answer} agree", {"unseen_misses": 0}) for answer in ("reply", "ack", "reached")),
    ],
    ids=str,
)
def test_the_state_of_a_monitored_member(steps, expected):
    assert {name: getattr(after(steps), name) for name in expected} == expected


@pytest.mark.parametrize(
    ("step", "counts"), [("retry", (2, 2)), ("unproven", (2, 0)), ("reply", (0, 0)), ("reached", (0, 0))]
)
def test_quick_retries_count_in_a_row(step, counts):
    quick = after(f"echo retry {step}").quick
    assert (quick.misses, quick.with_link) == counts


@pytest.mark.parametrize(("steps", "since"), [("elsewhere elsewhere", 1), ("elsewhere ack", 3)])
def test_a_silence_begins_with_the_first_heartbeat_that_any_monitor_missed(steps, since):
    assert after(f"{steps} ping miss ping miss").record_answer(10) == 10 - since


def test_an_outage_after_answered_echoes_is_no_filter():
    assert after("echo reply end " + "echo ping end " * 20).echoes.misses == 20


@pytest.mark.parametrize(
    ("gaps", "length", "period", "percent"),
    [
        (_LEAST_GAPS, 1, 100 // _LEAST_PERCENT, _LEAST_PERCENT),
        (_LEAST_GAPS, 1, 100 // _LEAST_PERCENT + 1, 0),
        (_LEAST_GAPS - 1, 1, 2, 0),
        (_LEAST_GAPS, 2, 3, 66),
        (_LEAST_GAPS, _OUTAGE, 2 * _OUTAGE, 0),
        (10, 24, 25, 96),
        (1, 200, 201, 0),
    ],
)
def test_loss_is_reported_for_many_short_gaps_within_the_window(gaps, length, period, percent):
    loss = PacketLoss()
    for sequence in range(gaps * period):
        loss.record_sent(sequence, 100)
        if sequence % period >= length:
            loss.record_answer(sequence, 100)
    assert [loss.percent(100 + age) for age in (LIFETIME_S / 2, LIFETIME_S, WINDOW_S + 1)] == [0, percent, 0]
    loss.record_sent(1000, 100 + WINDOW_S)
    assert loss.percent(100 + WINDOW_S) == percent


def test_only_another_hosts_answer_proves_the_link():
    link = LinkProof()
    link.record_probe_result(1, proven=False)
    assert link.latest(but="a") == -math.inf
    for now, name in enumerate("abb", 2):
        link.record_answer(name, now)
    assert [link.latest(but=name) for name in "abc"] == [4, 2, 4]


def test_an_ack_is_accepted_once_within_the_pings_lifetime():
    probes = PendingProbes(Context(FAST, random.Random(1)))
    old, young, _ = (probes.ask("a", Way.DIRECT, 100 + share * LIFETIME_S) for share in (0, 0.1, 1))
    assert probes.take(old) is None
    assert probes.take(young) == ("a", Way.DIRECT)
    assert probes.take(young) is None


@pytest.mark.parametrize("skipped", [0, 1])
def test_each_late_heartbeat_takes_a_run_of_punctual_ones_to_forget(skipped):
    lateness = Lateness(PACE_S)
    lateness.tick(0.0)
    for _ in range(0, 2, 1 + skipped):
        lateness.tick(PACE_S / 3, skipped)
    for punctual in range(0, 3 * _PUNCTUAL_TICKS, 1 + skipped):
        assert lateness.factor == 3 - punctual // _PUNCTUAL_TICKS
        lateness.tick(0.0, skipped)


@pytest.mark.parametrize(("intervals", "counted"), [(0.2, 1), (2.5, 2), (2.95, 3)])
def test_stalls_count_in_whole_intervals_and_apart_from_false_deaths(intervals, counted):
    timeouts = Timeouts(FastLaneConfig())
    timeouts.record_recovery("a", intervals * PACE_S, 0, stalled=True)
    timeouts.record_refutation("a", 0)
    assert [timeouts.longest(name, 1) for name in "ab"] == [(_LONGEST, counted), (0, 0)]


def test_a_full_history_drops_only_members_without_a_recent_silence():
    timeouts = Timeouts(FastLaneConfig())
    for number in range(_MEMBERS_MAX - 1):
        timeouts.record_refutation(f"n{number}", 0)
    timeouts.record_refutation("recent", _MEMORY_S / 2)
    timeouts.record_refutation("new", _MEMORY_S + 1)
    assert len(timeouts) == 2
