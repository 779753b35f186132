"""Whether this node's kernel answers ARP for the Services' addresses.

kube-proxy's IPVS mode puts those on an interface.
"""

import fcntl
import socket
import struct
from collections.abc import Iterable
from typing import Final

from announcer.host.proxylinks import IPVS, index_of
from announcer.host.sysctls import effective

_SIOCGIFADDR: Final = 0x8915
_STRICT: Final = (1, 2, 8)
"""The values of arp_ignore with which an interface does not answer for another's addresses (ip-sysctl.rst)."""


def answers_for_ipvs(interfaces: Iterable[str]) -> bool | None:
    """Whether the kernel answers ARP for the addresses of kube-ipvs0 on any of these interfaces.

    Returns None if the sysctls cannot be read.
    """
    if not _ipvs_has_address():
        return False
    try:
        return any(effective("arp_ignore", name) not in _STRICT for name in interfaces)
    except OSError:
        return None


def _ipvs_has_address() -> bool:
    """Whether kube-ipvs0 has an IPv4 address.

    kube-proxy leaves the interface behind when it changes to another mode. Without addresses it does no harm.
    """
    if index_of(IPVS) is None:
        return False
    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
            fcntl.ioctl(asker, _SIOCGIFADDR, struct.pack("40s", IPVS.encode()))
    except OSError:
        return False
    return True
