"""Frames BGP messages, and splits the TCP stream into them (RFC 4271 section 4.1)."""

import struct
from collections.abc import Iterator
from enum import IntEnum
from typing import Final

from announcer.bgp.wire.notification import Code, Notification, PeerError

MARKER: Final = b"\xff" * 16
HEADER_BYTES: Final = 19
MAX_BYTES: Final = 4096
"""The maximum size of a BGP message, including its header."""


class Kind(IntEnum):
    """The BGP message types."""

    OPEN = 1
    UPDATE = 2
    NOTIFICATION = 3
    KEEPALIVE = 4
    ROUTE_REFRESH = 5


_BODY_BYTES: Final = {
    Kind.OPEN: (10, MAX_BYTES - HEADER_BYTES),
    Kind.UPDATE: (4, MAX_BYTES - HEADER_BYTES),
    Kind.NOTIFICATION: (2, MAX_BYTES - HEADER_BYTES),
    Kind.KEEPALIVE: (0, 0),
    Kind.ROUTE_REFRESH: (4, 4),
}
"""The minimum and maximum body size of each message type."""


def frame(kind: Kind, body: bytes = b"") -> bytes:
    """Encode a BGP message by putting the header before `body`."""
    return MARKER + struct.pack("!HB", HEADER_BYTES + len(body), kind) + body


def kind_of(message: bytes) -> Kind:
    """The type of a complete message that this node has encoded."""
    return Kind(message[18])


KEEPALIVE: Final = frame(Kind.KEEPALIVE)


def encode_notification(notification: Notification) -> bytes:
    """Encode a NOTIFICATION message, truncating its data to fit."""
    data = notification.data[: MAX_BYTES - HEADER_BYTES - 2]
    return frame(Kind.NOTIFICATION, bytes([notification.code, notification.subcode]) + data)


class Framer:
    """Reassembles complete BGP messages from chunks of the TCP stream."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> Iterator[tuple[Kind, bytes]]:
        """Buffer `data`, and yield the type and body of each message that is now complete.

        Raises PeerError at the first invalid header. The rest of the stream is then unreadable.
        """
        self._buffer += data
        while len(self._buffer) >= HEADER_BYTES:
            kind, length = _header(bytes(self._buffer[:HEADER_BYTES]))
            if len(self._buffer) < length:
                return
            body = bytes(self._buffer[HEADER_BYTES:length])
            del self._buffer[:length]
            yield kind, body


def _header(header: bytes) -> tuple[Kind, int]:
    length, number = struct.unpack_from("!HB", header, len(MARKER))
    if not header.startswith(MARKER):
        raise PeerError(Code.HEADER, 1, "the marker is not all ones")
    if not HEADER_BYTES <= length <= MAX_BYTES:
        raise PeerError(Code.HEADER, 2, f"a message of {length} bytes", header[16:18])
    try:
        kind = Kind(number)
    except ValueError:
        raise PeerError(Code.HEADER, 3, f"a message of type {number}", header[18:]) from None
    fewest, most = _BODY_BYTES[kind]
    if not fewest <= length - HEADER_BYTES <= most:
        raise PeerError(Code.HEADER, 2, f"a message of type {number} with {length} bytes", header[16:18])
    return kind, length
