"""Write conflicts with another controller, such as k3s's ServiceLB. Pure; times are monotonic seconds.

It limits how often an overwritten status is written again, and how often the conflict is reported.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import Final

from cluster.api.corrections import SETTLED_S
from cluster.eventreasons import OnService
from cluster.text import shown
from controller.allocator.outcome import EventFact, LogFact
from controller.lognames import ControllerLog


@dataclass(frozen=True, slots=True)
class Pace:
    """How often an undone write is repeated.

    `pauses_s` has the least time between two rewrites, by the number of rewrites in a row that were each undone within
    `undone_within_s`. Its last entry applies to all higher numbers.
    """

    undone_within_s: float
    pauses_s: tuple[float, ...]


OF_STATUS: Final = Pace(3.0, (0,) * 20 + (0.8,) * 12 + (1, 2, 4, 8, 16, 32, 60))
"""A wrong status is an outage, because kube-proxy serves only the address in it.

ServiceLB writes at each change of a Service's endpoints. The short pauses let a large rollout end before the long ones
begin. With more entries, a real loop would cause over 100 writes in its first hour.
"""
OF_ANNOTATIONS: Final = Pace(SETTLED_S, (0,) * 5 + (60, 240, 300))
"""A wrong annotation affects no traffic.

The immediate rewrites are for `kubectl replace`, which removes annotations.
"""
OVER_S: Final = 600.0
"""A write conflict ends once no other controller has overwritten the Service's status for this long.

It must exceed the longest pause, or a lasting conflict would count as new at every write.
"""
REMIND_S: Final = 1800.0
"""The interval at which a lasting conflict's Event is repeated.

The API server deletes an Event after an hour by default.
"""
NAMED: Final = 5


@dataclass(slots=True)
class _Conflict:
    pace: Pace
    due: float
    """When the next rewrite is due, or else when the last one was made."""
    seen: float
    undone_in_a_row: int = 0
    others: frozenset[str] = frozenset()
    reported_at: float = -math.inf

    def record_undone(self, now: float) -> None:
        """Schedule the next rewrite, because another controller has overwritten the one that was made at `due`."""
        pace = self.pace
        self.undone_in_a_row = self.undone_in_a_row + 1 if now - self.due < pace.undone_within_s else 0
        pause_s = pace.pauses_s[min(self.undone_in_a_row, len(pace.pauses_s) - 1)]
        self.due = max(now, self.due + pause_s)

    def lasts(self, now: float) -> bool:
        """Whether the conflict is ongoing: it has been reported, and the last rewrite is less than SETTLED_S old."""
        return self.reported_at > -math.inf and now - self.due < SETTLED_S


class WriteConflicts:
    """The Services on which another controller undoes our writes, by key.

    Annotations have a separate rate limit, so that a conflict over them never delays an address.
    """

    def __init__(self) -> None:
        self._statuses: dict[str, _Conflict] = {}
        self._annotations: dict[str, _Conflict] = {}

    def record_overwrite(
        self,
        key: str,
        addresses: Sequence[str],
        others: Sequence[str],
        now: float,
        annotations: Sequence[str] = (),
    ) -> tuple[float, LogFact | None, EventFact | None]:
        """Record that another controller replaced `addresses` in a Service's status with `others`, which may be empty.

        If the other controller changed vipring's annotations instead of the status, pass their names as `annotations`.
        Returns the time at which to rewrite the Service, a log line or None, and an Event or None. A conflict is
        logged when it is first reported, and whenever `others` has a new entry.
        """
        known = self._annotations if annotations else self._statuses
        conflict = known.get(key)
        if conflict is None or now - conflict.seen > OVER_S:
            _forget_old(known, now)
            conflict = _Conflict(OF_ANNOTATIONS if annotations else OF_STATUS, due=now, seen=now)
        elif now >= conflict.due:
            conflict.record_undone(now)
        conflict.seen = now
        known.pop(key, None)
        known[key] = conflict
        if not others and conflict.due <= now:
            return conflict.due, None, None
        new = conflict.reported_at == -math.inf or not conflict.others.issuperset(others)
        conflict.others |= frozenset(others)
        if not new and now - conflict.reported_at < REMIND_S:
            return conflict.due, None, None
        conflict.reported_at = now
        names = _names(sorted(conflict.others))
        fields = {"service": key, "ip": ",".join(addresses), "others": names}
        fact = LogFact(
            ControllerLog.FOREIGN_STATUS,
            fields | {"annotations": ",".join(annotations)} if annotations else fields,
        )
        return (
            conflict.due,
            fact if new else None,
            EventFact("Warning", OnService.FOREIGN_STATUS, _text(addresses, names, annotations)),
        )

    def record_written(self, key: str, now: float) -> None:
        """Record that a Service's status has been written, because a rewrite can be made long after it was due."""
        if conflict := self._statuses.get(key):
            conflict.due = max(conflict.due, now)

    def present(self, now: float) -> dict[str, list[str]]:
        """Return, by Service key, the addresses that other controllers wrote into its status in an ongoing conflict.

        A Service's list is empty if the other controllers merely cleared its status.
        """
        return {
            key: sorted(conflict.others)
            for key, conflict in sorted(self._statuses.items())
            if conflict.lasts(now)
        }

    def undone(self, now: float) -> dict[str, list[str]]:
        """Return the keys of the Services whose annotations another program keeps overwriting, by kind, for /status."""
        keys = sorted(key for key, conflict in self._annotations.items() if conflict.lasts(now))
        return {"Service annotations": keys} if keys else {}

    def remove(self, key: str) -> None:
        """Forget the write conflicts of a Service that was deleted, or restored from a backup."""
        self._statuses.pop(key, None)
        self._annotations.pop(key, None)


def _forget_old(known: dict[str, _Conflict], now: float) -> None:
    """Delete the conflicts that were last seen more than OVER_S ago. `known` must be ordered oldest first."""
    for key in list(takewhile(lambda key: now - known[key].seen > OVER_S, known)):
        del known[key]


def _text(addresses: Sequence[str], others: str, annotations: Sequence[str]) -> str:
    """Build the Event message for a write conflict."""
    if annotations:
        return (
            "another controller removes or changes the annotation "
            f"{' and '.join(annotations)} of this Service again and again, "
            "so vipring corrects it once a minute at most; have the Service's owner ignore it"
        )
    if not addresses:
        return (
            f"another controller writes {others} into the status of this Service, which has no address from vipring, "
            "so vipring empties the status again"
        )
    ours = " and ".join(f'"{address}"' for address in addresses)
    several = len(addresses) > 1
    if others:
        return (
            f"another controller writes {others} into the status of this Service in place of {ours}, which "
            f"{'stay reserved and are' if several else 'stays reserved and is'} written again"
        )
    return (
        "another controller empties the status of this Service again and again: "
        f"{ours} {'are' if several else 'is'} written again after pauses of up to a minute"
    )


def _names(others: Sequence[str]) -> str:
    names = ", ".join(shown(other) for other in others[:NAMED])
    return names if len(others) <= NAMED else f"{names} and {len(others) - NAMED} more"
