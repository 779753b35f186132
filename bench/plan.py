"""How each scenario of the lab is measured, and where its facts are kept."""

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from bench.facts import ROOT
from chaos.results import Result
from chaos.scenarios import SCENARIOS
from chaos.scenarios.hang import STALLS_S

RESULTS: Final = ROOT / ".lab" / "failover"
QUICK_RESULTS: Final = ROOT / ".lab" / "quick"
"""The results of `--quick`, which only show that each scenario works."""

NODES: Final = 5
FEWER_NODES: Final = 3
MANY: Final = 30
"""The number of runs for the scenarios whose worst case matters most."""
SOME: Final = 10
"""The same behind a BGP router, and with IPv6 addresses."""
LAB_S: Final = 5.0
"""The seconds that a lab needs to start and to end."""


class Plan(NamedTuple):
    """A scenario's number of runs, and the seconds that one takes. `lasts_s` overrides the length of its fault.

    A scenario with `beside` mostly waits, so it may run in parallel with others.
    """

    repeat: int = 5
    run_s: float = 12.5
    lasts_s: int | None = None
    beside: bool = False

    @property
    def needs_s(self) -> float:
        """Seconds from the start of the lab to its end."""
        return LAB_S + self.repeat * self.run_s


PLAN: Final[Mapping[str, Plan]] = {
    "power-off": Plan(MANY, 10),
    "kill-speaker": Plan(MANY, 11.5),
    "node-returns": Plan(MANY, 12.5),
    "partition": Plan(MANY, 12.5),
    "power-off-200": Plan(run_s=30),
    "power-off-200-paced": Plan(run_s=31),
    "power-off-deaf-host": Plan(beside=True),
    "power-off-backend": Plan(run_s=60, beside=True),
    "rolling-restart": Plan(run_s=14.5),
    "rolling-restart-cold": Plan(run_s=14.5),
    "upgrade-latest": Plan(1, 100),
    "drain": Plan(1, 25, beside=True),
    "maintenance": Plan(1, 15, beside=True),
    "node-returns-15": Plan(run_s=26, beside=True),
    "node-returns-60": Plan(run_s=72, beside=True),
    "hang": Plan(len(STALLS_S)),
    "hang-responder": Plan(len(STALLS_S), 14, beside=True),
    "hang-both": Plan(len(STALLS_S), 14, beside=True),
    "hang-random": Plan(run_s=33, beside=True),
    "partition-90": Plan(run_s=105, beside=True),
    "cut-off": Plan(run_s=15.5, beside=True),
    "link-down": Plan(run_s=25, beside=True),
    "link-down-data": Plan(run_s=24, beside=True),
    "ring-cut": Plan(run_s=17),
    "ring-cut-90": Plan(run_s=110, beside=True),
    "ring-cut-all": Plan(run_s=110, beside=True),
    "dead-data-path": Plan(run_s=23, lasts_s=6, beside=True),
    "dead-data-path-restart": Plan(1, 65, beside=True),
    "suppressing-switch": Plan(run_s=15),
    "vip-on-lo": Plan(run_s=15),
    "answers-everything": Plan(run_s=15),
    "address-in-use": Plan(1, 40),
    "cleared-padding": Plan(1, 25, beside=True),
    "cleared-padding-power-off": Plan(1, 25),
    "ring-loss": Plan(run_s=24, lasts_s=10),
    "ring-loss-power-off": Plan(run_s=15, beside=True),
    "heavy-loss": Plan(1, 370, beside=True),
    "frozen-node": Plan(1, 40, beside=True),
    "cpu-starvation": Plan(run_s=28, lasts_s=15),
    "api-down": Plan(run_s=39, lasts_s=15, beside=True),
    "api-down-long": Plan(run_s=645, beside=True),
    "bgp-power-off": Plan(SOME, 17),
    "bgp-power-off-bird": Plan(SOME, 17),
    "bgp-power-off-bfd": Plan(SOME, 12),
    "bgp-power-off-hold": Plan(SOME, 15, beside=True),
    "bgp-reboot-own": Plan(run_s=30, beside=True),
    "bgp-update": Plan(run_s=30),
    "bgp-update-unlisted": Plan(1, 35),
    "bgp-update-refused": Plan(1, 50, beside=True),
    "bgp-update-lagging": Plan(run_s=30),
    "bgp-reboot-undrained": Plan(run_s=22),
    "bgp-reboot-drained": Plan(run_s=22),
    "bgp-reboot-drained-bfd": Plan(run_s=22),
    "bgp-silent-router": Plan(run_s=23, beside=True),
    "bgp-silent-router-bird": Plan(run_s=27, beside=True),
    "bgp-storm": Plan(1, 90),
    "bgp-storm-bird": Plan(1, 90),
}
"""The scenarios that differ from the default.

Those with 200 addresses or a starved speaker are sensitive to load, so they lack `beside`.
"""
ROUTED: Final = tuple(name for name, scenario in SCENARIOS.items() if scenario.routing is not None)
"""What `--bgp` measures: scenarios behind a router."""
CASES: Final = (
    *(name for name in SCENARIOS if name not in ROUTED),
    "power-off:3",
    "kill-speaker:3",
    "node-returns:3",
    "partition:3",
)
"""The default cases. A number after a colon replaces NODES."""
ON_THREE: Final = tuple(
    f"{name}:{FEWER_NODES}"
    for name, scenario in SCENARIOS.items()
    if scenario.nodes <= FEWER_NODES and name not in ROUTED
)
"""What `--three` measures."""

IN_IPV6: Final = ("power-off:ipv6", "kill-speaker:ipv6", "node-returns:ipv6", "partition:ipv6")
"""What `--ipv6` measures: the main scenarios on NODES nodes, with IPv6 addresses."""

PUBLISHED: Final = {
    "power-off": (5, "A node loses power"),
    "power-off:ipv6": (3, "The same with IPv6"),
    "power-off-20ms": (5, "A power cut with `--fast-lane-pace=20ms`"),
    "power-off-quick": (5, "A power cut with `--failure-detection=quick`"),
    "power-off-half": (3, "Three of six nodes lose power"),
    "power-off-200": (3, "The owner of 200 addresses loses power"),
    "kill-speaker": (3, "A speaker crashes"),
    # Every second run of these two has a shorter stall, which would lower the median.
    "hang": (1, "A speaker hangs"),
    "hang-responder": (1, "Its ARP responder hangs"),
    "link-down": (3, "A link goes down"),
    "dead-data-path": (3, "A link drops all traffic, but the ring has another"),
    "whole-restart": (1, "All nodes lose power for 5 s"),
    "bgp-power-off": (3, "BGP with floating next hops"),
    "bgp-power-off-bfd": (3, "BGP with BFD"),
    "bgp-power-off-hold": (3, "BGP with a hold time of 9 s"),
}
"""What `--published` measures: the number of runs of each case, and its name in docs/figures/failover.md."""


def plan_of(name: str, *, quick: bool) -> Plan:
    """How a scenario is measured."""
    scenario, _, fewer = name.partition(":")
    plan = PLAN.get(scenario, Plan())
    if name in IN_IPV6 and not quick:
        return plan._replace(repeat=SOME)
    if quick and plan.run_s > 75:
        return Plan(1, 75, lasts_s=60)
    if quick:
        return plan._replace(repeat=1, beside=False)
    return plan._replace(repeat=Plan().repeat) if fewer and plan.repeat == MANY else plan


def file_of(name: str, *, quick: bool = False) -> Path:
    """Where the facts of a case are kept."""
    case = name.replace(":", "-" if name in IN_IPV6 else "-on-")
    return (QUICK_RESULTS if quick else RESULTS) / f"{case}.json"


def found_of(name: str, *, quick: bool = False) -> Result:
    """The latest result of a case."""
    return msgspec.json.decode(file_of(name, quick=quick).read_bytes(), type=Result)


def results(names: Iterable[str]) -> list[Result]:
    """The latest results of these cases, in their order."""
    return [found_of(name) for name in names if file_of(name).exists()]
