"""The result of one batch of decisions, as the announcers get it. Pure."""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from cluster.address import Address
from speaker.decide.takeovers import Kept


class Trigger(StrEnum):
    """A change that starts an election, other than a membership event or the end of a wait. Its value is logged."""

    JOINED = "joined"
    MEMBERS_CHANGED = "membersChanged"
    NODE_CHANGED = "nodeChanged"
    NODE_DELETED = "nodeDeleted"
    SERVICE_ADDED = "serviceAdded"
    SERVICE_CHANGED = "serviceChanged"
    SERVICE_DELETED = "serviceDeleted"
    ENDPOINTS_CHANGED = "endpointsChanged"
    ADDRESS_GIVEN = "addressGiven"
    CONFIG_CHANGED = "configChanged"
    ORDER_CHANGED = "orderChanged"
    NEXT_HOPS_CHANGED = "nextHopsChanged"


class ServiceAddress(NamedTuple):
    """One address of one Service. `service` is the key, as in `default/web`."""

    service: str
    ip: Address


@dataclass(frozen=True, slots=True)
class Offer:
    """One Service's address that this node must announce with one protocol.

    `priority` orders addresses that are due to be announced together: 1 goes before 2, and the default 0 goes last.
    """

    service: str
    ip: Address
    pool: str
    protocol: str
    priority: int = 0


@dataclass(frozen=True, slots=True)
class OwnerChange:
    """The election has moved the address `ip` from the node `previous` to `owner`. None means no node.

    `reason` names the change that triggered the election. `owned_before` distinguishes a takeover from a newly
    assigned address. It is true if another node was elected for the address earlier, or this node has announced it.
    """

    ip: Address
    services: tuple[str, ...]
    owner: str | None
    previous: str | None
    reason: str
    owned_before: bool
    waited: bool = False
    """Whether the move has waited for `previous`, because no relay keeps the connections."""
    after_restart_wait: bool = False
    """Whether the address had stayed with `previous` while its speaker was restarting."""


@dataclass(frozen=True, slots=True)
class Decisions:
    """The changes that result from one batch of decisions, for the announcers to carry out.

    `table` has all addresses that this node must announce, or None if they are unchanged. `tables` has them for each
    protocol whose addresses have changed. `withdrawn` has MetalLB's reason code for each Service address to withdraw.
    `touched` has every address that was evaluated.
    """

    owner_changes: tuple[OwnerChange, ...]
    table: frozenset[Address] | None
    offered: tuple[Offer, ...]
    withdrawn: Mapping[Offer, str]
    tables: Mapping[str, frozenset[Address]] = field(default_factory=dict)
    touched: tuple[Address, ...] = ()
    peers_changed: bool = False
    """Whether this node's BGP peers or next hops may have changed."""
    services: tuple[str, ...] = ()
    """The keys of the Services that were evaluated, including deleted ones and those that nothing advertises."""
    kept: tuple[Kept, ...] = ()
    """The addresses whose move has begun to wait."""

    def by(self, protocol: str) -> Decisions:
        """Return a copy in which `table`, `offered` and `withdrawn` are limited to one protocol."""
        return dataclasses.replace(
            self,
            table=self.tables.get(protocol),
            offered=tuple(offer for offer in self.offered if offer.protocol == protocol),
            withdrawn={offer: why for offer, why in self.withdrawn.items() if offer.protocol == protocol},
        )

    def of(self, version: int) -> Decisions:
        """Return a copy of the decisions for the addresses of one IP version."""
        return dataclasses.replace(
            self,
            owner_changes=tuple(change for change in self.owner_changes if change.ip.version == version),
            table=frozenset(ip for ip in self.table if ip.version == version)
            if self.table is not None
            else None,
            offered=tuple(offer for offer in self.offered if offer.ip.version == version),
            withdrawn={offer: why for offer, why in self.withdrawn.items() if offer.ip.version == version},
            touched=tuple(ip for ip in self.touched if ip.version == version),
        )
