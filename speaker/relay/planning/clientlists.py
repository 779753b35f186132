"""Assigns and sizes the client lists: the nftables sets that record other nodes' TCP connections. Pure.

Each namespace gets its own list, so that a flood of connections cannot fill another namespace's.
"""

import sys
import zlib
from collections import Counter
from collections.abc import Iterable
from typing import Final

from announcer.relay.messages import CLIENT_LISTS, FULL_LIST_SIZE, ClientList, ClientListSize
from announcer.relay.probes import version_of

BUDGET: Final = 2000
"""The total capacity of the nftables sets that record other nodes' connections, where it must be limited.

Some kube-proxy versions read all set elements at each sync. This many elements slow a sync by 0.1 s.
"""


class ClientLists:
    """Assigns each namespace the number of a client list, an nftables set that records other nodes' connections.

    The number is a hash of the namespace, or the next free number, so it usually survives a speaker's restart. Beyond
    CLIENT_LISTS namespaces, lists are shared.
    """

    def __init__(self) -> None:
        self._namespaces: dict[bytes, str] = {}
        self._uses: Counter[str] = Counter()
        self._numbers: dict[str, int] = {}
        self._lists: Counter[tuple[int, int]] = Counter()
        """How many Service addresses use each client list, by IP version and list number."""
        self.has_budget: bool | None = None
        """Whether all client lists together are limited to BUDGET connections. None until that is known."""
        self._size: int | None = None

    def set_address(self, address: bytes, services: Iterable[str]) -> list[ClientList]:
        """Assign an address to the client list of its first Service's namespace, and return the rule changes."""
        namespace = min(services, default="").partition("/")[0]
        before = self._namespaces.get(address, "")
        if namespace == before:
            return []
        changes = []
        if before:
            released = self._release(address)
            changes.append(ClientList(address, released, present=False))
        if namespace:
            if not self._uses[namespace]:
                self._numbers[namespace] = self._free_number(namespace)
            # Intern the namespace's name to save memory, because many addresses may store it.
            self._namespaces[address] = sys.intern(namespace)
            self._uses[namespace] += 1
            changes.append(ClientList(address, self._numbers[namespace]))
        for change in changes:
            key = version_of(address), change.number
            self._lists[key] += 1 if change.present else -1
            if not self._lists[key]:
                del self._lists[key]
        return changes

    def take_size(self) -> list[ClientListSize]:
        """Return a command that resizes the nftables sets of recorded connections, if their capacity must change.

        While their total capacity is limited to BUDGET, each set gets an equal part.
        """
        if self.has_budget is None or not self._lists:
            return []
        before = self._size
        self._size = BUDGET // len(self._lists) if self.has_budget else FULL_LIST_SIZE
        return [] if self._size == before else [ClientListSize(self._size)]

    def namespaces_of(self, number: int) -> tuple[str, ...]:
        """Return the namespaces that use the client list with this number."""
        return tuple(sorted(name for name, its in self._numbers.items() if its == number))

    def _release(self, address: bytes) -> int:
        namespace = self._namespaces.pop(address)
        self._uses[namespace] -= 1
        if self._uses[namespace]:
            return self._numbers[namespace]
        del self._uses[namespace]
        return self._numbers.pop(namespace)

    def _free_number(self, namespace: str) -> int:
        first = zlib.crc32(namespace.encode())
        taken = set(self._numbers.values())
        numbers = [(first + step) % CLIENT_LISTS for step in range(CLIENT_LISTS)]
        return next((number for number in numbers if number not in taken), numbers[0])
