"""Path attributes of an UPDATE: their numbers and flags (RFC 4271 section 5 and those that came later)."""

from collections.abc import Mapping
from enum import IntEnum
from typing import Final

OPTIONAL: Final = 0x80
TRANSITIVE: Final = 0x40
LONG: Final = 0x10
"""The flag Extended Length: the attribute's length field has two bytes."""


class Attribute(IntEnum):
    """The type codes of BGP path attributes. REACH and UNREACH are MP_REACH_NLRI and MP_UNREACH_NLRI (RFC 4760)."""

    ORIGIN = 1
    AS_PATH = 2
    NEXT_HOP = 3
    MULTI_EXIT_DISC = 4
    LOCAL_PREF = 5
    ATOMIC_AGGREGATE = 6
    AGGREGATOR = 7
    COMMUNITIES = 8
    ORIGINATOR_ID = 9
    CLUSTER_LIST = 10
    REACH = 14
    UNREACH = 15
    EXTENDED_COMMUNITIES = 16
    AS4_PATH = 17
    LARGE_COMMUNITIES = 32


FLAGS: Final[Mapping[int, int]] = {
    Attribute.ORIGIN: TRANSITIVE,
    Attribute.AS_PATH: TRANSITIVE,
    Attribute.NEXT_HOP: TRANSITIVE,
    Attribute.MULTI_EXIT_DISC: OPTIONAL,
    Attribute.LOCAL_PREF: TRANSITIVE,
    Attribute.ATOMIC_AGGREGATE: TRANSITIVE,
    Attribute.AGGREGATOR: OPTIONAL | TRANSITIVE,
    Attribute.COMMUNITIES: OPTIONAL | TRANSITIVE,
    Attribute.ORIGINATOR_ID: OPTIONAL,
    Attribute.CLUSTER_LIST: OPTIONAL,
    Attribute.REACH: OPTIONAL,
    Attribute.UNREACH: OPTIONAL,
    Attribute.EXTENDED_COMMUNITIES: OPTIONAL | TRANSITIVE,
    Attribute.AS4_PATH: OPTIONAL | TRANSITIVE,
    Attribute.LARGE_COMMUNITIES: OPTIONAL | TRANSITIVE,
}
"""The required values of the flags OPTIONAL and TRANSITIVE, for each path attribute."""
