"""The owner's speaker, its responder or both stall for some time, and then resume."""

import signal
from collections.abc import Collection
from contextlib import suppress
from typing import Final, Literal

import anyio

from chaos.lab.errors import LabError
from chaos.scenarios.acts.pods import renew_speakers
from chaos.scenarios.model import ALWAYS, DETECTED_BY, Fault, Scenario
from chaos.stage import Stage

Part = Literal["speaker", "responder"]

STALLS_S: Final = (5.0, 0.3, 5.0, 0.6, 5.0, 1.0, 5.0, 1.4, 5.0)
"""The stall's length in successive runs.

The short ones lie between the responder's stall threshold of 0.25 s and its watchdog timer of 1.5 s. Those of 5 s
make another node take over.
"""

RANDOM_FOR_S: Final = 20.0
_SPEAKER: Final[tuple[Part, ...]] = ("speaker",)
_RESPONDER: Final[tuple[Part, ...]] = ("responder",)
_BOTH: Final[tuple[Part, ...]] = ("speaker", "responder")


async def _signal(stage: Stage, node: str, part: Part, number: signal.Signals) -> float:
    """Signal the speaker's main process. For the part `responder`, signal all its child processes instead."""
    return await stage.lab.kill(node, "speaker", number, children=part == "responder")


async def stall(stage: Stage, node: str, parts: Collection[Part], seconds: float) -> float:
    """Stop parts of a node's speaker for `seconds`, and return when that began.

    The speaker may exit as a result, and be restarted. Raises LabError if a part cannot be stopped. All parts are
    resumed in either case.
    """
    try:
        times = []
        for part in parts:
            stopped_at = await _signal(stage, node, part, signal.SIGSTOP)
            times.append(stopped_at)
        stage.scene.stalls.append(times[0])
        await anyio.sleep(seconds)
    finally:
        with anyio.CancelScope(shield=True):
            for part in parts:
                with suppress(LabError):
                    await _signal(stage, node, part, signal.SIGCONT)
    return times[0]


def _fault(parts: Collection[Part]) -> Fault:
    async def fault(stage: Stage, node: str) -> float:
        scene = stage.scene
        seconds = scene.lasts_s or STALLS_S[(scene.number - 1) % len(STALLS_S)]
        scene.variant = f"{seconds:g} s"
        return await stall(stage, node, parts, seconds)

    return fault


async def _random(stage: Stage, node: str) -> float:
    """Stall random parts for 0.2 to 1.5 s each time, with pauses of 0.3 to 2 s."""
    rng = stage.scene.rng
    first = None
    left = RANDOM_FOR_S
    while left > 0:
        seconds = rng.uniform(0.2, 1.5)
        pause = rng.uniform(0.3, 2.0)
        parts = rng.choice((_SPEAKER, _RESPONDER, _BOTH))
        # The previous stall may have ended the speaker, and its restart may still be pending.
        with suppress(LabError):
            began = await stall(stage, node, parts, seconds)
            first = began if first is None else first
        await anyio.sleep(pause)
        left -= seconds + pause
    return first if first is not None else 0.0


_PROMISE = {**ALWAYS, "silent_s": 2.5, "strays": 0}
_HOW_LONG = "for 5 s, but in every second run for 0.3, 0.6, 1 or 1.4 s"

SCENARIOS = (
    Scenario(
        name="hang",
        summary=f"SIGSTOP to the owner's speaker {_HOW_LONG}; its responder lives and runs out of its lease",
        fault=_fault(_SPEAKER),
        after=renew_speakers,
        detected_by=DETECTED_BY,
        promise=_PROMISE,
        in_tests=True,
    ),
    Scenario(
        name="hang-responder",
        summary=f"SIGSTOP to the owner's responder {_HOW_LONG}; its speaker lives and goes on in the ring",
        fault=_fault(_RESPONDER),
        after=renew_speakers,
        detected_by=DETECTED_BY,
        promise=_PROMISE,
    ),
    Scenario(
        name="hang-both",
        summary=f"SIGSTOP to the owner's speaker and responder {_HOW_LONG}",
        fault=_fault(_BOTH),
        after=renew_speakers,
        detected_by=DETECTED_BY,
        promise=_PROMISE,
    ),
    Scenario(
        name="hang-random",
        summary=f"the owner's speaker, responder or both stall at random times for {RANDOM_FOR_S:g} s",
        fault=_random,
        after=renew_speakers,
        detected_by=DETECTED_BY,
        promise=_PROMISE,
    ),
)
