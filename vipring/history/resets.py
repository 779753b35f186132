"""Totals the connections that speakers reset after each node death. Pure; times are Unix seconds."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from vipring.history.deaths import BACK, death_before
from vipring.history.model import DeathResets, MemberEvent, Move
from vipring.history.sources import Source

SAME_DEATH_S: Final = 120.0
"""The longest time span of journal entries about connection resets that are summed for one death of a node.

Speakers stop resetting a dead node's connections after this long, so a later entry is attributed to another death.
"""
_COUNT: Final = re.compile(r"([A-Za-z]+)=([0-9]{1,12})")
_UNANSWERED: Final = re.compile(r"unanswered:([0-9]{1,12})")


class _Summary(NamedTuple):
    """The counts from one `connectionsReset` entry in a speaker's journal."""

    at: float
    node: str
    speaker: str
    counts: dict[str, int]
    unanswered: int


def resets(
    sources: Iterable[Source], members: Sequence[MemberEvent], moves: Sequence[Move]
) -> list[DeathResets]:
    """Total the reset connections for each node death, in time order. A speaker may log several entries per death."""
    returns: dict[str, list[float]] = {}
    for event in members:
        if event.event in BACK:
            returns.setdefault(event.node, []).append(event.at)
    deaths: list[list[_Summary]] = []
    last: dict[str, list[_Summary]] = {}
    for summary in sorted(_summaries(sources), key=lambda each: each.at):
        death = last.get(summary.node)
        if (
            death is None
            or summary.at - death[0].at > SAME_DEATH_S
            or any(death[0].at < at <= summary.at for at in returns.get(summary.node, ()))
        ):
            death = []
            last[summary.node] = death
            deaths.append(death)
        death.append(summary)
    return [_summed(each, members, moves) for each in deaths]


def _summaries(sources: Iterable[Source]) -> Iterator[_Summary]:
    for run, started, *_ in sources:
        for entry in run.local.entries:
            if entry.event == "connectionsReset":
                words = filter(None, map(_COUNT.fullmatch, entry.detail.split()))
                if counts := {word[1]: count for word in words if (count := int(word[2]))}:
                    silent = filter(None, map(_UNANSWERED.fullmatch, entry.detail.split()))
                    unanswered = sum(int(word[1]) for word in silent)
                    yield _Summary(started + entry.at, entry.name, run.node, counts, unanswered)


def _summed(alike: Sequence[_Summary], members: Iterable[MemberEvent], moves: Iterable[Move]) -> DeathResets:
    first = alike[0]
    counts: Counter[str] = Counter()
    for each in alike:
        counts.update(each.counts)
    death = death_before(first.node, first.at, members, moves)
    return DeathResets(
        at=round(first.at, 3),
        node=first.node,
        connections=dict(sorted(counts.items())),
        speakers=tuple(sorted({each.speaker for each in alike})),
        declared_dead_at=death.declared_at,
        group=death.group,
        unanswered=sum(each.unanswered for each in alike),
    )
