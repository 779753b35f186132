"""What one watcher makes of the echoes to one member."""

import pytest

from gossip.fastlane.echoes import _FILTERED_SCORE, _GAP_WEIGHT, _LOSS_WEIGHT, _PAUSE_S, Echoes
from gossip.fastlane.watch import Watch


def send_echo(watch: Watch, nonce: bytes, now: float) -> bool:
    watch.record_heartbeat(now, signed=False)
    return watch.echoes.send(nonce, now)


def test_only_the_latest_nonce_answers_a_heartbeat():
    watch = Watch("a")
    send_echo(watch, b"first", 1.0)
    send_echo(watch, b"second", 1.1)
    for wrong in (b"first", b"", b"second "):
        watch.record_echo(wrong)
        assert watch.unanswered
    watch.record_echo(b"second")
    assert not watch.unanswered
    assert watch.echoes.reliable


def test_an_echo_ends_no_doubt_and_answers_no_signed_ping():
    watch = Watch("a")
    send_echo(watch, b"nonce", 1.0)
    watch.record_heartbeat(1.0, signed=True)
    watch.record_miss(1.1, proven=True)
    watch.record_echo(b"nonce")
    assert (watch.unanswered, watch.silent, watch.misses) == (True, True, 1)


def test_a_filtering_member_gets_ten_echoes_a_minute_at_most():
    watch = Watch("a")
    sent = 0
    for tick in range(6000):
        watch.echoes.count(tick / 10, signed_answered=True)
        sent += send_echo(watch, b"nonce", tick / 10)
        assert not watch.echoes.reliable
    assert watch.echoes.filtered
    assert 10 <= sent <= 100


def test_a_long_silence_of_both_kinds_shows_no_filter():
    watch = Watch("a")
    for tick in range(100):
        assert send_echo(watch, b"nonce", tick / 10)
        watch.echoes.count(tick / 10, signed_answered=False)
    assert not watch.echoes.filtered


def play(echoes, intervals, now=0.0):
    """Each letter says what is answered in one interval: the `e`cho, the `s`igned ping, `b`oth, or `n`either."""
    for letter in intervals:
        echoes.send(b"nonce", now)
        if letter in "eb":
            echoes.receive(b"nonce")
        echoes.count(now, signed_answered=letter in "sb")
    return echoes


FILTER = "s" * (_FILTERED_SCORE // _LOSS_WEIGHT)


@pytest.mark.parametrize(
    ("intervals", "misses", "flags"),
    [
        ("", 0, ""),
        ("bn", 1, "works"),
        ("bnnn", 3, "works"),
        ("bn" + "b" * (_LOSS_WEIGHT - 1), 0, "answered works"),
        ("bnnn" + "b" * _LOSS_WEIGHT, 0, "answered works reliable"),
        ("b" + FILTER, 0, "filtered"),
        ("bebebe" + FILTER, 0, "filtered"),
        # One gap in the signed pings is a stall. A second one soon afterwards is packet loss.
        (FILTER + "nnn", 0, "filtered"),
        ("n" + "s" * (_GAP_WEIGHT - 1) + "n", 0, ""),
        ("n" + "s" * _GAP_WEIGHT + "n", 0, "filtered"),
    ],
)
def test_lost_echoes_show_a_filter_only_while_signed_pings_arrive(intervals, misses, flags):
    echoes = play(Echoes(), intervals)
    assert not echoes.receive(b"")
    assert echoes.misses == misses
    assert [
        each for each in ("answered", "works", "reliable", "filtered") if getattr(echoes, each)
    ] == flags.split()


def test_a_filter_is_reported_until_echoes_are_reliable_again():
    echoes = play(Echoes(), FILTER)
    for _ in range(_LOSS_WEIGHT):
        assert echoes.filtered
        play(echoes, "b", _PAUSE_S)
    assert (echoes.filtered, echoes.reliable) == (False, True)
