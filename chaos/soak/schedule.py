"""Draws the rounds of a seed, and reads those of an earlier run."""

import random
from collections.abc import Collection
from pathlib import Path
from typing import Final

import msgspec

from chaos.errors import ChaosError
from chaos.soak.changes import CHANGES, TENANT
from chaos.soak.faults import FAULTS
from chaos.soak.objects import BGP_SERVICES, LAYER2_SERVICES, NODES, SPARED
from chaos.soak.steps import Round, Step

ACTIONS: Final = FAULTS | CHANGES
_STEPS: Final = (4, 10)
_DURATIONS_S: Final = ((0.3, 2.0), (2.0, 7.0), (4.0, 9.0), (8.0, 16.0))
"""They lie around the heartbeats' timeout, the grace period of 5 s, and the controllers' Lease."""
_MORTAL: Final = tuple(node for node in NODES if node != SPARED)


def _targets(*, routed: bool) -> dict[str, list[str]]:
    """The possible values for each `Action.target`."""
    return {
        "": [""],
        "node": list(NODES),
        "mortal": list(_MORTAL),
        "nodes": [*NODES, *(f"{one},{other}" for one in NODES for other in NODES if one < other)],
        "service": [*LAYER2_SERVICES, *(BGP_SERVICES if routed else ())],
    }


def draw(seed: int, number: int, *, routed: bool) -> Round:
    """One round. It depends on nothing but these arguments."""
    rng = random.Random(f"{seed} {number}")
    targets = _targets(routed=routed)
    # Steps with the same target interact most, so one node and one Service are drawn far more often.
    favourites = rng.choice(targets["node"]), rng.choice(targets["service"])
    for values in targets.values():
        values.extend([each for each in favourites if each in values] * len(values))
    weights = [action.weight * (routed or not action.routed) for action in ACTIONS.values()]
    at = 0.0
    steps = []
    for name in rng.choices(list(ACTIONS), weights, k=rng.randint(*_STEPS)):
        action = ACTIONS[name]
        kind = rng.choice(action.kinds)
        target = rng.choice(targets[action.target])
        seconds = rng.uniform(*rng.choice(_DURATIONS_S)) if action.lasts else 0.0
        steps.append(Step(round(at, 1), name, kind, target, round(seconds, 1)))
        at += rng.choice((0, 1, 3)) * rng.random()
    steps.append(Step(round(rng.uniform(0, at), 1), TENANT, str(number), rng.choice(NODES)))
    steps.sort(key=lambda step: step.at)
    if rng.random() < 0.3:
        return Round(number, routed, tuple(steps), "restart", rng.choice(_MORTAL))
    return Round(number, routed, tuple(steps), "maintenance", rng.choice(NODES))


def read(path: Path) -> list[Round]:
    """The rounds in a file, one a line. Raises ChaosError."""
    try:
        lines = path.read_text(encoding="utf-8-sig").splitlines()
    except (OSError, UnicodeError) as error:
        raise ChaosError(f"{path}: cannot be read: {error}") from None
    rounds = []
    for number, line in enumerate(lines, 1):
        try:
            rounds += [_checked(msgspec.json.decode(line, type=Round))] if line.strip() else []
        except (msgspec.DecodeError, ChaosError) as error:
            raise ChaosError(f"{path}, line {number}: {error}") from None
    if not rounds:
        raise ChaosError(f"{path}: has no round; take lines from the schedule.jsonl of an earlier run")
    return rounds


def _require(field: str, value: str, of: str, allowed: Collection[str]) -> None:
    if value not in allowed:
        raise ChaosError(f"the {field} {value!r} of {of} is none of {sorted(set(allowed))}")


def _checked(given: Round) -> Round:
    _require("moved_node", given.moved_node, f"a {given.move}", _MORTAL if given.move == "restart" else NODES)
    for step in given.steps:
        if (action := ACTIONS.get(step.action)) is None:
            raise ChaosError(f"the action {step.action!r} is none of {', '.join(ACTIONS)}")
        if action.routed and not given.routed:
            raise ChaosError(f'{step.action} needs "routed": true')
        if step.action != TENANT:
            _require("kind", step.kind, step.action, action.kinds)
        elif not step.kind.isdecimal():
            raise ChaosError(f"the kind {step.kind!r} of {TENANT} is no number")
        _require("target", step.target, step.action, _targets(routed=given.routed)[action.target])
    return given
