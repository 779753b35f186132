"""Replaces the interface index in the keys of set elements with the interface's name, which the rules match.

`nft list ruleset` prints an index as a name, and cannot load it again before that interface exists. A name always
loads.
"""

import sys
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from announcer.relay.ruleset.elements import BY_INTERFACE, Change
from announcer.relay.ruleset.words import NAMED

_NAME_BYTES: Final = 16
_KEY_SETS: Final = {"next_hops": "iif_addresses", "segments": "iif_macs"}
"""For each of these nftables maps, the name of a set that holds a copy of the map's keys.

The rules match on the set, because before Linux 6.5 a rule cannot test whether a map contains a key.
"""


class Names:
    """Translates interface indexes in set keys to names, and remembers which names it has used.

    `name_of` takes an index, and returns None if the interface is gone.
    """

    def __init__(self, name_of: Callable[[int], bytes | None]) -> None:
        self._name_of = name_of
        self._known: dict[bytes, bytes | None] = {}

    @property
    def outdated(self) -> bool:
        """Whether an interface was renamed or deleted since its lookup. Then rewrite all elements with new `Names`."""
        return any(self._look_up(index) != name for index, name in self._known.items())

    def translate(self, changes: Iterable[Change]) -> Iterator[Change]:
        """Yield the changes with interface names in place of indexes. Elements of a deleted interface are left out."""
        for change in changes:
            if change.name not in BY_INTERFACE:
                yield change
                continue
            delete = []
            for key in change.delete:
                named = self._translate_key(key)
                if named:
                    delete.append(named)
            add = []
            for key, value in change.add:
                named = self._translate_key(key)
                if named:
                    add.append((named, value))
            yield Change(NAMED + change.name, change.flush, delete, add)
            if change.name in _KEY_SETS:
                # A key that is both deleted and added only changes its value in the map, so it stays in the set that
                # mirrors the map's keys. That is true of most next hops when a node dies.
                stay = {key for key, _ in add}.intersection(delete)
                gone = [key for key in delete if key not in stay]
                new = [(key, b"") for key, _ in add if key not in stay]
                yield Change(_KEY_SETS[change.name], change.flush, gone, new)

    def _translate_key(self, key: bytes) -> bytes | None:
        """Replace the index in a key with the interface's name, and remember that name for `outdated`."""
        index = key[:4]
        if index not in self._known:
            self._known[index] = self._look_up(index)
        name = self._known[index]
        return name and name.ljust(_NAME_BYTES, b"\0") + key[4:]

    def _look_up(self, index: bytes) -> bytes | None:
        return self._name_of(int.from_bytes(index, sys.byteorder))
