"""Reads from the speakers' Events which addresses they have announced, and which they wait for. Pure."""

import re
from collections.abc import Iterable
from typing import Final

from cluster.address import Address, parsed
from cluster.objects import Identity, Object, ObjectMeta

_CONFLICT: Final = re.compile(
    r"(?:no speaker's MAC|a speaker with another ring secret), says by (?:ARP|NDP) that it has "
    r"(?P<address>[0-9a-f:.]*[0-9a-f:])(?P<owned>; this node, which owns it)?"
)
"""The message of the Event `foreignAnswer` as 0.10.0 has stored it. That release leaves no other trace of a wait."""


class SpeakerEvent(Object, frozen=True):
    """The fields of a speaker's Event about a Service that are needed here."""

    metadata: ObjectMeta = ObjectMeta()
    involved_object: Identity = Identity()
    message: str = ""
    last_timestamp: str | None = None


def old_waits(
    conflicts: Iterable[SpeakerEvent], announcements: Iterable[SpeakerEvent]
) -> set[tuple[str, Address]]:
    """Return the Service's UID and the address for each wait that 0.10.0 has not recorded on the Service.

    `conflicts` are the Events `foreignAnswer`, and `announcements` the Events `nodeAssigned`. A wait counts only if no
    owner has reported the same conflict, and no announcement has followed it.
    """
    announced_at: dict[str, str] = {}
    for event in announcements:
        uid = event.involved_object.uid
        announced_at[uid] = max(announced_at.get(uid, ""), event.last_timestamp or "")
    waits = set()
    owned = set()
    for event in conflicts:
        match = _CONFLICT.search(event.message)
        address = parsed(match["address"]) if match else None
        if match is None or address is None:
            continue
        uid = event.involved_object.uid
        if match["owned"]:
            owned.add((uid, address))
        elif announced_at.get(uid, "") < (event.last_timestamp or ""):
            waits.add((uid, address))
    return waits - owned
