"""What the cases do to the website, and what they measure. All raise ChaosError, LabError or ClusterError."""

import contextlib
import math
import os
import signal
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Any, Final

import anyio
import msgspec

from chaos import install
from chaos.errors import ChaosError
from chaos.helm import RELEASE
from chaos.instruments.webclient import Client
from chaos.kubectl import Kubectl
from chaos.scenarios.acts import pods, ringport
from chaos.stage import until
from chaos.website import clients, crowd, idle
from chaos.website.changes import Changes, first_times, watching
from chaos.website.objects import APP, APP_PORT, CALLER
from chaos.website.results import Count, Result, Time, patient, worst
from chaos.website.site import WITHIN_S, Site, entrance, processes

CLEAN_S: Final = 5.0
"""A case ends when nothing has been wrong for so long."""
GIVE_UP_S: Final = 150.0
_MARKS_WITHIN_S: Final = 30.0
_REPORTERS: Final = f"/apis/apps/v1/namespaces/{install.NAMESPACE}/deployments/{RELEASE}-reporter"
_APPLICATION: Final = f"/apis/apps/v1/namespaces/default/deployments/{APP}"


@contextlib.asynccontextmanager
async def recorded(site: Site) -> AsyncIterator[Changes]:
    """Watch, and add the changes to the lab's file changes.jsonl. The file's times are those of the logs."""
    async with watching(site.lab.api) as changes:
        try:
            yield changes
        finally:
            with (site.lab.run_dir / "changes.jsonl").open("ab") as file:
                timed = [one._replace(at=one.at + time.time() - time.monotonic()) for one in changes.log]
                file.write(msgspec.json.Encoder().encode_lines(timed))


def mark_times(changes: Changes, node: str, fault: float) -> dict[Time, float]:
    """When the node's Pods were marked and withdrawn."""
    times: dict[Time, float] = {}
    # Kubernetes withdraws the other endpoints much later.
    marked = {one.pod for one in changes.marks()}
    if slices := first_times((one for one in changes.withdrawals() if one.pod in marked), node):
        times |= {Time.FIRST_SLICE: slices[0], Time.LAST_SLICE: slices[-1]}
    if marks := first_times(changes.marks(), node):
        times |= {Time.FIRST_MARK: marks[0], Time.LAST_MARK: marks[-1]}
    return {name: round(at - fault, 3) for name, at in sorted(times.items(), key=lambda pair: pair[1])}


def mark_counts(changes: Changes, node: str, due: int) -> dict[Count, int]:
    """`due` Pods in `default` should have got a mark."""
    marked = len({one.pod for one in changes.marks() if (one.node, one.namespace) == (node, "default")})
    return {
        Count.MARKED: marked,
        Count.UNMARKED: max(0, due - marked),
        Count.WRONGED: len(changes.wronged(node)),
    }


# -- a node loses power -------------------------------------------------------------------------------------


async def power_cut(site: Site, *, node: str, watch_s: float = 0.0, full: bool = False) -> Result:
    """The clients go on for `watch_s` at least. A `full` node has 110 Pods."""
    lab = site.lab
    await site.boot_and_settle()
    if full:
        await crowd.fill(site, node)
        await site.boot_and_settle()
    doomed = (await site.pod(APP, node)).metadata.name
    due = (crowd.PODS if full else 1) + site.layout.traefik_deployment
    async with clients.running_clients(site, doomed) as running, recorded(site) as changes:
        await warm_up(running, dict.fromkeys(running.names, doomed))
        if full:
            await crowd.renew_lease(site, node)
        cut = await lab.power_off(node)
        print(f"  {node} lost power at {wall_clock(cut)}", flush=True)
        await anyio.sleep(watch_s)
        await _until_withdrawn(changes, due if site.layout.reporters else 0)
        ended = await running.clean_for(CLEAN_S, since=cut, until=cut + GIVE_UP_S)
        outages = {name: clients.outage(running.requests(), name, cut) for name in running.names}
    seen = patient(outages[name] for name in clients.THROUGH_TRAEFIK)
    times = {kind: one.seconds for kind, one in worst(outages).items()} | seen.times
    counts = mark_counts(changes, node, due) | {Count.CUT_SHORT: int(not ended)} | seen.counts
    return Result(times | mark_times(changes, node, cut), counts, outages)


def wall_clock(at: float) -> str:
    """A monotonic time as the logs show it."""
    seconds = time.time() - time.monotonic() + at
    return f"{time.strftime('%H:%M:%S', time.gmtime(seconds))}.{int(seconds % 1 * 1000):03}Z"


async def warm_up(running: clients.Clients, doomed: Mapping[str, str]) -> None:
    """Wait until nothing fails, and each client has reached its Pod that will die."""
    began = time.monotonic()

    async def served() -> bool:
        return {one.client for one in running.requests() if one.pod == doomed[one.client]} == set(
            running.names
        )

    await until("some clients never reach the node that will die", served, WITHIN_S)
    if not await running.clean_for(1.5, since=began, until=began + WITHIN_S):
        raise ChaosError("requests fail before the fault")


async def _until_withdrawn(changes: Changes, pods: int) -> None:
    """Wait until so many Pods are marked and no endpoints any more. The caller counts what is missing."""

    async def withdrawn() -> bool:
        return len({one.pod for one in changes.marks()} & {one.pod for one in changes.withdrawals()}) >= pods

    with contextlib.suppress(ChaosError):
        await until("some Pods stay endpoints", withdrawn, _MARKS_WITHIN_S)


# -- a node's links fail for a while ------------------------------------------------------------------------


async def link_cut(
    site: Site,
    *,
    node: str,
    seconds: float,
    networks: Sequence[str] = ("data", "mgmt"),
    watch_s: float = CLEAN_S,
) -> Result:
    """The node reaches the API server by `mgmt`, and all else by `data`. Pods must then stay ready for `watch_s`."""
    await site.start_afresh()
    await site.boot_and_settle()
    site.ring_is_fresh = False
    async with idle.counting(site, node) as connections, recorded(site) as changes:
        cut = math.inf
        for network in networks:
            disconnected_at = await site.lab.disconnect(node, network)
            cut = min(cut, disconnected_at)
        site.last_cut = cut
        await anyio.sleep(cut + seconds - time.monotonic())
        back = math.inf
        for network in networks:
            connected_at = await site.lab.connect(node, network)
            back = min(back, connected_at)
        print(f"  {node} was cut off from {wall_clock(cut)} to {wall_clock(back)}", flush=True)

        async def recovered() -> bool:
            since = changes.ready_since()
            return since is not None and time.monotonic() > max(since, back) + watch_s

        with contextlib.suppress(ChaosError):
            await until("some Pods stay unready", recovered, GIVE_UP_S)
    since = changes.ready_since()
    ready_s = round(max(0.0, (since or time.monotonic()) - back), 3)
    due = len(site.layout.marked_apps)
    counts = {Count.RESTARTED: len(changes.restarted()), Count.CUT_SHORT: int(since is None)}
    return Result(
        mark_times(changes, node, cut) | {Time.READY: ready_s},
        mark_counts(changes, node, due) | counts | dict(connections),
    )


async def return_after_refusals(site: Site, *, node: str, seconds: float) -> Result:
    """`link_cut`, while a Pod on another node calls the own address of the node's marked Pod."""
    await site.start_afresh()
    await site.boot_and_settle()
    caller = await site.pod(CALLER, site.lab.nodes[-1])
    callee = await site.pod(APP, node)
    direct = Client("direct", callee.status.pod_ip, APP_PORT)
    async with clients.running(site.lab.run_dir, {"pod": (entrance(caller), [direct])}) as running:
        result = await link_cut(site, node=node, seconds=seconds)
        outage = clients.outage(running.requests(), direct.name, site.last_cut)
    if "ECONNREFUSED" not in outage.errors:
        raise ChaosError(f"no connection was refused during the cut: {outage.errors}")
    times = result.times | {Time.SERVED: round(max(0.0, outage.seconds - seconds), 3)}
    return Result(times, result.counts, {direct.name: outage})


# -- the node lives -----------------------------------------------------------------------------------------


async def harmless(site: Site, *, node: str, fault: Callable[[Site, str], Awaitable[None]]) -> Result:
    """Count the marks and the resets from before the fault until the cluster has settled again."""
    await site.boot_and_settle()
    site.ring_is_fresh = False
    async with idle.counting(site, node) as connections, recorded(site) as changes:
        await fault(site, node)
        await site.boot_and_settle()
    return Result(counts={Count.WRONGED: len(changes.wronged()), **connections})


async def _while_called_dead(
    site: Site, node: str, each_turn: Callable[[], Awaitable[None]] | None = None
) -> None:
    """Return when the other speakers have called the node dead for CLEAN_S.

    Without that verdict a case shows nothing.
    """
    others = [other for other in site.lab.nodes if other != node]
    since = time.monotonic()

    async def take_turn() -> bool:
        nonlocal since
        if each_turn is not None:
            await each_turn()
        if any(node in view.alive for view in (await site.stage.statuses(others)).values()):
            since = time.monotonic()
        return time.monotonic() > since + CLEAN_S

    await until(f"the ring does not call {node} dead", take_turn, WITHIN_S)


async def _signal_speaker(site: Site, node: str, number: signal.Signals) -> None:
    for pid in processes((await site.stage.speaker_pods())[node]):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


async def hang_speaker(site: Site, node: str) -> None:
    """Stop the speaker and its children for a while."""
    await _signal_speaker(site, node, signal.SIGSTOP)
    await _while_called_dead(site, node)
    await _signal_speaker(site, node, signal.SIGCONT)


async def kill_speaker(site: Site, node: str) -> None:
    """Kill the speaker, and its successors for a while."""
    await _while_called_dead(site, node, lambda: _signal_speaker(site, node, signal.SIGKILL))


async def cut_ring(site: Site, node: str) -> None:
    """Block the ring's port for a while."""
    await ringport.block(site.stage, node)
    await _while_called_dead(site, node)
    await ringport.unblock(site.stage, node)


async def update(site: Site, _: str) -> None:
    """Replace all speakers and all Pods of the application in turn, both at once."""
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(pods.roll, site.stage, site.stage.daemon_set)
        tasks.start_soon(_roll, site, _APPLICATION)


async def drain(site: Site, node: str) -> None:
    """Drain the node, and uncordon it."""
    kubectl = Kubectl(site.stage, lambda _: None)
    if not kubectl.installed:
        raise ChaosError("kubectl is not installed; install it with: apt-get install kubernetes-client")
    await kubectl.run(
        "drain", node, "--ignore-daemonsets", "--delete-emptydir-data", f"--timeout={WITHIN_S:g}s"
    )
    await anyio.sleep(CLEAN_S)
    await kubectl.run("uncordon", node)
    # An evicted reporter does not return by itself, and the next case expects it there.
    await _roll(site, _REPORTERS)


# -- the reporters are replaced -----------------------------------------------------------------------------


async def roll_reporters(site: Site) -> Result:
    """Two rollouts, because the scheduler may be right once by chance."""
    await _rolled(site, _REPORTERS)
    longest_s = 0.0
    crowded = 0
    for _ in range(2):
        began = time.monotonic()
        await _roll(site, _REPORTERS)
        longest_s = max(longest_s, time.monotonic() - began)
        crowded += {pod.spec.node_name for pod in await site.reporters()} != set(site.lab.nodes)
    return Result({Time.ROLLOUT: round(longest_s, 1)}, {Count.CROWDED: crowded})


async def _roll(site: Site, deployment: str) -> None:
    restart = {"spec": {"template": {"metadata": {"annotations": {"restarted": str(time.monotonic())}}}}}
    await site.lab.api.patch(deployment, restart, msgspec.Raw)
    await _rolled(site, deployment)


async def _rolled(site: Site, deployment: str) -> None:
    """As `kubectl rollout status`."""

    async def rolled() -> bool:
        found = await site.lab.api.get(deployment, dict[str, Any])
        status = found["status"]
        counts = {status.get(name) for name in ("replicas", "updatedReplicas", "availableReplicas")}
        return (
            counts == {found["spec"]["replicas"]}
            and status["observedGeneration"] == found["metadata"]["generation"]
        )

    await until(f"the rollout of {deployment.rpartition('/')[2]} does not finish", rolled, WITHIN_S)
