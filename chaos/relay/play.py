"""Play one case on a site: start the clients, act, wait until the Service is whole, and count."""

import contextlib
import math
import os
import time
from collections import Counter
from collections.abc import Collection, Iterable
from typing import Final

import anyio
import msgspec

from chaos.instruments import running, traffic
from chaos.instruments.traffic_figures import TrafficRecord
from chaos.relay.cases import Case
from chaos.relay.site import CLOSED, LOCAL, WITHIN_S, Site
from chaos.relay.surveys import Measure, Survey
from chaos.stage import until

_REQUESTS: Final = frozenset({"requests", "queries"})
_LATE_S: Final = 1.0
"""Idle connections stay idle for so long after their reset was due. One that gets it only by sending then has hung."""
_BFD_BOUND_S: Final = 1.2
"""The router has removed a dead node from its ECMP paths after so long."""
_UNREADY_S: Final = 2.0
"""How long kube-proxy lacks a Pod that was wrongly reported as not ready.

That is one period of the Pod's probe, and one of kube-proxy's own updates.
"""
_HUNG_AFTER_A_DEATH: Final = 0.1
_HUNG_WITHOUT_RELAY: Final = 0.4
"""The part of the open connections that may hang by BGP.

The router's hash decides which ones meet a closed conntrack entry.

Both are about twice the worst recorded run: 5 of 100 after a death, and 23 where the relay cannot work."""


class Figures(msgspec.Struct, frozen=True, omit_defaults=True):
    """What one client saw. It counts requests, connections, flows or transfers, by its mode."""

    mode: str
    service: str
    total: int
    failed: int
    errors: dict[str, int] = {}
    last_failure_s: float = 0.0
    """From the fault to the start of the last request or flow that failed."""
    doomed: int = 0
    """Connections through a node that lost power, to its Pod, or to a Pod that has exited.

    Of requests: the failures that `Site.unready` accounts for."""
    needless: int = 0
    """Broken connections that were not doomed. Flows with more than one backend."""
    longest_wait_s: float = 0.0
    hung: int | None = None
    """The failed connections or transfers that got no reset either. None for other modes."""
    last_reset_s: float = 0.0
    """From the fault to the last reset of a connection."""

    @property
    def reset(self) -> int | None:
        """The failed connections or transfers whose client learned that they had ended."""
        return None if self.hung is None else self.failed - self.hung


class Result(msgspec.Struct, frozen=True):
    """One run of a case. `load` is the machine's load average at its end."""

    case: str
    variant: str
    load: float
    seconds: float
    power_lost: bool
    figures: tuple[Figures, ...]
    forbidden: dict[str, int] = {}
    """By how much the counts of `Case.never` grew."""
    surveys: tuple[Survey, ...] = ()

    @property
    def recovery_s(self) -> float | None:
        """From a loss of power to the last failed request or flow. None if the run has no such figure."""
        times = [
            one.last_failure_s
            for one in self.figures
            if self.power_lost and one.mode in {*_REQUESTS, "flows"} and one.service != CLOSED
        ]
        return max(times, default=None)


async def play(site: Site, case: Case) -> Result:
    """Run a case once. Raises ChaosError, LabError or ClusterError if it cannot be carried out."""
    began = time.monotonic()
    site.unready.clear()
    async with case.setting(site), contextlib.AsyncExitStack() as stack:
        clients: dict[tuple[str, str], running.Traffic] = {}

        async def start(wanted: Iterable[tuple[str, str]]) -> None:
            for mode, service in wanted:
                clients[mode, service] = await site.start_client(
                    mode, service, case.source_ports, hang_s=case.hang_s
                )
                stack.callback(clients[mode, service].kill)
            await _ready(clients.values())

        # Under real kubelets kube-proxy is a Pod, and only the requests show that it has caught up.
        if not site.variant.helm:
            await site.kube_proxy_follows()
        # The other clients start only when requests succeed.
        await start(key for key in case.clients if key[0] in _REQUESTS)
        requests = [client for (_, service), client in clients.items() if service != CLOSED]
        await _whole(requests, time.monotonic(), 0.5)
        await start(key for key in case.clients if key[0] not in _REQUESTS)
        before = {name: await count(site) for name, count in case.never.items()}
        prelude = await _run_surveys(site, case.prelude)
        was_up = set(site.up)
        called = time.monotonic()
        acted_at = await case.act(site)
        fault = acted_at or called
        if not case.shuts_out:
            await _whole(requests, time.monotonic(), case.clean_s)
        idle_until = math.inf
        if case.resets_within_s is not None:
            await anyio.sleep(max(fault + case.resets_within_s + _LATE_S - time.monotonic(), 0))
            idle_until = time.monotonic()
        async with anyio.create_task_group() as tasks:
            for client in clients.values():
                tasks.start_soon(client.stop)
        dead = was_up - set(site.up)
        figures = tuple(
            _count(site, key, client.record(), fault, dead, idle_until) for key, client in clients.items()
        )
        if case.shuts_out:
            figures = tuple(map(_as_closed, figures))
        grown = {name: await count(site) - before[name] for name, count in case.never.items()}
        afterwards = await _run_surveys(site, case.surveys)
    surveys = (*prelude, *afterwards)
    seconds = time.monotonic() - began
    load = os.getloadavg()[0]
    return Result(case.name, str(site.variant), load, seconds, bool(dead), figures, grown, surveys)


async def _run_surveys(site: Site, measures: Iterable[Measure]) -> list[Survey]:
    """Run one after the other. A survey may change the site first, as by a flood, an upgrade or a cold start."""
    surveys = []
    for run_survey in measures:
        survey = await run_survey(site)
        surveys.append(survey)
    return surveys


async def _ready(clients: Collection[running.Traffic]) -> None:
    async def ready() -> bool:
        return all(client.record().ready for client in clients)

    await until("the clients do not start", ready, WITHIN_S)


async def _whole(clients: Collection[running.Traffic], since: float, seconds: float) -> None:
    async def clean() -> bool:
        return all(client.record().clean_s(since) >= seconds for client in clients)

    await until("requests keep failing", clean, WITHIN_S)


def _count(
    site: Site,
    key: tuple[str, str],
    record: TrafficRecord,
    fault: float,
    dead: Collection[str],
    idle_until: float = math.inf,
) -> Figures:
    match key[0]:
        case "requests" | "queries":
            failed = record.failed(fault)
            # kube-proxy may drop the endpoint before the address has moved, and the next owner's may be gone too.
            unready = site.unready.issuperset([site.owner] if key[1] == LOCAL else site.up)
            return Figures(
                *key,
                total=sum(one.started >= fault for one in record.requests),
                failed=len(failed),
                errors=Counter(one.error for one in failed),
                last_failure_s=max((one.started - fault for one in failed), default=0.0),
                doomed=min(len(failed), round(_UNREADY_S * traffic.REQUESTS_PER_S)) if unready else 0,
            )
        case "connections" | "arrivals" | "downloads" | "reconnections":
            spared = [
                one
                for one in record.connections
                if one.pod not in site.exited
                and not {site.node_of(one.pod), site.carrier(one.peer, one.pod)}.intersection(dead)
            ]
            broken = [one for one in record.connections if one.error]
            reset = [
                one for one in broken if one.error != traffic.TIMEOUT and (one.busy or one.ended < idle_until)
            ]
            return Figures(
                *key,
                total=len(record.connections),
                failed=len(broken),
                errors=Counter(
                    f"{one.error} ({'busy' if one.busy else 'idle'})" for one in spared if one.error
                ),
                doomed=len(record.connections) - len(spared),
                needless=sum(bool(one.error) for one in spared),
                longest_wait_s=max((one.longest_wait_s for one in spared), default=0.0),
                hung=len(broken) - len(reset),
                last_reset_s=max((one.ended - fault for one in reset), default=0.0),
            )
        case "flows":
            flows = [one for one in record.flows if one.started >= fault]
            lost = [one for one in flows if one.answers < 0.9 * traffic.DATAGRAMS]
            # UDP gets no second chance, so a flow changes its backend when the router rehashes, with or without the
            # relay.
            rehashed = fault + _BFD_BOUND_S * (bool(dead) and site.variant.announce == "bgp")
            return Figures(
                *key,
                total=len(flows),
                failed=len(lost),
                last_failure_s=max((one.started - fault for one in lost), default=0.0),
                needless=sum(len(one.pods) > 1 for one in flows if one.started >= rehashed),
            )
        case _:
            (transfer,) = record.transfers
            errors = {transfer.error: 1} if transfer.error else {}
            return Figures(
                *key,
                total=1,
                failed=len(errors),
                errors=errors,
                needless=len(errors),
                longest_wait_s=transfer.longest_wait_s,
                hung=int(transfer.error == traffic.TIMEOUT),
            )


def _as_closed(figures: Figures) -> Figures:
    """A Service whose Pods are shut is judged like the closed one: everything must fail."""
    doomed = figures.total if figures.mode == "connections" else 0
    return msgspec.structs.replace(figures, service=CLOSED, doomed=doomed, needless=0)


def broken_promises(case: Case, result: Result, *, recovery_s: float, some_hang: bool = False) -> list[str]:
    """What the relay promises and this run did not show.

    After a loss of power or a pause, requests may fail for `recovery_s`.

    With `some_hang`, connections that must be reset may hang instead, but only a few, and never all of them.
    """
    may_hang = _HUNG_AFTER_A_DEATH if case.keeps_connections else _HUNG_WITHOUT_RELAY
    found = [f"{count} {name}" for name, count in result.forbidden.items() if count > 0]
    for one in result.figures:
        excused = some_hang and bool(one.reset) and (one.hung or 0) <= may_hang * one.total
        if one.service == CLOSED:
            kept = one.failed == one.total
        elif one.mode == "requests" and not case.keeps_connections:
            # A request that is under way is an open connection too.
            kept = one.failed == one.errors.get("ECONNRESET", 0) <= 2
        elif one.mode in {*_REQUESTS, "flows"}:
            kept = not one.needless and (
                one.last_failure_s <= recovery_s
                if result.power_lost or case.pauses
                else one.failed == one.doomed
            )
        elif case.keeps_connections:
            late = case.resets_within_s is not None and (
                (one.hung and not excused) or one.last_reset_s > case.resets_within_s
            )
            kept = not one.needless and not late and one.doomed <= case.most_doomed * one.total
        else:
            kept = excused or not any(error.startswith(traffic.TIMEOUT) for error in one.errors)
        if not kept or not one.total:
            found.append(describe(one))
    return found + [str(survey) for survey in result.surveys if not survey.kept]


def describe(figures: Figures) -> str:
    """One client's figures as a line."""
    parts = [f"{figures.mode} to {figures.service}: {figures.failed} of {figures.total} failed"]
    if figures.failed and figures.hung is not None:
        parts.append(f"{figures.reset} were reset and {figures.hung} hung")
    if figures.last_reset_s:
        parts.append(f"the last reset came after {figures.last_reset_s:.2f} s")
    if figures.last_failure_s and figures.service != CLOSED:
        parts.append(f"the last after {figures.last_failure_s:.2f} s")
    if figures.doomed and figures.mode == "requests":
        parts.append(f"{figures.doomed} are put down to a kubelet that reported its Pod as not ready")
    elif figures.doomed and figures.service != CLOSED:
        parts.append(f"{figures.doomed} depended on a node or Pod that is gone")
    if figures.mode == "flows":
        parts.append(f"{figures.needless} changed their backend")
    if figures.longest_wait_s:
        parts.append(f"longest wait {figures.longest_wait_s:.2f} s")
    parts += [f"{count} {error}" for error, count in figures.errors.items()]
    return ", ".join(parts)
