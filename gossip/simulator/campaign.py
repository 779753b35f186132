"""Aggregates the statistics of many simulation runs with the same settings."""

import math
from collections.abc import Sequence

import msgspec

from gossip.simulator.trial import Outcome, Setting

_YEAR_S = 365.25 * 86_400.0


class Spread(msgspec.Struct, frozen=True):
    """A distribution of durations in seconds: count, mean and nearest-rank percentiles (None without samples)."""

    n: int
    mean: float | None
    p50: float | None
    p90: float | None
    p99: float | None
    max: float | None

    @classmethod
    def of(cls, values: Sequence[float]) -> Spread:
        """Compute the statistics of `values`."""
        if not values:
            return cls(0, None, None, None, None, None)
        ordered = sorted(values)
        count = len(ordered)

        def rank(share: float) -> float:
            return round(ordered[math.ceil(share * count) - 1], 4)

        mean = round(math.fsum(ordered) / count, 4)
        return cls(count, mean, rank(0.5), rank(0.9), rank(0.99), round(ordered[-1], 4))


class Figures(msgspec.Struct, frozen=True, kw_only=True):
    """The statistics of all runs, as `vipring simulate --json` prints them."""

    runs: int
    first_dead_s: Spread
    """The time from a crash until the first member declares the victim dead."""
    all_know_s: Spread
    """The time from a crash until every running member considers the victim dead."""
    false_deaths: int
    """Living, reachable members declared dead."""
    member_years: float
    """The total simulated running time of all members, with and without faults."""
    packets_per_member_s: float
    """The datagrams sent per member and second."""
    bytes_per_member_s: float
    sim_seconds_per_s: float
    """Simulated seconds per second of processor time."""


class Campaign:
    """Collects the outcomes of simulation runs with the same settings."""

    def __init__(self, setting: Setting) -> None:
        self.setting = setting
        self.outcomes: list[Outcome] = []

    def add(self, outcome: Outcome) -> None:
        """Count one run."""
        self.outcomes.append(outcome)

    def broken(self) -> Outcome | None:
        """Return the run with the fewest faults among those that violated an invariant, or None."""
        broken = [outcome for outcome in self.outcomes if outcome.violations]
        return min(broken, key=lambda outcome: len(outcome.schedule)) if broken else None

    def figures(self, cpu_time_s: float) -> Figures:
        """Return the statistics of the runs so far. `cpu_time_s` is the CPU time that they took."""
        outcomes = self.outcomes
        member_s = math.fsum(outcome.member_s for outcome in outcomes)
        simulated_s = math.fsum(outcome.simulated_s for outcome in outcomes)
        each = max(member_s, 1e-9)
        return Figures(
            runs=len(outcomes),
            first_dead_s=Spread.of([value for outcome in outcomes for value in outcome.first_dead_s]),
            all_know_s=Spread.of([value for outcome in outcomes for value in outcome.all_know_s]),
            false_deaths=sum(outcome.false_deaths for outcome in outcomes),
            member_years=member_s / _YEAR_S,
            packets_per_member_s=round(sum(outcome.datagrams for outcome in outcomes) / each, 3),
            bytes_per_member_s=round(sum(outcome.datagram_bytes for outcome in outcomes) / each, 1),
            sim_seconds_per_s=round(simulated_s / max(cpu_time_s, 1e-9), 2),
        )
