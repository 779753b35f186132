"""A datagram and its layers: encryption, CRC, compression, compound (memberlist net.go, util.go)."""

import struct
import zlib
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from gossip.config import SwimConfig
from gossip.errors import DecodeError, RejectReason
from gossip.wire import lzw
from gossip.wire.address import Endpoint
from gossip.wire.keyring import Keyring
from gossip.wire.label import check_label, header, take_label
from gossip.wire.messages import (
    Compressed,
    MessageType,
    PacketMessage,
    decode_map,
    decode_packet_message,
    encode,
)
from gossip.wire.peerkeys import PeerKeys
from gossip.wire.sealing import overhead, seal, unseal

COMPOUND_OVERHEAD: Final = 2
"""The size of a compound message's header, and also of each part's length field."""

COMPOUND_MAX_PARTS: Final = 127
"""The maximum number of parts in a compound message. memberlist before 0.2.4 computes the length table in 8 bits, and
crashes on more. Newer releases accept 255.
"""

_DATAGRAM_MAX: Final = 65_536
"""The maximum total decompressed size of a datagram."""

_MAX_DEPTH: Final = 4
"""The maximum nesting of compound and compressed messages. Real packets have at most a compound inside compression."""

_MAX_MESSAGES: Final = 1024
"""The maximum number of messages read from one datagram. Only nested compounds can exceed it."""

_COMPRESS: Final = int(MessageType.COMPRESS)
_COMPOUND: Final = int(MessageType.COMPOUND)

_BARE: Final = frozenset((int(MessageType.PING), int(MessageType.ACK)))
"""The type bytes of pings and acks, which are nearly all of an idle ring's traffic.

`unpack` has a fast path for them.
"""


def compound(parts: Sequence[bytes]) -> bytes:
    """Combine 1 to 127 non-empty messages, of at most 65,535 bytes each, into a compound message."""
    assert 0 < len(parts) <= COMPOUND_MAX_PARTS
    head = struct.pack(f">BB{len(parts)}H", _COMPOUND, len(parts), *map(len, parts))
    return head + b"".join(parts)


def compress(message: bytes) -> bytes:
    """Return the message as a Compressed message, even if that is longer."""
    return encode(Compressed(0, lzw.compress(message)))


def expand(body: bytes | memoryview, limit: int) -> bytes:
    """Undo the compression: `body` is what follows its type byte.

    Raises:
        DecodeError: MALFORMED, TRUNCATED or TOO_LARGE (more than `limit` bytes).
    """
    data = lzw.decompress(compressed(decode_map(body, Compressed)), limit=limit)
    if not data:
        raise DecodeError(RejectReason.MALFORMED, "a compressed message expands to nothing")
    return data


def compressed(wrapper: Compressed) -> bytes:
    """The LZW data of a wrapper.

    Raises:
        DecodeError: UNSUPPORTED, another algorithm.
    """
    if wrapper.algorithm != 0:
        raise DecodeError(RejectReason.UNSUPPORTED, f"compression algorithm {wrapper.algorithm}")
    return wrapper.data


def with_crc(message: bytes) -> bytes:
    """Prefix the message with the CRC type byte and its CRC-32 (IEEE, network order)."""
    return b"\x0c" + zlib.crc32(message).to_bytes(4, "big") + message


class Decoded(msgspec.Struct, frozen=True):
    """A datagram's valid messages in order, and the errors of its invalid ones.

    Garbage collection stays enabled for it, because the errors' tracebacks can form reference cycles.
    """

    messages: list[PacketMessage]
    faults: list[DecodeError]


class PacketCodec:
    """Packs messages into datagrams and back, for one ring."""

    def __init__(self, config: SwimConfig, keyring: Keyring | None, entropy: Callable[[int], bytes]) -> None:
        self.peers: Final = PeerKeys(keyring, config.max_members) if keyring is not None else None
        """Which key each peer understands; None in a ring without keys."""
        self._entropy = entropy
        self._protocol = config.protocol_version
        self._compression = config.enable_compression
        self._label = config.label.encode()
        self._header = header(self._label)
        self._plain = keyring is None and not self._label
        self._seals = config.gossip_verify_outgoing
        self._demands_seal = config.gossip_verify_incoming
        sealed = overhead(self._protocol) if keyring is not None and self._seals else 0
        self.budget: Final = config.udp_buffer_size - COMPOUND_OVERHEAD - sealed - len(self._header)
        """The space for messages in one datagram, including 2 bytes for the length of each."""

    def pack(self, parts: Sequence[bytes], *, crc: bool) -> bytes:
        """Build one datagram from encoded messages, with the primary key. A single message gets no compound wrapper."""
        data = self._wrapped(parts, crc=crc)
        return self._sealed(data, None) if self.peers is not None and self._seals else self._header + data

    def pack_for(self, to: Endpoint, parts: Sequence[bytes], *, crc: bool) -> Sequence[bytes]:
        """Build the datagram for a peer. If the peer's key is unknown, return one copy for each candidate key."""
        data = self._wrapped(parts, crc=crc)
        if self.peers is None or not self._seals:
            return (self._header + data,)
        keys = self.peers.take_keys_for(to, ping=parts[0][0] == MessageType.PING)
        return [self._sealed(data, key) for key in keys]

    def _wrapped(self, parts: Sequence[bytes], *, crc: bool) -> bytes:
        data = parts[0] if len(parts) == 1 else compound(parts)
        if self._compression:
            shorter = compress(data)
            if len(shorter) < len(data):
                data = shorter
        return with_crc(data) if crc else data

    def _sealed(self, data: bytes, key: bytes | None) -> bytes:
        assert self.peers is not None
        return self._header + seal(data, self.peers.keyring, self._entropy, self._protocol, self._label, key)

    def unpack(self, data: bytes, source: Endpoint | None = None) -> Decoded:
        """Read a datagram. Never raises: one bad part does not spoil the others."""
        try:
            opened = data
            if not (self._plain and data and data[0] in _BARE):
                opened = self._open(data, source)
            if opened and opened[0] in _BARE:
                return Decoded([decode_packet_message(opened)], [])
        except DecodeError as fault:
            return Decoded([], [fault])
        unpacking = _Unpacking()
        try:
            unpacking.take(opened, 0)
        except DecodeError as fault:
            unpacking.faults.append(fault)
        return Decoded(unpacking.messages, unpacking.faults)

    def _open(self, data: bytes, source: Endpoint | None) -> bytes:
        if not data:
            raise DecodeError(RejectReason.TRUNCATED, "empty packet")
        found = take_label(data)
        if found is None:
            raise DecodeError(RejectReason.TRUNCATED, "ends within its label")
        check_label(found.text, self._label)
        data = self._unseal_and_record_key(data[found.size :], source)
        if data[:1] == b"\x0c":
            if len(data) < 5:
                raise DecodeError(RejectReason.TRUNCATED, "CRC without a message")
            body = data[5:]
            if zlib.crc32(body) != int.from_bytes(data[1:5], "big"):
                raise DecodeError(RejectReason.CHECKSUM, "the CRC does not fit")
            return body
        return data

    def _unseal_and_record_key(self, data: bytes, source: Endpoint | None) -> bytes:
        peers = self.peers
        if peers is None:
            return data
        try:
            opened = unseal(data, peers.keyring, self._label, peers.last(source) if source else None)
        except DecodeError:
            if self._demands_seal:
                raise
            return data
        if source is not None:
            peers.record_key(source, opened.key)
        return opened.plaintext


class _Unpacking:
    """Unpacks one datagram, within limits on its decompressed size and its number of messages."""

    def __init__(self) -> None:
        self.messages: list[PacketMessage] = []
        self.faults: list[DecodeError] = []
        self._expandable = _DATAGRAM_MAX
        self._countdown = _MAX_MESSAGES

    def take(self, data: bytes, depth: int) -> None:
        kind = data[0] if data else -1
        if kind not in (_COMPRESS, _COMPOUND):
            self.messages.append(decode_packet_message(data))
            return
        if depth >= _MAX_DEPTH:
            raise DecodeError(RejectReason.TOO_LARGE, f"more than {_MAX_DEPTH} wrappers within each other")
        if kind == _COMPRESS:
            inner = expand(memoryview(data)[1:], self._expandable)
            self._expandable -= len(inner)
            self.take(inner, depth + 1)
        else:
            self._take_compound(data, depth + 1)

    def _take_compound(self, data: bytes, depth: int) -> None:
        count = data[1] if len(data) > 1 else 0
        start = 2 + 2 * count
        if not count or len(data) < start:
            raise DecodeError(RejectReason.TRUNCATED, "a compound without its table of lengths")
        for length in struct.unpack_from(f">{count}H", data, 2):
            end = start + length
            if end > len(data):
                raise DecodeError(RejectReason.TRUNCATED, "a compound that lacks its last parts")
            self._countdown -= 1
            if self._countdown < 0:
                raise DecodeError(RejectReason.TOO_LARGE, f"more than {_MAX_MESSAGES} messages in a packet")
            try:
                self.take(data[start:end], depth)
            except DecodeError as fault:
                self.faults.append(fault)
            start = end
