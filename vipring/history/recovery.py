"""Finds the nodes and BGP sessions that had not recovered by the end of a timeline. Pure."""

from typing import Final

from vipring.history.model import MemberEvent, SessionEvent, Timeline

_STATE_CHANGES: Final = frozenset({"started", "joined", "left", "dead", "limited", "restored"})


def unrecovered_members(timeline: Timeline) -> set[MemberEvent]:
    """Return the "left" and "limited" events that are their node's last change of state."""
    last = {each.node: each for each in timeline.members if each.event in _STATE_CHANGES}
    return {each for each in last.values() if each.event in ("left", "limited")}


def unrecovered_sessions(timeline: Timeline) -> list[SessionEvent]:
    """Return the BGP failures after which the session did not come up again."""
    last = {(each.node, each.peer): each for each in timeline.sessions}
    return [each for each in last.values() if each.event != "up"]
