"""Which addresses a Service has, although its status may be outdated or overwritten. Pure."""

from __future__ import annotations

from cluster.address import Address
from cluster.annotations import reserved_addresses
from cluster.objects import Service
from controller.allocator import Allocator
from controller.service import (
    current_addresses,
    reassert,
    status_addresses,
    terms_of,
)
from controller.write import Writes


class Statuses:
    """Reads each status together with the open writes, and keeps the allocator informed."""

    def __init__(self, allocator: Allocator, writes: Writes, lb_class: str) -> None:
        self.recalled: dict[str, tuple[Address, ...]] = {}
        """The addresses that another controller overwrote before this one started, by uid."""
        self._allocator = allocator
        self._writes = writes
        self._lb_class = lb_class

    def current(self, service: Service) -> tuple[Address, ...]:
        """A Service's addresses: those of a write that the watch has not shown yet, or else those in its status.

        If another controller has overwritten the status, they are the addresses that the Service holds.
        """
        key = service.metadata.key
        write = self._writes.open.get(key)
        if write is not None:
            return write.outcome.addresses
        held = self._allocator.addresses_of(key) or self._reserved(service)
        return held if held and self._overwritten(service) else current_addresses(service)

    def reassert(self, service: Service, addresses: tuple[Address, ...]) -> None:
        """Let a Service hold its `current` addresses, before any new address is assigned."""
        if addresses and service.is_of_class(self._lb_class):
            reassert(service, addresses, self._allocator)
            if self._reserved(service) == addresses:
                self._writes.stood[service.metadata.key] = addresses
            self.recalled.pop(service.metadata.uid, None)

    def note(self, service: Service) -> None:
        """Tell the allocator which addresses a Service's status may show, according to the watch and to open writes."""
        key = service.metadata.key
        write = self._writes.open.get(key)
        addresses = write.sent if write is not None else frozenset()
        if service.is_of_class(self._lb_class) and (write is None or write.written_for is not service):
            addresses |= {address for address in status_addresses(service) if address is not None}
        self._allocator.show(key, addresses, terms_of(service))

    def _reserved(self, service: Service) -> tuple[Address, ...]:
        """A Service's addresses before another controller overwrote its status. Earlier releases stored them only in an Event."""
        return reserved_addresses(service) or self.recalled.get(service.metadata.uid, ())

    def _overwritten(self, service: Service) -> bool:
        """Whether the status shows something, but nothing from any pool."""
        shown = status_addresses(service)
        return bool(shown) and not any(each is not None and self._allocator.covers(each) for each in shown)
