"""What a router says about its routes and sessions, in the same words for every program. Pure."""

import ipaddress
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

import msgspec

GRACEFUL_SHUTDOWN = "65535:0"
"""The community that asks to use a path only where there is no other (RFC 8326)."""


@dataclass(frozen=True, slots=True)
class SeenPath:
    """One way to a prefix, as a neighbour announced it."""

    next_hop: str
    """The global address where there is a link-local one too; empty for the router's own networks."""
    peer: str = ""
    """The neighbour's address; empty for the router's own networks."""
    as_path: tuple[int, ...] = ()
    local_pref: int | None = None
    communities: frozenset[str] = frozenset()
    """As `64512:7`."""
    large_communities: frozenset[str] = frozenset()
    """As `64512:1:2`."""
    stale: bool = False
    """Kept for a neighbour that restarts."""


@dataclass(frozen=True, slots=True)
class Session:
    """What a router knows of one neighbour."""

    state: str
    """idle, connect, active, opensent, openconfirm or established (RFC 4271 section 8.2.2)."""
    asn: int
    hold_time_s: int | None = None
    """The negotiated one; None while the session is not established."""
    bfd: str = ""
    """up, down, init or admindown; empty without BFD."""

    @property
    def established(self) -> bool:
        """Are routes exchanged?"""
        return self.state == "established"


Routes = Mapping[str, tuple[SeenPath, ...]]
"""All paths by prefix."""


class _Hop(msgspec.Struct):
    gateway: str = ""
    via: dict[str, str] = {}
    dev: str = ""

    @property
    def address(self) -> str:
        return self.gateway or self.via.get("host", "") or self.dev


class _KernelRoute(_Hop):
    dst: str = ""
    nexthops: list[_Hop] = []


def kernel_routes(listings: Iterable[str]) -> dict[str, frozenset[str]]:
    """The next hops of each prefix in what `ip -json route` prints; the interface's name where there is no next hop."""
    found: dict[str, frozenset[str]] = {}
    for listing in listings:
        for route in msgspec.json.decode(listing, type=list[_KernelRoute]):
            hops = route.nexthops or [route]
            prefix = route.dst if route.dst == "default" else str(ipaddress.ip_network(route.dst))
            found[prefix] = found.get(prefix, frozenset()) | {hop.address for hop in hops}
    return found
