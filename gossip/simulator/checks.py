"""Checks the invariants of a simulation run, and counts members that were wrongly declared dead."""

from dataclasses import dataclass
from typing import Final

from gossip.config import SwimConfig
from gossip.outputs import (
    MemberAlive,
    MemberDead,
    MemberJoined,
    MemberLeft,
    MemberSuspect,
    MemberUpdated,
)
from gossip.queue import retransmit_limit
from gossip.simulator.happening import Happening
from gossip.simulator.simulation import Simulation
from gossip.simulator.sizes import allowed
from gossip.suspicion import minimum_timeout

_CRC_SIZE: Final = 5
"""The size of the CRC header in bytes, by which a datagram may exceed `udp_buffer_size`."""

_SAMPLE_S: Final = 10.0
"""The simulated time between two leak checks of the nodes' collections."""

_SHARE: Final = 4
"""Each leak check covers one in this many nodes, round robin. Checking all would slow the simulation by 5 %."""

_SAMPLED_MAX: Final = 16
"""The maximum number of nodes in one leak check."""


@dataclass(frozen=True, slots=True)
class Bounds:
    """Upper bounds for a ring's recovery times in seconds, excluding delays from packet loss and stalls."""

    refutation_s: float
    """The time until a member that was wrongly declared dead is considered alive again. It covers gossiping the
    declaration, the member learning of it, and gossiping the member's refutation.
    """
    forgetting_s: float
    """The time until a dead member expires, so that its name may return at another address."""
    suspicion_s: float
    """The maximum duration of a suspicion, including the failed probe that starts it."""
    convergence_s: float
    """The time from the last fault until all members have a correct member list.

    It adds up the wait until a failed member is probed (enough in all but one of 100,000 cases), the longest suspicion
    timeout, the time to refute a false death, and the wait for a rejoin or a periodic state exchange.
    """

    @classmethod
    def of(cls, config: SwimConfig, members: int, rejoin_s: float, *, moves: bool = False) -> Bounds:
        """Compute the bounds for a ring whose applications rejoin missing members every `rejoin_s` seconds.

        Args:
            config: the settings of all members.
            members: size of the ring.
            rejoin_s: 0 for applications that never rejoin.
            moves: whether members come back at other addresses.
        """
        interval = config.probe_interval_s
        # Assume that a message reaches all members within about as many gossip rounds as it has retransmissions.
        spread = config.gossip_interval_s * (retransmit_limit(config.retransmit_mult, members) + 2)
        suspicion = config.suspicion_max_timeout_mult * minimum_timeout(config, members) + 2 * interval
        refutation = 2 * spread + 2 * interval
        # Add the time to probe all members twice, because dead members are removed only after a full pass through the
        # member list (memberlist's resetNodes).
        forgetting = config.gossip_to_the_dead_time_s + 2 * members * interval
        rejoin = 3 * rejoin_s + config.tcp_timeout_s if rejoin_s else config.push_pull_interval_s
        convergence = 12 * interval + suspicion + refutation + rejoin + (forgetting if moves else 0.0)
        return cls(refutation, forgetting, suspicion, convergence)


@dataclass(frozen=True, slots=True)
class Violation:
    """A violation of the invariant `rule` during a run."""

    rule: str
    at: float
    """Simulated seconds since the end of the warm-up."""
    detail: str


class Checks:
    """Checks the invariants on a simulation's events, starting after the warm-up."""

    def __init__(self, simulation: Simulation, bounds: Bounds, faults_end_at: float) -> None:
        self._simulation = simulation
        self._bounds = bounds
        self._faults_end_at = faults_end_at
        self._began_at = simulation.now
        self._incarnations: dict[tuple[str, int, str], tuple[int, float | None]] = {}
        self._declarations: set[tuple[str, int, int]] = set()
        self._wrongly_dead: dict[tuple[str, int, str, int], float] = {}
        self.violations: list[Violation] = []
        self.false_deaths = 0
        """Living, reachable members declared dead, each counted once until its incarnation changes."""
        self._leaking: set[tuple[str, int, str]] = set()
        self._next_sampled = 0
        simulation.listeners.append(self._hear)
        simulation.schedule(simulation.now + _SAMPLE_S, self._sample)

    def finish(self, *, settled: bool) -> None:
        """Check the invariants that apply at the end of a run. `settled`: all member lists converged in time."""
        simulation = self._simulation
        if not settled:
            self._violate("convergence", self._disagreement())
        for observer, life, subject, subject_life in list(self._wrongly_dead):
            self._check_refuted(observer, life, subject, subject_life)
        limit = simulation.config.udp_buffer_size + _CRC_SIZE
        if simulation.largest_datagram > limit:
            self._violate("packet size", f"{simulation.largest_datagram} bytes; {limit} are allowed")
        for name in simulation.running():
            self._check_sizes(name)

    def _sample(self) -> None:
        simulation = self._simulation
        running = simulation.running()
        count = min(_SAMPLED_MAX, -(-len(running) // _SHARE))
        for number in range(self._next_sampled, self._next_sampled + count):
            self._check_sizes(running[number % len(running)])
        self._next_sampled += count
        simulation.schedule(simulation.now + _SAMPLE_S, self._sample)

    def _check_sizes(self, name: str) -> None:
        simulation = self._simulation
        host = simulation.host(name)
        sizes = simulation.node(name).sizes()
        bounds = allowed(simulation.config_of(host), len(simulation.names()), sizes)
        for what, size in sizes.items():
            leak = name, host.life, what
            if size > bounds[what] and leak not in self._leaking:
                self._leaking.add(leak)
                self._violate("leak", f"{name} has {size} {what}; {bounds[what]} are allowed")

    def _violate(self, rule: str, detail: str) -> None:
        self.violations.append(Violation(rule, self._simulation.now - self._began_at, detail))

    def _disagreement(self) -> str:
        simulation = self._simulation
        gone = {name for name in simulation.names() if simulation.host(name).node is None}
        wrong = []
        for name in simulation.running():
            absent = simulation.host(name).absent
            lacks = sorted(absent - gone)
            keeps = sorted(gone - absent)
            if lacks or keeps:
                wrong.append(
                    f"{name}"
                    + (f" lacks {lacks[0]}" if lacks else "")
                    + (f" keeps {keeps[0]}" if keeps else "")
                )
        more = f" and {len(wrong) - 3} more" if len(wrong) > 3 else ""
        return f"{', '.join(wrong[:3])}{more}, {self._bounds.convergence_s:.1f} s after the last fault"

    def _hear(self, happening: Happening) -> None:
        match happening.what:
            case MemberDead(view, _):
                self._check_death(happening.member, view.name, view.incarnation)
            case MemberLeft(view) | MemberJoined(view):
                pass
            case MemberSuspect(view, _) | MemberAlive(view) | MemberUpdated(view):
                pass
            case _:
                return
        gone = isinstance(happening.what, MemberDead | MemberLeft)
        self._check_incarnation(happening.member, view.name, view.incarnation, gone=gone)
        if isinstance(happening.what, MemberJoined):
            simulation = self._simulation
            subject_life = simulation.host(view.name).life
            key = (happening.member, simulation.host(happening.member).life, view.name, subject_life)
            if key in self._wrongly_dead:
                self._check_refuted(*key)

    def _check_incarnation(self, observer: str, subject: str, incarnation: int, *, gone: bool) -> None:
        now = self._simulation.now
        key = (observer, self._simulation.host(observer).life, subject)
        before, gone_at = self._incarnations.get(key, (0, None))
        kept_s = self._simulation.config.gossip_to_the_dead_time_s
        # The incarnation may restart for a dead member that has expired or changed its address (memberlist's
        # aliveNode).
        anew = gone_at is not None and (now - gone_at >= kept_s or self._simulation.host(subject).moved)
        if incarnation < before and not anew:
            self._violate("incarnation", f"{observer} saw {subject} fall from {before} to {incarnation}")
        self._incarnations[key] = (incarnation, now if gone else None)

    def _check_death(self, observer: str, subject: str, incarnation: int) -> None:
        simulation = self._simulation
        host = simulation.host(subject)
        declaration = (subject, host.life, incarnation)
        if not simulation.reach(observer, subject):
            self._declarations.add(declaration)
            return
        life = simulation.host(observer).life
        self._wrongly_dead[observer, life, subject, host.life] = simulation.now
        if declaration in self._declarations:
            return
        self._declarations.add(declaration)
        changed_at = max(host.changed_at, simulation.host(observer).changed_at)
        # Leave the death out of `false_deaths` if the observer or the subject has just started or reconnected. The
        # suspicion may have begun while the subject really was unreachable.
        if changed_at <= self._began_at or simulation.now - changed_at > self._bounds.suspicion_s:
            self.false_deaths += 1

    def _check_refuted(self, observer: str, life: int, subject: str, subject_life: int) -> None:
        since = self._wrongly_dead.pop((observer, life, subject, subject_life))
        simulation = self._simulation
        one, other = simulation.host(observer), simulation.host(subject)
        if one.life != life or other.life != subject_life or not simulation.reach(observer, subject):
            return
        calm_since = max(since, self._faults_end_at, one.changed_at, other.changed_at)
        took = simulation.now - calm_since
        allowed = self._bounds.refutation_s + (self._bounds.forgetting_s if other.moved else 0.0)
        if took > allowed:
            self._violate("refutation", f"{observer} held {subject} for dead for {took:.1f} s of calm")
