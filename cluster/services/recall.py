"""Recovers from Events the addresses that a Service had before another controller overwrote its status.

vipring's controller needs them after a restart. It also stores them in an annotation (`cluster.annotations.RESERVED`),
but earlier versions recorded them only in the Event's message.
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
"""The `reason` of the Event that controller/conflicts.py creates when another controller overwrites a status."""
_IN_PLACE_OF: Final = re.compile(
    r' in place of "([0-9a-f.:]{1,45})"(?: and "([0-9a-f.:]{1,45})")?, which stays? reserved'
)


class _About(Object, frozen=True):
    uid: str = ""


class PastEvent(Object, frozen=True):
    """The fields of a Kubernetes Event that are needed to recover a Service's overwritten addresses."""

    metadata: ObjectMeta = ObjectMeta()
    involved_object: _About = _About()
    message: str = ""
    last_timestamp: str | None = None


def addresses_in(events: list[PastEvent]) -> dict[str, tuple[Address, ...]]:
    """Return, by Service UID, the addresses that another controller overwrote, according to the latest Event."""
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
    """List the Events about overwritten statuses, and return the original addresses by Service UID.

    This takes one request if there are few such Events. With `services`, an Event counts only if it is in its
    Service's namespace, because tenants can write Events about any UID. Raises ClusterError.
    """
    homes = None if services is None else {each.metadata.uid: each.metadata.namespace for each in services}
    read = partial(_read, homes)
    events, _ = await client.list("/api/v1/events", PastEvent, field_selector=f"reason={REASON}", read=read)
    return addresses_in(events)


def _read(homes: Mapping[str, str] | None, raw: msgspec.Raw) -> PastEvent | None:
    """Decode an Event, and cut its message down to the phrase that names a Service's overwritten addresses.

    Returns None if there is no such phrase. `homes`, if given, maps Service UIDs to namespaces. An Event outside its
    Service's namespace then also gives None, because another tenant may have forged it.
    """
    event = msgspec.json.decode(raw, type=PastEvent)
    if homes is not None and homes.get(event.involved_object.uid) != event.metadata.namespace:
        return None
    words = [each[0] for each in _IN_PLACE_OF.finditer(event.message)]
    return replace(event, metadata=ObjectMeta(), message=words[-1]) if words else None
