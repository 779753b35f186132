"""The kinds of address conflict, and the responses to them, as events name them."""

from enum import IntEnum


class Who(IntEnum):
    """The kind of host that uses one of this node's addresses. The values are part of the encoding of events."""

    HOST = 0
    """A foreign host, which is not a member of the ring."""
    MEMBER = 1
    """The conflicting reply has a ring member's MAC, but does not come from that member's responder.
    The sender may be a kernel that has the address, an ARP proxy, or a switch's ARP cache.
    """
    OTHER_RING = 2
    """A vipring speaker with another ring secret."""
    EVERYTHING = 3
    """A host that answers even for unused addresses (proxy ARP)."""
    PLAIN = 4
    """A ring member that does not sign its frames, such as a MetalLB speaker.
    While the MAC of such a member is unknown, an unidentified host is assumed to be that member.
    """


class ConflictResponse(IntEnum):
    """The owner's response to an address conflict. The values are part of the encoding of events."""

    NONE = 0
    """The address is not defended."""
    DEFENDED = 1
    """The address is defended by another announcement (RFC 5227, section 2.4)."""
    GIVEN_UP = 2
    """Repeated announcements did not end the conflict. The owner stops defending, but still answers requests."""
    OVER = 3
    """The conflict has ended: the foreign host no longer answers for the address."""
