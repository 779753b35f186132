"""What a responder process has reported, and which prefixes its lost links affect. Pure."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_network
from typing import Final

from announcer.layer2.messages import AddressCounters
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.wire.frame import DropReason
from cluster.address import Address, Network
from speaker.status import SegmentStatus

ALL: Final = {4: ip_network("0.0.0.0/0"), 6: ip_network("::/0")}
"""The prefix that covers all addresses, by IP version. A node reports it as lost if its links can serve none."""


@dataclass(slots=True)
class ResponderFacts:
    """The latest state that one ARP or NDP responder process has reported.

    `interfaces_known` is true once the process has reported its interfaces. `exited` describes how it ended.

    `lost_links` maps each failed or vanished interface to the subnets that this node reached only through it. An empty
    tuple means that the failure affects all addresses. An interface is omitted if others cover all its subnets.
    """

    pid: int
    version: int = 4
    interfaces: tuple[str, ...] = ()
    interfaces_known: bool = False
    lost_links: dict[str, tuple[Network, ...]] = field(default_factory=dict)
    lease: str = "none"
    exited: str | None = None
    counters: dict[Address, AddressCounters] = field(default_factory=dict)
    drops: dict[DropReason, int] = field(default_factory=dict)
    leases_expired: int = 0
    stalls: int = 0
    networks: tuple[str, ...] = ()
    views: tuple[InterfaceView, ...] = ()
    heard: Mapping[str, tuple[Address, ...]] = field(default_factory=dict)

    @property
    def subnets(self) -> list[Network]:
        """The subnets of the responder's interfaces."""
        return [
            address.network
            for view in self.views
            for address in view.addresses
            if address.version == self.version
        ]

    def segments(self) -> tuple[SegmentStatus, ...]:
        """Return each interface's status, with this node's addresses and those of the members seen on it."""
        return tuple(
            SegmentStatus(
                view.name,
                tuple(str(each) for each in view.addresses if each.version == self.version),
                tuple(map(str, self.heard.get(view.name, ()))),
            )
            for view in self.views
        )

    def missed(self, has_address_in: Callable[[Collection[Network]], bool]) -> list[str]:
        """Return the sorted names of the failed or vanished interfaces whose loss affects addresses in use.

        `has_address_in` tests whether any of the given subnets contains such an address.
        """
        lost = self.lost_links.items()
        return sorted(name for name, only in lost if not only or has_address_in(only))

    def lost(self, has_address_in: Callable[[Collection[Network]], bool]) -> frozenset[Network]:
        """Return the prefixes that this node cannot serve because of failed interfaces.

        A failure is ignored if it affects no address in use, which `has_address_in` tests. If some failure matters and
        no interface works, the result includes the /0 prefix.
        """
        missed = self.missed(has_address_in)
        lost = {prefix for name in missed for prefix in self.lost_links[name] or (ALL[self.version],)}
        if missed and self.lost_links.keys() >= set(self.interfaces):
            lost.add(ALL[self.version])
        return frozenset(lost)
