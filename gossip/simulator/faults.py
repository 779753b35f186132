"""The simulator's kinds of faults, plans of faults, and their expansion into a schedule.

A plan selects members by count, percentage or name. `draw` resolves all of these to names, so that each run's schedule
can be printed, replayed and minimised.
"""

import random
from collections.abc import Sequence
from typing import Annotated, Final, Literal, get_args

import msgspec

from gossip.simulator.network import Bursts, Latency, Network, Seconds, Share

type Choice = (
    Annotated[int, msgspec.Meta(ge=1)]
    | Annotated[str, msgspec.Meta(pattern="^(100|[1-9]?[0-9])%$")]
    | tuple[str, ...]
)
"""The members that a fault affects: a count or a percentage (`"25%"`) chosen at random, or a list of names."""

LEAVE_S: Final = 1.0
"""The time from a member's graceful leave to the end of its process."""


class Fault(
    msgspec.Struct,
    frozen=True,
    kw_only=True,
    forbid_unknown_fields=True,
    omit_defaults=True,
    tag_field="kind",
):
    """The base class of all faults. In a plan file, the field `kind` selects the subclass."""

    at_s: Seconds = 0.0
    """When the fault starts, in seconds after the warm-up."""
    members: Choice = 1


class LastingFault(Fault, frozen=True):
    """A fault that ends by itself."""

    for_s: Seconds = 10.0


class Crash(Fault, frozen=True, tag="crash"):
    """A permanent power loss. Detection times are measured for this fault."""


class Leave(Fault, frozen=True, tag="leave"):
    """A graceful leave. The process ends a second later."""


class Restart(Fault, frozen=True, tag="restart"):
    """Power off and on again."""

    down_s: Seconds = 1.0
    apart_s: Seconds = 0.0
    """The delay between the restarts of consecutive members. 0 restarts all at once."""
    move: bool = False
    """Whether each member restarts with a new address."""


class Partition(LastingFault, frozen=True, tag="partition"):
    """Separates `members` from all others. Partitions cannot overlap: the end of one heals all."""

    members: Choice = "50%"


class Lose(LastingFault, frozen=True, tag="lose"):
    """The members' links drop the fraction `share` of datagrams. At 1, TCP streams fail too."""

    share: Share = 0.05
    direction: Literal["both", "in", "out"] = "both"


class Disturb(LastingFault, frozen=True, tag="disturb"):
    """Temporarily changes the whole network's latency, loss, loss bursts, duplication and reordering."""

    members: Choice = "100%"
    network: Network = Network()


class Stall(LastingFault, frozen=True, tag="stall"):
    """Pauses the members' processes. Arriving packets queue in their sockets."""

    for_s: Seconds = 0.9
    freezes: Literal["loop", "all"] = "loop"
    """What is paused: only the ring's event loop, or the ARP or NDP responder too."""


class Starve(LastingFault, frozen=True, tag="starve"):
    """CPU starvation: each datagram takes the process `factor` times as long as usual."""

    factor: Annotated[float, msgspec.Meta(ge=1.0, le=10_000.0)] = 100.0


class Drift(LastingFault, frozen=True, tag="drift"):
    """The members' clocks run at this rate of true time."""

    rate: Annotated[float, msgspec.Meta(ge=0.5, le=2.0)] = 1.01


AnyFault = Crash | Leave | Restart | Partition | Lose | Disturb | Stall | Starve | Drift
"""Any fault that a plan file may contain."""
KINDS: Final = tuple(str(kind.__struct_config__.tag) for kind in get_args(AnyFault))
"""The valid values of a fault's field `kind`."""


class Plan(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """A simulation scenario: the network's properties, and the faults to inject."""

    about: str = ""
    """A one-line description of the plan."""
    network: Network = Network()
    faults: tuple[AnyFault, ...] = ()
    random_faults: Annotated[int, msgspec.Meta(ge=0, le=1000)] = 0
    """How many extra random faults are drawn for each run. They include every kind except Leave and Crash."""
    within_s: Seconds = 60.0
    """The random faults start within this many seconds."""
    at_least_s: Seconds = 0.0
    """The minimum simulated duration of a run after the warm-up, even if the ring converges earlier."""


def draw(plan: Plan, names: Sequence[str], rng: random.Random) -> tuple[AnyFault, ...]:
    """Expand a plan into a list of faults that is sorted by time, and names each fault's members."""
    faults = [*plan.faults, *(_random_fault(plan.within_s, rng) for _ in range(plan.random_faults))]
    here = list(names)
    drawn: list[AnyFault] = []
    for fault in sorted(faults, key=lambda fault: fault.at_s):
        chosen = _choose(fault.members, here, len(names), rng)
        if isinstance(fault, Crash | Leave):
            # At least one member must survive to observe the fault.
            chosen = chosen[: len(here) - 1]
            here = [name for name in here if name not in chosen]
        if chosen:
            drawn.append(msgspec.structs.replace(fault, members=tuple(chosen)))
    return tuple(drawn)


def ends_s(fault: AnyFault) -> float:
    """Return when a scheduled fault ends, in seconds after the warm-up."""
    match fault:
        case LastingFault():
            return fault.at_s + fault.for_s
        case Restart():
            return fault.at_s + fault.down_s + fault.apart_s * max(0, len(named(fault)) - 1)
        case Leave():
            return fault.at_s + LEAVE_S
        case Crash():
            return fault.at_s


def named(fault: AnyFault) -> tuple[str, ...]:
    """Return the names of a fault's members, which `draw` must have resolved."""
    assert isinstance(fault.members, tuple), "the plan was not drawn"
    return fault.members


def _choose(choice: Choice, here: Sequence[str], total: int, rng: random.Random) -> list[str]:
    if isinstance(choice, tuple):
        return [name for name in choice if name in here]
    count = choice if isinstance(choice, int) else max(1, round(int(choice[:-1]) * total / 100))
    return rng.sample(here, min(count, len(here)))


def _random_fault(within_s: float, rng: random.Random) -> AnyFault:
    at = round(rng.uniform(0.0, within_s), 3)
    lasts = round(rng.expovariate(1.0 / 8.0), 3)
    few: Choice = rng.choice((1, 1, 1, 2, "25%"))
    disturbed = Network(
        latency=Latency(spread_s=rng.choice((0.0004, 0.005, 0.05)), shape="lognormal"),
        loss=rng.choice((0.0, 0.01, 0.1, 0.3)),
        bursts=rng.choice((None, Bursts(every_s=5.0, last_s=0.5))),
        duplicate=rng.choice((0.0, 0.1)),
        reorder=rng.choice((0.0, 0.1)),
    )
    return rng.choice(
        (
            Restart(at_s=at, members=few, down_s=lasts, move=rng.random() < 0.25),
            Partition(at_s=at, members=rng.choice((1, "25%", "50%")), for_s=3.0 * lasts),
            Lose(at_s=at, members=few, for_s=lasts, share=rng.choice((0.1, 0.5, 1.0))),
            Lose(at_s=at, for_s=lasts, share=1.0, direction=rng.choice(("in", "out"))),
            Disturb(at_s=at, for_s=lasts, network=disturbed),
            Stall(at_s=at, members=few, for_s=lasts / 2.0),
            Starve(at_s=at, members=few, for_s=lasts, factor=rng.choice((10.0, 100.0, 1000.0))),
            Drift(at_s=at, members=few, for_s=lasts, rate=rng.choice((0.9, 0.99, 1.01, 1.1))),
        )
    )


def unknown_names(plan: Plan, names: Sequence[str]) -> list[str]:
    """Names in the plan that no member of the ring has."""
    known = set(names)
    given = [fault.members for fault in plan.faults if isinstance(fault.members, tuple)]
    return sorted({name for chosen in given for name in chosen if name not in known})


def most_members(plan: Plan) -> int:
    """The largest number of members that a fault of the plan asks for."""
    return max((fault.members for fault in plan.faults if isinstance(fault.members, int)), default=0)
