"""Random histories as lists of steps, and their comparison with a fresh start."""

import traceback
from typing import NamedTuple

import pytest


class Step(NamedTuple):
    """One call of a method of the simulation."""

    action: str
    arguments: dict

    def __str__(self):
        arguments = ", ".join(f"{name}={value!r}" for name, value in self.arguments.items())
        return f"{self.action}({arguments})"


def step(action, **arguments):
    return Step(action, arguments)


def some(rng, items, chance):
    return [each for each in items if rng.random() < chance]


def differences(simulation, history):
    """What differs from a fresh start after the history, by subject. An exception counts as a difference."""
    try:
        played = simulation()
        for each in history:
            getattr(played, each.action)(**each.arguments)
        has = played.settle_and_read()
        fresh = played.fresh_start().settle_and_read()
    except Exception as error:  # noqa: BLE001 - the report has the traceback
        function = traceback.extract_tb(error.__traceback__)[-1].name
        return {f"{type(error).__name__} in {function}": traceback.format_exc()}
    return {
        subject: f"{has.get(subject)}, but after a fresh start {fresh.get(subject)}"
        for subject in sorted(has.keys() | fresh.keys())
        if has.get(subject) != fresh.get(subject)
    }


def minimised(simulation, history, subject):
    """The history without each step that the difference in `subject` does not need."""
    for index in reversed(range(len(history))):
        shorter = history[:index] + history[index + 1 :]
        if subject in differences(simulation, shorter):
            history = shorter
    return history


def compare(simulation, seeds):
    """Fails at the first seed whose history leaves a difference."""
    for seed in seeds:
        history = simulation.history(seed)
        if found := differences(simulation, history):
            history = minimised(simulation, history, min(found))
            lines = [f"{subject}: {text}" for subject, text in differences(simulation, history).items()]
            pytest.fail("\n".join([f"VIPRING_SEED={seed}", *map(str, history), *lines]), pytrace=False)
