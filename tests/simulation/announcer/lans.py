"""The segments of each node, by the index of its interface: which address belongs to which, and who is where.

Those from IPV6 on speak NDP, the others ARP. A schedule has segments of one family: a speaker has a responder for each.
"""

from collections.abc import Mapping
from ipaddress import ip_interface, ip_network
from typing import Final

from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.wire import arp, ndp
from announcer.layer2.wire.frame import Wire
from cluster.address import Address, Network
from tests.simulation.announcer.hosts import Host
from tests.simulation.announcer.switch import Switch

IPV6: Final = 5
"""The first segment of IPv6."""
NETWORKS: Final[Mapping[int, Network]] = frozendict(
    {
        1: ip_network("198.18.0.0/16"),
        2: ip_network("198.19.0.0/16"),
        IPV6: ip_network("2001:2:0:1::/64"),
        IPV6 + 1: ip_network("2001:2:0:2::/64"),
    }
)


def wire_of(lan: int) -> Wire:
    """By what hosts ask on a segment."""
    return ndp if lan >= IPV6 else arp


def gateway_of(lan: int) -> bytes:
    """The address of a segment's gateway."""
    return (NETWORKS[lan].network_address + 1).packed


def gateway_mac(lan: int) -> bytes:
    return bytes([2, 0, 0, 0, lan - 1, 0xFE])


def address_of(name: str, lan: int = 1) -> Address:
    """Where a member lives: n1 at 198.18.0.11, plain1 at 198.18.0.101."""
    number = int(name.lstrip("plain")) + (100 if name.startswith("plain") else 10)
    return NETWORKS[lan].network_address + number


class Port:
    """A node's place on one segment."""

    def __init__(self, name: str, lan: int, at: int) -> None:
        number = int(name[1:])
        own = ip_interface(f"{address_of(name, lan)}/{NETWORKS[lan].prefixlen}")
        addresses = [own, *([ip_interface(f"fe80::{number}/64")] if lan >= IPV6 else [])]
        self.view = InterfaceView(
            lan, f"eth{lan - 1}", bytes([2, 0, 0, 0, lan - 1, number]), tuple(addresses)
        )
        self.speaks_from = addresses[-1].packed
        self.at = at
        """The port of the switch."""
        self.deaf = False
        """It carries nothing, while the ring runs over another network."""
        self.asked_gateway: list[float] = []
        """When the gateway was asked since it was heard last."""


class Lan:
    """One segment: what is on either side of a cut has a switch; the gateway and the hosts are on the first side."""

    def __init__(self, number: int, switches: tuple[Switch, Switch], gateway: Host, *others: Host) -> None:
        self.number = number
        self.switches = switches
        self.gateway = gateway
        self.hosts = (gateway, *others)
        self.outage = False
        """It carries nothing at all."""
