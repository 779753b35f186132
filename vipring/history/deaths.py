"""Finds the ring's verdict that led to a report or to resets, and the moves that followed from it. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from speaker.journal.causes import Cause
from vipring.history.model import MemberEvent, Move

APART_S: Final = 1.0
"""Two clocks, or two replicas, may date one event this far apart."""
BACK: Final = frozenset({"joined", "started"})
"""The events that end a death."""


class Death(NamedTuple):
    """The time of the verdict, and the group of its moves. Each is None if none is on record."""

    declared_at: float | None = None
    group: int | None = None


def death_before(node: str, at: float, members: Iterable[MemberEvent], moves: Iterable[Move]) -> Death:
    """The death of a node that still held at this time."""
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
