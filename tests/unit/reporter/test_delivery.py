"""Which responses decide when the next write is first repeated."""

from http import HTTPStatus
from types import SimpleNamespace

import pytest

from reporter.delivery import FIRST_PAUSE_S, Delivery, ResponseTime
from reporter.writes import MERGE_PATCH, Write

SLOW = {"took_s": 0.5}
FAST = {"took_s": 0.01}


def write(kind="pod"):
    return Write(kind, "/path", MERGE_PATCH, {}, version="1", namespace="default")


def ignore(*_, **__):
    pass


def pause_after(*responses):
    owner = SimpleNamespace(response_time=ResponseTime(), write_throttled=ignore, write_ended=ignore)

    def respond(took_s, status=HTTPStatus.OK, kind="pod"):
        Delivery(write(kind), owner, 0).receive(status, 0, took_s=took_s)

    for response in responses:
        respond(**response)
    return Delivery(write(), owner, 0).next_deadline()


def test_the_pause_shrinks_gradually_once_responses_are_fast_again():
    assert pause_after(SLOW) > pause_after(SLOW, FAST) > pause_after(SLOW, *[FAST] * 10) == FIRST_PAUSE_S


def test_one_slow_response_among_fast_ones_changes_nothing():
    assert pause_after(FAST, SLOW) == FIRST_PAUSE_S


def test_a_conflict_counts_like_a_success():
    assert pause_after(SLOW | {"status": HTTPStatus.CONFLICT}) == pause_after(SLOW) > FIRST_PAUSE_S


@pytest.mark.parametrize(
    "ignored",
    [
        {"status": HTTPStatus.TOO_MANY_REQUESTS},
        {"status": HTTPStatus.INTERNAL_SERVER_ERROR},
        {"kind": "configmap"},
    ],
)
def test_transient_errors_and_the_configmap_do_not_count(ignored):
    assert pause_after(SLOW | ignored) == FIRST_PAUSE_S
    assert pause_after(SLOW, FAST | ignored) == pause_after(SLOW)
