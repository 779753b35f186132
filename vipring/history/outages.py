"""Combines an address's layer 2 history with its lapses, which tell an outage from an unused address. Pure.

Times are Unix seconds on the collecting machine's clock.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from math import inf
from typing import Final, NamedTuple

from msgspec.structs import replace

from speaker.journal.causes import Cause, Reason, is_outage
from vipring.history.model import Move, Period
from vipring.history.sources import Span
from vipring.history.unannounced import Lapse

JOIN_S: Final = 3.0
"""A lapse is extended to a move or another lapse that is less than this far away.

Speakers date a lapse by their decisions, but the new owner announces the address a little later.
"""

_OF_ENDPOINTS: Final = (Reason.NO_ENDPOINTS, Reason.STARTING, Reason.NO_READY_ENDPOINT)


class Combined(NamedTuple):
    """The moves, periods and lapses of one address, in order."""

    moves: list[Move]
    periods: tuple[Period, ...]
    lapses: list[Lapse]


def combine(
    moves: Sequence[Move], periods: Sequence[Period], lapses: Sequence[Lapse], period: Span
) -> Combined:
    """Give the moves and periods the reasons of the lapses. `periods` cover only `period`, and `moves` all time.

    An announcement on record outweighs a lapse.
    """
    if not lapses or (not moves and any(period.owners for period in periods)):
        return Combined(list(moves), tuple(periods), [])
    explained: dict[Move, Move] = {}
    found: list[Lapse] = []
    for loss, arrival in _vacancies(moves):
        span = Span(loss.at if loss else -inf, arrival.at if arrival else inf)
        inside = _fitted(lapses, span)
        gapless = all(earlier.end == other.start for earlier, other in pairwise(inside))
        if inside and loss is not None and inside[0].start == loss.at:
            explained[loss] = _loss(loss, inside[0])
        if inside and arrival is not None and inside[-1].end == arrival.at:
            explained[arrival] = _arrival(
                arrival, inside[-1], loss if gapless and loss in explained else None
            )
        found += inside
    return Combined([explained.get(move, move) for move in moves], _periods(periods, found, period), found)


def _vacancies(moves: Sequence[Move]) -> Iterator[tuple[Move | None, Move | None]]:
    """Yield the moves before and after each time without a layer 2 owner. None stands for an open end."""
    if not moves or moves[0].previous is None:
        yield None, next(iter(moves), None)
    for move, following in pairwise([*moves, None]):
        if move is not None and move.owner is None:
            yield move, following


def _fitted(lapses: Sequence[Lapse], span: Span) -> list[Lapse]:
    """Cut the lapses to a time without a layer 2 owner, and close the short gaps around them."""
    cut = (
        lapse._replace(start=max(round(lapse.start, 3), span.start), end=min(round(lapse.end, 3), span.end))
        for lapse in lapses
    )
    found: list[Lapse] = []
    for lapse in (lapse for lapse in cut if lapse.start < lapse.end):
        reached = found[-1].end if found else span.start
        if lapse.start - reached >= JOIN_S:
            found.append(lapse)
        elif found and found[-1].reason == lapse.reason:
            found[-1] = found[-1]._replace(end=lapse.end)
        else:
            found.append(lapse._replace(start=reached))
    if found and span.end - found[-1].end < JOIN_S:
        found[-1] = found[-1]._replace(end=span.end)
    return found


def _loss(move: Move, lapse: Lapse) -> Move:
    unadvertised = lapse.reason == Reason.NO_MATCHING_ADVERTISEMENT
    return replace(
        move, cause=Cause.NOT_ADVERTISED.value if unadvertised else move.cause, reason=lapse.reason
    )


def _arrival(move: Move, lapse: Lapse, loss: Move | None) -> Move:
    """Return the announcement that ended a lapse. `loss` is the move since which nobody has announced, if known."""
    if lapse.reason == Reason.NO_MATCHING_ADVERTISEMENT:
        move = replace(move, cause=Cause.ADVERTISED.value)
    move = replace(move, reason=lapse.reason)
    if loss is None:
        return move
    if move.cause == Cause.ASSIGNED:
        # The speaker takes an address for new if it has had no advertisement in between.
        cause = Cause.ENDPOINTS_CHANGED if lapse.reason in _OF_ENDPOINTS else Cause.CONFIG_CHANGED
        move = replace(move, cause=cause.value)
    return replace(move, previous=loss.previous, ownerless_s=round(move.at - loss.at, 3))


def _periods(periods: Sequence[Period], lapses: Sequence[Lapse], period: Span) -> tuple[Period, ...]:
    """Add the outages to the periods, and remove the times in which the address's Services had no Pods."""
    first = round(period.start, 3)
    last = round(period.end, 3)
    spans: list[Period | Lapse] = [*periods, *lapses]
    times = {at for span in spans for at in (span.start, span.end) if first < at < last}
    found: list[Period] = []
    for start, end in pairwise(sorted({first, last, *times})):
        known = next((period for period in periods if period.start <= start < period.end), None)
        lapse = next((lapse for lapse in lapses if lapse.start <= start < lapse.end), None)
        if lapse is not None and not (known and known.owners):
            known = Period(start, end, (), lapse.reason) if is_outage(lapse.reason) else None
        if known is None:
            continue
        if found and (found[-1].end, found[-1].owners, found[-1].reason) == (
            start,
            known.owners,
            known.reason,
        ):
            found[-1] = replace(found[-1], end=end)
        else:
            found.append(replace(known, start=start, end=end))
    return tuple(found)
