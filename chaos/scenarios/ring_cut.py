"""The ring's port is blocked on one node or on all, while the data path works. That must move no address."""

import signal
import sys
import time
from collections.abc import Mapping

import anyio

from chaos.errors import ChaosError
from chaos.instruments import observer_figures, recorder_figures
from chaos.lab.tools import run_tool
from chaos.run_figures import Evidence
from chaos.scenarios.acts.pods import renew_speakers
from chaos.scenarios.acts.power import power_on
from chaos.scenarios.acts.ringport import RING_PORT, block, unblock
from chaos.scenarios.model import ALWAYS, Fault, Scenario
from chaos.stage import Stage, until

_ADDED = "echo-during-the-cut"
_HELD_WITHIN_S = 40.0
_ANNOUNCED_WITHIN_S = 10.0


async def _short(stage: Stage, node: str) -> float:
    started = time.monotonic()
    await block(stage, node)
    await anyio.sleep(stage.scene.lasts_s)
    views = await stage.statuses([name for name in stage.nodes if name != node])
    stage.scene.require(
        any(node not in view.alive for view in views.values()),
        f"nobody had given {node} up when the cut ended",
    )
    await unblock(stage, node)
    return started


async def _choose(stage: Stage, node: str) -> None:
    """Choose another owner that will lose power during the cut, and withdraw its backend."""
    owning = sorted(set(stage.scene.owners.values()) - {node})
    if not owning:
        raise ChaosError(f"{node} owns every address; nothing could be seen of a power-off inside the cut")
    stage.scene.off.add(stage.scene.rng.choice(owning))
    await stage.withdraw_backends(stage.scene.off)


def _long(*, everywhere: bool) -> Fault:
    async def fault(stage: Stage, node: str) -> float:
        scene = stage.scene
        cut = stage.nodes if everywhere else (node,)
        (off,) = scene.off
        began = time.monotonic()
        for name in cut:
            await block(stage, name)
        await _wait_until(began + 0.05 * scene.lasts_s)
        await _until_held(stage, node, began)
        address = await _add_service(stage)
        await _wait_until(began + 0.5 * scene.lasts_s)
        other = scene.rng.choice([name for name in stage.nodes if name not in (node, off)])
        left = await stage.lab.kill(other, "speaker", signal.SIGTERM)
        await _wait_until(began + 0.75 * scene.lasts_s)
        at = await stage.lab.power_off(off)
        await _wait_until(began + scene.lasts_s)
        hit = {other: left, off: at}
        scene.ended.update(hit)
        macs = {stage.lab.node_mac(name): when for name, when in hit.items()}
        seen = scene.recorder.record()
        scene.facts["announcers_of_the_new"] = announcers_until_hit(
            seen, address, macs, since=began, until=time.monotonic()
        )
        _record_covered(stage, seen, off, at)
        for name in cut:
            if name != off:
                await unblock(stage, name)
        return began

    return fault


async def _wait_until(at: float) -> None:
    await anyio.sleep(max(0.0, at - time.monotonic()))


async def _until_held(stage: Stage, node: str, began: float) -> None:
    """Wait until any other speaker has a claim in the state `held`, and check that `explain` shows it.

    Which speaker is first depends on the order in which memberlist's timers declare members dead.
    """
    scene = stage.scene
    held_ones = list[tuple[str, str]]()

    async def held() -> bool:
        views = await stage.statuses([name for name in stage.nodes if name != node])
        held_ones[:] = [
            (name, vip)
            for name, view in views.items()
            for vip in scene.owners
            if (claim := view.claim(vip)) and claim.state == "held"
        ]
        return bool(held_ones)

    try:
        await until("no heir holds back", held, _HELD_WITHIN_S)
    except ChaosError as error:
        scene.require(False, str(error))
        return
    scene.facts["held_s"] = time.monotonic() - began
    heir, held_one = held_ones[0]
    service = next(name for name, vips in (await stage.addresses()).items() if held_one in vips)
    where = ["--kubeconfig", str(stage.lab.kubeconfig), "--node", heir]
    # Its exit status is 1 for an owner that does not announce.
    said = await run_tool([sys.executable, "-m", "vipring", "explain", service, *where], allowed=(0, 1))
    reason = f"held: {scene.owners[held_one]} answers for it"
    scene.require(reason in said, f"explain on {heir} does not say held: {said}")


async def _add_service(stage: Stage) -> str:
    """Create a Service during the cut, wait until its address is announced, and return that address."""
    await stage.lab.apply([stage.echo_service(_ADDED)])
    address = (await stage.external_ips([_ADDED], 40))[_ADDED]

    async def announced() -> bool:
        return bool(recorder_figures.announcers(stage.scene.recorder.record(), address, since=0.0))

    try:
        await until(
            f"nobody announces {address}, the address of a new Service", announced, _ANNOUNCED_WITHIN_S
        )
    except ChaosError as error:
        stage.scene.require(False, str(error))
    return address


def announcers_until_hit(
    seen: recorder_figures.FrameRecord, vip: str, hit: Mapping[str, float], *, since: float, until: float
) -> int:
    """Count the MACs that announced a VIP between `since` and `until`.

    `hit` maps MACs to the time at which their speakers were stopped. The count ends when the first announcer is
    stopped, because another node must then take over.
    """
    told = (frame for frame in seen.frames if frame.kind == "announcement" and frame.sender == vip)
    first = next((frame.mac for frame in told if frame.at >= since), None)
    end = min(until, hit.get(first, until)) if first is not None else until
    return len(recorder_figures.announcers(seen, vip, since=since, until=end))


def _record_covered(stage: Stage, seen: recorder_figures.FrameRecord, off: str, at: float) -> None:
    """Record as `covered_s` the time from the power cut until all addresses of `off` were announced again."""
    scene = stage.scene
    mac = stage.lab.node_mac(off)
    of_off = {vip: mac for vip, owner in scene.owners.items() if owner == off}
    covered = recorder_figures.back_s(seen, of_off, since=at)
    scene.require(covered is not None, f"not every address of {off} was announced again inside the cut")
    if covered is not None:
        scene.facts["covered_s"] = covered


def look(evidence: Evidence) -> dict[str, float]:
    """Compute the figures that show the effect of the cut alone.

    `own_silent_s` is the longest time without an answer for the client's VIP, whose owner has no other fault.
    `moved_in_the_cut` counts the addresses that moved during the cut or its healing. A move does not count if the
    scenario had stopped the owner before it.
    """
    since = evidence.fault
    until = evidence.end
    silent_s = observer_figures.longest_silence_s(
        evidence.observer, since=since, until=until, vips=[evidence.vip]
    )
    if evidence.frames is None:
        return {"own_silent_s": silent_s}
    moved = 0
    for vip, owner in evidence.owned.items():
        own = {vip: evidence.macs[owner]}
        at = evidence.ended.get(owner, until)
        moved += len(recorder_figures.moved(evidence.frames, own, since=since, until=at))
    return {"own_silent_s": silent_s, "moved_in_the_cut": moved}


async def _after(stage: Stage, node: str) -> None:
    await stage.lab.api.delete(f"/api/v1/namespaces/default/services/{_ADDED}")
    await power_on(stage, node)
    await stage.ring_is(stage.nodes, 60)
    await renew_speakers(stage, node)


_DETECTED_BY = frozenset({"memberDead"})
_INSIDE = "a new Service, a restart of a speaker and a power-off inside"


def _scenario(name: str, where: str, *, everywhere: bool) -> Scenario:
    return Scenario(
        name=name,
        summary=f"port {RING_PORT} is blocked {where} for 90 s, with {_INSIDE}",
        before=_choose,
        fault=_long(everywhere=everywhere),
        after=_after,
        look=look,
        detected_by=_DETECTED_BY,
        services=10,
        lasts_s=90.0,
        promise={
            **ALWAYS,
            "lost": 0,
            "own_silent_s": 0.1,
            "silent_s": 2.0,
            "covered_s": 2.0,
            "moved_in_the_cut": 0,
            "announcers_of_the_new": 1,
        },
    )


SCENARIOS = (
    Scenario(
        name="ring-cut",
        summary=f"port {RING_PORT} of the owner is blocked for 10 s; its data path lives, so its addresses must stay",
        fault=_short,
        detected_by=_DETECTED_BY,
        lasts_s=10.0,
        promise={**ALWAYS, "lost": 0, "moves": 0, "no_owner_s": 0.1, "writes": 0},
        in_tests=True,
    ),
    _scenario("ring-cut-90", "at the owner", everywhere=False),
    _scenario("ring-cut-all", "between all nodes", everywhere=True),
)
