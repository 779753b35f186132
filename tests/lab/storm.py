"""A random storm of faults in the lab, with a record of the packets."""

from __future__ import annotations

import json
import random
import signal
import sys
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import anyio

import chaos
from chaos import install
from chaos.instruments import running
from chaos.lab.lab import Lab
from chaos.lab.network.awkward import run
from chaos.lab.network.switch import SWITCH
from chaos.lab.settings import LabSettings, Program
from chaos.run import SEGMENT
from chaos.scenarios.acts import ringport
from chaos.scenarios.acts.pods import renew_speaker
from chaos.scenarios.maintenance import label
from chaos.stage import Stage, until
from tests.lab.storm_checks import WireMove, wire_moves, without_dropped
from vipring.history.sources import REPEATED_S

WRONG_CLOCK_S = 3600.0

# A network namespace has no wall clock of its own, so the speakers of odd nodes get a wrong one here.
# It is an hour ahead or behind, and steps by a minute every five seconds.
_WITH_WRONG_CLOCK = f"""
import os, time
sign = {{"n1": 1, "n3": -1}}.get(os.environ.get("METALLB_NODE_NAME"), 0)
real, began = time.time, time.monotonic()
time.time = lambda: real() + sign * ({WRONG_CLOCK_S} + 60 * ((time.monotonic() - began) // 5))
from vipring.__main__ import main
main()
"""


class Storm:
    """Faults on random nodes, two at a time. `cuts` has the node and wall time of each power-off.

    `unplugged` has node, start and end of each time that the switch dropped a running node's frames, and
    `frozen` those of each time that its speaker did not run.
    """

    FAULTS = ("power_off", "kill", "restart", "maintenance", "link_down", "disconnect", "ring_cut", "freeze")

    def __init__(self, stage: Stage, recorder: running.Recorder, rng: random.Random) -> None:
        self.stage, self.lab, self.recorder, self.rng = stage, stage.lab, recorder, rng
        self.cuts: list[tuple[str, float]] = []
        self.unplugged: list[tuple[str, float, float]] = []
        self.frozen: list[tuple[str, float, float]] = []
        self.ahead = time.time() - time.monotonic()

    async def play(self, faults: Sequence[str], nodes: Sequence[str]) -> None:
        """The seed decides faults, nodes and durations. Each of the two series has nodes of its own."""
        shuffled = self.rng.sample(nodes, len(nodes))
        async with anyio.create_task_group() as tasks:
            for side in (0, 1):
                acts = [
                    (fault, self.rng.choice(shuffled[side::2]), self.rng.uniform(1.0, 2.5))
                    for fault in faults[side::2]
                ]
                tasks.start_soon(self._series, acts)
        await self.settled()

    async def _series(self, acts: Sequence[tuple[str, str, float]]) -> None:
        for fault, node, seconds in acts:
            await until(f"the speaker on {node} is not ready", lambda node=node: self._ready(node), 60)
            print(f"{time.time():.3f} {fault} on {node} for {seconds:.1f} s")
            await getattr(self, fault)(node, seconds)

    async def _ready(self, node: str) -> bool:
        with anyio.move_on_after(1.0):
            found = await self.stage.statuses([node])
            return node in found and found[node].ready
        return False

    async def settled(self) -> None:
        """Wait until all speakers agree on the owners, and these announce."""

        async def agreed() -> bool:
            views = await self.stage.statuses(self.stage.nodes)
            owners = [{vip.address: vip.owner for vip in view.vips} for view in views.values()]
            right = all(vip.announcing == (vip.owner == node) for node in views for vip in views[node].vips)
            return right and all(owners[0].values() or [None]) and all(each == owners[0] for each in owners)

        await self.stage.ring_is(self.stage.nodes, 90)
        await until("the speakers do not agree on the owners", agreed, 60)

    # The sleeps are the faults' durations.

    async def power_off(self, node: str, seconds: float) -> None:
        self.cuts.append((node, await self.lab.power_off(node) + self.ahead))
        await anyio.sleep(seconds)
        await self.lab.power_on(node)

    async def kill(self, node: str, _seconds: float) -> None:
        await self.lab.kill(node, "speaker", signal.SIGKILL)

    async def restart(self, node: str, _seconds: float) -> None:
        await renew_speaker(self.stage, node)

    async def maintenance(self, node: str, seconds: float) -> None:
        await label(self.stage, node, "true")
        await anyio.sleep(seconds)
        await label(self.stage, node, None)

    async def link_down(self, node: str, seconds: float) -> None:
        port = self.lab.plan.node(node).data_port
        start = time.time()
        await run(self.lab, SWITCH, ["ip", "link", "set", port, "down"])
        await anyio.sleep(seconds)
        await run(self.lab, SWITCH, ["ip", "link", "set", port, "up"])
        self.unplugged.append((node, start, time.time()))

    async def disconnect(self, node: str, seconds: float) -> None:
        start = await self.lab.disconnect(node)
        await anyio.sleep(seconds)
        self.unplugged.append((node, start + self.ahead, await self.lab.connect(node) + self.ahead))

    async def ring_cut(self, node: str, seconds: float) -> None:
        await ringport.block(self.stage, node)
        await anyio.sleep(seconds)
        await ringport.unblock(self.stage, node)

    async def freeze(self, node: str, seconds: float) -> None:
        start = await self.lab.throttle(node, "speaker", seconds, stop_s=seconds)
        self.frozen.append((node, start + self.ahead, time.time()))

    async def timeline(self, *arguments: str) -> str:
        command = [sys.executable, "-m", "vipring", "timeline", "--kubeconfig", str(self.lab.kubeconfig)]
        done = await anyio.run_process([*command, *arguments], check=False)
        assert done.returncode == 0, done.stderr.decode()
        return done.stdout.decode()

    def frames(self, problems: Sequence[str]) -> list[str]:
        """The last probes and announcements of each address that a problem names."""
        nodes = self.stage.macs()
        return [
            f"{frame.at + self.ahead:.3f} {frame.target} {frame.kind} {nodes.get(frame.mac)}"
            for frame in self.recorder.record().frames
            if frame.kind in ("probe", "announcement")
            and any(f"'{frame.target}'" in each for each in problems)
        ][-200:]

    async def both(self) -> tuple[dict[str, Any], list[WireMove]]:
        """The timeline, and the moves in the packet record."""
        told = json.loads(await self.timeline("--json"))
        wire = wire_moves(self.recorder.record(), self.stage.macs(), self.ahead)
        told, wire, dropped = without_dropped(told, wire, self.unplugged)
        print(f"{dropped} takeovers were announced into a dead link")
        return told, wire


@asynccontextmanager
async def stormy_lab(nodes: int, services: int, seed: int) -> AsyncIterator[Storm]:
    """A lab with vipring, whose switch has been recorded from before the first announcement."""
    source = str(Path(chaos.__file__).parents[1])
    program = Program(
        (sys.executable, "-P", "-c", _WITH_WRONG_CLOCK), {"PYTHONPATH": source, "PYTHONUNBUFFERED": "1"}
    )
    images = dict.fromkeys(install.archives(Path()), program)
    settings = LabSettings(restart_s=1.0, restart_backoff_s=1.0, restart_backoff_max_s=1.0, images=images)
    async with Lab(nodes, settings=settings) as lab:
        stage = Stage(lab)
        recorder = await running.start_recorder(
            lab.switch_exec, lab.run_dir / "frames.jsonl", [install.POOL], interface=SEGMENT
        )
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply(install.documents(install.vipring()))
        await lab.apply([install.secret(install.random_key())])
        await lab.apply(install.documents(install.pool_config()))
        await stage.ring_is(stage.nodes, 90)
        names = [f"echo-{number}" for number in range(1, services + 1)]
        await lab.apply(install.echo_objects(stage.nodes, dict.fromkeys(names, ())))
        await stage.external_ips(names, 60)
        storm = Storm(stage, recorder, random.Random(seed))
        await storm.settled()
        await anyio.sleep(REPEATED_S + 0.5)  # a speaker counts as a witness only from this age on
        yield storm
