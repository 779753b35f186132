"""Plays seeds, and prints what became of their flows."""

import socket
import sys
from collections import Counter
from functools import lru_cache, partial
from unittest.mock import patch

from election import spread
from tests.lab.differential.faults import FAILURES, FaultPlay
from tests.lab.differential.play import Play
from tests.lab.differential.process import virtual_clock
from tests.lab.differential.schedules import Schedule, schedule_of
from tests.lab.differential.site import Site
from tests.lab.differential.situations import Difference, situation_of

_buckets = spread.buckets


@lru_cache(maxsize=4096)
def _buckets_of(weights: tuple, holders: tuple, *more) -> list:
    return _buckets(dict(weights), dict(holders), *more)


def _cached_buckets(weights, holders, *more) -> list:
    """The same maps return after each fault, and computing them would take a third of the time."""
    return _buckets_of(tuple(sorted(weights.items())), tuple(sorted(holders.items())), *more)


def compare(situations, schedules, *, shrink: bool = False, trace: bool = False) -> bool:
    """Play these seeds, and print what became of the flows. Returns whether any failed."""
    assert socket.if_nameindex() == [(1, "lo")], "this needs a network namespace of its own"
    site = Site()
    with virtual_clock(), patch.object(spread, "buckets", _cached_buckets):
        situation_failed = _play_all("situations", situations, partial(_play_situation, site, trace=trace))
        schedule_failed = _play_all(
            "schedules", schedules, partial(_play_schedule, site, shrink=shrink, trace=trace)
        )
    return situation_failed or schedule_failed


def _play_all(kind: str, seeds, play) -> bool:
    counts = Counter()
    failed = []
    for done, seed in enumerate(seeds, 1):
        if not play(seed, counts):
            failed.append(seed)
        if not done % 50:
            print(f"{done} of {len(seeds)} {kind}", file=sys.stderr, flush=True)
    if seeds:
        print(f"{len(seeds)} {kind}, {len(failed)} failed. Flows:")
        print("\n".join(f"{count:8} {what}" for what, count in sorted(counts.items())))
    if failed:
        print(f"To repeat them: python -m {__package__} --only {kind}", *failed)
    return bool(failed)


def _play_situation(site: Site, seed: int, counts: Counter, *, trace: bool) -> bool:
    situation = situation_of(seed)
    worse = Counter()
    baseline = Play(site, situation, relay=False).run_for_fates()
    for port, fate in Play(site, situation, relay=True, trace=trace).run_for_fates().items():
        without = baseline[port].outcome
        if fate.outcome >= without:
            counts["better" if fate.outcome > without else f"the same ({without.name})"] += 1
            continue
        counts[f"worse ({fate.excuse or 'no stated limit'})"] += 1
        if not fate.excuse:
            worse[Difference(situation, without, fate)] += 1
    for difference, count in worse.items():
        print(f"WORSE: {count} {difference}", flush=True)
    return not worse


def _play_schedule(site: Site, seed: int, counts: Counter, *, shrink: bool, trace: bool) -> bool:
    schedule = schedule_of(seed)
    results = FaultPlay(site, schedule, trace=trace and not shrink).run_for_results()
    counts.update({what: len(connections) for what, connections in results.items()})
    if not (failures := [what for what in FAILURES if what in results]):
        return True
    if shrink:
        schedule = _shrink(site, schedule, failures[0])
        results = FaultPlay(site, schedule, trace=trace).run_for_results()
    print(f"FAILED: {schedule}")
    for what in filter(results.get, FAILURES):
        print(f"  {len(results[what])} {what}, such as:", *results[what][:3], sep="\n    ", flush=True)
    return False


def _shrink(site: Site, schedule: Schedule, failure: str) -> Schedule:
    """Leave out each fault without which this failure still occurs."""
    for fault in reversed(schedule.faults):
        shorter = schedule._replace(faults=tuple(each for each in schedule.faults if each != fault))
        if not shorter.faults:
            continue
        if failure in FaultPlay(site, shorter).run_for_results():
            schedule = shorter
    return schedule
