"""Decides when the counters and caches of an address that nothing uses any more are deleted. Sans-IO."""

from collections import OrderedDict
from collections.abc import Iterable
from typing import Final

from cluster.address import Address
from speaker.decide.readonly import DecisionView

UNUSED_S: Final = 600.0
"""How long the ARP or NDP counters of an unused address are kept, in case the address is used again.

It is twice Prometheus's look-back of 5 minutes, so the old series has ended before a new one starts from zero.
"""
MAX_UNUSED: Final = 16_384
"""The most unused addresses that are kept. Beyond that, the oldest are deleted early."""


class UnusedAddresses:
    """Tracks the addresses that no Service or BGP next hop uses any more, so that their metrics can be deleted.

    An address that has merely moved to another node is still in use, so its counters are not reset. Times are
    monotonic seconds.
    """

    def __init__(self, decider: DecisionView) -> None:
        self._decider = decider
        self._since: OrderedDict[Address, float] = OrderedDict()

    def update(self, addresses: Iterable[Address], now: float) -> list[Address]:
        """Check whether these addresses are in use. Return all addresses that are to be deleted now."""
        for address in addresses:
            if self.is_used(address):
                self._since.pop(address, None)
            else:
                self._since.setdefault(address, now)
        if not self._since:
            return []
        expired = []
        while self._since and (
            len(self._since) > MAX_UNUSED or now - next(iter(self._since.values())) >= UNUSED_S
        ):
            expired.append(self._since.popitem(last=False)[0])
        return [address for address in expired if not self.is_used(address)]

    def is_used(self, address: Address) -> bool:
        """Whether a Service or a BGP next hop has the address."""
        return address in self._decider.in_use() or self._decider.is_elected(address)
