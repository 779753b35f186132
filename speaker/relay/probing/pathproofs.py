"""Whether one neighbour accepts the packets of clients on second networks. Sans-IO.

A path proof stands for clients inside the second network. It misses a strict filter that drops only those behind a
router there, unless the default route uses that router.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from speaker.relay.topology import Link

MISSES: Final = 5
"""A path fails after the neighbour has answered the usual proof, but not this one, so many times in a row."""


class PathProofs:
    """The verdict for each second network. Its proof goes out with each usual one."""

    __slots__ = ("_misses", "_pending", "works")

    def __init__(self) -> None:
        self.works: dict[Link, bool | None] = {}
        """None before the first verdict."""
        self._pending: set[Link] = set()
        self._misses = 0

    def set_links(self, links: Collection[Link]) -> None:
        """Set the second networks whose packets would go to this neighbour's address."""
        self.works = {link: self.works.get(link) for link in links}
        self._pending.intersection_update(links)

    @property
    def undecided(self) -> bool:
        """Whether the proofs should be repeated soon."""
        return None in self.works.values() or any(self.works[link] for link in self._pending)

    def sent(self) -> None:
        """All proofs have gone out."""
        self._pending = set(self.works)

    def answered(self, links: Iterable[Link]) -> bool:
        """Returns whether a verdict has changed."""
        found = self.works.keys() & links
        changed = not all(self.works[link] for link in found)
        self.works.update(dict.fromkeys(found, True))
        self._pending -= found
        if not self.undecided:
            self._misses = 0
        return changed

    def count_misses(self) -> bool:
        """The usual proof was answered, and the next is due. Returns whether a verdict has changed."""
        missed = [link for link in self._pending if self.works[link] is not False]
        self._misses += bool(missed)
        if self._misses < MISSES:
            return False
        self.works.update(dict.fromkeys(missed, False))
        self._misses = 0
        return True
