"""Selects the nodes of which this node must reach a majority: all speakers' nodes, or a sample if many. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

from speaker.relay.probing import majority
from speaker.relay.probing.majority import SAMPLE, SAMPLE_ABSENT, WIDE_SAMPLE
from speaker.relay.probing.membership import Membership
from speaker.relay.probing.targettable import TargetTable


class Voters:
    """Applies the rules of majority.py to the probed nodes. Times are monotonic seconds."""

    def __init__(self, table: TargetTable, members: Membership) -> None:
        self._table, self._selection, self._members = table, table.selection, members
        self._wide_since: float | None = None
        """Since when the larger sample of nodes is in use, or None. Earlier replies may be stale or assumed."""

    def names(self) -> Sequence[str]:
        """Return the nodes whose replies count towards the majority. All of them are being probed."""
        if self._selection.samples_majority:
            return self._selection.voters(SAMPLE if self._wide_since is None else WIDE_SAMPLE)
        nodes = self._table.nodes.current
        return [name for name in self._table.by_node if name in nodes and self._members.has_speaker(name)]

    def have_majority(self, since: float) -> bool:
        """Whether this node reaches a majority of the speakers' nodes, counting only replies at or after `since`."""
        if self._selection.samples_majority:
            if self._answers(self._selection.voters(SAMPLE), since).count(False) <= SAMPLE_ABSENT:
                return True
            if self._wide_since is None:
                return False
            since = max(since, self._wide_since)
        return majority.is_majority(self._answers(self.names(), since))

    def resize(self, now: float) -> bool:
        """Use the wide sample while too many nodes of the narrow one miss their pings. Returns whether that has changed."""
        narrow = self._selection.voters(SAMPLE) if self._selection.samples_majority else ()
        wide = self._answers(narrow, -math.inf).count(False) > SAMPLE_ABSENT
        if wide == (self._wide_since is not None):
            return False
        self._wide_since = now if wide else None
        self._selection.set_wide(wide=wide)
        self._table.select((), now)
        return True

    def _answers(self, names: Iterable[str], since: float) -> list[bool]:
        targets, present = self._table.by_node, self._members.present
        return [majority.answers(targets[name], in_ring=name in present, since=since) for name in names]
