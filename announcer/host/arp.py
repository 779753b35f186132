"""Whether this node's kernel answers ARP for the Services' addresses.

kube-proxy's IPVS mode puts those on an interface.
"""

from collections.abc import Iterable
from typing import Final

from announcer.host.proxylinks import IPVS, has_ipv4_address
from announcer.host.sysctls import effective

_STRICT: Final = (1, 2, 8)
"""The values of arp_ignore with which an interface does not answer for another's addresses (ip-sysctl.rst)."""


def answers_for_ipvs(interfaces: Iterable[str]) -> bool | None:
    """Whether the kernel answers ARP for the addresses of kube-ipvs0 on any of these interfaces.

    Returns None if the interface or the sysctls cannot be read.
    """
    try:
        if not has_ipv4_address(IPVS):
            return False
        return any(effective("arp_ignore", name) not in _STRICT for name in interfaces)
    except OSError:
        return None
