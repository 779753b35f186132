"""Which Services use which pool addresses without holding them (`cluster.uses`), by address and by Service."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Final

from cluster.address import Address
from cluster.uses import UsedAddress, Via
from controller.pools import Terms

EXAMINED: Final = 16
"""Users of one address that are compared with its holders. Any number of Services may list an address."""


class ExternalUses:
    """The addresses that automatic allocation skips for other Services. A change costs as much as the Service has addresses."""

    def __init__(self) -> None:
        self.by_address: dict[Address, dict[str, Via]] = {}
        self.terms: dict[str, Terms] = {}
        """Of each Service that uses an address."""
        self._of: dict[str, tuple[UsedAddress, ...]] = {}
        self._of_other_class: dict[Address, int] = {}
        """How many statuses of another class show an address."""

    def has(self, service: str, used: Sequence[UsedAddress], terms: Terms) -> bool:
        """Whether `set` would change nothing."""
        return self.of(service) == tuple(used) and (not used or self.terms[service] == terms)

    def set(self, service: str, used: Sequence[UsedAddress], terms: Terms) -> list[Address]:
        """A Service with these terms uses these addresses, and no other. Returns those that it has ceased to use."""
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
        """The Services that use an address, in the order in which they began."""
        return self.by_address.get(address, {})

    def examined(self, address: Address) -> list[str]:
        """The first EXAMINED of `users`."""
        return [*islice(self.users(address), EXAMINED)]

    def of(self, service: str) -> tuple[UsedAddress, ...]:
        """What a Service uses."""
        return self._of.get(service, ())

    def own(self, service: str) -> list[Address]:
        """What a Service has in spec.externalIPs, and no other load balancer has in a status."""
        return [use.address for use in self.of(service) if use.address not in self._of_other_class]
