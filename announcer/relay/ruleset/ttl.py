"""The TTL plan. Each relay hop lowers a packet's TTL by one, and each kind of relaying has a band of its own.

No rule raises a TTL, and none relays below its floor. So no packet is relayed without end, whatever the nodes believe.
Only a search has a hop at the floor: the one back to where it began. A search that gets there earlier skips the rest of its band.

Limits:

* While nodes disagree about a group, a SYN can pass more than four of them. If a fifth accepts it, the
  connection is reset.
* While only some nodes spread an address with a large group, a search can return to its first node too early.
* A packet that arrives with a TTL below 24 may not reach every node of a large group.
"""

from typing import Final, NamedTuple

SMALL_GROUP: Final = 4
LARGE_GROUP: Final = 16
"""The most nodes in the relay group of a BGP address. SMALL_GROUP is the limit for a layer 2 address."""


class Band(NamedTuple):
    """A packet is relayed while its TTL is above `floor`. A TTL above `top` is first lowered to `top`."""

    top: int
    floor: int


SPREADING: Final = Band(37, 36)
"""The TTL range for the single hop to the target node of a packet's hash bucket."""
BUCKET_SEARCH: Final = Band(36, 36 - LARGE_GROUP)
"""The TTL range for relaying a packet through its hash bucket's relay group, to find its connection.

It applies to packets without SYN, so it may overlap with `POD_AVOIDANCE`, the range for Pod avoidance.
"""
POD_AVOIDANCE: Final = Band(36, 24)
CONNECTION_RELAYING_LARGE: Final = Band(8 + LARGE_GROUP, 8)
CONNECTION_RELAYING_SMALL: Final = Band(8 + SMALL_GROUP, 8)
ENDED: Final = CONNECTION_RELAYING_SMALL.floor - 1
"""A TTL below all relaying ranges. A packet with it is not relayed any further."""
