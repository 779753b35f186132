"""Remembers which hosts broadcast a request for an address, so that a new owner can update them by unicast. Sans-IO.

By RFC 826, the receiver of a request updates its existing entry for the sender's address. Hosts that ignore
gratuitous ARP still do that if the request is for their own address.
"""

from collections import OrderedDict
from typing import Final, NamedTuple

from announcer.layer2.wire.frame import BROADCAST, REQUEST, Said, is_unspecified

MAX_REQUESTERS: Final = 256
"""The most (requesting host, requested address) pairs kept for one interface. The least recent is evicted."""
KEPT_S: Final = 1_200.0
"""How long a host's ARP/NDP request is remembered, so that the host gets a unicast update after a takeover.

Most hosts repeat their request sooner while they use the address. With a lower value, more hosts depend on the
broadcast announcements alone.
"""
MAX_SHARED: Final = 65_536
"""The most Service addresses for which ARP/NDP requests are recorded. Beyond it, the oldest is evicted."""


class Requester(NamedTuple):
    """A host on the segment that sent a request."""

    mac: bytes
    address: bytes


class Requesters:
    """The hosts that requested an address of this node or of another member. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._heard: dict[int, OrderedDict[tuple[bytes, bytes], float]] = {}
        self._senders: dict[tuple[int, bytes], dict[bytes, bytes]] = {}
        # The addresses for which requests are recorded. A set would take twice the memory of this dict.
        self._shared: dict[bytes, None] = {}

    def share(self, address: bytes) -> None:
        """Start recording requests for an address that this node or another member announces."""
        # Leave a known address in place. Reinserting it for LRU order would double the dict's memory.
        if address not in self._shared:
            if len(self._shared) >= MAX_SHARED:
                del self._shared[next(iter(self._shared))]
            self._shared[address] = None

    def unshare(self, address: bytes) -> None:
        """Stop recording requests for an address that no member announces any more."""
        self._shared.pop(address, None)

    def hear(self, interface: int, frame: Said, now: float) -> None:
        """Record the sender of a broadcast ARP/NDP request for an address that a member announces.

        Probes and gratuitous requests are ignored, because their senders have no neighbour cache entry to update.
        """
        wanted = frame.target_ip
        sender = frame.sender_ip
        if wanted not in self._shared or frame.operation != REQUEST or frame.destination != BROADCAST:
            return
        if sender == wanted or is_unspecified(sender) or sender in self._shared or frame.sender_mac[0] & 1:
            return
        heard = self._heard.setdefault(interface, OrderedDict[tuple[bytes, bytes], float]())
        heard[wanted, sender] = now
        heard.move_to_end((wanted, sender))
        self._senders.setdefault((interface, wanted), {})[sender] = frame.sender_mac
        if len(heard) > MAX_REQUESTERS:
            self._forget(interface, *heard.popitem(last=False)[0])

    def of(self, interface: int, address: bytes, now: float) -> list[Requester]:
        """The hosts that requested the address on the interface within KEPT_S."""
        senders = self._senders.get((interface, address))
        if senders is None:
            return []
        heard = self._heard[interface]
        return [
            Requester(mac, sender) for sender, mac in senders.items() if now - heard[address, sender] < KEPT_S
        ]

    def stop_interface(self, interface: int) -> None:
        """Forget the hosts of an interface that is gone."""
        for wanted, sender in self._heard.pop(interface, {}):
            self._forget(interface, wanted, sender)

    def _forget(self, interface: int, wanted: bytes, sender: bytes) -> None:
        senders = self._senders[interface, wanted]
        del senders[sender]
        if not senders:
            del self._senders[interface, wanted]
