"""Runs one drill, from the initial checks until the cluster has recovered."""

import time
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

import anyio
import anyio.to_thread

from cluster.annotations import DRILL
from cluster.text import shown
from vipring.drill.client import Client
from vipring.drill.cluster import Cluster
from vipring.drill.connections import NO_CONNECTIONS, OpenConnections, Outcome
from vipring.drill.errors import DrillError
from vipring.drill.neighbour import on_segment
from vipring.drill.phases import Takeover, death, entries, takeover
from vipring.drill.replies import Answers, Gap, Wait, onset
from vipring.drill.target import Target, drill_port, owned, target
from vipring.drill.watch import STEADY_S, Tell, baseline, patience, progress, recovery, steady_s, within
from vipring.drill.website import Website
from vipring.health.announcements import announcement
from vipring.kube.pods import RunningPod

ENDS_WITHIN_S: Final = 20.0
"""How long to wait for the API server to show that the speaker has exited.

The speaker exits at once, but the kubelet reports that seconds later. With a lower value, a slow kubelet fails the
drill.
"""
BACK_WITHIN_S: Final = 360.0
"""How long to wait for the speaker to be ready again. CrashLoopBackOff delays a restart by up to five minutes."""
PULLED_WITHIN_S: Final = 600.0
MAX_SUCCESSOR_LOGS: Final = 3
CLOCKS_S: Final = 5.0
"""How many extra seconds of the speakers' logs are fetched from before the drill's start, as a safety margin."""
SKEW_S: Final = 0.5
"""The tolerated clock skew between this machine and a node, or between two nodes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillOptions:
    """The options of a drill.

    `question` is the payload of UDP requests. `warm` keeps this machine's ARP/NDP entry. With `by_hand`, the user
    powers off the node.

    Requests may keep failing for `served_within_s` after the address has moved, or after the crashed speaker is back.
    A request counts as failed after `request_timeout_s`, but stays open until it is `hang_timeout_s` old.
    """

    rate: float
    question: bytes | None = None
    warm: bool = False
    by_hand: bool = False
    website: Website | None = None
    request_timeout_s: float
    served_within_s: float
    hang_timeout_s: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Played:
    """The raw measurements of a finished drill.

    `died` is when the speaker exited, in seconds on its node's clock. `wall_s` is the offset from this machine's
    monotonic clock to its wall clock. `problem` describes what has not recovered. `forgot` is whether this machine
    deleted its ARP/NDP entry, and `near` whether it is on the address's segment. `failing` lists the periods in which
    some requests failed, and `recovered` is whether the last one has ended. `waits` has each request's final outcome,
    including late replies; it is empty for UDP.
    """

    answers: Answers
    since: float
    until: float
    wall_s: float
    gap: Gap | None
    forgot: bool
    near: bool
    died: float | None
    takeover: Takeover | None
    problem: str | None
    notes: tuple[str, ...]
    connections: Outcome = NO_CONNECTIONS
    failing: tuple[Gap, ...] = ()
    recovered: bool = True
    waits: tuple[Wait, ...] = ()


async def prepare(cluster: Cluster, key: str, how: DrillOptions) -> Target:
    """Choose the address and node to test, and change nothing. Raises DrillError if the drill would be unsafe."""
    service = await cluster.service(key)
    way_in = drill_port(service, how.question, how.website)
    pods = await cluster.speakers()
    seen = await cluster.status(list(pods.values()), key)
    vip = owned(key, seen, how.website.host if how.website else None)
    versions = {member.name: member.version for member in seen.ring.members}
    if vip.owner not in pods or (seen.ring.enabled and not versions.get(vip.owner)):
        raise DrillError(f"{vip.owner}, which owns {vip.address}, runs no speaker of vipring")
    own = await cluster.status([pods[vip.owner]])
    return target(service, vip.address, own, way_in, by_hand=how.by_hand)


async def play(cluster: Cluster, aim: Target, how: DrillOptions, tell: Tell) -> Played:
    """Run the drill: send requests, crash the owner's speaker or wait for a power cut, and wait for recovery.

    Raises DrillError if no failure was caused, or if its effect cannot be measured.
    """
    client = Client(
        aim.address,
        aim.drill_port,
        rate=how.rate,
        forget=not how.warm,
        timeout_s=how.request_timeout_s,
        hang_timeout_s=how.hang_timeout_s,
    )
    with client, OpenConnections(aim.address, aim.drill_port) as held:
        warnings = await baseline(client, aim)
        for warning in warnings:
            tell(warning)
        await anyio.to_thread.run_sync(held.open)
        near = on_segment(aim.address)
        since = time.monotonic()
        value = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
        problem = None
        async with progress(client, tell):
            if how.by_hand:
                await _wait_for_power_cut(cluster, aim, tell)
            else:
                problem = await _crash_speaker(cluster, aim, value, tell)
            moved = time.monotonic()
            judged = anyio.current_time() + STEADY_S
            recovered = await recovery(client, how.served_within_s, tell)
            await anyio.sleep_until(judged)
        until = client.settled
        connections = held.outcome()
        # Stop sending requests: the measurement ends here, even if pending requests finish much later.
        client.stop_asking()
        answers = client.snapshot()
        if how.by_hand and (first := answers.first_gap(since, moved)) is not None:
            # A stray failure before the user powered off the node is not part of the outage.
            since = max(since, first.start - how.request_timeout_s)
        failing = tuple(answers.failing(since, until, steady_s(answers.interval_s)))
        if client.snapshot().pending(since, until):
            # Print the outage now, so that a user who interrupts the following wait need not repeat the power cut.
            tell(f"requests failed for {sum(period.seconds for period in failing):.2f} s")
        tcp = aim.drill_port.protocol == "TCP"
        waits = await patience(client, since, until, how.hang_timeout_s, tell) if tcp else ()
    gap = answers.longest_gap(since)
    wall_s = time.time() - time.monotonic()
    began = (since if gap is None else onset(gap, failing)) + wall_s
    seconds = time.monotonic() - since
    died, heir, notes = await _logged(cluster, aim, "" if how.by_hand else value, began, seconds)
    return Played(
        answers=answers,
        since=since,
        until=until,
        wall_s=wall_s,
        gap=gap,
        forgot=client.forgets,
        near=near,
        died=died,
        takeover=heir,
        problem=problem,
        notes=(*warnings, *notes),
        connections=connections,
        failing=failing,
        recovered=recovered,
        waits=waits,
    )


async def _crash_speaker(cluster: Cluster, aim: Target, value: str, tell: Tell) -> str | None:
    """Crash the owner's speaker and wait until it is ready again. Return an error message on timeout, else None.

    The crash is triggered by an annotation on the speaker's Pod, whose `value` identifies this drill.
    """
    pod = (await cluster.speakers())[aim.owner]

    held_back = ""

    async def ended() -> bool:
        return has_ended(pod, (await cluster.speakers()).get(aim.owner))

    async def check_restart() -> bool:
        nonlocal held_back
        now = (await cluster.speakers()).get(aim.owner)
        if now is not None and not held_back:
            held_back = now.held_back(now.speaker_container)
            if held_back:
                tell(f"Kubernetes waits before it starts that speaker again: {shown(held_back)}")
        return now is not None and now.ready and await _announced(cluster, aim)

    name = pod.metadata.name
    try:
        await cluster.annotate(name, value)
        tell(f"the speaker on {aim.owner} ({name}) was told to exit abruptly")
        if not await within(ENDS_WITHIN_S, ended):
            raise DrillError(
                f"the speaker on {aim.owner} did not end within {ENDS_WITHIN_S:g} s: "
                "it must run this version of vipring, with the ring on"
            )
    finally:
        with anyio.CancelScope(shield=True):
            await _remove_annotation(cluster, pod, tell)
    tell(f"waiting until the speaker on {aim.owner} is ready again")
    if await within(BACK_WITHIN_S, check_restart):
        return None
    return (
        f"the speaker on {aim.owner} is not ready after {BACK_WITHIN_S:g} s, or nobody announces {aim.address}: see "
        f"`kubectl describe pod -n {pod.metadata.namespace} {name}` and `vipring explain {aim.service}`"
    )


def has_ended(before: RunningPod, now: RunningPod | None) -> bool:
    """Return whether the speaker has exited between two readings of its Pod.

    The restart count alone is not enough: it rises only when the next container starts, perhaps minutes later.
    """
    if now is None or now.is_not_running(now.speaker_container):
        return True
    return (now.metadata.name, now.restarts) != (before.metadata.name, before.restarts)


async def _remove_annotation(cluster: Cluster, pod: RunningPod, tell: Tell) -> None:
    try:
        await cluster.annotate(pod.metadata.name, None)
    except DrillError as error:
        tell(
            f"the annotation stays, which does no harm: {error}; "
            f"`kubectl annotate pod -n {pod.metadata.namespace} {pod.metadata.name} {DRILL}-` takes it away"
        )


async def _wait_for_power_cut(cluster: Cluster, aim: Target, tell: Tell) -> None:
    """Wait until the user has powered off the owner's node, and another node announces the address."""
    pods = await cluster.speakers()
    successors = [pods[name] for name in aim.successors if name in pods]

    async def moved() -> bool:
        seen = await cluster.status(successors, aim.service)
        owners = {vip.owner for vip in seen.vips if vip.address == aim.address}
        return aim.owner not in owners and await _announced(cluster, aim)

    tell(f"pull the plug of {aim.owner} now; Ctrl-C ends the drill")
    if not await within(PULLED_WITHIN_S, moved):
        raise DrillError(f"{aim.address} is still with {aim.owner} after {PULLED_WITHIN_S / 60:g} minutes")
    tell(f"{aim.address} has moved")


async def _announced(cluster: Cluster, aim: Target) -> bool:
    pods = await cluster.speakers()
    others = [pod for node, pod in pods.items() if node != aim.owner]
    vip = owned(aim.service, await cluster.status(others, aim.service), aim.address)
    if vip.owner not in pods:
        return False
    return announcement(vip, await cluster.status([pods[vip.owner]], aim.service)).announcing is True


async def _logged(
    cluster: Cluster, aim: Target, value: str, began: float, seconds: float
) -> tuple[float | None, Takeover | None, tuple[str, ...]]:
    """Read the last `seconds` of the speakers' logs for the events of the failover.

    Returns when the old owner's speaker exited, which node took over and when, and notes about unreadable logs.
    `value` is the value of the Pod annotation that triggered the crash, or "" with --by-hand. If no log shows the
    exit, the search for the takeover starts at `began`, the wall-clock start of the client's outage.
    """
    died: float | None = None
    try:
        pods = await cluster.speakers()
        if value and aim.owner in pods:
            log = await cluster.log(pods[aim.owner], seconds + CLOCKS_S, previous=True)
            died = death(entries(log), value)
        logs = {
            node: entries(await cluster.log(pods[node], seconds + CLOCKS_S))
            for node in aim.successors[:MAX_SUCCESSOR_LOGS]
            if node in pods
        }
        since = (began if died is None else died) - SKEW_S
        return died, takeover(logs, aim.owner, aim.address, since), ()
    except DrillError as error:
        return died, None, (f"the speakers' logs cannot be read: {error}",)
