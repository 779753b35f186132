"""Faults that kill no member, in simulated rings. `bench.false_deaths` runs this file with each version's `gossip`."""

import random
import sys
from collections.abc import Callable
from functools import partial
from typing import Final

from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.outputs import MemberDead
from gossip.simulator import Network, Simulation

MEMBERS: Final = (3, 4, 5, 6)
_SETTLE_S: Final = 6.0
_STEP_S: Final = 0.05
_SUSPICION_S: Final = 25.0
"""The longest suspicion in these rings ends within this time."""

Fault = Callable[[Simulation, str, random.Random], None]


def stall(seconds: float, ring: Simulation, victim: str, _: random.Random) -> None:
    """The speaker and its responder stop, while the kernel answers."""
    ring.stall(victim, seconds, whole=True)
    ring.run(seconds)


def cut(seconds: float, ring: Simulation, victim: str, _: random.Random) -> None:
    """The member's link drops all packets."""
    ring.partition([victim])
    ring.run(seconds)
    ring.heal()


def cut_after_delays(seconds: float, ring: Simulation, victim: str, rng: random.Random) -> None:
    """Two of the member and its watchers are delayed as the cut begins."""
    for name in rng.sample([victim, *ring.node(victim).watchers(victim)], 2):
        ring.stall(name, rng.uniform(0.01, 0.15))
    ring.run(rng.uniform(0, 0.1))
    cut(seconds, ring, victim, rng)


def stall_under_load(delays_per_s: int, ring: Simulation, victim: str, rng: random.Random) -> None:
    """All others are delayed again and again. After 1 to 6 s of that, the member stalls."""
    free_at = {name: 0.0 for name in ring.names() if name != victim}
    for step in range(-rng.randint(20, 120), 26):
        if step == 0:
            ring.stall(victim, rng.uniform(0.7, 1.2), whole=True)
        for name, at in free_at.items():
            if at < ring.now and rng.random() < delays_per_s * _STEP_S:
                seconds = min(0.4, rng.expovariate(10))
                free_at[name] = ring.now + seconds
                ring.stall(name, seconds)
        ring.run(_STEP_S)


def loss(ring: Simulation, _victim: str, _: random.Random) -> None:
    """All links lose packets."""
    ring.network = Network(loss=0.1)
    ring.run(40)


def healed_partition(ring: Simulation, _: str, rng: random.Random) -> None:
    """The ring is split in halves. Only deaths after the healing count."""
    names = list(ring.names())
    ring.partition(rng.sample(names, len(names) // 2))
    ring.run(rng.uniform(0.5, 10))
    ring.heal()
    ring.happenings.clear()
    ring.run(_SUSPICION_S)


def healed_one_way_cut(ring: Simulation, victim: str, rng: random.Random) -> None:
    """The member sends, but receives nothing. Only deaths after the healing count."""
    ring.set_loss(victim, loss_in=1.0)
    ring.run(rng.uniform(0.5, 10))
    ring.set_loss(victim, loss_in=0.0)
    ring.happenings.clear()
    ring.run(_SUSPICION_S)


FAULTS: Final[dict[str, Fault]] = {
    "stall of 0.68 s": partial(stall, 0.68),
    "cut of 0.29 s": partial(cut, 0.29),
    "cut of 0.29 s, after delays": partial(cut_after_delays, 0.29),
    "10 % loss for 40 s": loss,
    "healed partition of 0.5 to 10 s": healed_partition,
    "healed one-way cut of 0.5 to 10 s": healed_one_way_cut,
    "stall of 0.8 s": partial(stall, 0.8),
    "stall of 0.7 to 1.2 s, light load": partial(stall_under_load, 1),
    "stall of 0.7 to 1.2 s, heavy load": partial(stall_under_load, 3),
    "cut of 0.35 s": partial(cut, 0.35),
}


def declares_a_death(fault: Fault, seed: int, setting: FastLaneConfig) -> bool:
    """Whether any member of an idle ring is declared dead after the fault."""
    rng = random.Random(seed)
    config = SwimConfig(fast_lane=setting)
    ring = Simulation(seed, config=config, network=Network(loss=0.0), wire=True, gateway=True)
    names = [f"n{number}" for number in range(MEMBERS[seed % len(MEMBERS)])]
    ring.form(names)
    ring.run(_SETTLE_S + rng.random())
    fault(ring, rng.choice(names), rng)
    ring.run(1)
    return any(isinstance(each.what, MemberDead) for each in ring.happenings)


if __name__ == "__main__":
    case, first, runs = sys.argv[1:]
    print(sum(declares_a_death(FAULTS[case], int(first) + run, FastLaneConfig()) for run in range(int(runs))))
