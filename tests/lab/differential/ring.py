"""A model of what the ring tells each speaker.

Each verdict and each return has its own delay, so the speakers disagree.
"""

import math
from collections.abc import Iterator
from itertools import permutations

from tests.lab.differential.situations import Setting

DOUBTED = "doubts"
LOST = "loses"
BACK = "finds"
_DOUBT_S = 0.1
_VERDICT_S = {True: (0.3, 0.6), False: (0.3, 3.0)}
"""A speaker that reaches no other member waits longer for some verdicts."""
_RETURN_S = (0.1, 1.5)


class Ring:
    def __init__(self, setting: Setting, nodes) -> None:
        self._setting = setting
        self.members = {name: set(nodes) for name in nodes}
        """As each speaker sees them."""
        self._reached = dict.fromkeys(permutations(nodes, 2), True)
        self._due: dict[tuple[str, str], list[tuple[float, str]]] = {}

    def advance(self, silent: set[str], awake: set[str], now: float) -> Iterator[tuple[str, str, str]]:
        """Apply and yield the changes that are due. A paused speaker notices nothing.

        Each is a speaker, what it does, and the member.
        """
        for pair, before in self._reached.items():
            one, other = pair
            if one not in awake:
                self._reached[pair] = None
                self._due[pair] = []
                continue
            reached = silent.isdisjoint(pair)
            self._reached[pair] = reached
            if reached != before:
                self._due[pair] = self._expected(one, other, silent, now)
            while (self._due.get(pair) or [(math.inf,)])[0][0] <= now + 1e-6:
                _, change = self._due[pair].pop(0)
                if change != DOUBTED:
                    self.members[one] ^= {other}
                yield one, change, other

    def _expected(self, one: str, other: str, silent: set[str], now: float) -> list[tuple[float, str]]:
        rng = self._setting.random(f"ring {one} {other} {now:.1f}")
        if self._reached[one, other]:
            return [] if other in self.members[one] else [(now + rng.uniform(*_RETURN_S), BACK)]
        verdict = now + rng.uniform(*_VERDICT_S[one not in silent]), LOST
        return [(now + _DOUBT_S, DOUBTED), verdict] if other in self.members[one] else []
