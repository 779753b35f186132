"""Count IPv6 packets that loop between nodes until their hop limit expires.

A node forwards a packet for a VIP if no Service's port matches. If two nodes take each other for the owner, such
a packet crosses the segment up to 255 times.
"""

from collections.abc import Collection, Mapping

from chaos.lab.lab import Lab

_COUNTER = "Ip6InHdrErrors"


def errors_in(table: str) -> int:
    """Return the count of header errors in /proc/net/snmp6. Nearly all of them are expired hop limits."""
    return next((int(line.split()[1]) for line in table.splitlines() if line.split()[:1] == [_COUNTER]), 0)


async def count(lab: Lab, nodes: Collection[str]) -> Mapping[str, int]:
    """Return each node's current count of header errors."""
    return {node: errors_in((await lab.run(node, ["cat", "/proc/net/snmp6"]))[1]) for node in sorted(nodes)}


def between(before: Mapping[str, int], after: Mapping[str, int]) -> int:
    """Return the total increase between two counts. A rebooted node's counter starts again at zero."""
    return sum(found - before[node] if found >= before[node] else found for node, found in after.items())
