"""The TTL of the speakers' and the reporters' TCP probes.

announcer/relay/ruleset/synrules.py recognises them by it, and lets them pass.

Limit: a SYN with a TTL above 246 looks like one of these probes. A proxy that sends such SYNs to a marked
Pod is not refused, and waits for its own timeout.
"""

import _socket as socket
from typing import Final

PROBE_TTL: Final = 255
"""The TTL by which the nftables rules recognise vipring's TCP probes.

Other programs normally use 64 or 128, and setting a TTL needs no privilege.
"""
TTL_OPTIONS: Final[dict[int, tuple[int, int]]] = {
    socket.AF_INET: (socket.IPPROTO_IP, socket.IP_TTL),
    socket.AF_INET6: (socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS),
}
"""The setsockopt level and option that set the TTL, by address family."""
