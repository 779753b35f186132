"""When a drill begins and when it ends, with a scripted client and a virtual clock."""

from types import SimpleNamespace

import anyio
import anyio.lowlevel
import pytest

from vipring.drill import watch
from vipring.drill.connections import JUDGED_AFTER_S
from vipring.drill.errors import DrillError
from vipring.drill.exchange import Failure, Response
from vipring.drill.replies import Answers, Wait
from vipring.drill.target import DrillPort, Target
from vipring.drill.website import website

AIM = Target(
    "default/web", "198.18.1.0", DrillPort(80, "TCP", website=website("http://shop.test")), "n1", ("n2",), ()
)


@pytest.fixture
def scripted(monkeypatch):
    """Makes a client of which every `every`th request fails before `until_s`. Sleeping moves its clock."""

    def make(until_s=0.0, *, every=3, rate=100, **latest):
        def snapshot():
            sent = {number: number / rate for number in range(int(client.settled * rate))}
            answered = {number: at for number, at in sent.items() if number % every or at >= until_s}
            return Answers(1 / rate, sent, answered)

        async def sleep(seconds):
            await anyio.lowlevel.checkpoint()
            client.settled += seconds

        latest = {"failure": None, "response": Response(200), **latest}
        client = SimpleNamespace(settled=0.0, answers=Answers(1 / rate), snapshot=snapshot, **latest)
        monkeypatch.setattr(watch, "time", SimpleNamespace(monotonic=lambda: client.settled))
        monkeypatch.setattr(
            watch, "anyio", SimpleNamespace(sleep=sleep, create_task_group=anyio.create_task_group)
        )
        return client

    return make


@pytest.mark.parametrize(("every", "rate"), [(3, 100), (3, 20), (200, 20)])
async def test_it_watches_until_a_partial_outage_is_over(scripted, every, rate):
    client = scripted(50.01, every=every, rate=rate)
    assert await watch.recovery(client, 120, print)
    assert client.settled == pytest.approx(50 + watch.steady_s(1 / rate), abs=0.5)


async def test_it_gives_up_on_failures_that_outlast_the_timeout(scripted):
    client = scripted(50)
    assert not await watch.recovery(client, 20, print)
    assert client.settled == pytest.approx(20, abs=0.5)


async def test_answers_from_before_the_move_do_not_end_the_watch(scripted):
    client = scripted(rate=500)
    client.settled = 30.0
    assert await watch.recovery(client, 0, print)
    assert client.settled >= 30 + JUDGED_AFTER_S


async def test_failures_are_told_while_they_last(scripted):
    client = scripted(9)
    told = []
    async with watch.progress(client, told.append):
        while client.settled < 30:
            await anyio.lowlevel.checkpoint()
    assert told == [
        "some requests have failed for 5.0 s so far: 167 of the last 500 (timeout: 167)",
        "some requests have failed for 9.0 s so far: 133 of the last 500 (timeout: 133)",
    ]


@pytest.mark.parametrize(("ends_at", "ages"), [(20, []), (32, [18, 23, 28])])
async def test_it_waits_only_while_a_request_of_the_drill_is_pending(scripted, ends_at, ages):
    """The first and the last request never end, but they were sent before and after the measurement."""
    client = scripted()
    told = []
    hung = Wait(ends_at - 2, "HTTP 504")
    client.settled = 20.0
    client.snapshot = lambda: Answers(
        1, {0: 0.0, 1: 2.0, 2: 19.0}, ended={1: hung} if client.settled >= ends_at else {}
    )
    assert await watch.patience(client, 1, 19, 60, told.append) == (hung,)
    assert client.settled == ends_at
    assert told == [
        f"waiting for unanswered requests as a browser would: 1 left, the oldest at {age} s of 60 s (--hang-timeout)"
        for age in ages
    ]


async def test_an_error_passes_through_the_progress(scripted):
    with pytest.raises(DrillError, match="mend it"):
        async with watch.progress(scripted(), print):
            raise DrillError("mend it")


async def test_the_first_requests_may_fail(scripted):
    assert await watch.baseline(scripted(2), AIM) == ()


@pytest.mark.parametrize(
    ("failure", "said"),
    [
        (
            Failure("HTTP 503"),
            r"\(http://shop.test/\).*11 of 105 requests failed; HTTP 503\): nothing was touched$",
        ),
        (Failure("certificate", "self-signed"), r"certificate: self-signed\): nothing was touched; --cacert"),
    ],
)
async def test_a_website_that_already_fails_now_and_then_is_refused(scripted, failure, said):
    with pytest.raises(DrillError, match=said):
        await watch.baseline(scripted(999, every=10, rate=20, failure=failure), AIM)


async def test_a_redirect_to_https_is_refused(scripted):
    with pytest.raises(DrillError, match=r"use --url https://shop\.test/$"):
        await watch.baseline(scripted(response=Response(308, "https://shop.test/")), AIM)


@pytest.mark.parametrize("response", [Response(302, "/login"), Response(302, "https://[a"), Response(401)])
async def test_an_answer_that_may_come_from_the_ingress_controller_is_doubted(scripted, response):
    (doubt,) = await watch.baseline(scripted(response=response), AIM)
    assert f"answers with HTTP {response.status}" in doubt
