"""What is done in each lab, and what the clients see. Both products get the same acts, and are judged from outside."""

import contextlib
import itertools
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from functools import partial
from typing import Final

import anyio
import msgspec

from bench.compare.costs import idle_costs
from bench.compare.newservices import time_new_services
from bench.compare.results import (
    BUSY,
    DIRECT,
    KINDS,
    PATIENCE_S,
    PLANNED,
    POLICIES,
    WEBSITE,
    WINDOW_S,
    Connections,
    Effect,
    Resets,
    Run,
    Step,
)
from chaos.errors import ChaosError
from chaos.instruments import running, traffic
from chaos.instruments.traffic_figures import Connection
from chaos.instruments.webclient import TIMEOUT_S, Client
from chaos.scenarios import maintenance
from chaos.scenarios.acts import pods
from chaos.stage import until
from chaos.website import clients, objects, steering
from chaos.website.acts import CLEAN_S, GIVE_UP_S
from chaos.website.objects import APP, APP_PORT, GAME, SITES
from chaos.website.site import OWNER, WITHIN_S, Site
from cluster.annotations import EXCLUDE_LABEL

SERVICES: Final = {policy: f"direct-{policy}" for policy in POLICIES}
"""nginx's own LoadBalancer Services."""
COSTS: Final = "the idle costs"
NEW_SERVICES: Final = "the new Services"
"""These two can be selected like a step."""
SETTLE_S: Final = 30.0
IDLE_S: Final = 60.0
SWITCH_S: Final = 10.0
_AFTERWARDS_S: Final = 10.0
"""Connections stay open for so long after an interruption, because a reset may come late."""
_FIRST_SITE_PORT: Final = 17000
"""Above the ports of the direct clients."""
_SITE_PORTS: Final = 3000
"""The source ports of one site, which are enough for five minutes."""
_FIRST_KEPT_PORT: Final = 47000
"""Above the ports of the clients that send requests."""
_KEPT_PORTS: Final = 1000
"""The source ports of one client. It repeats a slow attempt from another port."""


def per_second(requests: Sequence[clients.Request], client: str, fault: float) -> list[tuple[int, int]]:
    """The sent and the failed requests of each second of the window. The first has those that the fault interrupted."""
    sent = [0] * WINDOW_S
    failed = [0] * WINDOW_S
    for one in requests:
        after = one.started - fault
        if one.client == client and (-TIMEOUT_S if one.error else 0) <= after < WINDOW_S:
            second = max(0, int(after))
            sent[second] += 1
            failed[second] += bool(one.error)
    return list(zip(sent, failed, strict=True))


def fates(connections: Sequence[Connection], cut: float | None = None) -> Connections:
    """With the time of a power `cut`, also when the resets came."""
    errors = [one.error for one in connections]
    resets = {}
    for kind in KINDS if cut is not None else ():
        own = [one for one in connections if one.busy == (kind == BUSY)]
        times = sorted(round(one.ended - cut, 2) for one in own if one.error not in {"", traffic.TIMEOUT})
        resets[kind] = Resets(len(own), [one for one in times if one <= PATIENCE_S])
    return Connections(len(errors), sum(map(bool, errors)), errors.count(traffic.TIMEOUT), resets)


async def measure(
    site: Site, run: Run, at_rest: Callable[[], Awaitable[None]], only: Collection[Step] = ()
) -> None:
    """Fill `run` with all measurements, or with `only` these. Raises ChaosError, LabError or ClusterError.

    `at_rest` waits until the product itself reports that it has settled.
    """
    lab = site.lab
    await lab.apply(
        objects.load_balancer(name, APP, APP_PORT, site.addresses[name], policy)
        for policy, name in SERVICES.items()
    )
    await lab.apply(objects.game(site.other_owner(OWNER), site.addresses[GAME]))
    await pods.speakers_rolled(site.stage)
    await site.stage.external_ips(list(site.addresses), WITHIN_S)
    await at_rest()
    if not only or COSTS in only:
        print(f"  idle, for {SETTLE_S + IDLE_S:g} s", flush=True)
        await anyio.sleep(SETTLE_S)
        run.costs = await idle_costs(site, IDLE_S)
    if not only or NEW_SERVICES in only:
        print(f"  {NEW_SERVICES}", flush=True)
        run.new_services_s = await time_new_services(site)
    direct = [Client(DIRECT[policy], site.addresses[name], patient=True) for policy, name in SERVICES.items()]
    sites = clients.of_sites(site, SITES, _FIRST_SITE_PORT, _SITE_PORTS)
    outside = site.outside, [*direct, *(client._replace(name=WEBSITE) for client in sites)]
    async with clients.running(lab.run_dir, {"outside": outside}) as requests:
        steps = _Steps(site, requests, run, at_rest)
        for step in Step:
            if step in only or not only:
                await steps.play(step)


class _Steps:
    def __init__(
        self, site: Site, requests: clients.Clients, run: Run, at_rest: Callable[[], Awaitable[None]]
    ) -> None:
        self._site = site
        self._requests = requests
        self._run = run
        self._at_rest = at_rest
        self._ports = itertools.count(_FIRST_KEPT_PORT, _KEPT_PORTS)
        self._used = [name for name in site.addresses if name != GAME]
        """The Services that have clients all the time, so that the ARP cache has their addresses."""
        self._fault = 0.0
        self._ring_is_fresh = True

    async def play(self, step: Step) -> None:
        lab = self._site.lab
        interruptions = {
            Step.PAUSE_2: partial(lab.pause, OWNER, 2),
            Step.PAUSE_5: partial(lab.pause, OWNER, 5),
            Step.PAUSE_10: partial(lab.pause, OWNER, 10),
            Step.SWITCH: partial(lab.restart_switch, SWITCH_S, keep_carrier=False),
        }
        if not self._ring_is_fresh:
            await self._renew_speakers()
        self._ring_is_fresh = step not in interruptions
        if step in interruptions:
            await self._interrupt(step, interruptions[step])
        else:
            await {Step.MOVE: self._move, Step.UPDATE: self._update, Step.DEATH: self._cut_power}[step]()

    async def _renew_speakers(self) -> None:
        """A ring is more patient after a wrong suspicion, so only the first interruption shows the worst case."""
        async with anyio.create_task_group() as tasks:
            for node in self._site.lab.nodes:
                tasks.start_soon(pods.renew_speaker, self._site.stage, node)
        await pods.rolled(self._site.stage, self._site.stage.daemon_set)

    async def _interrupt(self, step: Step, fault: Callable[[], Awaitable[float]]) -> None:
        async with self._measuring(step):
            self._fault = await fault()
            await anyio.sleep(_AFTERWARDS_S)
            # The client's ARP cache may not lead to OWNER again: MetalLB's speaker does not announce after its pause.
            await self._at_rest()

    async def _move(self) -> None:
        async with self._measuring(Step.MOVE):
            await self._label("true")
            await steering.until_announced(self._site, by_owner=False)
        await self._label(None)

    async def _update(self) -> None:
        async with self._measuring(Step.UPDATE):
            await pods.roll(self._site.stage, self._site.stage.daemon_set)
            await steering.until_announced(self._site, by_owner=True)

    async def _cut_power(self) -> None:
        await steering.steer(self._site, OWNER)
        async with self._measuring(Step.DEATH):
            print(f"  {await steering.describe(self._site, OWNER, steered=True)}", flush=True)
            self._fault = await self._site.lab.power_off(OWNER)
            # The step then waits CLEAN_S more, so the window's last request has ended.
            await anyio.sleep(WINDOW_S - CLEAN_S)
        seen = self._requests.requests()
        self._run.window = {name: per_second(seen, name, self._fault) for name in self._requests.names}

    @contextlib.asynccontextmanager
    async def _measuring(self, step: Step) -> AsyncIterator[None]:
        """Begin at rest, with new connections through OWNER. End when requests succeed again."""
        await steering.until_announced(self._site, by_owner=True, services=self._used)
        await self._at_rest()
        await self._until_clean(f"before {step}")
        with contextlib.ExitStack() as stack:
            kept = {policy: await self._open("connections", SERVICES[policy], stack) for policy in POLICIES}
            sessions = await self._open_sessions(stack) if step in PLANNED else None
            print(f"  {step}", flush=True)
            self._fault = time.monotonic()
            yield
            await self._until_clean(f"after {step}")
            async with anyio.create_task_group() as tasks:
                for client in filter(None, (*kept.values(), sessions)):
                    tasks.start_soon(client.stop)
        seen = self._requests.requests()
        cut = self._fault if step is Step.DEATH else None
        self._run.effects[step] = Effect(
            {name: clients.outage(seen, name, self._fault) for name in self._requests.names},
            {policy: fates(client.record().connections, cut) for policy, client in kept.items()},
            sessions and fates(sessions.record().connections),
        )

    async def _open_sessions(self, stack: contextlib.ExitStack) -> running.Traffic:
        sessions = await self._open("sessions", GAME, stack)
        await steering.until_announced(self._site, by_owner=True, services=[GAME])
        return sessions

    async def _open(self, mode: str, service: str, stack: contextlib.ExitStack) -> running.Traffic:
        lab = self._site.lab
        first = next(self._ports)
        client = await running.start_traffic(
            lab.client_exec,
            lab.run_dir / f"{mode}-{first}.jsonl",
            mode,
            self._site.addresses[service],
            80,
            range(first, first + _KEPT_PORTS),
            http=service != GAME,
            hang_s=PATIENCE_S,
        )
        stack.callback(client.kill)

        async def opened() -> bool:
            return client.record().ready

        await until(f"the {mode} do not open", opened, WITHIN_S)
        return client

    async def _until_clean(self, when: str) -> None:
        now = time.monotonic()
        if not await self._requests.clean_for(CLEAN_S, since=now, until=now + GIVE_UP_S):
            raise ChaosError(f"requests keep failing {when}")

    async def _label(self, value: str | None) -> None:
        """MetalLB heeds the first label, and vipring's chart the second."""
        patch = {"metadata": {"labels": dict.fromkeys((EXCLUDE_LABEL, maintenance.LABEL), value)}}
        await self._site.lab.api.patch(f"/api/v1/nodes/{OWNER}", patch, msgspec.Raw)
