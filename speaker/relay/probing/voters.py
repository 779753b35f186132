"""Selects the nodes whose ping replies show that this node is not cut off from the majority. Pure.

They are the nodes that have a speaker or, in a large cluster, a sample of them.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

from speaker.relay.probing import majority
from speaker.relay.probing.majority import SAMPLE, SAMPLE_ABSENT, WIDE_SAMPLE
from speaker.relay.probing.membership import Membership
from speaker.relay.probing.targettable import TargetTable


class Voters:
    """Decides from ping replies whether this node reaches most speakers' nodes. Times are monotonic seconds."""

    def __init__(self, table: TargetTable, members: Membership) -> None:
        self._table, self._selection, self._members = table, table.selection, members
        self._wide_since: float | None = None
        """When the majority check switched to its larger sample of nodes. None while that sample is not in use.

        The larger sample's replies count from this time on, because its nodes may not have been pinged before.
        """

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
        """Choose the sample of nodes for the majority check, and return whether the choice has changed.

        The larger sample is used while more than SAMPLE_ABSENT nodes of the normal sample fail to answer pings.
        """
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
