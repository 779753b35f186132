"""Links a reporter's report or connection resets to the node's failure declaration and address moves. Pure."""

from collections.abc import Iterable
from typing import Final, NamedTuple

from speaker.journal.causes import Cause
from vipring.history.model import MemberEvent, Move

APART_S: Final = 1.0
"""The tolerance between timestamps of one event that come from different clocks or reporter replicas."""
BACK: Final = frozenset({"joined", "started"})
"""The membership events that show that a dead node has returned."""


class Death(NamedTuple):
    """When a node was declared dead, and the `Move.group` shared by the address moves that its death caused.

    A field is None if the speakers' journals have no record of it.
    """

    declared_at: float | None = None
    group: int | None = None


def death_before(node: str, at: float, members: Iterable[MemberEvent], moves: Iterable[Move]) -> Death:
    """Find the failure declaration of `node` that was in effect at time `at`. Without one, the fields are None."""
    declared: float | None = None
    for each in members:
        if each.node == node and each.event == "dead" and each.at <= at + APART_S:
            declared = each.at if declared is None or each.at <= at else declared
        elif each.node == node and each.event in BACK and each.at <= at:
            declared = None
    if declared is None:
        return Death()
    groups = (
        move.group
        for move in moves
        if (move.previous, move.cause) == (node, Cause.NODE_DEAD)
        and any(each.name == "declaredDead" and abs(each.at - declared) < APART_S for each in move.phases)
    )
    return Death(round(declared, 3), next(groups, None))
