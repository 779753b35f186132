"""Narrows a timeline to a period, or to one Service, address or node. Pure."""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from speaker.decide.diagnosis import parse
from speaker.journal.causes import Reason
from vipring.history.model import Interruption, Timeline

DEFAULT_S: Final = 3600.0


class Window(NamedTuple):
    """The period that the timeline should cover. `start` and `end` are Unix times; `*_ago_s` are relative to now."""

    start: float | None = None
    start_ago_s: float | None = None
    end: float | None = None
    end_ago_s: float = 0.0

    def bounds(self, now: float) -> tuple[float, float]:
        """Return the requested period's start and end in Unix seconds. The end is never later than `now`."""
        end = now - self.end_ago_s if self.end is None else min(self.end, now)
        if self.start is not None:
            return self.start, end
        return end - DEFAULT_S if self.start_ago_s is None else now - self.start_ago_s, end


def until(timeline: Timeline, end: float) -> Timeline:
    """Return the timeline truncated at `end`, in Unix seconds."""
    end = round(end, 3)
    moves = tuple(each for each in timeline.moves if each.at <= end)
    moved = {each.address for each in moves}
    addresses = (
        replace(
            each,
            periods=tuple(replace(one, end=min(one.end, end)) for one in each.periods if one.start < end),
        )
        for each in timeline.addresses
    )
    return replace(
        timeline,
        until=end,
        moves=moves,
        addresses=tuple(each for each in addresses if each.periods or each.address in moved),
        members=tuple(each for each in timeline.members if each.at <= end),
        sessions=tuple(each for each in timeline.sessions if each.at <= end),
        reports=tuple(
            replace(each, ending=None, ended_at=None) if (each.ended_at or end) > end else each
            for each in timeline.reports
            if each.at <= end
        ),
        resets=tuple(each for each in timeline.resets if each.at <= end),
        unannounced=tuple(
            replace(each, ended_at=None) if (each.ended_at or end) > end else each
            for each in timeline.unannounced
            if each.at <= end
        ),
        losses=tuple(
            replace(loss, lost_at=None, replacement=None) if (loss.lost_at or end) > end else loss
            for loss in timeline.losses
            if loss.at <= end
        ),
        interruptions=tuple(_so_far(each, end) for each in timeline.interruptions if each.at <= end),
        unwitnessed=tuple(
            replace(gap, end=min(gap.end, end)) for gap in timeline.unwitnessed if gap.start < end
        ),
    )


def _so_far(interruption: Interruption, end: float) -> Interruption:
    def reached(at: float | None) -> float | None:
        return at if at is not None and at <= end else None

    return replace(
        interruption,
        seconds=min(interruption.seconds, round(end - interruption.at, 3)),
        first_back_at=reached(interruption.first_back_at),
        ended_at=reached(interruption.ended_at),
        declared_dead_at=reached(interruption.declared_dead_at),
    )


def select(timeline: Timeline, name: str, keys: Sequence[str] = ()) -> Timeline | None:
    """Filter the timeline to one address, node or Service. Return None if it does not contain `name`.

    `keys` are the Services that `name` may refer to, the likeliest first. Without them, `name` is read as
    NAMESPACE/NAME, or as a Service in the namespace default.
    """
    nodes = {each.node for each in timeline.speakers} | {each.node for each in timeline.members}
    nodes |= {each.node for each in timeline.reports} | {each.node for each in timeline.resets}
    if name in nodes or any(name in (move.previous, move.owner) for move in timeline.moves):
        return _of_node(timeline, name)
    known = {key for each in timeline.addresses for key in each.services}
    known |= {loss.service for loss in timeline.losses}
    key = next((each for each in keys or (name, f"default/{name}") if each in known), None)
    address = as_address(name)
    found = {each.address for each in timeline.addresses if key in each.services or each.address == address}
    found |= {loss.address for loss in timeline.losses if key == loss.service or address == loss.address}
    return of_addresses(timeline, found) if found else None


def as_address(text: str) -> str | None:
    """Return the canonical form of an IP address, or None if `text` is not one."""
    return str(address) if (address := parse(text)) else None


def of_addresses(timeline: Timeline, addresses: Collection[str]) -> Timeline:
    """Filter the timeline to the owner changes of `addresses`, and the events of the nodes that owned them.

    Reports of dead nodes and connection resets are kept for all nodes, because any node may run the Services' Pods. If
    no node has owned any of the addresses, they may use BGP, so the events of all nodes and BGP sessions are kept. The
    same holds if an address was unannounced for lack of a session.
    """
    histories = tuple(each for each in timeline.addresses if each.address in addresses)
    moves = tuple(move for move in timeline.moves if move.address in addresses)
    unannounced = tuple(each for each in timeline.unannounced if each.address in addresses)
    losses = tuple(
        loss for loss in timeline.losses if loss.address in addresses or loss.replacement in addresses
    )
    narrowed = replace(timeline, moves=moves, addresses=histories, unannounced=unannounced, losses=losses)
    nodes = {node for each in histories for period in each.periods for node in period.owners or ()}
    nodes.update(node for move in moves for node in (move.previous, move.owner) if node is not None)
    if not nodes or any(each.reason == Reason.NO_SESSION for each in unannounced):
        return narrowed
    return _events_of(narrowed, nodes)


def _of_node(timeline: Timeline, node: str) -> Timeline:
    moves = tuple(move for move in timeline.moves if node in (move.previous, move.owner))
    moved = {move.address for move in moves}
    addresses = tuple(
        each
        for each in timeline.addresses
        if each.address in moved or any(node in (period.owners or ()) for period in each.periods)
    )
    reports = tuple(each for each in timeline.reports if each.node == node)
    resets = tuple(each for each in timeline.resets if node in (each.node, *each.speakers))
    unannounced = tuple(each for each in timeline.unannounced if each.address in moved)
    losses = tuple(loss for loss in timeline.losses if loss.address in moved)
    narrowed = replace(
        timeline,
        moves=moves,
        addresses=addresses,
        reports=reports,
        resets=resets,
        unannounced=unannounced,
        losses=losses,
    )
    return _events_of(narrowed, {node})


def _events_of(timeline: Timeline, nodes: Collection[str]) -> Timeline:
    return replace(
        timeline,
        members=tuple(each for each in timeline.members if each.node in nodes),
        sessions=tuple(each for each in timeline.sessions if each.node in nodes),
        interruptions=tuple(
            each
            for each in timeline.interruptions
            if any(node in nodes for node in (*each.nodes, *each.taken_for_dead))
        ),
        unwitnessed=tuple(gap for gap in timeline.unwitnessed if gap.node is None or gap.node in nodes),
    )
