"""Tracks which Service addresses this node actually announces, as opposed to those that it should. Pure.

It compares what an announcer reports as sent with what the speaker decided to announce (`Offer`). Logs, Events,
metrics and status all use the result. A layer 2 address is shown as announced from its first gratuitous ARP or
unsolicited neighbour advertisement until its withdrawal, but not while this node is barred from answering ARP or NDP
for it.
"""

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from enum import StrEnum

from cluster.address import Address
from speaker.decide.changes import Decisions, Offer, ServiceAddress


class Interruption(StrEnum):
    """Why this node stops announcing an address that it still should announce. Its value is logged."""

    INTERFACE_DOWN = "interfaceDown"
    LEASE_EXPIRED = "leaseExpired"
    RESPONDER_SILENT = "responderSilent"
    SESSION_DOWN = "sessionDown"
    PEER_REMOVED = "peerRemoved"


@dataclass(frozen=True, slots=True)
class ServiceAnnounced:
    """This node has started to announce a Service's address.

    `resumed` is true if the announcement merely continues after a pause that was not logged as a withdrawal. The
    ARP/NDP responder pauses when the speaker fails to reset its watchdog timer.
    """

    offer: Offer
    resumed: bool = False


@dataclass(frozen=True, slots=True)
class ServiceWithdrawn:
    """This node has stopped announcing a Service's address. `reason` names the cause as MetalLB's logs do."""

    offer: Offer
    reason: str


Notice = ServiceAnnounced | ServiceWithdrawn


class Announcements:
    """Tracks the addresses that one announcer currently announces, and on which interfaces (for BGP: peers).

    Each mutating method returns the resulting `ServiceAnnounced` and `ServiceWithdrawn` notices. `silent(address)`
    returns whether this node is currently barred from answering ARP or NDP for the address. Call `withdraw_if_silent`
    whenever the result of `silent` may have changed.
    """

    def __init__(self, silent: Callable[[Address], bool]) -> None:
        self.on_change: Callable[[], None] = lambda: None
        """Called whenever the announcements or their interfaces may have changed."""
        self._silent = silent
        self._offers: dict[Address, dict[str, Offer]] = {}
        self._why: dict[ServiceAddress, str] = {}
        self._interfaces: dict[Address, set[str]] = {}
        self._shown: dict[Address, dict[str, Offer]] = {}

    def apply_decisions(self, decisions: Decisions) -> list[Notice]:
        """Record which Service addresses a batch of decisions adds or withdraws, and return the resulting notices."""
        notices: list[Notice] = []
        for offer, reason in decisions.withdrawn.items():
            sharing = self._offers.get(offer.ip, {})
            sharing.pop(offer.service, None)
            if not sharing:
                self._offers.pop(offer.ip, None)
            self._why[ServiceAddress(offer.service, offer.ip)] = reason
        for offer in decisions.offered:
            self._offers.setdefault(offer.ip, {})[offer.service] = offer
            self._why.pop(ServiceAddress(offer.service, offer.ip), None)
        for offer in decisions.withdrawn:
            # A Service normally counts as withdrawn when the announcer reports that it has released the address. No
            # such report will come if the address is still needed here, or is not announced, so do not wait for one.
            if offer.ip in self._offers or offer.ip not in self._interfaces:
                notices += self._withdraw([ServiceAddress(offer.service, offer.ip)])
        for offer in decisions.offered:
            if offer.ip in self._interfaces:
                notices += self._announce(offer)
        for address in dict.fromkeys(offer.ip for offer in decisions.offered if offer.ip in self._shown):
            # Several Services can share this address. Mark those that no longer use it here as withdrawn now: the
            # others keep the address on this node, so the announcer will not report it as released.
            stale = self._shown[address].keys() - self._offers[address].keys()
            notices += self._withdraw(ServiceAddress(service, address) for service in sorted(stale))
        return notices

    def add_interface(self, address: Address, interface: str) -> list[Notice]:
        """Record that the address was announced on an interface, and return the resulting notices."""
        if self._silent(address):
            return []
        self._interfaces.setdefault(address, set()).add(interface)
        notices: list[Notice] = []
        for offer in self._offers.get(address, {}).values():
            notices += self._announce(offer)
        return notices

    def remove_interface(self, address: Address, interface: str) -> list[Notice]:
        """Record that the address is no longer announced on one interface, and return the resulting notices."""
        interfaces = self._interfaces.get(address, set())
        self.on_change()
        interfaces.discard(interface)
        if interfaces:
            return []
        return self.remove_address(address)

    def remove_address(self, address: Address) -> list[Notice]:
        """Record that the address is no longer announced on any interface, and return the resulting notices."""
        self._interfaces.pop(address, None)
        return self._withdraw([ServiceAddress(service, address) for service in self._shown.get(address, ())])

    def withdraw_if_silent(self, address: Address) -> list[Notice]:
        """Mark the address as withdrawn if this node must no longer answer ARP or NDP for it. Return the notices."""
        if not self._silent(address):
            return []
        return self.remove_address(address)

    def set_interfaces(
        self, names: Collection[str], reason: Interruption = Interruption.INTERFACE_DOWN
    ) -> list[Notice]:
        """Set the interfaces in use, and mark the addresses that are announced on none of them as withdrawn."""
        notices: list[Notice] = []
        self.on_change()
        for address, before in list(self._interfaces.items()):
            before.intersection_update(names)
            if not before:
                shown = [ServiceAddress(service, address) for service in self._shown.get(address, ())]
                self._why.update(dict.fromkeys(shown, reason))
                notices += self.remove_address(address)
        return notices

    def withdraw_after_expiry(self) -> list[Notice]:
        """Mark all addresses as withdrawn, because the responder's watchdog timer expired and it stopped answering."""
        self._interfaces.clear()
        shown = [
            ServiceAddress(service, address)
            for address, services in self._shown.items()
            for service in services
        ]
        self._why.update(dict.fromkeys(shown, Interruption.LEASE_EXPIRED))
        return self._withdraw(shown)

    def is_announcing(self, address: Address) -> bool:
        """Whether this node currently announces the address."""
        return address in self._interfaces

    def interfaces(self, address: Address) -> Iterable[str]:
        """The interfaces the address was announced on, sorted."""
        return sorted(self._interfaces.get(address, ()))

    def addresses(self) -> Collection[Address]:
        """Return the addresses that this node currently announces."""
        return tuple(self._interfaces)

    def shown(self) -> list[Offer]:
        """Return an `Offer` for each Service address that is currently reported as announced."""
        return [offer for services in self._shown.values() for offer in services.values()]

    def offered(self) -> list[Offer]:
        """Return an `Offer` for each Service address that this node should announce, whether or not it does."""
        return [offer for services in self._offers.values() for offer in services.values()]

    def _announce(self, offer: Offer) -> list[Notice]:
        services = self._shown.setdefault(offer.ip, {})
        self.on_change()
        fresh = offer.service not in services
        services[offer.service] = offer
        return [ServiceAnnounced(offer)] if fresh else []

    def _withdraw(self, keys: Iterable[ServiceAddress]) -> list[Notice]:
        notices: list[Notice] = []
        for key in keys:
            service, address = key
            self.on_change()
            reason = self._why.pop(key, Interruption.RESPONDER_SILENT)
            services = self._shown.get(address, {})
            offer = services.pop(service, None)
            if not services:
                self._shown.pop(address, None)
            if offer is not None:
                notices.append(ServiceWithdrawn(offer, reason))
        return notices
