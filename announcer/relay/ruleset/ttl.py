"""The TTL ranges that limit how often a packet is relayed from node to node. Each kind of relaying has its own.

Each hop lowers the TTL by one. No rule raises it, or relays below the bottom of its range. So no packet loops for
ever, even if the nodes' states disagree.

A packet of an unknown connection visits the nodes of a relay group, to find the one that has the connection. At the
bottom of its range it gets one more hop, back to its first node. If it returns there earlier, it skips the rest of the
range.

Limits:

* While nodes disagree about a relay group, a SYN can reach a fifth node. A connection accepted there is reset.
* While only some nodes spread an address with a large group, a packet can return to its first node too early.
* A packet that arrives with a TTL below 24 might not reach every node of a large group.
"""

from typing import Final, NamedTuple

SMALL_GROUP: Final = 4
LARGE_GROUP: Final = 16
"""The most nodes in the relay group of a BGP address. SMALL_GROUP is the limit for a layer 2 address."""


class Band(NamedTuple):
    """The range of TTL values that one kind of relaying uses, which limits its number of hops.

    A packet is relayed while its TTL is above `floor`. A TTL above `top` is first lowered to `top`.
    """

    top: int
    floor: int


SPREADING: Final = Band(37, 36)
"""The TTL range for the single hop to the target node of a packet's hash bucket."""
BUCKET_SEARCH: Final = Band(36, 36 - LARGE_GROUP)
"""The TTL range for relaying a packet among the nodes of its hash bucket, to find the one with its connection.

The overlap with `POD_AVOIDANCE` is harmless: that range is for a connection's first packet, and this one for later
packets.
"""
POD_AVOIDANCE: Final = Band(36, 24)
CONNECTION_RELAYING_LARGE: Final = Band(8 + LARGE_GROUP, 8)
CONNECTION_RELAYING_SMALL: Final = Band(8 + SMALL_GROUP, 8)
ENDED: Final = CONNECTION_RELAYING_SMALL.floor - 1
"""A TTL below all relaying ranges. A packet with it is not relayed any further."""
