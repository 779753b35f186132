"""Tracks the ports of each spread address, so that the rules can tell spread, unspread and closed ports apart. Pure."""

from typing import Final

from announcer.relay.messages import OtherPort, PortsListed, ServicePort
from cluster.address import Address
from cluster.limits import MAX_PORTS
from election.spread import Spread
from speaker.decide.readonly import DecisionView

_PROTOCOLS: Final = {"TCP": 6, "UDP": 17}
"""The protocols whose connections can be spread, with their IP protocol numbers."""


class SpreadPorts:
    """Tracks the Service ports that the nftables rules list for each address that is spread over several nodes."""

    def __init__(self, view: DecisionView) -> None:
        self._view = view
        self._written: dict[Address, set[ServicePort | PortsListed]] = {}

    def set_address(
        self, address: Address, spread: Spread | None
    ) -> tuple[frozenset[OtherPort], list[ServicePort | PortsListed]]:
        """Update an address's port entries.

        Returns the ports of its Services that are not spread, and the rule changes.
        """
        others: set[OtherPort] = set()
        wanted: set[ServicePort | PortsListed] = set()
        before: set[ServicePort | PortsListed] = set()
        if self._written:
            before = self._written.pop(address, before)
        if spread is not None:
            wanted = {PortsListed(address.packed)}
            self._written[address] = wanted
            for key in self._view.users(address):
                service = self._view.services.get(key)
                ports = service.spec.ports if service is not None else []
                if len(ports) > MAX_PORTS:
                    # The speaker truncates port lists above MAX_PORTS, so remove the entry that marks the list as
                    # complete. The rules then assume that any port may be open.
                    wanted.discard(PortsListed(address.packed))
                for declared in ports:
                    if declared.protocol in _PROTOCOLS and 0 < declared.port <= 0xFFFF:
                        port = ServicePort(address.packed, _PROTOCOLS[declared.protocol], declared.port)
                        wanted.add(port)
                        if key not in spread.services:
                            others.add(OtherPort(*port))
        return frozenset(others), [
            *(entry._replace(present=False) for entry in before - wanted),
            *wanted - before,
        ]
