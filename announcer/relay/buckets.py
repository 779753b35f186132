"""Turns the speaker's BucketMaps into elements of the map `buckets`. They are made on demand, since there are many."""

import sys
from collections.abc import Iterator
from typing import Final

from announcer.relay.elements import Change
from announcer.relay.messages import BUCKETS, BucketMap

_NAME: Final = "buckets"
_NO_HOP: Final = bytes(4)
_EMPTY: Final = _NO_HOP * BUCKETS


class BucketMaps:
    """The maps of one IP version: as staged, as committed, and as the kernel has them."""

    def __init__(self) -> None:
        self._staged: dict[int, bytes] = {}
        self._committed: dict[int, bytes] = {}
        self._written: dict[int, bytes] = {}

    def stage(self, entry: BucketMap) -> None:
        """Add, replace or remove one map at the next commit."""
        self._staged[entry.number] = entry.hops

    def commit(self, *, replace: bool) -> None:
        """Apply the staged maps. With `replace` they are all."""
        maps = self._staged if replace else self._committed | self._staged
        self._committed, self._staged = {number: hops for number, hops in maps.items() if hops}, {}

    @property
    def unwritten(self) -> bool:
        """Whether `take_changes` has any."""
        return self._committed != self._written

    def take_changes(self, *, whole: bool) -> Iterator[Change]:
        """The buckets that differ since the last call, one map at a time. With `whole` the kernel's are unknown."""
        written, self._written = {} if whole else self._written, self._committed
        if whole:
            yield Change(_NAME, True, [], [])
        for number in written.keys() | self._committed.keys():
            before, after = written.get(number, _EMPTY), self._committed.get(number, _EMPTY)
            if before != after:
                yield _difference(number, before, after)


def _difference(number: int, before: bytes, after: bytes) -> Change:
    change = Change(_NAME, False, [], [])
    pairs = zip(memoryview(before).cast("I"), memoryview(after).cast("I"), strict=True)
    for place, (old, new) in enumerate(pairs, number * BUCKETS):
        if old != new:
            key = place.to_bytes(4, sys.byteorder)
            if old:
                change.delete.append(key)
            if new:
                change.add.append((key, new.to_bytes(4, sys.byteorder)))
    return change
