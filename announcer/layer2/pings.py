"""Answers ICMP echo requests to the announced addresses in configured networks. Sans-IO.

The address is on no interface of this node, so the kernel also forwards the request. A router may send it back again
and again until its TTL expires, but it is answered only once. If the kernel has the address itself, as with IPVS, the
reply is left to the kernel.
"""

from collections.abc import Callable, Iterable
from typing import Final

from announcer.layer2.wire import icmp
from announcer.layer2.wire.frame import Network

PINGS_PER_S: Final = 1_000
"""The most echo requests that are read per second, so that a flood leaves time for ARP and NDP."""
PINGS_AT_ONCE: Final = 50
_PAUSE_S: Final = 0.02
_REMEMBERED: Final = 1_000


class Pings:
    """Answers echo requests. Addresses are packed."""

    def __init__(self, *, now: float) -> None:
        self.networks: tuple[Network, ...] = ()
        """The networks whose addresses answer pings."""
        self._by_length: dict[tuple[int, int], set[int]] = {}
        """An index of `networks`: (address bits, host bits) -> the network addresses without their host bits."""
        self._answering: set[bytes] = set()
        self._seen: dict[bytes, int] = {}
        self._left = float(PINGS_AT_ONCE)
        self._counted = now

    @property
    def wanted(self) -> bool:
        """Whether any announced address answers pings, so that the ping sockets are needed."""
        return bool(self._answering)

    def choose(self, networks: Iterable[Network], announced: Iterable[bytes], *, more: bool = False) -> None:
        """Set the networks whose addresses answer pings. With `more`, add them to the earlier ones.

        `announced` lists all addresses that this node announces.
        """
        self.networks = (*self.networks, *networks) if more else tuple(networks)
        self._by_length = {}
        for network in self.networks:
            free = network.max_prefixlen - network.prefixlen
            key = network.max_prefixlen, free
            self._by_length.setdefault(key, set()).add(int(network.network_address) >> free)
        self._answering = set(filter(self._chosen, announced))

    def start_answering(self, address: bytes) -> None:
        """Start answering pings to a newly announced address, if it is in one of the networks."""
        if self._chosen(address):
            self._answering.add(address)

    def stop_answering(self, *addresses: bytes) -> None:
        """Stop answering pings to addresses that are no longer announced."""
        self._answering.difference_update(addresses)

    def refill(self, now: float) -> float | None:
        """Refill the rate limit's allowance for the time that has passed.

        Return when it allows reading the next request, or None for now. Until then, requests may be lost.
        """
        self._left = min(PINGS_AT_ONCE, self._left + (now - self._counted) * PINGS_PER_S)
        self._counted = now
        return None if self._left >= 1 else now + _PAUSE_S

    def answer(self, frame: bytes, mac: bytes, kernel_has: Callable[[bytes], bool]) -> bytes | None:
        """Return the echo reply to a frame received on the interface with this MAC, or None to send nothing.

        `kernel_has` returns whether an address is local to the kernel, which then replies itself.
        """
        self._left -= 1
        echo = icmp.read(frame, mac)
        if echo is None or echo.asked not in self._answering:
            return None
        looped = self._record_request(echo)
        return None if looped or kernel_has(echo.asked) else echo.reply

    def _record_request(self, echo: icmp.Echo) -> bool:
        """Record the request, and return whether it is a looped copy: one that was seen before with a higher TTL."""
        hops = self._seen.pop(echo.origin, 0)
        self._seen[echo.origin] = max(hops, echo.hops)
        if len(self._seen) > _REMEMBERED:
            del self._seen[next(iter(self._seen))]
        return echo.hops < hops

    def _chosen(self, address: bytes) -> bool:
        number = int.from_bytes(address, "big")
        return any(
            bits == len(address) * 8 and number >> free in networks
            for (bits, free), networks in self._by_length.items()
        )
