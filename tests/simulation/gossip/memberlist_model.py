"""How long memberlist's own rules take to find a dead member, in a model and in our simulated rings.

One member of an idle ring loses power. Latency is 0.5 ms, without loss, CPU cost or the fast lane. EXPECTED comes from
a discrete-event model of hashicorp/memberlist's rules (LAN settings; 2000 runs a row, 250 at 200 members).
"""

from typing import NamedTuple

from gossip.simulator.campaign import Spread
from gossip.simulator.faults import Crash, Plan
from gossip.simulator.network import Latency, Network
from gossip.simulator.trial import Setting, run


class Figure(NamedTuple):
    """Mean, median and 99th percentile in seconds."""

    mean: float
    p50: float
    p99: float


class Row(NamedTuple):
    """Seconds from the crash to the first verdict, and until all members know."""

    first_dead: Figure
    all_know: Figure


EXPECTED = {
    2: Row(Figure(5.8, 5.7, 7.0), Figure(5.8, 5.7, 7.0)),
    3: Row(Figure(5.7, 5.6, 7.4), Figure(5.7, 5.6, 7.4)),
    4: Row(Figure(5.8, 5.6, 7.8), Figure(5.8, 5.7, 7.8)),
    5: Row(Figure(5.9, 5.7, 8.0), Figure(5.9, 5.8, 8.1)),
    8: Row(Figure(5.9, 5.7, 8.6), Figure(6.1, 5.8, 9.1)),
    10: Row(Figure(6.0, 5.7, 8.8), Figure(6.1, 5.9, 8.9)),
    16: Row(Figure(6.8, 6.5, 9.7), Figure(6.9, 6.7, 9.9)),
    20: Row(Figure(7.2, 6.9, 10.4), Figure(7.4, 7.1, 10.6)),
    32: Row(Figure(8.0, 7.7, 11.5), Figure(8.3, 8.0, 11.7)),
    50: Row(Figure(8.8, 8.5, 12.8), Figure(9.1, 8.8, 13.1)),
    100: Row(Figure(10.0, 9.7, 13.4), Figure(10.3, 10.0, 13.7)),
    200: Row(Figure(11.2, 11.0, 15.8), Figure(11.6, 11.4, 16.3)),
}
PLAN = Plan(network=Network(latency=Latency(least_s=0.0005, spread_s=0.0)), faults=(Crash(),))


def setting(members: int) -> Setting:
    """A ring as the model has it: no processor time, no application that looks for missing members."""
    return Setting(members=members, plan=PLAN, cpu_s=0.0, rejoin_s=0.0)


def measure(members: int, runs: int, seed: int) -> tuple[Spread, Spread]:
    """First dead and all know over this many crashes, each in a ring of its own."""
    first: list[float] = []
    every: list[float] = []
    for number in range(runs):
        outcome = run(setting(members), seed + number)
        first += outcome.first_dead_s
        every += outcome.all_know_s
    return Spread.of(first), Spread.of(every)
