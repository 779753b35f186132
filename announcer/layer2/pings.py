"""Which echo requests are answered: those to addresses of chosen networks, while they are announced here. Sans-IO.

The address is on no interface of this node, so the kernel forwards the request as well. Where a router sends it back, it comes here once
more for every two routers that it may pass: it is answered once. Where the kernel has the address itself, as with IPVS, the answer is the
kernel's.
"""

from collections.abc import Callable, Iterable
from typing import Final

from announcer.layer2.wire import icmp
from announcer.layer2.wire.frame import Network

PINGS_PER_S: Final = 1_000
"""Requests looked at in a second, so that a flood of them leaves time for everything else."""
PINGS_AT_ONCE: Final = 50
_PAUSE_S: Final = 0.02
_REMEMBERED: Final = 1_000


class Pings:
    """Answers echo requests. Addresses are packed."""

    def __init__(self, *, now: float) -> None:
        self.networks: tuple[Network, ...] = ()
        """The networks whose addresses answer."""
        self._by_length: dict[tuple[int, int], set[int]] = {}
        """The networks by their bits: those of an address, and those of them that the network leaves free."""
        self._answering: set[bytes] = set()
        self._seen: dict[bytes, int] = {}
        self._left = float(PINGS_AT_ONCE)
        self._counted = now

    @property
    def wanted(self) -> bool:
        """Whether there is an address here that answers."""
        return bool(self._answering)

    def choose(self, networks: Iterable[Network], announced: Iterable[bytes], *, more: bool = False) -> None:
        """Answer for the addresses of these networks from now on; `announced` are all that are announced here. `more`: for those of
        the former networks as well."""
        self.networks = (*self.networks, *networks) if more else tuple(networks)
        self._by_length = {}
        for network in self.networks:
            free = network.max_prefixlen - network.prefixlen
            key = network.max_prefixlen, free
            self._by_length.setdefault(key, set()).add(int(network.network_address) >> free)
        self._answering = set(filter(self._chosen, announced))

    def announced(self, address: bytes) -> None:
        """An address is announced here."""
        if self._chosen(address):
            self._answering.add(address)

    def silenced(self, *addresses: bytes) -> None:
        """Addresses are announced here no more."""
        self._answering.difference_update(addresses)

    def paused_until(self, now: float) -> float | None:
        """When the next request may be read, None for at once. Those that come before may get lost."""
        self._left = min(PINGS_AT_ONCE, self._left + (now - self._counted) * PINGS_PER_S)
        self._counted = now
        return None if self._left >= 1 else now + _PAUSE_S

    def answer(self, frame: bytes, mac: bytes, kernel_has: Callable[[bytes], bool]) -> bytes | None:
        """The reply to a frame that came to the interface with this MAC, to send there; None for no reply.

        `kernel_has` tells whether the kernel takes an address for its own.
        """
        self._left -= 1
        echo = icmp.read(frame, mac)
        if echo is None or echo.asked not in self._answering or self._came_back(echo):
            return None
        return None if kernel_has(echo.asked) else echo.reply

    def _came_back(self, echo: icmp.Echo) -> bool:
        """Whether the request was here before, and has passed routers since."""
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
