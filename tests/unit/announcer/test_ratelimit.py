"""An address and MAC are reported once in ten minutes, however many there are, as in Events about foreign answers."""

from announcer.layer2.ratelimit import RateLimiter
from speaker.layer2.conflicts import FOREIGN_AGAIN_S as AGAIN_S
from speaker.layer2.conflicts import MAX_FOREIGN_REPORTED as MAX_TOLD

ONE = bytes.fromhex("0200000000aa")
TWO = bytes.fromhex("0200000000ab")


def made() -> RateLimiter[bytes]:
    return RateLimiter(again_s=AGAIN_S, most=MAX_TOLD)


def test_the_same_is_told_again_after_ten_minutes_only() -> None:
    events = made()
    assert [events.admit(ONE, now) for now in (0.0, 60.0, AGAIN_S - 1.0)] == [0, None, None]
    assert events.admit(TWO, 300.0) == 0
    assert [events.admit(ONE, now) for now in (AGAIN_S, AGAIN_S + 1.0)] == [2, None], "twice left out"
    assert events.admit(TWO, AGAIN_S + 1.0, times=7) is None
    assert events.admit(TWO, AGAIN_S + 300.0) == 7


def test_what_was_not_told_after_all_is_told_the_next_time() -> None:
    events = made()
    assert events.admit(ONE, 0.0) == 0
    events.forget(ONE)
    assert events.admit(ONE, 1.0) == 0
    assert events.admit(ONE, AGAIN_S + 0.5) is None


def test_made_up_macs_cost_bounded_memory_and_no_repetition() -> None:
    events = made()
    macs = [number.to_bytes(6, "big") for number in range(MAX_TOLD + 100)]
    assert sum(events.admit(mac, 1.0) is not None for mac in macs) == MAX_TOLD
    assert events.admit(macs[0], 2.0) is None
    assert events.admit(ONE, AGAIN_S) is None
    assert events.admit(ONE, 1.0 + AGAIN_S) == 0
    later = sum(events.admit(mac, 1.0 + AGAIN_S) is not None for mac in reversed(macs))
    assert later == MAX_TOLD - 1, "as many again, and no more"
    assert len(events._reported) == MAX_TOLD
