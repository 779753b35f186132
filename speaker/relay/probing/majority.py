"""Counts whether this node reaches enough other nodes to be allowed to reset connections. Pure.

To an isolated node, every other node looks dead. The same holds for a node whose firewall drops the probes, but still
forwards. See docs/internals/relay.md#the-majority.
"""

import math
from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import Final

from speaker.announcer import ProbeGateway
from speaker.relay.probing.membership import Membership
from speaker.relay.probing.selection import SAMPLE, WIDE_SAMPLE
from speaker.relay.probing.targettable import TargetTable
from speaker.relay.probing.tiebreaker import TieBreaker

MISSES: Final = 3
"""After this many missed pings, an address is treated as absent when checking that this node reaches a majority.

Declaring a node unreachable takes more misses, so an isolated node notices its own isolation first.
"""
SAMPLE_ABSENT: Final = 3
"""The most nodes of a pinged sample that may fail to answer for this node to conclude that it reaches a majority.

Only large clusters use a sample. A node in an isolated quarter of the cluster wrongly passes this test with a
probability of 3 in 100 million.
"""


class Voters:
    """The nodes whose replies count: those with a speaker, dead or alive, or in a large cluster a sample of them."""

    def __init__(self, table: TargetTable, members: Membership) -> None:
        self._table = table
        self._selection = table.selection
        self._members = members
        self.tie_breaker: Final = TieBreaker()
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
        lead = _lead(self._answers(self.names(), since))
        return lead > 0 or (lead == 0 and self.tie_breaker.is_won(since))

    def follow_tie(self, now: float) -> bool:
        """Tell the tie breaker whether exactly half of the nodes answer, and return that."""
        names = self.names()
        answers = self._answers(names, -math.inf)
        request = None
        if _lead(answers) == 0:
            name = names[answers.index(False)]
            addresses = (target.place.address for target in self._table.by_node[name])
            request = ProbeGateway(name, min(addresses, key=attrgetter("version")))
        self.tie_breaker.set_tie(request, now)
        return request is not None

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
        """Whether each node answers pings, and last did so at or after `since`.

        A ring member that has never answered a ping also passes, because a firewall may drop its pings.
        """
        targets = self._table.by_node
        present = self._members.present
        return [
            any(each.misses < MISSES and each.answered_at >= since for each in targets[name])
            or (name in present and not any(each.answered for each in targets[name]))
            for name in names
        ]


def _lead(answers: Sequence[bool]) -> int:
    """Return by how many the answering nodes outnumber the silent ones. This node itself counts as answering."""
    return 1 + answers.count(True) - answers.count(False)
