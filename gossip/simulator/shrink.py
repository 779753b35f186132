"""Minimises a fault schedule that violates an invariant."""

from collections.abc import Callable

import msgspec

from gossip.simulator.faults import AnyFault, named
from gossip.simulator.trial import Outcome, Setting, run


def shrink(
    setting: Setting,
    outcome: Outcome,
    *,
    runs: int = 60,
    tried: Callable[[int], None] = lambda _: None,
) -> Outcome:
    """Remove faults, and then members of faults, as long as the run still violates the same invariant.

    Args:
        setting: the settings of the run.
        outcome: the result of a run that violated an invariant.
        runs: at most this many runs are tried.
        tried: called with the number of runs so far.
    """
    rule = outcome.violations[0].rule
    best = outcome
    left = runs

    def try_adopt(schedule: tuple[AnyFault, ...]) -> bool:
        nonlocal best, left
        if left <= 0:
            return False
        left -= 1
        candidate = run(setting, outcome.seed, schedule)
        tried(runs - left)
        if any(violation.rule == rule for violation in candidate.violations):
            best = candidate
            return True
        return False

    size = max(1, len(best.schedule) // 2)
    while size:
        place = 0
        while place < len(best.schedule):
            shorter = best.schedule[:place] + best.schedule[place + size :]
            if not try_adopt(shorter):
                place += size
        size //= 2
    for place in range(len(best.schedule)):
        for name in named(best.schedule[place]):
            fault = best.schedule[place]
            fewer = tuple(other for other in named(fault) if other != name)
            if fewer:
                lighter = msgspec.structs.replace(fault, members=fewer)
                try_adopt((*best.schedule[:place], lighter, *best.schedule[place + 1 :]))
    return best
