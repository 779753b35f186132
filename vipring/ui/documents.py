"""The two documents of the page, from those of `status` and `timeline`. Pure."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec
from msgspec.structs import replace

from vipring.health.overview import Overview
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
    names: frozenset[str]
    moved: tuple[str, ...]


class History(msgspec.Struct, frozen=True, kw_only=True):
    """A timeline with its events in words."""

    until: float
    addresses: tuple[AddressHistory, ...]
    speakers: tuple[Witness, ...]
    lines: tuple[TimelineRow, ...]


def aimed(overview: Overview, advice: Callable[[str], str]) -> Overview:
    """The overview with the commands in its findings aimed at the user's cluster, as `status` prints them."""
    findings = (
        replace(each, cause=advice(each.cause), remedy=advice(each.remedy)) for each in overview.findings
    )
    return replace(overview, findings=tuple(findings))


def history(timeline: Timeline) -> History:
    """What the page shows of a timeline."""
    return History(
        until=timeline.until,
        addresses=timeline.addresses,
        speakers=timeline.speakers,
        lines=tuple(map(_row, incidents(timeline))),
    )


def _row(incident: Incident) -> TimelineRow:
    names = {word.strip(",:;()") for word in incident.text.split()}
    for move in incident.moves:
        names.update(filter(None, (move.address, *move.services, move.previous, move.owner)))
    return TimelineRow(
        at=incident.at,
        kind=incident.kind,
        text=incident.text,
        detail=incident.detail,
        names=frozenset(names),
        moved=tuple(move.address for move in incident.moves if move.previous),
    )
