"""Tracks whether one neighbour accepts relayed packets from clients on secondary networks. Sans-IO.

A path probe imitates a client inside the secondary network. It does not detect a strict `rp_filter` that drops only
the clients behind a router there, unless the default route uses that router.
"""

from collections.abc import Collection, Iterable
from typing import Final

from speaker.relay.probing.loss import LOSSY_MISSES
from speaker.relay.topology import Link

MISSES: Final = 5
"""After this many lost probes in a row, a neighbour is taken to drop packets relayed from a secondary network.

A loss is counted only if the neighbour answered the ordinary relay probe that was sent at the same time.
"""


class PathProbes:
    """One neighbour's path probe results: whether it accepts relayed packets from each secondary network.

    Path probes are sent together with each ordinary relay probe.
    """

    __slots__ = ("_misses", "_pending", "works")

    def __init__(self) -> None:
        self.works: dict[Link, bool | None] = {}
        """Whether the neighbour accepts each secondary network's packets. None until there is a result."""
        self._pending: set[Link] = set()
        self._misses: dict[Link, int] = {}

    def set_links(self, links: Collection[Link]) -> None:
        """Set the secondary networks whose packets would be relayed to this neighbour's address."""
        self.works = {link: self.works.get(link) for link in links}
        self._misses = {link: self._misses.get(link, 0) for link in links}
        self._pending.intersection_update(links)

    @property
    def undecided(self) -> bool:
        """Whether to probe again soon: a secondary network has no result yet, or a working one owes an answer."""
        return None in self.works.values() or any(self.works[link] for link in self._pending)

    def sent(self) -> None:
        """Record that a probe has been sent for every secondary network."""
        self._pending = set(self.works)

    def record_answers(self, links: Iterable[Link]) -> bool:
        """Record that the probes of these secondary networks were answered. Returns whether a result has changed."""
        found = self.works.keys() & links
        changed = not all(self.works[link] for link in found)
        self.works.update(dict.fromkeys(found, True))
        self._pending -= found
        self._misses.update(dict.fromkeys(found, 0))
        return changed

    def count_misses(self, *, lossy: bool = False) -> bool:
        """Count the secondary networks' unanswered probes, and return whether a result has changed.

        Call it when the next probe is due, if the ordinary relay probe was answered.
        """
        missed = [link for link in self._pending if self.works[link] is not False]
        for link in missed:
            self._misses[link] += 1
        failed = [link for link in missed if self._misses[link] >= (LOSSY_MISSES if lossy else MISSES)]
        self.works.update(dict.fromkeys(failed, False))
        return bool(failed)
