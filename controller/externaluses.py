"""An index of the pool addresses that Services have in spec.externalIPs, or from another load balancer. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Final

from cluster.address import Address
from cluster.services.uses import UsedAddress, Via
from controller.pools import Terms

EXAMINED: Final = 16
"""How many users of one address are checked for a clash with its holders. It bounds the cost of a popular address."""


class ExternalUses:
    """Automatic allocation gives these addresses to no other Service. An update costs one step for each address of the Service."""

    def __init__(self) -> None:
        self.by_address: dict[Address, dict[str, Via]] = {}
        self.terms: dict[str, Terms] = {}
        """The terms of each Service that uses an address."""
        self._of: dict[str, tuple[UsedAddress, ...]] = {}
        self._of_other_class: dict[Address, int] = {}
        """For each address, the number of Services of another class whose status shows it."""

    def has(self, service: str, used: Sequence[UsedAddress], terms: Terms) -> bool:
        """Whether `set` would change nothing."""
        return self.of(service) == tuple(used) and (not used or self.terms[service] == terms)

    def set(self, service: str, used: Sequence[UsedAddress], terms: Terms) -> list[Address]:
        """Replace the addresses that a Service uses. Returns those that it no longer uses."""
        before = self._of.pop(service, ())
        self.terms.pop(service, None)
        if used:
            self._of[service], self.terms[service] = tuple(used), terms
        kept = {use.address for use in used}
        ended = [use.address for use in before if use.address not in kept]
        for address in ended:
            del self.by_address[address][service]
            if not self.by_address[address]:
                del self.by_address[address]
        for use in used:
            self.by_address.setdefault(use.address, {})[service] = use.via
        self._count(before, -1)
        self._count(used, 1)
        return ended

    def _count(self, used: Sequence[UsedAddress], change: int) -> None:
        for address in (use.address for use in used if use.via is Via.OTHER_CLASS):
            if count := self._of_other_class.pop(address, 0) + change:
                self._of_other_class[address] = count

    def users(self, address: Address) -> Mapping[str, Via]:
        """The Services that use an address, the earliest first."""
        return self.by_address.get(address, {})

    def examined(self, address: Address) -> list[str]:
        """The first EXAMINED of `users`."""
        return [*islice(self.users(address), EXAMINED)]

    def of(self, service: str) -> tuple[UsedAddress, ...]:
        """The addresses that a Service uses."""
        return self._of.get(service, ())

    def own(self, service: str) -> list[Address]:
        """The addresses in a Service's spec.externalIPs that no other load balancer has assigned."""
        return [use.address for use in self.of(service) if use.address not in self._of_other_class]
