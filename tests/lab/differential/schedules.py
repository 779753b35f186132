"""The faults that a seed makes happen, and which connections they may break."""

import random
from typing import NamedTuple

from tests.lab.differential.situations import PODS, Setting

DEFAULT_GRACE_S = 5.0
GRACE_PERIODS_S = {DEFAULT_GRACE_S: 6, 3.0: 2, 10.0: 1, 30.0: 1}
ANSWERING = "answering"
WITHOUT_SPEAKER = {(): 4, (ANSWERING,): 1, ("silent", "silent"): 1}
EPISODES = {"pause": 4, "cut": 2, "link": 2, "switch": 3, "proxy": 2}
"""With their weights."""
RESET_WITHIN_S = 2.0
"""After the grace period, a dead node's clients get their resets within this time."""
OWNER = "owner"


class Fault(NamedTuple):
    """`node` is a name, or OWNER for the node that has the address at that moment.

    | Kind | The node |
    |---|---|
    | pause | runs no timer, and passes no packet |
    | cut | runs, but passes no packet |
    | link | also notices that, and claims no address until some seconds after its return |
    | proxy | has no rules of kube-proxy |
    | maintenance | hands its address over, and takes it back afterwards |
    | death | is gone for good |
    """

    at_s: float
    kind: str
    node: str
    seconds: float

    def __str__(self) -> str:
        length = "" if self.kind == "death" else f" for {self.seconds:.1f} s"
        return f"{self.at_s:6.1f} s  {self.kind} of {self.node}{length}"


class Schedule(NamedTuple):
    setting: Setting
    grace_s: float
    without_speaker: tuple[str, ...]
    """Further Nodes, and whether they answer pings."""
    faults: tuple[Fault, ...]

    def __str__(self) -> str:
        others = ", ".join(self.without_speaker) or "none"
        heading = f"{self.setting}, grace period {self.grace_s:g} s, Nodes without a speaker: {others}"
        return "\n".join([heading, *map(str, self.faults)])


def schedule_of(seed: int) -> Schedule:
    """One to three episodes, which may overlap.

    Planned moves follow most of them, and a death ends half of the schedules.
    """
    rng = random.Random(f"schedule {seed}")
    # With a second ready Pod, the Service outlives any one node.
    pods = ["ready", "ready", *(_draw(rng, PODS) for _ in range(rng.choice([1, 1, 1, 2, 3, 4])))]
    rng.shuffle(pods)
    setting = Setting(
        seed,
        version=rng.choice([4, 6]),
        bgp=rng.random() < 0.15,
        local=rng.random() < 0.5,
        spread=rng.random() < 0.35,
        pods=tuple(pods),
    )
    grace_s = _draw(rng, GRACE_PERIODS_S)
    nodes = [f"n{number}" for number in range(1, len(pods) + 1)]
    faults = []
    at_s = 1.0
    for _ in range(rng.choice([1, 2, 2, 3])):
        faults += _episode(rng, at_s + rng.uniform(0, 4), nodes, grace_s)
        at_s = faults[-1].at_s if rng.random() < 0.25 else _end(faults)
        if rng.random() < 0.6:
            moves_at_s = _end(faults) + rng.choice([0.5, 3, 8, 20])
            faults.append(Fault(moves_at_s, "maintenance", OWNER, rng.uniform(1, 4)))
            at_s = _end(faults)
    if rng.random() < 0.5:
        faults.append(Fault(_end(faults) + rng.uniform(3, 8), "death", _victim(rng, nodes), 0))
    rounded = (each._replace(at_s=round(each.at_s, 1), seconds=round(each.seconds, 1)) for each in faults)
    return Schedule(setting, grace_s, _draw(rng, WITHOUT_SPEAKER), tuple(sorted(rounded)))


def _episode(rng: random.Random, at_s: float, nodes: list[str], grace_s: float) -> list[Fault]:
    kind = _draw(rng, EPISODES)
    if kind == "switch":
        # All ports go down together, and return one by one.
        kind = rng.choice(["cut", "link"])
        down_s = rng.uniform(1, grace_s + 10)
        apart_s = rng.choice([0.3, 2, grace_s, 2 * grace_s])
        return [Fault(at_s, kind, node, down_s + rng.uniform(0, apart_s)) for node in nodes]
    if kind == "proxy":
        return [Fault(at_s, kind, _victim(rng, nodes), rng.uniform(0.2, 3))]
    lengths_s = {(0.2, 2): 3, (1, grace_s - 1): 3, (grace_s - 1, grace_s - 0.1): 3, (grace_s, grace_s + 5): 1}
    seconds = rng.uniform(*_draw(rng, lengths_s))
    return [Fault(at_s, kind, _victim(rng, nodes), seconds)]


def _victim(rng: random.Random, nodes: list[str]) -> str:
    return rng.choice([OWNER, rng.choice(nodes)])


def _draw(rng: random.Random, weights: dict):
    return rng.choices(list(weights), list(weights.values()))[0]


def _end(faults: list[Fault]) -> float:
    return max(each.at_s + each.seconds for each in faults)


class Silences:
    """Finds the nodes that were silent beyond the grace period.

    The period runs while clients reach some other node. It starts again when those become at least half of all, or
    fewer.
    """

    NOTICED_S = 0.6
    """A silent node is probed twice a second, so a shorter return can go unnoticed.

    So can a shorter change of the majority.
    """
    DETECTION_S = 0.5
    """The period includes this time to detect the silence. One that starts again needs none."""
    EARLY_S = 0.1
    """The modelled ring can declare a death this long before DETECTION_S. The period is then shorter by as much."""

    def __init__(self, nodes, grace_s: float) -> None:
        self._nodes = set(nodes)
        self._grace_s = grace_s
        self._began: dict[str, float] = {}
        self._spans: dict[tuple[str, bool], tuple[float, float]] = {}
        """The start and end of each node's latest silence, beside a majority and beside a minority."""
        self.too_long: dict[str, float] = {}
        """When each node's silence first reached the grace period."""

    def observe(self, silent: set[str], now: float) -> None:
        """Call it every 0.1 s. A silence lasts until the next call."""
        self._began = {node: self._began.get(node, now) for node in silent}
        others = len(self._nodes - silent)
        for node in silent if others else ():
            key = node, 2 * others >= len(self._nodes)
            start, end = self._spans.get(key, (now, now))
            start = now if now - end > self.NOTICED_S else start
            self._spans[key] = start, now
            shorter_s = self.DETECTION_S if start > self._began[node] else self.EARLY_S
            if round(now - start + 0.1 + shorter_s, 1) >= self._grace_s:
                self.too_long.setdefault(node, now)
