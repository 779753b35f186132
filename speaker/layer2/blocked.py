"""Tracks the elected addresses whose clients this node's interfaces cut off, whoever owns them. Pure."""

from __future__ import annotations

from collections.abc import Container, Iterable

from announcer.layer2.segment.carriers import Carriers, Port, PortState, carriers
from cluster.address import Address
from speaker.decide.protocols import LAYER2
from speaker.decide.readonly import DecisionView
from speaker.status import BlockedStatus


class BlockedAddresses:
    """For one IP version. It costs nothing while all interfaces are up."""

    def __init__(self, decider: DecisionView, version: int) -> None:
        self._decider = decider
        self._version = version
        self._ports: tuple[Port, ...] = ()
        self._found: dict[Address, Carriers] = {}
        self.to_move: set[Address] = set()
        """Those that another node should announce."""
        self.revision = 0
        """It grows with every decision, from the first address in `to_move` on."""

    def set_ports(self, ports: tuple[Port, ...]) -> None:
        """Take the responder's report."""
        self._ports = ports
        self.touch([each for each in self._decider.in_use() if each.version == self._version])

    def touch(self, addresses: Iterable[Address]) -> None:
        """These addresses were decided again."""
        decider = self._decider
        self.revision += bool(self.revision)
        for address in addresses if self._ports or self._found else ():
            self._found.pop(address, None)
            self.to_move.discard(address)
            if not decider.is_elected(address) or address not in decider.in_use():
                continue
            found = carriers(address, self._ports, decider.interfaces(address))
            if found.blocked_by and self._is_selected(address):
                self._found[address] = found
                if found.should_move:
                    self.to_move.add(address)
                    self.revision += 1

    def status(self, lost_links: Container[str]) -> tuple[BlockedStatus, ...]:
        """For /status. The readiness check reports the `lost_links` already."""
        alike: dict[tuple[str, str, bool], list[str]] = {}
        for address, found in self._found.items():
            for port in found.blocked_by:
                if port.state is not PortState.LOST or port.name not in lost_links:
                    alike.setdefault((port.name, port.state.value, not found.home), []).append(str(address))
        return tuple(BlockedStatus(*key, tuple(sorted(each))) for key, each in sorted(alike.items()))

    def _is_selected(self, address: Address) -> bool:
        pool = self._decider.advertised(address, self._decider.node)
        return pool is not None and LAYER2 in pool.protocols
