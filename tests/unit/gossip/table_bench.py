"""A member table without its node."""

import random

from gossip.awareness import Awareness
from gossip.config import SwimConfig
from gossip.context import Context
from gossip.queue import BroadcastQueue
from gossip.state import Membership
from gossip.wire.messages import Alive, Dead, Suspect
from tests.unit.gossip.helpers import SOURCE, START, state
from tests.unit.gossip.lane_bench import at


class Table:
    """The members `me`, `b`, `c` and `d`. `calls` names the callbacks of the latest message."""

    def __init__(self, *history, **settings):
        self.context = Context(SwimConfig(**settings), random.Random(1))
        self.queue = BroadcastQueue(1)
        self.now = START
        self.calls = []
        ring = Membership(
            self.context, self.queue, Awareness(8), name="me", advertise=at(1), meta=b"", now=START
        )
        self.ring = ring
        self.first_gossip = self.take_gossip()
        ring.on_met = lambda *_: self.calls.append("met")
        ring.on_change = lambda *_: self.calls.append("change")
        ring.on_return = lambda *_: self.calls.append("verify")
        ring.on_refuted = lambda *_: self.calls.append("refuted")
        ring.assume([state("b", 10), state("me", 1), state("c", 11), state("d", 12)], START)
        for message in history:
            self.apply(message)
        self.take_gossip()

    def apply(self, message):
        """Apply a message a second later. Return the names of the callbacks and outputs."""
        self.now += 1
        self.calls.clear()
        self.context.outputs.clear()
        match message:
            case Alive():
                self.ring.apply_alive(message, SOURCE, self.now)
            case Suspect():
                self.ring.suspect(message, self.now)
            case Dead():
                self.ring.apply_dead(message, self.now)
            case "expire":
                self.now += self.context.config.gossip_to_the_dead_time_s
                self.ring.forget_dead(self.now)
        return " ".join(self.calls + [type(each).__name__ for each in self.context.outputs])

    def take_gossip(self):
        return self.queue.take(1400, 1)
