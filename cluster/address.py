"""IP addresses and networks of both families, and their order."""

import re
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from typing import Final

type Address = IPv4Address | IPv6Address
type Network = IPv4Network | IPv6Network

_LEADING_ZEROS: Final = re.compile(r"\b0+(?=\w)")


def parsed(text: str) -> Address | None:
    """The IP address, None for any other text. An IPv4 address written as an IPv6 one is IPv4, as in Go."""
    try:
        address = ip_address(text)
    except ValueError:
        return None
    if isinstance(address, IPv6Address):
        return None if address.scope_id else address.ipv4_mapped or address
    return address


def lenient_address(text: str) -> Address | None:
    """Parse an IP address with leading zeros allowed, as the API server and kube-proxy do for Services."""
    return parsed(_LEADING_ZEROS.sub("", text))


def by_number(address: Address) -> tuple[int, int]:
    """The key that sorts addresses: IPv4 before IPv6, then by value."""
    return address.version, int(address)


def is_special(address: Address) -> bool:
    """Whether it is a loopback, link-local, multicast or unspecified address. No Pod has one."""
    return address.is_loopback or address.is_link_local or address.is_multicast or address.is_unspecified
