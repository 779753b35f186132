"""Tracks the addresses that an L2Advertisement restricts to certain interfaces. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from cluster.address import Address
from speaker.decide.readonly import DecisionView


class InterfaceRestrictions:
    """Mirrors the per-address interface restrictions that were sent to the responder.

    A restriction outlasts a change of owner, because this node keeps answering until the handover.
    """

    def __init__(self, decider: DecisionView) -> None:
        self._decider = decider
        self._restricted: dict[Address, frozenset[str]] = {}
        self._stranded: set[Address] = set()

    def changed(self, touched: Iterable[Address]) -> Mapping[frozenset[str], list[Address]]:
        """This node's addresses among `touched` whose interfaces have changed, grouped by interfaces. An empty set means all."""
        decider = self._decider
        found: dict[frozenset[str], list[Address]] = {}
        for address in touched:
            if decider.owner(address) != decider.node:
                continue
            names = decider.interfaces(address)
            if names != self._restricted.pop(address, frozenset()):
                found.setdefault(names, []).append(address)
            if names:
                self._restricted[address] = names
        return found

    def ended(self, touched: Iterable[Address]) -> list[Address]:
        """Forget and return the restricted addresses among `touched` that are no longer elected."""
        gone = [each for each in touched if each in self._restricted and not self._decider.is_elected(each)]
        for address in gone:
            del self._restricted[address]
        return gone

    def missing(self) -> dict[str, tuple[str, ...]]:
        """Map each owned address that had no usable interface at the last check to the interfaces it is restricted to."""
        found = (each for each in self._stranded if each in self._restricted)
        return {str(each): tuple(sorted(self._restricted[each])) for each in found}

    def stranded(self, interfaces: Collection[str]) -> set[Address]:
        """Find this node's addresses that may be announced on none of `interfaces`, and return the newly affected ones."""
        decider, before = self._decider, self._stranded
        self._stranded = {
            address
            for address, names in self._restricted.items()
            if names.isdisjoint(interfaces) and decider.owner(address) == decider.node
        }
        return self._stranded - before
