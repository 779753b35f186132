"""A Decider of three nodes, with or without a Service."""

from election.order import Order
from speaker.decide.changes import Decisions
from speaker.decide.decider import Decider
from tests.unit.speaker.builders import CONFIG, node, piece, service

NODES = ("node-a", "node-b", "node-c")


def decider(on: str = "node-a", *, members: tuple[str, ...] | None = NODES) -> Decider:
    made = Decider(node=on, order=Order.CURRENT)
    for name in NODES:
        made.set_node(node(name))
    made.set_config(CONFIG)
    made.set_members(members, "joined")
    made.take(0.0)
    return made


def announce(made: Decider, ip: str = "198.18.1.1", now: float = 1.0) -> Decisions:
    made.set_service(service("web", ip))
    made.set_slice(piece("web", "node-a"))
    return made.take(now)


def decider_with_service(on: str = "node-a") -> Decider:
    made = decider(on)
    announce(made)
    return made
