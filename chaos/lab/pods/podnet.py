"""Addresses and interfaces of Pods that have a network of their own: a veth to the node and a route, no bridge.

The node answers for the gateway address on each veth, and everything passes its forwarding and its nftables.
"""

import contextlib
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address

from chaos.lab import sysctls
from chaos.lab.errors import LabError
from chaos.lab.tools import ip_batch

Way = tuple[IPv4Address | IPv6Address, IPv4Address | IPv6Address]
"""A Pod's address of one IP family, and the gateway's."""


class AddressBook:
    """Which Pod (by uid) has which address of a node's pod network.

    An address that was given back rests as long as it can.
    """

    def __init__(self, network: IPv4Network) -> None:
        self.gateway = network.network_address + 1
        self._network = network
        self._taken: dict[IPv4Address, str] = {}
        self._last = self.gateway

    def take(self, uid: str, wanted: str = "") -> IPv4Address:
        """Take an address for a Pod.

        That is the one it has, the wanted one if it is free, or else the next free one after the last given.

        Raises LabError when all are used.
        """
        own = [address for address, holder in self._taken.items() if holder == uid]
        asked = [IPv4Address(wanted)] if wanted else []
        hosts = list(self._network.hosts())
        later = [address for address in hosts if address > self._last]
        for address in (*own, *asked, *later, *hosts):
            if address in self._network and address != self.gateway and self._taken.get(address, uid) == uid:
                self._taken[address] = uid
                if address in later and address not in asked:
                    self._last = address
                return address
        raise LabError(f"no address is left in {self._network}")

    def give_back(self, uid: str) -> None:
        """Free what a Pod had."""
        self._taken = {address: holder for address, holder in self._taken.items() if holder != uid}


def _names(uid: str) -> tuple[str, str]:
    short = uid.replace("-", "")[:10]
    # Speakers leave interfaces of this name alone, as they do with those of a real node.
    return f"pod-{short}", f"veth{short}"


def _alone(address: IPv4Address | IPv6Address, interface: str) -> str:
    """An address without a network. Nobody else has it, so the kernel need not ask (nodad)."""
    return f"{address}/{address.max_prefixlen} dev {interface}{' nodad' if address.version == 6 else ''}"


async def connect(uid: str, ways: Sequence[Way], mtu: int) -> str:
    """Make a Pod's network namespace and connect it; the file it is named by.

    Raises LabError, and leaves nothing then.
    """
    name, veth = _names(uid)
    try:
        await ip_batch(
            [
                f"netns add {name}",
                f"link add {veth} mtu {mtu} type veth peer name eth0 mtu {mtu} netns {name}",
                *(f"addr add {_alone(gateway, veth)}" for _, gateway in ways),
                # The node asks from here for the Pod's MAC address, for packets from elsewhere.
                *(f"addr add fe80::1/64 dev {veth} nodad" for _, gateway in ways if gateway.version == 6),
                f"link set {veth} up",
                *(f"route replace {address} dev {veth} src {gateway}" for address, gateway in ways),
            ]
        )
        sysctls.reset(name)
        await ip_batch(
            [
                "link set lo up",
                *(f"addr add {_alone(address, 'eth0')}" for address, _ in ways),
                "link set eth0 up",
                *(f"route add {gateway} dev eth0 scope link" for _, gateway in ways),
                *(f"route add default via {gateway}" for _, gateway in ways),
            ],
            namespace=name,
        )
    except LabError:
        with contextlib.suppress(LabError):
            await disconnect(uid)
        raise
    return f"/run/netns/{name}"


async def disconnect(uid: str) -> None:
    """Take a Pod's network away. Raises LabError."""
    name, veth = _names(uid)
    # The link by itself and first: with the namespace it would go at some later time, and its routes with it.
    with contextlib.suppress(LabError):
        await ip_batch([f"link delete {veth}"])
    await ip_batch([f"netns delete {name}"])
