"""Reads each interface's default gateway from /proc: net/route, net/arp and net/ipv6_route (proc(5)).

/proc does not show the IPv6 neighbour table.
"""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from announcer.layer2.segment.interfaces import InterfaceView

_ROUTES: Final = "/proc/self/net/route"
_NEIGHBOURS: Final = "/proc/self/net/arp"
_ROUTES_IPV6: Final = "/proc/self/net/ipv6_route"
_RTF_UP_GATEWAY: Final = 0x3
_DEFAULT_IPV6: Final = f"{'0' * 32} 00 "
_ATF_COM: Final = 0x2
_FIELDS: Final = 8
_FIELDS_IPV6: Final = 10
_NEIGHBOUR_FIELDS: Final = 6
_MAC_BYTES: Final = 6


class Gateway(NamedTuple):
    """A gateway's packed address, and its MAC from the kernel's neighbour table, or empty if that has none."""

    address: bytes
    mac: bytes = b""


def parse_gateways(text: str) -> dict[str, bytes]:
    """Return the gateway (4 bytes, network order) of the best default route of each interface, by its name."""
    best: dict[str, tuple[int, bytes]] = {}
    for line in text.splitlines()[1:]:
        fields = line.split()
        if len(fields) < _FIELDS or fields[1] != "00000000" or fields[7] != "00000000":
            continue
        if int(fields[3], 16) & _RTF_UP_GATEWAY != _RTF_UP_GATEWAY:
            continue
        # The kernel prints the gateway's address as a hexadecimal number in host byte order, so reverse the bytes. All
        # supported machines are little-endian. A big-endian one would probe a wrong address.
        metric = int(fields[6])
        gateway = bytes.fromhex(fields[2])[::-1]
        if fields[0] not in best or metric < best[fields[0]][0]:
            best[fields[0]] = metric, gateway
    return {name: gateway for name, (_, gateway) in best.items()}


def parse_gateways_ipv6(text: str) -> dict[str, bytes]:
    """Return the gateway (16 bytes) of the best default route of each interface, by its name."""
    best: dict[str, tuple[int, bytes]] = {}
    for line in text.splitlines():
        if not line.startswith(_DEFAULT_IPV6) or len(fields := line.split()) != _FIELDS_IPV6:
            continue
        metric = int(fields[5], 16)
        gateway = bytes.fromhex(fields[4])
        name = fields[9]
        if int(fields[8], 16) & _RTF_UP_GATEWAY != _RTF_UP_GATEWAY:
            continue
        if name not in best or metric < best[name][0]:
            best[name] = metric, gateway
    return {name: gateway for name, (_, gateway) in best.items()}


def parse_neighbours(text: str, wanted: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the kernel's MAC for the wanted neighbour (4 bytes, network order) of each interface, by its name.

    Other lines are not parsed. There may be thousands, and some may be for hardware without Ethernet addresses.
    """
    shown = {name: ".".join(map(str, address)) for name, address in wanted.items()}
    addresses = set(shown.values())
    found: dict[str, bytes] = {}
    for line in text.splitlines()[1:]:
        if line.partition(" ")[0] not in addresses:
            continue
        fields = line.split()
        if (
            len(fields) != _NEIGHBOUR_FIELDS
            or shown.get(fields[5]) != fields[0]
            or not int(fields[2], 16) & _ATF_COM
        ):
            continue
        if len(mac := bytes.fromhex(fields[3].replace(":", ""))) == _MAC_BYTES:
            found[fields[5]] = mac
    return found


def read_gateways(interfaces: Iterable[InterfaceView], version: int = 4) -> dict[int, Gateway]:
    """Return the gateway of each of these interfaces that has one, by index.

    Empty if the routing table cannot be read.
    """
    views = list(interfaces)
    try:
        # pathlib is avoided to keep the responder process small.
        with open(_ROUTES if version == 4 else _ROUTES_IPV6) as routes:
            gateways = (parse_gateways if version == 4 else parse_gateways_ipv6)(routes.read())
    except OSError, ValueError:
        return {}
    if version == 6:
        return {view.index: Gateway(gateways[view.name]) for view in views if view.name in gateways}
    wanted = {view.name: gateways[view.name] for view in views if view.name in gateways}
    try:
        with open(_NEIGHBOURS) as neighbours:
            macs = parse_neighbours(neighbours.read(), wanted)
    except OSError, ValueError:
        macs = {}
    return {
        view.index: Gateway(wanted[view.name], macs.get(view.name, b""))
        for view in views
        if view.name in wanted
    }
