"""The TTL of the speakers' and the reporters' TCP probes, by which announcer/relay/ruleset/synrules.py lets them pass."""

import _socket as socket
from typing import Final

PROBE_TTL: Final = 255
"""Other programs use 64 or 128. Setting it needs no privilege."""
TTL_OPTIONS: Final[dict[int, tuple[int, int]]] = {
    socket.AF_INET: (socket.IPPROTO_IP, socket.IP_TTL),
    socket.AF_INET6: (socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS),
}
"""The level and the option of setsockopt, by address family."""
