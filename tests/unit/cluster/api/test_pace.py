"""A client of a server that refuses what is too much, in virtual time."""

import heapq

import pytest

from cluster.api.backoff import MAX_RETRY_AFTER_S
from cluster.api.pace import LONGEST_S, RequestThrottle


def asked(seconds: float, *, callers: int, taken_a_second: float, retry_after_s: float) -> tuple[int, int]:
    """Requests sent and taken, where each caller asks again as soon as it has its answer, 10 ms later."""
    pace = RequestThrottle()
    budget = 0.0
    last = 0.0
    sent = 0
    taken = 0
    # When each caller's request reaches the server.
    waiting = []
    for caller in range(callers):
        wait_s = pace.reserve(0.0)
        waiting.append((wait_s, caller, 0.0))
    heapq.heapify(waiting)
    while waiting[0][0] < seconds:
        now, caller, postponed_s = heapq.heappop(waiting)
        if pace.postponed_s > postponed_s:
            heapq.heappush(waiting, (now + pace.postponed_s - postponed_s, caller, pace.postponed_s))
            continue
        budget = min(taken_a_second, budget + (now - last) * taken_a_second)
        last = now
        sent += 1
        answer = now + 0.01
        if budget >= 1:
            budget -= 1
            taken += 1
            pace.speed_up()
        else:
            pace.slow_down(now, answer, retry_after_s)
        wait_s = pace.reserve(answer)
        heapq.heappush(waiting, (answer + wait_s, caller, pace.postponed_s))
    return sent, taken


def test_a_server_that_never_refuses_sees_no_turns() -> None:
    pace = RequestThrottle()
    assert [pace.reserve(5.0) for _ in range(100)] == [0.0] * 100


@pytest.mark.parametrize("retry_after_s", [0.0, 1.0])
def test_a_busy_server_is_asked_little_more_than_it_takes(retry_after_s: float) -> None:
    sent, taken = asked(300, callers=8, taken_a_second=5, retry_after_s=retry_after_s)
    assert taken > 300 * 5 * 0.3
    assert sent - taken < taken / 2


def test_a_server_that_refuses_everything_is_asked_less_and_less() -> None:
    first, _ = asked(10, callers=8, taken_a_second=0, retry_after_s=0)
    later, _ = asked(1000, callers=8, taken_a_second=0, retry_after_s=0)
    assert (later - first) / 990 <= 1.2 / LONGEST_S


def test_retry_after_counts_for_all_within_reason() -> None:
    pace = RequestThrottle()
    pace.slow_down(0.0, 1.0, 7.0)
    assert pace.reserve(2.0) == 6.0
    pace.slow_down(0.0, 1.0, 99_999.0)
    assert pace.reserve(1.0) <= MAX_RETRY_AFTER_S + LONGEST_S


def test_full_speed_returns() -> None:
    pace = RequestThrottle()
    for second in range(20):
        pace.slow_down(float(second), second + 0.5, 0.0)
    for _ in range(40):
        pace.speed_up()
    pace.reserve(1000.0)
    assert pace.reserve(1000.0) == 0.0
