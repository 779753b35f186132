"""The raw ICMP socket of the ring's heartbeats: RFC 792 and RFC 4443. Needs NET_RAW."""

import os
import socket
import struct
from typing import Final

from announcer.layer2.process.filters import assembled, attach_filter

_READS_A_CALL: Final = 16
_RECEIVE_BYTES: Final = 128
_HEADER: Final = struct.Struct("!HHHH")
"""The ICMP echo header: type and code, checksum, identifier, sequence number."""
_REQUEST: Final = {4: 0x0800, 6: 0x8000}
_REPLY: Final = {4: 0x0000, 6: 0x8100}
_PORT_UNREACHABLE: Final = {4: 0x0303, 6: 0x0104}
_QUOTED_PORT: Final = {4: 8 + 20, 6: 8 + 40}
"""The offset of the quoted UDP source port in an ICMP "port unreachable" message, by IP version."""


def echo_filter(version: int, identifier: int, port: int = 0) -> bytes:
    """The filter of a raw ICMP socket, which would otherwise get every ICMP packet of the node.

    It passes the echo replies with this identifier, and "port unreachable" for datagrams from this port.
    """
    return assembled(
        # Load the offset of the ICMP message into the BPF register X. Only an IPv4 raw socket receives the IP header.
        (0xB1 if version == 4 else 0x01, 0, 0, 0),
        (0x48, 0, 0, 0),
        (0x15, 0, 2, _REPLY[version]),
        (0x48, 0, 0, 4),
        (0x15, 3, 4, identifier),
        (0x15, 0, 3, _PORT_UNREACHABLE[version]),
        (0x48, 0, 0, _QUOTED_PORT[version]),
        (0x15, 0, 1, port),
        (0x06, 0, 0, _RECEIVE_BYTES),
        (0x06, 0, 0, 0),
    )


class EchoSocket:
    """A raw socket that sends ICMP echo requests as heartbeats. Raises OSError if it cannot be opened.

    `address` and `port` are this speaker's gossip endpoint. The socket also receives the "port unreachable" errors for
    UDP datagrams sent from `port`.
    """

    def __init__(self, address: str, port: int) -> None:
        self._version = 6 if ":" in address else 4
        self._identifier = int.from_bytes(os.urandom(2))
        self._nonce = b""
        self._request = b""
        family, protocol = (
            (socket.AF_INET, socket.IPPROTO_ICMP)
            if self._version == 4
            else (socket.AF_INET6, socket.IPPROTO_ICMPV6)
        )
        self._socket = socket.socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol)
        try:
            attach_filter(self._socket, echo_filter(self._version, self._identifier, port))
            self._socket.bind((address, 0))
        except OSError:
            self._socket.close()
            raise

    def fileno(self) -> int:
        """The descriptor that is readable while replies wait."""
        return self._socket.fileno()

    def send(self, host: str, nonce: bytes) -> None:
        """Send an echo with a nonce of an even length. Never raises: one that cannot be sent stays unanswered."""
        if nonce != self._nonce:
            kind = _REQUEST[self._version]
            identifier = self._identifier
            # The kernel fills in the checksum of ICMPv6.
            checksum = -(kind + identifier + int.from_bytes(nonce)) % 0xFFFF if self._version == 4 else 0
            self._nonce = nonce
            self._request = _HEADER.pack(kind, checksum, identifier, 0) + nonce
        try:
            self._socket.sendto(self._request, (host, 0))
        except OSError:
            return

    def receive(self) -> list[tuple[str, bytes | None]]:
        """Read a batch of replies as (sender, nonce). The nonce is None for "port unreachable". Never raises."""
        found: list[tuple[str, bytes | None]] = []
        for _ in range(_READS_A_CALL):
            try:
                data, source = self._socket.recvfrom(_RECEIVE_BYTES)
            except OSError:
                break
            message = data[(data[0] & 0xF) * 4 :] if self._version == 4 else data
            kind = int.from_bytes(message[:2])
            if kind == _REPLY[self._version]:
                found.append((source[0], message[_HEADER.size :]))
            elif kind == _PORT_UNREACHABLE[self._version]:
                found.append((source[0], None))
        return found

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()
