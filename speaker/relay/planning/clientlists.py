"""Gives each namespace a client list of its own, so that a flood fills no other's. Pure."""

from __future__ import annotations

import sys
import zlib
from collections import Counter
from collections.abc import Iterable

from announcer.relay.messages import CLIENT_LISTS, ClientList


class ClientLists:
    """A list's number is a hash of its namespace, or the next free one. So it mostly stays through a speaker's restart.

    Beyond CLIENT_LISTS namespaces, the further ones share lists.
    """

    def __init__(self) -> None:
        self._namespaces: dict[bytes, str] = {}
        self._uses: Counter[str] = Counter()
        self._numbers: dict[str, int] = {}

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
        return changes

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
