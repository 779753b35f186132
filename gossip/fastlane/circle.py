"""Members in the circular order of their name hashes, from which all of them derive who monitors whom."""

import bisect
import hashlib
from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import islice
from typing import Final

WATCHERS: Final = 3

type _Place = tuple[bytes, str]


@lru_cache(maxsize=16384)
def _place(name: str) -> _Place:
    return hashlib.sha256(name.encode()).digest()[:8], name


def is_later(name: str, other: str) -> bool:
    """Whether the hash of `name` sorts after that of `other`, without wrapping around."""
    return _place(name) > _place(other)


def in_order_after(name: str, others: Iterable[str]) -> list[str]:
    """Sort `others` by hash, starting after `name` and wrapping around."""
    return sorted(others, key=lambda other: (not is_later(other, name), _place(other)))


class Circle:
    """Names in the order of their hashes; the first follows the last."""

    def __init__(self) -> None:
        self._order: list[_Place] = []
        self._names: set[str] = set()
        self._neighbours: dict[tuple[str, int], frozenset[str]] = {}

    def __contains__(self, name: object) -> bool:
        return name in self._names

    def __len__(self) -> int:
        return len(self._order)

    def __iter__(self) -> Iterator[str]:
        return (name for _, name in self._order)

    def add(self, name: str) -> None:
        """Add a name, unless it is there."""
        if name not in self._names:
            self._names.add(name)
            self._neighbours.clear()
            bisect.insort(self._order, _place(name))

    def remove(self, name: str) -> None:
        """Remove a name, if it is there."""
        if name in self._names:
            self._names.remove(name)
            self._neighbours.clear()
            del self._order[bisect.bisect_left(self._order, _place(name))]

    def after(self, name: str) -> Iterator[str]:
        """Iterate over all other names in hash order, starting after `name`, which need not be in the circle."""
        return self._walk(bisect.bisect_right(self._order, _place(name)), 1, name)

    def watchers(self, name: str) -> tuple[str, ...]:
        """Return the members that monitor `name`, nearest first. Empty if `name` is not in the circle."""
        return tuple(islice(self.after(name), WATCHERS)) if name in self else ()

    def next_after(self, name: str, count: int) -> frozenset[str]:
        """Return the `count` names after `name`. The result is cached, because every received ping needs it."""
        known = self._neighbours.get((name, count))
        if known is None:
            known = frozenset(islice(self.after(name), count))
            self._neighbours[name, count] = known
        return known

    def before(self, name: str) -> Iterator[str]:
        """Iterate over all other names in reverse hash order, starting just before `name`."""
        return self._walk(bisect.bisect_left(self._order, _place(name)) - 1, -1, name)

    def _walk(self, start: int, step: int, name: str) -> Iterator[str]:
        total = len(self._order)
        for distance in range(total):
            other = self._order[(start + step * distance) % total][1]
            if other != name:
                yield other
