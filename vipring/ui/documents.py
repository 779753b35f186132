"""The two documents of the page, from those of `status` and `timeline`. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

import msgspec
from msgspec.structs import replace

from vipring.health.overview import Overview
from vipring.health.snapshot import Snapshot
from vipring.history.incidents import Incident, incidents
from vipring.history.model import AddressHistory, Timeline, Witness

HISTORY_S: Final = 86400.0
"""The longest period that the chart offers."""


class TimelineRow(msgspec.Struct, frozen=True, kw_only=True):
    """One line of `vipring timeline`. `names` are for the filter, and `moved` are the addresses that left a node."""

    at: float
    kind: str
    text: str
    detail: str
    waits: tuple[str, ...]
    names: frozenset[str]
    moved: tuple[str, ...]


class History(msgspec.Struct, frozen=True, kw_only=True):
    """A timeline with its events in words. `deleted` are its Services that are gone, or no longer of type LoadBalancer."""

    until: float
    addresses: tuple[AddressHistory, ...]
    speakers: tuple[Witness, ...]
    lines: tuple[TimelineRow, ...]
    deleted: tuple[str, ...]


def aimed(overview: Overview, advice: Callable[[str], str]) -> Overview:
    """The overview with the commands in its findings aimed at the user's cluster, as `status` prints them."""
    findings = (
        replace(each, cause=advice(each.cause), remedy=advice(each.remedy)) for each in overview.findings
    )
    return replace(overview, findings=tuple(findings))


def existing(snapshot: Snapshot) -> set[str] | None:
    """The Services of type LoadBalancer, or None if they are unknown. A speaker knows a new one before it is listed."""
    if not snapshot.services_listed or "services" in snapshot.unread or snapshot.table is None:
        return None
    keys = {each.key for each in snapshot.services} | {each.service for each in snapshot.table.unserved}
    return keys.union(*(each.services for each in snapshot.table.addresses))


def history(timeline: Timeline, services: Collection[str] | None = None) -> History:
    """What the page shows of a timeline. `services` are those that exist, if that is known."""
    named = {key for each in timeline.addresses for key in each.services}
    return History(
        until=timeline.until,
        addresses=timeline.addresses,
        speakers=timeline.speakers,
        lines=tuple(sorted(map(_row, incidents(timeline)), key=lambda row: row.at)),
        deleted=tuple(sorted(named.difference(services))) if services is not None else (),
    )


def _row(incident: Incident) -> TimelineRow:
    names = {word.strip(",:;()") for word in incident.text.split()} | set(incident.nodes)
    for move in incident.moves:
        names.update(filter(None, (move.address, *move.services, move.previous, move.owner)))
    return TimelineRow(
        # The page shows the last minutes, which must include a series that began earlier.
        at=incident.until or incident.at,
        kind=incident.kind,
        text=incident.text,
        detail=incident.detail,
        waits=incident.waits,
        names=frozenset(names),
        moved=tuple(move.address for move in incident.moves if move.previous),
    )
