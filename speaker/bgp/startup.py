"""Keeps a new speaker unready until it has a BGP session, or no other speaker has one. `readiness.py` beside it decides."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

import anyio
import structlog

from announcer.bgp.session import State
from cluster.text import few
from speaker.bgp.readiness import STABLE_S, Expectation, OtherSession, OwnSession, expectation
from speaker.bgp.router import Router
from speaker.bgp.survey import Survey
from speaker.state import SpeakerState

log = structlog.get_logger()

POLL_S: Final = 0.1
FIRST_SURVEY_S: Final = 2 * STABLE_S
"""Sessions usually count by then, so that nobody has to be asked."""
NEXT_SURVEY_S: Final = 10.0


def own_sessions(routers: Mapping[str, Router], now: float) -> list[OwnSession]:
    """The sessions of this speaker; `now` is monotonic seconds."""
    return [
        OwnSession(
            name,
            now - each.since if each.state is State.ESTABLISHED else None,
            len(each.told),
            each.last_error,
        )
        for name, each in routers.items()
    ]


class StartupCheck:
    """Passes once, and for good: the DaemonSet controller replaces all unready Pods at once, so a later loss must not count."""

    def __init__(
        self, state: SpeakerState, routers: Callable[[], Mapping[str, Router]], *, skip: bool
    ) -> None:
        self._state = state
        self._routers = routers
        self._passed = skip
        self._other: OtherSession | None = None

    def why_not_ready(self) -> str | None:
        """None once the check has passed."""
        if self._passed or self._met():
            return None
        return f"no BGP session yet: {self._expected().lack(self._own(), self._other)}"

    async def run(self, survey: Survey) -> None:
        """Returns when the check has passed."""
        while not self._passed and self._state.why_not_ready() is not None:  # noqa: ASYNC110 - it has many causes
            await anyio.sleep(POLL_S)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._ask_others, survey)
            while not self._passed and not self._met():  # noqa: ASYNC110 - so has this, time among them
                await anyio.sleep(POLL_S)
            tasks.cancel_scope.cancel()

    def _met(self) -> bool:
        if self._state.why_not_ready() is None and self._expected().met_by(self._own()):
            self._passed = True
        return self._passed

    def _expected(self) -> Expectation:
        return expectation(self._state.decider, self._state.config_error)

    def _own(self) -> list[OwnSession]:
        return own_sessions(self._routers(), time.monotonic())

    async def _ask_others(self, survey: Survey) -> None:
        await anyio.sleep(FIRST_SURVEY_S)
        while (other := await self._find(survey)) is not None:
            if self._other is None:
                lack = self._expected().lack(self._own(), other)
                log.warning("readinessWaitsForBgp", error=lack)
            self._other = other
            await anyio.sleep(NEXT_SURVEY_S)
        if survey.silent:
            log.warning("otherSessionsUnknown", nodes=few(survey.silent), port=survey.port)
        self._passed = True

    async def _find(self, survey: Survey) -> OtherSession | None:
        """A session of another speaker that this one should have too. Who had one the last time is asked first."""
        expected, decider = self._expected(), self._state.decider
        pods = self._state.peers
        nodes = expected.nodes_to_ask(decider, filter(None, map(pods.node_at, pods.running())))
        last = [node for node in nodes if self._other is not None and node == self._other.node]
        for asked in (last, nodes):
            hosts = {node: decider.node_object(node).host_ip for node in asked}
            if (found := await survey.first(hosts, partial(expected.misses, self._own()))) is not None:
                return found
        return None
