"""What one watcher makes of the echoes to one member."""

from gossip.fastlane.watch import Watch


def asked(watch: Watch, nonce: bytes, now: float) -> bool:
    watch.asked(now, signed=False)
    return watch.echoes.send(nonce, now)


def test_only_the_latest_nonce_answers_a_heartbeat():
    watch = Watch("a")
    asked(watch, b"first", 1.0)
    asked(watch, b"second", 1.1)
    for wrong in (b"first", b"", b"second "):
        watch.echoed(wrong)
        assert watch.unanswered
    watch.echoed(b"second")
    assert not watch.unanswered
    assert watch.echoes.reliable


def test_an_echo_ends_no_doubt_and_answers_no_signed_ping():
    watch = Watch("a")
    asked(watch, b"nonce", 1.0)
    watch.asked(1.0, signed=True)
    watch.missed(1.1, proven=True)
    watch.echoed(b"nonce")
    assert (watch.unanswered, watch.silent, watch.misses) == (True, True, 1)


def test_a_filtering_member_gets_ten_echoes_a_minute_at_most():
    watch, sent = Watch("a"), 0
    for tick in range(6000):
        watch.echoes.count(tick / 10, signed_answered=True)
        sent += asked(watch, b"nonce", tick / 10)
        assert not watch.echoes.reliable
    assert watch.echoes.filtered
    assert 10 <= sent <= 100


def test_a_long_silence_of_both_kinds_shows_no_filter():
    watch = Watch("a")
    for tick in range(100):
        assert asked(watch, b"nonce", tick / 10)
        watch.echoes.count(tick / 10, signed_answered=False)
    assert not watch.echoes.filtered
