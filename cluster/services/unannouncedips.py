"""The record of addresses that no speaker has announced yet, and the Event label that ends it. Pure.

docs/internals/layer2.md#the-record-on-the-service gives the reasons.
"""

from collections.abc import Iterable
from typing import Final

from cluster.address import Address
from cluster.annotations import UNANNOUNCED, listed_addresses
from cluster.objects import Service

ANNOUNCED_LABEL: Final = "vipring.io/announced-ip"
"""The label of an Event `nodeAssigned` that names the address which a speaker has announced on layer 2."""


def label_value(address: Address) -> str:
    """Return the address as a value of ANNOUNCED_LABEL. It is hexadecimal, because a label cannot hold a colon."""
    return address.packed.hex()


def record_text(service: Service, addresses: Iterable[Address]) -> str:
    """Return the value of the annotation UNANNOUNCED that lists these addresses of the Service."""
    return f"{service.metadata.uid}/{','.join(map(str, addresses))}"


def unannounced_addresses(service: Service) -> tuple[Address, ...]:
    """Return the addresses in the Service's annotation UNANNOUNCED, unless that was copied from another Service."""
    uid, _, addresses = service.metadata.annotations.get(UNANNOUNCED, "").rpartition("/")
    return listed_addresses(addresses) if uid == service.metadata.uid else ()


def has_copied_record(service: Service) -> bool:
    """Whether the Service has the annotation UNANNOUNCED with a value that no controller wrote for this Service."""
    text = service.metadata.annotations.get(UNANNOUNCED)
    return text is not None and not text.startswith(f"{service.metadata.uid}/")
