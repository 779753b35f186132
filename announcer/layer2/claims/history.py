"""Remembers which addresses this cluster has announced, and for which it waits for another host. Sans-IO.

A probe cannot tell the two apart, because another host replies in both cases.
docs/internals/layer2.md#address-conflicts has the rules.
"""

from typing import Final

from announcer.layer2.wire.signed import Notice

NOTICE_S: Final = 60.0
"""The interval at which a speaker repeats its notice about an address conflict. Each notice is a broadcast."""
MAX_ADDRESSES: Final = 65_536
"""The most addresses that are remembered of each kind. Beyond it, the oldest is evicted."""


class History:
    """What this speaker knows of each address's past. Addresses are packed.

    An announcement outweighs every report of a wait, because a wrong wait would keep the address from failing over.
    A wait does not expire, because its notices also stop while this node's link is down.
    """

    def __init__(self) -> None:
        # A set would take twice the memory of this dict.
        self._announced: dict[bytes, None] = {}
        self._awaited: dict[bytes, Notice] = {}
        """The addresses that another host had first, each with the last notice about it."""

    def record(self, address: bytes, notice: Notice) -> None:
        """Record what this speaker or another member has found out about the address."""
        if notice is Notice.ANNOUNCED:
            self._awaited.pop(address, None)
            self._announced[address] = None
        elif address not in self._announced:
            self._awaited[address] = notice
        for addresses in (self._announced, self._awaited):
            if len(addresses) > MAX_ADDRESSES:
                del addresses[next(iter(addresses))]

    def of(self, address: bytes) -> Notice | None:
        """Return what is known of the address, or None if this speaker cannot tell."""
        if address in self._announced:
            return Notice.ANNOUNCED
        return self._awaited.get(address)

    def forget_wait(self, address: bytes) -> None:
        """Forget that another host had the address first."""
        self._awaited.pop(address, None)

    def forget(self, address: bytes) -> None:
        """Forget the address, so that its next use counts as its first."""
        self._announced.pop(address, None)
        self._awaited.pop(address, None)
