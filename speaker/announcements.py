"""Tracks what this node really announces, by matching an announcer's reports with the Services' offers. Pure.

Logs, Events, metrics and status take "announced" only from here. In layer 2 an address counts from its first
gratuitous ARP or unsolicited advertisement until its withdrawal. It never counts while its claim forbids answering.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass

from cluster.address import Address
from speaker.decide.changes import Decisions, Offer, ServiceAddress


@dataclass(frozen=True, slots=True)
class ServiceAnnounced:
    """A Service's address is on the wire. `resumed`: an expired lease interrupted that, and no withdrawal was logged."""

    offer: Offer
    resumed: bool = False


@dataclass(frozen=True, slots=True)
class ServiceWithdrawn:
    """This node has withdrawn a Service's address. `reason` is MetalLB's term."""

    offer: Offer
    reason: str


Notice = ServiceAnnounced | ServiceWithdrawn


class Announcements:
    """Every input returns the notices that follow from it. For BGP, an "interface" is a peer.

    `silent` returns whether an address's claim forbids answering. Call `claim_changed` whenever that may have
    changed.
    """

    def __init__(self, silent: Callable[[Address], bool]) -> None:
        self.on_change: Callable[[], None] = lambda: None
        """Called whenever the announcements or their interfaces may have changed."""
        self._silent = silent
        self._offers: dict[Address, dict[str, Offer]] = {}
        self._why: dict[ServiceAddress, str] = {}
        self._interfaces: dict[Address, set[str]] = {}
        self._shown: dict[Address, dict[str, Offer]] = {}

    def decided(self, decisions: Decisions) -> list[Notice]:
        """Apply the new and the withdrawn offers of one batch."""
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
            # An address that others still offer stays on the wire; only this service leaves it.
            if offer.ip in self._offers or offer.ip not in self._interfaces:
                notices += self._withdraw([ServiceAddress(offer.service, offer.ip)])
        for offer in decisions.offered:
            if offer.ip in self._interfaces:
                notices += self._announce(offer)
        for address in dict.fromkeys(offer.ip for offer in decisions.offered if offer.ip in self._shown):
            # These waited for the end of a handover, which is called off now.
            stale = self._shown[address].keys() - self._offers[address].keys()
            notices += self._withdraw(ServiceAddress(service, address) for service in sorted(stale))
        return notices

    def reported(self, address: Address, interface: str) -> list[Notice]:
        """The address was announced on an interface."""
        if self._silent(address):
            return []
        self._interfaces.setdefault(address, set()).add(interface)
        return [
            notice for offer in self._offers.get(address, {}).values() for notice in self._announce(offer)
        ]

    def left(self, address: Address, interface: str) -> list[Notice]:
        """The address is no longer announced on one interface."""
        interfaces = self._interfaces.get(address, set())
        self.on_change()
        interfaces.discard(interface)
        return [] if interfaces else self.silenced(address)

    def silenced(self, address: Address) -> list[Notice]:
        """The address is no longer announced on any interface."""
        self._interfaces.pop(address, None)
        return self._withdraw([ServiceAddress(service, address) for service in self._shown.get(address, ())])

    def claim_changed(self, address: Address) -> list[Notice]:
        """The address's claim has changed its state."""
        return self.silenced(address) if self._silent(address) else []

    def interfaces_changed(self, names: Collection[str], reason: str = "interfaceDown") -> list[Notice]:
        """Only these interfaces are in use. Addresses that were on none of them count as withdrawn."""
        notices: list[Notice] = []
        self.on_change()
        for address, before in list(self._interfaces.items()):
            before.intersection_update(names)
            if not before:
                shown = [ServiceAddress(service, address) for service in self._shown.get(address, ())]
                self._why.update(dict.fromkeys(shown, reason))
                notices += self.silenced(address)
        return notices

    def lease_expired(self) -> list[Notice]:
        """The responder has stopped answering for all addresses."""
        self._interfaces.clear()
        shown = [
            ServiceAddress(service, address)
            for address, services in self._shown.items()
            for service in services
        ]
        self._why.update(dict.fromkeys(shown, "leaseExpired"))
        return self._withdraw(shown)

    def is_announcing(self, address: Address) -> bool:
        """Whether the address is on the wire here."""
        return address in self._interfaces

    def interfaces(self, address: Address) -> Iterable[str]:
        """The interfaces the address was announced on, sorted."""
        return sorted(self._interfaces.get(address, ()))

    def addresses(self) -> Collection[Address]:
        """The addresses on the wire."""
        return tuple(self._interfaces)

    def shown(self) -> list[Offer]:
        """The offers that count as announced."""
        return [offer for services in self._shown.values() for offer in services.values()]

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
            reason = self._why.pop(key, "responderSilent")
            services = self._shown.get(address, {})
            offer = services.pop(service, None)
            if not services:
                self._shown.pop(address, None)
            if offer is not None:
                notices.append(ServiceWithdrawn(offer, reason))
        return notices
