"""Narrows a timeline to one Service, address or node. Pure."""

from __future__ import annotations

from collections.abc import Collection
from ipaddress import ip_address

from msgspec.structs import replace

from vipring.history.model import Timeline


def select(timeline: Timeline, name: str) -> Timeline | None:
    """The part about an address, a node, or a Service (NAME or NAMESPACE/NAME). None if the timeline knows no such name."""
    nodes = {each.node for each in timeline.speakers} | {each.node for each in timeline.members}
    if name in nodes or any(name in (move.previous, move.owner) for move in timeline.moves):
        return _of_node(timeline, name)
    key = name if "/" in name else f"default/{name}"
    address = as_address(name)
    found = {each.address for each in timeline.addresses if key in each.services or each.address == address}
    return of_addresses(timeline, found) if found else None


def as_address(text: str) -> str | None:
    """An IP address in its usual spelling, or None if the text is none."""
    try:
        return str(ip_address(text))
    except ValueError:
        return None


def of_addresses(timeline: Timeline, addresses: Collection[str]) -> Timeline:
    """The moves of these addresses, and the events of their owners.

    Without a layer 2 owner they may be advertised by BGP, where every node and session matters.
    """
    histories = tuple(each for each in timeline.addresses if each.address in addresses)
    moves = tuple(move for move in timeline.moves if move.address in addresses)
    if not histories:
        return replace(timeline, moves=(), addresses=())
    nodes = {node for each in histories for period in each.periods for node in period.owners or ()}
    nodes.update(node for move in moves for node in (move.previous, move.owner) if node is not None)
    return _events_of(replace(timeline, moves=moves, addresses=histories), nodes)


def _of_node(timeline: Timeline, node: str) -> Timeline:
    moves = tuple(move for move in timeline.moves if node in (move.previous, move.owner))
    moved = {move.address for move in moves}
    addresses = tuple(
        each
        for each in timeline.addresses
        if each.address in moved or any(node in (period.owners or ()) for period in each.periods)
    )
    return _events_of(replace(timeline, moves=moves, addresses=addresses), {node})


def _events_of(timeline: Timeline, nodes: Collection[str]) -> Timeline:
    return replace(
        timeline,
        members=tuple(each for each in timeline.members if each.node in nodes),
        sessions=tuple(each for each in timeline.sessions if each.node in nodes),
        unwitnessed=tuple(gap for gap in timeline.unwitnessed if gap.node is None or gap.node in nodes),
    )
