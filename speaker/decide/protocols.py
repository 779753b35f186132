"""The protocols that a speaker announces addresses with. Pure."""

from typing import Final

LAYER2: Final = "layer2"
BGP: Final = "bgp"
ANNOUNCED: Final = frozenset({LAYER2, BGP})
"""The protocols that have an announcer. The speaker ignores an address that none of them advertises."""
ANYCAST: Final = frozenset({BGP})
"""The protocols in which every eligible node announces an address. The others elect one node."""
RELAYED_PORTS: Final = frozenset({"TCP", "UDP"})
"""The Service port protocols whose connections the relay can spread over several nodes."""
