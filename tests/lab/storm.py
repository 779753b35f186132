"""A random storm of faults in the lab, and the comparison of `vipring timeline` with the packet record."""

from __future__ import annotations

import json
import math
import random
import signal
import sys
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from itertools import pairwise, takewhile
from operator import itemgetter
from pathlib import Path
from typing import Any, NamedTuple

import anyio

import chaos
from chaos import install
from chaos.instruments import running
from chaos.instruments.recorder_figures import FrameRecord
from chaos.lab.lab import Lab
from chaos.lab.network.awkward import run
from chaos.lab.network.switch import SWITCH
from chaos.lab.settings import LabSettings, Program
from chaos.run import SEGMENT
from chaos.scenarios.acts import ringport
from chaos.scenarios.acts.pods import renew_speaker
from chaos.scenarios.maintenance import label
from chaos.stage import Stage, until
from vipring.history.sources import REPEATED_S

WITHIN_S = 0.1
CROSSING_S = 0.25
"""A responder that waits for the processor may repeat a frame so long after its successor's first. Then it is fenced."""
NEXT_FRAME_S = 1.25
"""A new owner repeats its announcement at least this often."""
DUEL_S = 0.5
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


class WireMove(NamedTuple):
    """`crossed`: a former owner announced again, just after its successor and without a probe."""

    at: float
    address: str
    previous: str | None
    owner: str
    crossed: bool = False


class Storm:
    """Faults on random nodes, two at a time. `cuts` has the node and wall time of each power-off.

    `unplugged` has node, start and end of each time that the switch dropped a running node's frames.
    """

    FAULTS = ("power_off", "kill", "restart", "maintenance", "link_down", "disconnect", "ring_cut", "freeze")

    def __init__(self, stage: Stage, recorder: running.Recorder, rng: random.Random) -> None:
        self.stage, self.lab, self.recorder, self.rng = stage, stage.lab, recorder, rng
        self.cuts: list[tuple[str, float]] = []
        self.unplugged: list[tuple[str, float, float]] = []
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
        await self.lab.throttle(node, "speaker", seconds, stop_s=seconds)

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


def wire_moves(record: FrameRecord, nodes: Mapping[str, str], ahead: float) -> list[WireMove]:
    """Each announcement of an address by another node than the one before, in wall time."""
    assert not record.lost
    moves: list[WireMove] = []
    last: dict[str, WireMove] = {}
    asked: dict[tuple[str, str], float] = {}
    lost: dict[tuple[str, str], float] = {}
    for index, frame in enumerate(record.frames):
        at = frame.at + ahead
        if frame.kind == "probe":
            asked[frame.target, nodes.get(frame.mac, "")] = at
        if frame.kind != "announcement":
            continue
        before, node = last.get(frame.sender), nodes[frame.mac]
        # A node that really takes the address back probes for it first.
        key = frame.sender, node
        crossed = lost.get(key, 0.0) > max(asked.get(key, 0.0), at - CROSSING_S)
        if before is not None:
            if before.owner == node or (crossed and _goes_on(before, record.frames[index:], nodes)):
                continue
            lost[frame.sender, before.owner] = at
        last[frame.sender] = WireMove(at, frame.sender, before.owner if before else None, node, crossed)
        moves.append(last[frame.sender])
    return moves


def _goes_on(move: WireMove, later: Sequence[Any], nodes: Mapping[str, str]) -> bool:
    """Whether the new owner repeats its announcement without a probe. If not, it has given way to the former one."""
    for frame in takewhile(lambda each: each.at - later[0].at < NEXT_FRAME_S, later):
        if nodes.get(frame.mac) == move.owner:
            if frame.kind == "announcement" and frame.sender == move.address:
                return True
            if frame.kind == "probe" and frame.target == move.address:
                return False
    return False


class Verdict(NamedTuple):
    """`excused` counts the wire's moves that are missing within a period that the timeline calls unwitnessed."""

    problems: list[str]
    errors_s: list[float]
    excused: int


def _is_duel(move: WireMove, wire: Sequence[WireMove], timeline: Mapping[str, Any]) -> bool:
    """Whether two owners have met, and announced in turn for a moment. The timeline must then show both."""
    back = (move.address, move.owner, move.previous)
    undone = any(each[1:4] == back and abs(each.at - move.at) < DUEL_S for each in wire)
    return undone and any(
        set(period["owners"] or ()) >= {move.previous, move.owner}
        and period["start"] < move.at < period["end"] + DUEL_S
        for each in timeline["addresses"]
        if each["address"] == move.address
        for period in each["periods"]
    )


def _ambiguous(wire: Sequence[WireMove]) -> dict[WireMove, WireMove]:
    """Each takeover by a third node just after two owners' frames have crossed, and that crossing.

    The successor has no time to repeat its announcement, so the wire does not show which of the two gave way.
    """
    return {
        takeover: move
        for move, takeover in pairwise(sorted(wire, key=lambda each: each.address))
        if move.crossed
        and takeover.address == move.address
        and takeover.owner != move.previous
        and takeover.at - move.at < CROSSING_S
    }


def without_dropped(
    timeline: Mapping[str, Any], wire: Sequence[WireMove], unplugged: Sequence[tuple[str, float, float]]
) -> tuple[dict[str, Any], list[WireMove], int]:
    """Leave out the takeovers whose frames the switch dropped, and count them.

    Their node has announced, and the record has that late or never. The comparison of such an address resumes after
    its first move to another node once the link is back.
    """
    spans = []
    for move in timeline["moves"]:
        mine = [each for each in wire if each.address == move["address"]]
        if any(each.owner == move["to"] and abs(each.at - move["at"]) <= WITHIN_S for each in mine):
            continue
        former = {move["from"], *[each.owner for each in mine if each.at < move["at"]][-1:]}
        for node, start, end in unplugged:
            if node == move["to"] and former != {node} and start - WITHIN_S < move["at"] < end:
                resumes = next((each.at for each in mine if each.at > end and each.owner != node), math.inf)
                spans.append((move["address"], move["at"], resumes + WITHIN_S))

    def kept(address: str, at: float) -> bool:
        return not any(address == each and start <= at <= end for each, start, end in spans)

    moves = [move for move in timeline["moves"] if kept(move["address"], move["at"])]
    return {**timeline, "moves": moves}, [each for each in wire if kept(each.address, each.at)], len(spans)


def _aligned(wire: Sequence[WireMove], told: Sequence[Any]) -> dict[WireMove, Any]:
    """Pair two series in order: as many moves as possible, and then with the least error."""

    def score(pairs):
        return len(pairs), -sum(abs(entry["at"] - move.at) for move, entry in pairs.items())

    best = [{} for _ in range(len(told) + 1)]  # by the number of entries considered
    for move in wire:
        before, best = best, [{}]
        for index, entry in enumerate(told):
            pair = {move: entry} if abs(entry["at"] - move.at) <= WITHIN_S else {}
            best.append(max(before[index + 1], best[index], before[index] | pair, key=score))
    return best[-1]


def _entries(wire: Sequence[WireMove], told: Sequence[Any]) -> dict[WireMove, Any]:
    """The timeline's entry for each move on the wire that has one."""
    found = {}
    for key in {(move.address, move.owner) for move in wire}:
        same = sorted((each for each in told if (each["address"], each["to"]) == key), key=itemgetter("at"))
        found |= _aligned([move for move in wire if (move.address, move.owner) == key], same)
    return found


def _is_unwitnessed(move: WireMove, timeline: Mapping[str, Any]) -> bool:
    """Whether no speaker was watching. After a crossed frame, only the successor knows whether it gave way."""
    needed = (None, move.previous) if move.crossed else (None,)
    gaps = (gap for gap in timeline["unwitnessed"] if gap["node"] in needed)
    return any(gap["start"] - WITHIN_S <= move.at <= gap["end"] for gap in gaps)


def compare(timeline: Mapping[str, Any], wire: Sequence[WireMove]) -> Verdict:
    """Match the wire's moves one to one. The last 0.5 s are left out, since the speakers answered earlier."""
    until_at = timeline["until"] - 0.5
    told = [move for move in timeline["moves"] if move["to"] is not None]
    problems, errors, excused = [], {}, []
    ambiguous, entries = _ambiguous(wire), _entries(wire, told)
    for move in wire:
        if best := entries.get(move):
            told.remove(best)
            errors[move] = abs(best["at"] - move.at)
            former = {move.previous}
            if (crossing := ambiguous.get(move)) and _is_duel(crossing, wire, timeline):
                former.add(crossing.previous)
            elif crossing and crossing not in errors:
                former = {crossing.previous}
            after_gap = any(each.address == move.address and each.owner == move.previous for each in excused)
            if best["from"] not in former and not after_gap:
                problems.append(f"wrong former owner: {best}, on the wire {move}")
        elif _is_unwitnessed(move, timeline):
            excused.append(move)
        elif move.at < until_at and move not in ambiguous.values() and not _is_duel(move, wire, timeline):
            problems.append(f"missing: {move}")
    for move in excused:
        same = [each for each in told if (each["address"], each["to"]) == (move.address, move.owner)]
        # A witness may have heard a repetition later, and then says how much earlier the move may have been.
        late = [each for each in same if 0 < each["at"] - move.at <= each["uncertainty_s"]]
        # A restarted owner announces again. If nobody witnessed how it got the address, no former owner is named.
        ends = min(
            (each.at for each in wire if each.address == move.address and each.at > move.at), default=math.inf
        )
        # After a crossed frame, the successor is named.
        named = (None, move.previous) if move.crossed else (None,)
        late += (each for each in same if each["from"] in named and move.at < each["at"] < ends)
        told = [each for each in told if each not in late[:1]]
    problems += (f"invented: {each}" for each in told if each["from"] != each["to"] and each["at"] < until_at)
    return Verdict(problems, list(errors.values()), len(excused))
