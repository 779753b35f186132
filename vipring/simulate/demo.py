"""What `make demo` shows where no lab can run: a node's death in the simulator, with two kinds of failure detection."""

from collections.abc import Iterator
from typing import Final

from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.simulator.plans import PLANS
from gossip.simulator.trial import Outcome, Setting
from vipring.simulate.runner import simulate

MEMBERS: Final = 3
RUNS: Final = 20
SEED: Final = 1
_DETECTORS: Final = {
    "with vipring's heartbeats": FastLaneConfig(),
    "with memberlist's plain timers, which MetalLB uses": None,
}
_VERBS: Final = {"suspect": "suspects {}", "dead": "knows that {} is dead", "alive": "sees {} alive"}


def lines() -> Iterator[str]:
    """The demo's output. For each detector, it has the events of one run and the statistics of all."""
    yield f"A simulation: one of {MEMBERS} nodes loses power. The speakers' own membership code runs in virtual time."
    yield "No packet is sent. A dead node's addresses can move as soon as the others know of its death."
    for title, fast_lane in _DETECTORS.items():
        setting = Setting(members=MEMBERS, plan=PLANS["crash"], config=SwimConfig(fast_lane=fast_lane))
        campaign, figures = simulate(setting, RUNS, SEED)
        yield ""
        yield f"{title}:"
        yield from _events(campaign.outcomes[0])
        known = figures.all_know_s
        yield f"  in {known.n} runs, all knew after a median of {known.p50:.2f} s, and at most {known.max:.2f} s"
    yield ""


def _events(outcome: Outcome) -> Iterator[str]:
    (crash,) = outcome.schedule
    yield f"{0:6.2f} s  {outcome.changes[0].subject} loses power"
    for change in outcome.changes:
        yield f"{change.at - crash.at_s:6.2f} s  {change.observer} {_VERBS[change.state].format(change.subject)}"


if __name__ == "__main__":
    for line in lines():
        print(line, flush=True)  # noqa: T201 - this module is the program
