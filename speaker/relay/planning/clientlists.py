"""Gives each namespace a client list of its own, so that a flood fills no other's, and shares out their budget. Pure."""

from __future__ import annotations

import sys
import zlib
from collections import Counter
from collections.abc import Iterable
from typing import Final

from announcer.relay.messages import CLIENT_LISTS, FULL_LIST_SIZE, ClientList, ClientListSize
from announcer.relay.probes import version_of

BUDGET: Final = 2000
"""The connections in all lists of a node, beside a kube-proxy that reads them. Each sync then takes about 0.1 s longer."""


class ClientLists:
    """A list's number is a hash of its namespace, or the next free one. So it mostly stays through a speaker's restart.

    Beyond CLIENT_LISTS namespaces, the further ones share lists.
    """

    def __init__(self) -> None:
        self._namespaces: dict[bytes, str] = {}
        self._uses: Counter[str] = Counter()
        self._numbers: dict[str, int] = {}
        self._lists: Counter[tuple[int, int]] = Counter()
        """The addresses of each list, by IP version and number."""
        self.has_budget: bool | None = None
        """None while that is unknown."""
        self._size: int | None = None

    def set_address(self, address: bytes, services: Iterable[str]) -> list[ClientList]:
        """Set the keys of an address's Services. The first one's namespace counts. Returns the changes of the rules."""
        namespace, before = min(services, default="").partition("/")[0], self._namespaces.get(address, "")
        if namespace == before:
            return []
        changes = [ClientList(address, self._release(address), present=False)] if before else []
        if namespace:
            if not self._uses[namespace]:
                self._numbers[namespace] = self._free_number(namespace)
            # All addresses of a namespace share one string.
            self._namespaces[address] = sys.intern(namespace)
            self._uses[namespace] += 1
            changes.append(ClientList(address, self._numbers[namespace]))
        for each in changes:
            key = version_of(address), each.number
            self._lists[key] += 1 if each.present else -1
            if not self._lists[key]:
                del self._lists[key]
        return changes

    def take_size(self) -> list[ClientListSize]:
        """The lists' size, if it has changed. They have equal shares of a budget."""
        if self.has_budget is None or not self._lists:
            return []
        before, self._size = self._size, BUDGET // len(self._lists) if self.has_budget else FULL_LIST_SIZE
        return [] if self._size == before else [ClientListSize(self._size)]

    def namespaces_of(self, number: int) -> tuple[str, ...]:
        """Those that use the lists with this number."""
        return tuple(sorted(name for name, its in self._numbers.items() if its == number))

    def _release(self, address: bytes) -> int:
        namespace = self._namespaces.pop(address)
        self._uses[namespace] -= 1
        if self._uses[namespace]:
            return self._numbers[namespace]
        del self._uses[namespace]
        return self._numbers.pop(namespace)

    def _free_number(self, namespace: str) -> int:
        first, taken = zlib.crc32(namespace.encode()), set(self._numbers.values())
        numbers = [(first + step) % CLIENT_LISTS for step in range(CLIENT_LISTS)]
        return next((each for each in numbers if each not in taken), numbers[0])
