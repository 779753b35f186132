"""Waits for the stages of a drill: the address works, requests stop failing, and no request is pending."""

import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from http import HTTPStatus
from typing import Final

import anyio

from cluster.text import shown
from vipring.drill.client import Client
from vipring.drill.connections import JUDGED_AFTER_S
from vipring.drill.errors import DrillError
from vipring.drill.exchange import CERTIFICATE, Failure
from vipring.drill.replies import TIMEOUT, Wait, counted
from vipring.drill.target import Target

STEADY_S: Final = JUDGED_AFTER_S + 1.0
"""The minimum time without a failed request before a drill ends. By then, hung connections are detectable too."""
STEADY_REQUESTS: Final = 300
"""The number of consecutive successful requests that a drill needs before it ends.

If one Pod in 50 is dead, such a streak occurs by chance once in 400 tries.
"""
BASELINE_REQUESTS: Final = 100
"""The number of consecutive successful requests that a drill needs before it causes the failure.

With fewer, a Service that already loses requests would pass, and the drill would blame the failover for them.
"""
BASELINE_WITHIN_S: Final = 5.0
"""How long the first requests of a drill may fail, for example while caches fill."""
PROGRESS_S: Final = 5.0
POLL_S: Final = 0.25

_ADVICE: Final = {
    CERTIFICATE: "--cacert names its CA, and --insecure accepts any certificate",
    TIMEOUT: "--request-timeout allows slower answers",
    "HTTP 404": "check the URL's host and path",
    "HTTP 429": "lower --rate",
}

Tell = Callable[[str], None]


def steady_s(interval_s: float) -> float:
    """Return for how long no request may fail before a drill considers the Service recovered.

    `interval_s` is the time between requests. Failures less than the result apart are reported as one outage.
    """
    return max(STEADY_S, STEADY_REQUESTS * interval_s)


async def baseline(client: Client, aim: Target) -> tuple[str, ...]:
    """Wait until the address replies reliably, and return warnings about the validity of the measurement.

    Raises DrillError if the address does not work.
    """
    site = aim.drill_port.website
    began = time.monotonic()
    seconds = BASELINE_REQUESTS * client.answers.interval_s
    if not await _wait_until_steady(client, seconds, BASELINE_WITHIN_S):
        what = f"{aim.address} port {aim.drill_port.port} ({site.url if site else aim.drill_port.protocol})"
        answers = client.snapshot()
        until = client.settled
        failure = client.failure or Failure(TIMEOUT)
        why = f"{failure.code}: {shown(failure.detail, 200)}" if failure.detail else failure.code
        advice = f"; {_ADVICE[failure.code]}" if site and failure.code in _ADVICE else ""
        raise DrillError(
            f"{what} does not answer this machine steadily ({answers.lost(began, until)} of "
            f"{answers.count(began, until)} requests failed; {why}): nothing was touched{advice}"
        )
    if site is None or client.response is None or client.response.status < HTTPStatus.MULTIPLE_CHOICES:
        return ()
    status, location = client.response
    if secure := site.upgraded(location):
        raise DrillError(
            f"{site.url} only redirects to https: nothing was touched; use --url {shown(secure, 200)}"
        )
    to = f" to {shown(location, 200)}, which is not followed" if location else ""
    return (
        f"{site.url} answers with HTTP {status}{to}. "
        "If an ingress controller sends that itself, the application's Pods are not measured",
    )


async def recovery(client: Client, within_s: float, tell: Tell) -> bool:
    """Watch until no request fails any more; False if some still do after `within_s`."""
    seconds = steady_s(client.answers.interval_s)
    tell(f"watching until no request has failed for {seconds:.0f} s")
    return await _wait_until_steady(client, seconds, within_s)


async def patience(
    client: Client, since: float, until: float, limit_s: float, tell: Tell
) -> tuple[Wait, ...]:
    """Wait until all requests sent between `since` and `until` have finished, and return their outcomes.

    The client abandons each request after `limit_s`.
    """
    due = time.monotonic()
    while pending := (answers := client.snapshot()).pending(since, until):
        if (now := time.monotonic()) >= due:
            due = now + PROGRESS_S
            tell(
                f"waiting for unanswered requests as a browser would: {len(pending)} left, "
                f"the oldest at {now - min(pending):.0f} s of {limit_s:g} s (--hang-timeout)"
            )
        await anyio.sleep(POLL_S)
    return answers.waits(since, until)


async def _wait_until_steady(client: Client, seconds: float, within_s: float) -> bool:
    """Wait for `seconds` without a failed request. Return False if no such period begins within `within_s`."""
    began = time.monotonic()
    while True:
        until = client.settled
        answers = client.snapshot()
        if until - seconds >= began and answers.steady(until - seconds, until):
            return True
        if answers.lost(began + within_s, until):
            return False
        await anyio.sleep(POLL_S)


@asynccontextmanager
async def progress(client: Client, tell: Tell) -> AsyncIterator[None]:
    """Report failed requests to the user every few seconds while the block runs."""

    async def run() -> None:
        began = client.settled
        reported = began
        while True:
            await anyio.sleep(PROGRESS_S)
            until = client.settled
            answers = client.snapshot()
            if reasons := answers.failures(reported, until):
                period = answers.failing(began, until, steady_s(answers.interval_s))[-1]
                tell(
                    f"some requests have failed for {period.seconds:.1f} s so far: {sum(reasons.values())} of the last "
                    f"{answers.count(reported, until)} ({counted(reasons)})"
                )
            reported = until

    try:
        async with anyio.create_task_group() as group:
            group.start_soon(run)
            yield
            group.cancel_scope.cancel()
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None


async def within(seconds: float, condition: Callable[[], Awaitable[bool]]) -> bool:
    """Poll `condition` until it is true, or return False after `seconds`.

    A DrillError, as from an unreachable API server, counts as "not yet".
    """
    with anyio.move_on_after(seconds):
        while True:
            with suppress(DrillError):
                if await condition():
                    return True
            await anyio.sleep(POLL_S)
    return False
