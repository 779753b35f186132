"""Two sessions on one clock, with a network between them that loses and delays."""

import heapq
from itertools import count
from random import Random

from announcer.bfd.config import SessionConfig
from announcer.bfd.packet import Packet, State
from announcer.bfd.session import Changed, Path, Send, Session

START = 1_000_003.0
UP = (State.UP, State.UP)


def packet(state, **fields):
    """A packet of a peer that has 300 ms x 3, and knows the session as number 1."""
    known = {"mine": 7, "yours": 1, "multiplier": 3, "desired_tx_us": 300_000, "required_rx_us": 300_000}
    return Packet(state, **(known | fields))


class Side:
    """A session and what it did."""

    def __init__(self, number, config=None, rng=None):
        self.session = Session(
            config or SessionConfig(), discriminator=number, rng=rng or Random(number), now=START
        )
        self.sent = []
        """Times and packets."""
        self.changes = []

    def pump(self, now):
        """Perform the outputs; returns what is to be delivered."""
        outputs = self.session.take_outputs()
        packets = [output.packet for output in outputs if isinstance(output, Send)]
        self.sent += [(now, one) for one in packets]
        self.changes += [output for output in outputs if isinstance(output, Changed)]
        return packets

    @property
    def paths(self):
        """What was told of the way, in order."""
        return [change.path for change in self.changes]


class Pair:
    def __init__(self, left=None, right=None, *, seed=1, loss=0.0, delay_s=0.0):
        self.rng = Random(seed)
        self.now = START
        self.left = Side(1, left, self.rng)
        self.right = Side(2, right, self.rng)
        self.sides = self.left, self.right
        self.loss = loss
        self.delay_s = delay_s
        """Every packet takes up to so long, so that they also overtake each other."""
        self.cut = set()
        """Sides that hear nothing."""
        self._way = []
        self._numbers = count()

    def run(self, seconds):
        """Go on for so long."""
        end = self.now + seconds
        while True:
            self._post()
            times = [side.session.next_deadline() for side in self.sides] + [one[0] for one in self._way[:1]]
            soonest = min((time for time in times if time is not None), default=None)
            if soonest is None or soonest > end:
                self.now = end
                return self
            self.now = max(soonest, self.now)
            while self._way and self._way[0][0] <= self.now:
                _, _, target, data = heapq.heappop(self._way)
                target.session.receive(data, self.now)
                self._post()
            for side in self.sides:
                side.session.handle_timer(self.now)

    def _post(self):
        for source, target in (self.sides, self.sides[::-1]):
            for data in source.pump(self.now):
                if target not in self.cut and self.rng.random() >= self.loss:
                    at = self.now + self.rng.uniform(0, self.delay_s)
                    heapq.heappush(self._way, (at, next(self._numbers), target, data))

    @property
    def states(self):
        return self.left.session.state, self.right.session.state

    @property
    def paths(self):
        return tuple(side.session.path for side in self.sides)


BOTH_UP = (Path.UP, Path.UP)
