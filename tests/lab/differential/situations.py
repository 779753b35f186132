"""What a seed makes happen, and how the outcomes of two plays compare."""

import random
from enum import IntEnum
from typing import NamedTuple

MAX_NODES = 7
EVENTS = {
    "maintenance": 2,  # of the owner
    "owner-dies": 2,
    "other-dies": 1,  # a cut that is longer than the grace period
    "owner-cut": 2,
    "other-cut": 4,
    "owner-loses-entries": 2,
    "all-lose-entries": 1,
    "stale": 2,  # Pods and conntrack forget the connections, and the clients are not told
}
"""With their weights."""
FIREWALLS = {"": 6, "tracked-output": 1, "output-to-nodes": 1, "forward": 1}
PODS = {"ready": 6, "unready": 2, "terminating": 1, "none": 1}


class Outcome(IntEnum):
    """Higher is better. A UDP flow counts as reset if another Pod answers it."""

    HANGS = 0
    RESET = 1
    GOES_ON = 2


class Setting(NamedTuple):
    """The cluster and its Service."""

    seed: int
    version: int
    bgp: bool
    local: bool
    spread: bool
    pods: tuple[str, ...]
    """The state of each node's Pod."""

    def random(self, purpose: str) -> random.Random:
        """The same numbers in each play, whatever else it has drawn."""
        return random.Random(f"{self.seed}/{purpose}")

    def choose(self, purpose: str, nodes):
        return self.random(purpose).choice(sorted(nodes))


class Situation(NamedTuple):
    setting: Setting
    firewall: str
    events: tuple[str, ...]
    cut_s: float


def situation_of(seed: int) -> Situation:
    rng = random.Random(seed)

    def draw(weights, count):
        return rng.choices(list(weights), list(weights.values()), k=count)

    pods = ["ready", *draw(PODS, rng.choice([1, 2, 2, 2, 3, 4, 5, MAX_NODES - 1]))]
    rng.shuffle(pods)
    setting = Setting(
        seed,
        version=rng.choice([4, 6]),
        bgp=rng.random() < 0.25,
        local=rng.random() < 0.5,
        spread=rng.random() < 0.4,
        pods=tuple(pods),
    )
    return Situation(
        setting,
        firewall=draw(FIREWALLS, 1)[0],
        events=tuple(draw(EVENTS, rng.choice([1, 1, 2]))),
        cut_s=rng.choice([1.0, 2.0, 3.0]),
    )


class Fate(NamedTuple):
    """What became of a flow. `excuse` is the stated limit that it has met, if any."""

    flow: str
    outcome: Outcome
    excuse: str


FORWARD_CHAIN = "a forward chain that the proof cannot see"
LONG_CUT = "a cut longer than the grace period"
OTHER_POD = "avoided one dead Pod, and got one that died later"
OUTPUT_FIREWALL = "connected before the address moved back, past a strict output firewall"
FLUSHED_SPREAD = "spread while a node was away, and then flushed from conntrack"


class Difference(NamedTuple):
    """A flow that fared worse with the relay."""

    situation: Situation
    without: Outcome
    relayed: Fate

    def __str__(self) -> str:
        flow, outcome, _ = self.relayed
        return f"{flow}: {self.without.name} without the relay, {outcome.name} with it; {self.situation}"
