"""One simulation run: form a ring, inject a schedule of faults, and collect the outcome."""

import random
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from gossip.config import SwimConfig
from gossip.outputs import MemberAlive, MemberDead, MemberJoined, MemberSuspect
from gossip.simulator.checks import Bounds, Checks, Violation
from gossip.simulator.faults import AnyFault, Crash, Plan, Restart, draw, ends_s, named
from gossip.simulator.happening import Happening
from gossip.simulator.inflict import inflict
from gossip.simulator.simulation import Simulation

WARM_UP_PROBES: Final = 3
"""The probe intervals before the first fault, so that all members have left their initial state."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Setting:
    """The settings that all runs of a simulation series share."""

    members: int
    plan: Plan
    plain: int = 0
    """How many members, from the end of `names`, emulate hashicorp/memberlist.

    They lack vipring's metadata and heartbeats.
    """
    wire: bool = True
    """Whether a member that misses heartbeats can be probed by ARP or NDP."""
    config: SwimConfig = field(default_factory=SwimConfig.lan)
    cpu_s: float = 150e-6
    """Cost of each datagram to the process that sends or receives it."""
    rejoin_s: float = 5.0
    """How often each application tries to rejoin missing members, as speakers do. 0 means never."""
    at_least_s: float = 0.0
    """The minimum simulated duration of a run. The larger of this and `Plan.at_least_s` applies."""

    @property
    def names(self) -> list[str]:
        """The members: n1, n2 and so on."""
        return [f"n{number}" for number in range(1, self.members + 1)]

    def schedule(self, seed: int) -> tuple[AnyFault, ...]:
        """Return the faults of the run with this seed."""
        return draw(self.plan, self.names, random.Random(f"faults {seed}"))  # noqa: S311 - repeatable


@dataclass(frozen=True, slots=True)
class ViewChange:
    """A change in one member's view of another, for drawing timelines."""

    at: float
    """Simulated seconds since the end of the warm-up."""
    observer: str
    subject: str
    state: str
    """The state that the observing member now assigns to the observed one: alive, suspect or dead."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The measurements and invariant violations of one run."""

    seed: int
    schedule: tuple[AnyFault, ...]
    first_dead_s: list[float]
    """For each crashed member, in any order: the time from its crash until it was first declared dead."""
    all_know_s: list[float]
    """For each crashed member: the time from its crash until every running member considered it dead."""
    false_deaths: int
    member_s: float
    simulated_s: float
    datagrams: int
    datagram_bytes: int
    violations: list[Violation]
    changes: list[ViewChange]


class _Detection:
    """Measures how long members take to detect each crash, from the events that they emit."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._crashed_at: dict[str, float] = {}
        self._waiting: dict[str, set[str]] = {}
        self.first_dead_s: dict[str, float] = {}
        self.all_know_s: dict[str, float] = {}
        simulation.listeners.append(self._hear)

    @property
    def complete(self) -> bool:
        return not any(self._waiting.values())

    def crashed(self, names: list[str]) -> None:
        running = set(self._simulation.running())
        for name in names:
            self._crashed_at[name] = self._simulation.now
            # Do not wait for members that already considered the victim dead before its crash.
            self._waiting[name] = {
                other for other in running if name not in self._simulation.host(other).absent
            }
        for victim, waiting in self._waiting.items():
            had = bool(waiting)
            waiting.intersection_update(running)
            if had and not waiting:
                self.all_know_s[victim] = self._simulation.now - self._crashed_at[victim]

    def _hear(self, happening: Happening) -> None:
        what = happening.what
        if isinstance(what, MemberDead):
            name = what.view.name
            if name in self._waiting:
                took = self._simulation.now - self._crashed_at[name]
                self.first_dead_s.setdefault(name, took)
                self._waiting[name].discard(happening.member)
                if not self._waiting[name]:
                    self.all_know_s[name] = took
        elif isinstance(what, MemberJoined) and what.view.name in self._waiting:
            self._waiting[what.view.name].add(happening.member)


def formed(setting: Setting, seed: int) -> Simulation:
    """The ring that a run begins with: its members know each other already."""
    simulation = Simulation(
        seed,
        config=setting.config,
        network=setting.plan.network,
        cpu_s=setting.cpu_s,
        rejoin_s=setting.rejoin_s,
        wire=setting.wire,
        gateway=setting.wire,
    )
    simulation.form(setting.names, plain=setting.plain)
    return simulation


def run(setting: Setting, seed: int, schedule: tuple[AnyFault, ...] | None = None) -> Outcome:
    """Form a ring, inject the faults, and run until all views converge. `schedule` defaults to that of the seed."""
    plan = setting.plan
    config = setting.config
    faults = setting.schedule(seed) if schedule is None else schedule
    simulation = formed(setting, seed)
    rng = random.Random(f"run {seed}")  # noqa: S311 - chance, and repeatable
    simulation.run((WARM_UP_PROBES + rng.random()) * config.probe_interval_s)
    moves = any(isinstance(fault, Restart) and fault.move for fault in faults)
    bounds = Bounds.of(config, setting.members, setting.rejoin_s, moves=moves)
    faulty_s = max(map(ends_s, faults), default=0.0)
    began_at = simulation.now
    packets = simulation.datagrams
    octets = simulation.datagram_bytes
    member_s = simulation.member_seconds
    detection = _Detection(simulation)
    checks = Checks(simulation, bounds, began_at + faulty_s)
    changes: list[ViewChange] = []
    simulation.listeners.append(lambda happening: _note(changes, happening, simulation.now - began_at))

    def begin(fault: AnyFault) -> None:
        names = [name for name in named(fault) if simulation.host(name).node is not None]
        inflict(fault, names, simulation, rng)
        if isinstance(fault, Crash):
            detection.crashed(names)

    def settled_now() -> bool:
        return detection.complete and simulation.converged()

    for fault in faults:
        simulation.at(fault.at_s, partial(begin, fault))
    simulation.run(faulty_s)
    settled = settled_now()
    if not settled:
        settled = simulation.run_until(settled_now, within_s=bounds.convergence_s)
    simulation.run(max(0.0, began_at + max(setting.at_least_s, plan.at_least_s) - simulation.now))
    checks.finish(settled=settled)
    return Outcome(
        seed=seed,
        schedule=faults,
        first_dead_s=list(detection.first_dead_s.values()),
        all_know_s=list(detection.all_know_s.values()),
        false_deaths=checks.false_deaths,
        member_s=simulation.member_seconds - member_s,
        simulated_s=simulation.elapsed,
        datagrams=simulation.datagrams - packets,
        datagram_bytes=simulation.datagram_bytes - octets,
        violations=checks.violations,
        changes=changes,
    )


def _note(changes: list[ViewChange], happening: Happening, at: float) -> None:
    match happening.what:
        case MemberSuspect(view, _):
            changes.append(ViewChange(at, happening.member, view.name, "suspect"))
        case MemberDead(view, _):
            changes.append(ViewChange(at, happening.member, view.name, "dead"))
        case MemberAlive(view) | MemberJoined(view):
            changes.append(ViewChange(at, happening.member, view.name, "alive"))
        case _:
            pass
