"""A node in a formed ring that sends only the heartbeat failure detector's packets.

Durations are heartbeat intervals.
"""

from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.circle import in_order_after
from gossip.outputs import MemberDoubtful, SendDatagram, SendEcho
from gossip.wire.messages import Ack, IndirectPing, NodeState, Ping
from tests.unit.gossip.helpers import PORT, VSN, Bench, address, alive
from tests.unit.gossip.lane_bench import META, PACE_S, at


class Log(list):
    """The node's messages and other outputs, each with the name of the member that it goes to or concerns."""

    def names(self, kind):
        return sorted(name for name, each in self if isinstance(each, kind))

    def of(self, kind):
        return [each for _, each in self if isinstance(each, kind)]


class MonitorBench(Bench):
    """Starts halfway between two heartbeats. `before` and `after` list the others in the circle, nearest first.

    Members in `hung` answer no ping, those in `filtered` no echo, and those in `down` neither.
    ARP probes have the result `wire`, if that is set.
    """

    def __init__(self, others=9, *, echoes=True, probe_interval_s=3600.0, **settings):
        config = SwimConfig(
            fast_lane=FastLaneConfig(**settings),
            probe_interval_s=probe_interval_s,
            probe_timeout_s=min(0.5, probe_interval_s / 2),
            gossip_interval_s=3600.0,
            gossip_nodes=0,
            push_pull_interval_s=3600.0,
        )
        super().__init__(config, meta=META, echoes=echoes)
        self.numbers = {f"n{number}": number for number in range(10, 10 + others)}
        self.after = in_order_after("me", self.numbers)
        self.before = self.after[::-1]
        self.down = set()
        self.hung = set()
        self.filtered = set()
        self.wire = None
        states = [NodeState(name, address(n), PORT, META, 1, 0, VSN) for name, n in self.numbers.items()]
        self.node.assume(states, now=self.now)
        while not self.step():
            pass
        self.run(1.5)

    def step(self, late=0.0):
        """Fire the next timer."""
        self.now = max(self.now, self.node.next_deadline()) + late * PACE_S
        self.node.handle_timer(self.now)
        return self.answer(self.node.take_outputs())

    def run(self, intervals):
        log = Log()
        end = self.now + intervals * PACE_S
        while self.node.next_deadline() <= end:
            log += self.step()
        self.now = end
        return log

    def tell(self, sender, *messages):
        return self.answer(self.hear(*messages, source=at(self.numbers[sender])))

    def ping_from(self, sender):
        return self.tell(sender, Ping(1, "me", source_node=sender))

    def alert(self, name):
        """Another monitor asks for an indirect ping. Return what the node sends apart from that ping."""
        return Log(self.tell(self.after[0], IndirectPing(1, address(self.numbers[name]), PORT, name))[1:])

    def revive(self, name, meta=META, incarnation=2):
        return self.tell(name, alive(name, self.numbers[name], incarnation, meta))

    def feed_wire_answer(self, name, answer, *, proven=True):
        self.node.receive_wire_evidence(name, answer, own_link_proven=proven, now=self.now)
        return self.answer(self.node.take_outputs())

    def answer(self, outputs):
        log = Log()
        for output in outputs:
            if isinstance(output, SendDatagram):
                log += [(_name(to.host), message) for to, message in self.messages([output])]
            elif isinstance(output, SendEcho):
                log.append((_name(output.host), output))
            else:
                log.append((output.view.name if hasattr(output, "view") else "", output))
        for name, each in log.copy():
            if isinstance(each, SendEcho) and name not in self.down | self.filtered:
                self.node.receive_echo(each.host, each.nonce)
            elif isinstance(each, Ping) and name not in self.down | self.hung:
                log += self.tell(name, Ack(each.seq))
            elif isinstance(each, MemberDoubtful) and self.wire:
                log += self.feed_wire_answer(name, self.wire)
        return log


def _name(host):
    return "n" + host.rpartition(".")[2]
