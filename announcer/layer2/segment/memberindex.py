"""Indexes of the members on one interface, so that no frame or timer has to read them all. Sans-IO."""

from bisect import bisect_left, insort
from collections.abc import Iterable
from typing import Final, NamedTuple


class Entry(NamedTuple):
    """The fields by which a member is indexed. Timestamps are left out, so routine frames need no reindexing."""

    mac: bytes
    address: bytes
    signs: bool
    alive: bool


class MemberIndex:
    """Indexes one interface's members by hashed name, address and MAC. Only `put` may change the attributes."""

    def __init__(self) -> None:
        self.alive: Final[list[bytes]] = []
        """The names of the live members, sorted."""
        self.by_address: Final[list[tuple[bytes, bytes]]] = []
        """The address and name of each live member, sorted."""
        self.by_mac: Final[dict[bytes, list[bytes]]] = {}
        """The names of the members with each MAC, alive or dead."""
        self.signing = 0
        """The number of live members whose signatures the network does not strip."""
        self._entries: dict[bytes, Entry] = {}

    def put(self, name: bytes, entry: Entry | None) -> None:
        """Add or update a member, or remove it with None."""
        before = self._entries.pop(name, None)
        if before is not None:
            self.by_mac[before.mac].remove(name)
            if not self.by_mac[before.mac]:
                del self.by_mac[before.mac]
            if before.alive:
                del self.alive[bisect_left(self.alive, name)]
                del self.by_address[bisect_left(self.by_address, (before.address, name))]
                self.signing -= before.signs
        if entry is not None:
            self._entries[name] = entry
            self.by_mac.setdefault(entry.mac, []).append(name)
            if entry.alive:
                insort(self.alive, name)
                insort(self.by_address, (entry.address, name))
                self.signing += entry.signs

    def split(self, names: Iterable[bytes]) -> tuple[list[bytes], list[bytes]]:
        """The live members that are not among `names`, and those that are. Both lists are sorted."""
        among = sorted({name for name in names if name in self._entries and self._entries[name].alive})
        others = self.alive.copy()
        for name in among:
            del others[bisect_left(others, name)]
        return others, among
