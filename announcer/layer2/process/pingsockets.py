"""The packet sockets for ICMP echo. They are open only while an announced address answers pings."""

import _socket as socket
import select
import struct
from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet
from time import monotonic
from typing import Final

from announcer.layer2.process.filters import INTERFACE, PACKET_TYPE, assembled, attach_filter
from announcer.layer2.process.kernelroutes import KernelRoutes
from announcer.layer2.responder import ResponderCore
from announcer.layer2.wire.frame import Network

_FRAME_BYTES: Final = 9_234
"""The longest frame of networks with jumbo frames."""
_BUFFER_BYTES: Final = 32_768
"""The size of the receive buffer. It is small, so that a flood of pings is dropped instead of queued."""
_FRAMES_A_PASS: Final = 8
_MAX_NETWORKS: Final = 16
"""The most networks that the socket filter matches. With more, it accepts echo requests to any address."""

_LOAD_WORD = 0x20
_LOAD_HALF = 0x28
_LOAD_BYTE = 0x30
_AND = 0x54
_EQUALS = 0x15
_ANY_BIT = 0x45
_RETURN = 0x06
_REQUESTS: Final = {
    4: (0x0800, 30, ((14, 0x45), (23, 1), (34, 8)), ((20, 0x3FFF),)),
    6: (0x86DD, 38, ((20, 58), (54, 128)), ()),
}
"""How the socket filter recognises an echo request, by IP version.
The fields are the EtherType, the offset of the destination address, (offset, value) of each required byte, and
(offset, mask) of each 16-bit word whose masked bits must be zero.
"""


class PingSockets:
    """Receives and answers ICMP echo requests, with one packet socket for each interface."""

    def __init__(self, poll: select.poll, core: ResponderCore, version: int) -> None:
        self.pause_ends: float | None = None
        """Until when the rate limit pauses reading, or None if reading is not paused."""
        self._poll = poll
        self._core = core
        self._version = version
        self._sockets: dict[int, tuple[int, socket.socket]] = {}
        self._routes: KernelRoutes | None = None
        self._followed: object = {}, ()

    def follow(self, interfaces: Mapping[int, socket.socket], now: float) -> None:
        """Keep a ping socket open on each interface while any announced address answers pings.

        Also resume reading once the rate limit allows it. `interfaces` maps each index to its ARP or NDP socket. If
        one of those sockets has changed, its interface may have been replaced, so the ping sockets are reopened.
        """
        if self.pause_ends is not None and now >= self.pause_ends:
            self.pause_ends = None
            for descriptor in self._sockets:
                self._poll.register(descriptor, select.POLLIN)
        pings = self._core.pings
        wanted = (dict(interfaces), pings.networks) if pings.wanted else ({}, ())
        if wanted == self._followed:
            return
        self.drop()
        self._followed = wanted
        try:
            for index, other in wanted[0].items():
                self._open(index, other.getsockname()[0])
        except OSError:
            # Close all ping sockets, so that the next loop iteration retries. Usually an interface was just deleted.
            self.drop()

    def read(self, ready: AbstractSet[int]) -> bool:
        """Answer a batch of requests on each ready ping socket.

        Return False if none is ready, or the rate limit is hit.
        """
        ours = ready & self._sockets.keys() if self.pause_ends is None else ()
        for descriptor in ours:
            self._answer(*self._sockets[descriptor])
            self.pause_ends = self._core.pings.refill(monotonic())
            if self.pause_ends is not None:
                for each in self._sockets:
                    self._poll.unregister(each)
                return False
        return bool(ours)

    def drop(self) -> None:
        """Close all ping sockets, which discards their queued requests. `follow` opens new ones."""
        for descriptor, (_, closed) in self._sockets.items():
            if self.pause_ends is None:
                self._poll.unregister(descriptor)
            closed.close()
        self._sockets.clear()
        self._followed = {}, ()

    def _answer(self, index: int, opened: socket.socket) -> None:
        assert self._routes is not None
        for _ in range(_FRAMES_A_PASS):
            try:
                frame = opened.recv(_FRAME_BYTES)
                reply = self._core.receive_ping(index, frame, monotonic(), self._routes.has)
                if reply is not None:
                    opened.send(reply)
            except OSError:
                # No request is queued, or the link is down.
                return

    def _open(self, index: int, name: str) -> None:
        if self._routes is None:
            self._routes = KernelRoutes()
        opened = _socket(index, name, self._version, self._core.pings.networks)
        self._sockets[opened.fileno()] = index, opened
        if self.pause_ends is None:
            self._poll.register(opened, select.POLLIN)


def _socket(index: int, name: str, version: int, networks: Iterable[Network]) -> socket.socket:
    """Open a packet socket that receives nothing but echo requests to these networks. Raises OSError."""
    opened = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, 0)
    try:
        attach_filter(opened, _requests_to(index, version, networks))
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
        opened.bind((name, _REQUESTS[version][0]))
    except OSError:
        opened.close()
        raise
    return opened


def _requests_to(index: int, version: int, networks: Iterable[Network]) -> bytes:
    """Classic BPF: unfragmented echo requests that came to this interface for an address of these networks."""
    _, destination, same, clear = _REQUESTS[version]
    refuse = (_RETURN, 0, 0, 0)
    accept = (_RETURN, 0, 0, _FRAME_BYTES)
    program = [
        (_LOAD_WORD, 0, 0, INTERFACE),
        (_EQUALS, 1, 0, index),
        refuse,
        (_LOAD_WORD, 0, 0, PACKET_TYPE),
        (_EQUALS, 1, 0, socket.PACKET_HOST),
        refuse,
    ]
    for offset, value in same:
        program += [(_LOAD_BYTE, 0, 0, offset), (_EQUALS, 1, 0, value), refuse]
    for offset, bits in clear:
        program += [(_LOAD_HALF, 0, 0, offset), (_ANY_BIT, 0, 1, bits), refuse]
    listed = tuple(networks)
    if len(listed) > _MAX_NETWORKS:
        return assembled(*program, accept)
    for network in listed:
        words = zip(_words(network.network_address.packed), _words(network.netmask.packed), strict=True)
        checks = [(place, *pair) for place, pair in enumerate(words) if pair[1]]
        for left, (place, value, mask) in zip(range(len(checks), 0, -1), checks, strict=True):
            # On a mismatch, jump over this network's remaining checks (three instructions each) and its `accept`.
            program += [
                (_LOAD_WORD, 0, 0, destination + 4 * place),
                (_AND, 0, 0, mask),
                (_EQUALS, 0, 3 * left - 2, value),
            ]
        program.append(accept)
    return assembled(*program, refuse)


def _words(packed: bytes) -> tuple[int, ...]:
    return struct.unpack(f"!{len(packed) // 4}I", packed)
