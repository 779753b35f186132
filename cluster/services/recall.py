"""Which addresses a service had before another controller wrote its status, as Events of vipring's controller tell after a restart.

Controllers store them in an annotation (`cluster.annotations.RESERVED`). Earlier versions wrote and read the Event's sentence alone.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import partial
from ipaddress import ip_address
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.address import Address
from cluster.api.client import ApiClient
from cluster.objects import Object, ObjectMeta, Service

REASON: Final = "foreignStatus"
"""Of the Event that says so (controller/conflicts.py), and whose words are read here."""
_IN_PLACE_OF: Final = re.compile(
    r' in place of "([0-9a-f.:]{1,45})"(?: and "([0-9a-f.:]{1,45})")?, which stays? reserved'
)


class _About(Object, frozen=True):
    uid: str = ""


class PastEvent(Object, frozen=True):
    """What is read of an Event."""

    metadata: ObjectMeta = ObjectMeta()
    involved_object: _About = _About()
    message: str = ""
    last_timestamp: str | None = None


def addresses_in(events: list[PastEvent]) -> dict[str, tuple[Address, ...]]:
    """The addresses that the last of these Events names, by the uid of its service."""
    found: dict[str, tuple[Address, ...]] = {}
    for event in sorted(events, key=lambda each: each.last_timestamp or ""):
        texts = _IN_PLACE_OF.findall(event.message)
        with suppress(ValueError):
            if texts:
                found[event.involved_object.uid] = tuple(ip_address(text) for text in texts[-1] if text)
    return found


async def contested_addresses(
    client: ApiClient, services: Iterable[Service] | None = None
) -> dict[str, tuple[Address, ...]]:
    """Ask the API server; one request where there are few such Events. Raises ClusterError.

    With `services`, only the Events in a Service's own namespace count for it: tenants may write Events about any uid.
    """
    homes = None if services is None else {each.metadata.uid: each.metadata.namespace for each in services}
    read = partial(_read, homes)
    events, _ = await client.list("/api/v1/events", PastEvent, field_selector=f"reason={REASON}", read=read)
    return addresses_in(events)


def _read(homes: Mapping[str, str] | None, raw: msgspec.Raw) -> PastEvent | None:
    """Only the words with the addresses, of an Event that counts."""
    event = msgspec.json.decode(raw, type=PastEvent)
    if homes is not None and homes.get(event.involved_object.uid) != event.metadata.namespace:
        return None
    words = [each[0] for each in _IN_PLACE_OF.finditer(event.message)]
    return replace(event, metadata=ObjectMeta(), message=words[-1]) if words else None
