"""A node with the fast lane, fed by hand: its members answer, fall silent or die."""

from gossip.config import SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.watch import WireAnswer
from gossip.meta import Meta
from gossip.outputs import MemberDead, MemberDoubtful, Output
from gossip.wire.address import Endpoint
from gossip.wire.messages import Ack, Dead, Ping, Suspect
from tests.unit.gossip.helpers import PORT, Bench, alive, of

FAST = SwimConfig(fast_lane=FastLaneConfig())
PACE_S = 0.1
META = Meta(software="vipring", version="1", instance=b"first").encode()


def bench(*others: str, plain: tuple[str, ...] = (), config: SwimConfig = FAST) -> Bench:
    """A node that watches these members of ours; the plain ones have no meta."""
    made = Bench(config, meta=META)
    for number, name in enumerate(others, 10):
        made.hear(alive(name, number, meta=META))
    for number, name in enumerate(plain, 100):
        made.hear(alive(name, number))
    return made


def at(number: int) -> Endpoint:
    return Endpoint(f"198.18.0.{number}", PORT)


def live(made: Bench, seconds: float, silent: set[str], *, wire: WireAnswer | None = None) -> list[Output]:
    """Let time pass; all but the silent answer at once, and the wire says what it is told to."""
    outputs: list[Output] = []
    end = made.now + seconds
    while (deadline := made.node.next_deadline()) is not None and deadline <= end:
        made.now = max(made.now, deadline)
        made.node.handle_timer(made.now)
        taken = made.node.take_outputs()
        while taken:
            outputs += taken
            answers: list[Output] = []
            for output in of(MemberDoubtful, taken):
                if wire is not None:
                    made.node.receive_wire_evidence(
                        output.view.name, wire, own_link_proven=True, now=made.now
                    )
            for to, message in made.messages(taken):
                if isinstance(message, Ping) and message.node not in silent:
                    answers += made.hear(Ack(message.seq), source=to)
            taken = answers
    made.now = end
    return outputs


def die(made: Bench, name: str, by: str) -> None:
    """A member falls silent, and another gives it up by memberlist's rules."""
    live(made, 0.35, {name})
    made.hear(Suspect(1, name, by))
    assert of(MemberDead, made.hear(Dead(1, name, by)))


def pings(made: Bench, outputs: list[Output]) -> list[str]:
    return [message.node for _, message in made.messages(outputs) if isinstance(message, Ping)]
