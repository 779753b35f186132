"""Simulated rings with the fast lane, crashes in them, and what their members told."""

import random
from collections.abc import Mapping

from gossip.config import SwimConfig
from gossip.counters import Traffic
from gossip.fastconfig import FastLaneConfig
from gossip.member import MemberView
from gossip.outputs import MemberDead
from gossip.simulator import Happening, Network, Simulation

FAST = SwimConfig(fast_lane=FastLaneConfig())


def ring(
    members: int,
    seed: int,
    *,
    wire: bool = True,
    gateway: bool = True,
    loss: float = 0.001,
    config: SwimConfig = FAST,
    plain: int = 0,
    echoes: bool = True,
) -> tuple[Simulation, list[str]]:
    """Members that have known and watched each other for some seconds."""
    simulation = Simulation(
        seed, config=config, network=Network(loss=loss), wire=wire, gateway=wire and gateway, echoes=echoes
    )
    names = [f"n{number}" for number in range(members)]
    simulation.form(names, plain=plain)
    simulation.run(1.0 + random.Random(seed).random())
    return simulation, names


def dead(simulation: Simulation) -> set[str]:
    """Who was taken for dead by anybody."""
    return {
        happening.what.view.name
        for happening in simulation.happenings
        if isinstance(happening.what, MemberDead)
    }


def crash(simulation: Simulation, names: list[str], victims: list[str], within_s: float) -> float:
    """Seconds until all others know that just these died."""
    before = simulation.elapsed
    for victim in victims:
        simulation.crash(victim)
    living = [name for name in names if name not in victims]
    assert simulation.run_until(lambda: simulation.agreed(living), within_s=within_s), (
        f"not all know of {victims} within {within_s} s"
    )
    return simulation.elapsed - before


def cut(simulation: Simulation, name: str, seconds: float, *, then_s: float = 2) -> None:
    """Cut a member off for so long, and run for `then_s` after the healing."""
    simulation.partition([name])
    simulation.run(seconds)
    simulation.heal()
    simulation.run(then_s)


def told(simulation: Simulation, kind: type, about: str | None = None) -> list[Happening]:
    """What members told of this kind, about one member or anything."""
    return [
        happening
        for happening in simulation.happenings
        if isinstance(happening.what, kind) and about in (None, subject(happening))
    ]


def subject(happening: Happening) -> str | None:
    view = getattr(happening.what, "view", None)
    return view.name if isinstance(view, MemberView) else None


def total_packets(traffic: Mapping[str, Traffic]) -> int:
    """The packets of all message types."""
    return sum(kind.packets for kind in traffic.values())
