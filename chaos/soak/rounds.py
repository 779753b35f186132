"""Plays one round: the steps under traffic, the wait for the invariants, and a planned move."""

import os
import time
from collections.abc import AsyncIterator, Collection
from typing import Final

import anyio
import msgspec

from chaos.errors import ChaosError
from chaos.lab.errors import LabError
from chaos.lab.plan import CLIENT, FAR_CLIENT
from chaos.soak import invariants, rules
from chaos.soak.changes import set_maintenance
from chaos.soak.client import Close, Connection, Hold, Target
from chaos.soak.invariants import Checker, View
from chaos.soak.logs import Logs
from chaos.soak.processes import AbsentError
from chaos.soak.schedule import ACTIONS
from chaos.soak.site import Site
from chaos.soak.steps import Round, Step
from cluster.errors import ClusterError

_HOSTS: Final = (CLIENT.name, FAR_CLIENT.name)
_ANSWER_S: Final = 1.0
"""A working connection gets an answer within this time."""
_RESUME_S: Final = 10.0
"""After a planned move, a connection may take so long to get its next one."""
_ARRIVALS_S: Final = 2.0
"""During the steps, further connections are opened at this interval."""


class Outcome(msgspec.Struct, frozen=True):
    """How a round went. `kept` connections worked before the planned move, and had to survive it."""

    number: int
    violations: list[str]
    skipped: list[str]
    """The steps whose target was absent at that moment, because of another step."""
    steps_s: float
    settled_s: float
    waited_for: dict[str, str]
    """The last violation of each check before they all passed."""
    lasting: int
    """The violations of earlier rounds that have not ended. They are reported only once."""
    kept: int
    load: float


class Player:
    """Plays rounds on one site, one after the other."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._checker = Checker(site)
        self._logs = Logs(site.lab.run_dir / "logs")
        self._view: View | None = None

    async def prepare(self, *, routed: bool) -> list[str]:
        """Install what the next round needs. Returns the invariants that do not hold even without a fault."""
        if routed and not self._site.routed:
            await self._site.add_bgp_and_reporter()
        elif self._view is not None:
            return []
        if not (violations := await self._checker.settle()):
            self._view = await self._checker.update_view()
        return violations

    async def play(self, planned: Round) -> Outcome:
        """Play a round after `prepare`. Raises ChaosError, LabError or ClusterError if the lab fails."""
        site = self._site
        before = self._view
        began = time.monotonic()
        kept = 0
        assert before is not None
        skipped, violations = await self._play_steps(planned.steps, self._targets(before))
        ended = time.monotonic()
        violations += await self._checker.settle()
        settled = time.monotonic()
        waited_for = self._checker.waited_for
        try:
            if not violations:
                self._view = await self._checker.update_view()
                violations += self._renumbered(before, self._view)
                site.renumbered.clear()
                kept, broken = await self._play_move(planned, self._view)
                violations += broken
        except (ClusterError, ChaosError, LabError) as error:
            violations.append(f"unreadable: {error}")
        for host in _HOSTS:
            await site.clients[host].ask(Close(), type(None))
        violations += self._logs.read_new_faults()
        steps_s, settled_s, load = (round(x, 1) for x in (ended - began, settled - ended, os.getloadavg()[0]))
        return Outcome(
            planned.number,
            violations,
            skipped,
            steps_s,
            settled_s,
            waited_for,
            self._checker.lasting,
            kept,
            load,
        )

    def _targets(self, view: View) -> list[Target]:
        return [target for _, target in view.targets(self._site) if target.protocol == "TCP"]

    async def _hold(self, targets: Collection[Target] = ()) -> dict[tuple[str, int], Connection]:
        """Open further connections. Returns all, by their host and their number there."""
        found = {}
        for host in _HOSTS:
            request = Hold([target for target in targets if invariants.client_of(target) == host])
            for number, each in enumerate(await self._site.clients[host].ask(request, list[Connection])):
                found[host, number] = each
        return found

    async def _play_steps(
        self, steps: Collection[Step], targets: list[Target]
    ) -> tuple[list[str], list[str]]:
        """Returns the steps that found no target, and those that the lab could not carry out."""
        site = self._site
        skipped = []
        failed = []
        open_steps = len(steps)

        async def play(step: Step) -> None:
            nonlocal open_steps
            await anyio.sleep(step.at)
            try:
                await ACTIONS[step.action].play(site, step)
            except (AbsentError, ProcessLookupError) as error:
                skipped.append(f"{step.action} at {step.at} s: {error}")
            except LabError as error:
                failed.append(f"lab: {step.action} at {step.at} s: {error}")
            open_steps -= 1

        await self._hold(targets)
        async with anyio.create_task_group() as tasks:
            for step in steps:
                tasks.start_soon(play, step)
            while open_steps:
                await anyio.sleep(_ARRIVALS_S)
                targets = targets[4:] + targets[:4]
                await self._hold(targets[:4])
        # Kubernetes deletes the Pods of a Node that was gone for long.
        running = {pod["metadata"]["name"] for pod in (await site.request("GET", "/api/v1/pods"))["items"]}
        for name in site.backends.keys() - running:
            lost = site.backends.pop(name)
            await site.add_backend(lost)
        return skipped, failed

    def _renumbered(self, before: View, after: View) -> list[str]:
        return [
            f"addresses: {key} had {before.addresses[key]}, and has {after.addresses[key]} without a cause"
            for key in sorted((before.addresses.keys() & after.addresses.keys()) - self._site.renumbered)
            if before.addresses[key] != after.addresses[key]
        ]

    async def _answered(self, wanted: Collection[tuple[str, int]], seconds: float) -> set[tuple[str, int]]:
        """Those of these connections that get a further answer within so many seconds."""
        before = await self._hold()
        deadline = time.monotonic() + seconds
        while True:
            await anyio.sleep(_ANSWER_S / 2)
            now = await self._hold()
            alive = {key for key in wanted if not now[key].error}
            answered = {key for key in alive if now[key].answers > before[key].answers}
            if answered == alive or time.monotonic() > deadline:
                return answered

    async def _play_move(self, planned: Round, view: View) -> tuple[int, list[str]]:
        """Every working connection must survive it, however it began. Returns their number, and the violations."""
        site = self._site
        node = planned.moved_node
        held = await self._hold(self._targets(view))
        working = await self._answered(held, _ANSWER_S)
        written = await rules.read(site, node)

        async def addresses_leave(_: Site, now: View) -> AsyncIterator[str]:
            status = now.speakers[node]
            for vip in status.vips:
                # Under policy Local, a node keeps the addresses that no other can serve.
                stays = vip.owner == node and any(site.services[key].local for key in vip.services)
                if not status.maintenance or (vip.announcing and not stays):
                    yield f"{node} in maintenance: {vip.address} of {vip.owner} has the claim {vip.claim}"

        async def fresh_rules(_: Site, __: View) -> AsyncIterator[str]:
            if differing := written.differences(await rules.read(site, node)):
                yield f"the old and the new speaker of {node} differ in {sorted(differing)[:6]}"

        if planned.move == "restart":
            await site.delete_speaker(node)
            violations = await self._checker.settle((*invariants.AGREEMENT, fresh_rules))
        else:
            await set_maintenance(site, node, on=True)
            violations = await self._checker.settle((addresses_leave,))
            await self._answered(working, _ANSWER_S)
            await set_maintenance(site, node, on=False)
            violations += await self._checker.settle(invariants.AGREEMENT)
        if not working:
            violations.append("connections: none worked before the planned move")
        broken = working - await self._answered(working, _RESUME_S)
        connections = await self._hold()
        for each in (connections[key] for key in sorted(broken)):
            violations.append(
                f"connections: the {planned.move} of {node} broke one to {view.users.get(each.target.address)}"
                f" at {each.target.address} and {each.pod}: {each.error or 'it hangs'}"
            )
        return len(working), violations
