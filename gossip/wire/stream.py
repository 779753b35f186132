"""Encodes TCP streams, and decodes them incrementally (memberlist net.go, security.go)."""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import msgpack

from gossip.config import SwimConfig
from gossip.errors import DecodeError, RejectReason
from gossip.wire import lzw
from gossip.wire.keyring import Keyring
from gossip.wire.label import check_label, take_label
from gossip.wire.messages import (
    ARRAY_MAX,
    MAP_MAX,
    MSGPACK_ERRORS,
    Ack,
    Compressed,
    ErrorReply,
    MessageType,
    NodeState,
    Ping,
    PushPullHeader,
    Struct,
    User,
    UserHeader,
    encode,
    from_object,
)
from gossip.wire.packet import compressed
from gossip.wire.sealing import overhead, seal, unseal

_SLICE: Final = 1024
"""How many compressed bytes are decompressed in one step."""

_FRAME_HEAD: Final = 5
"""Bytes before an encrypted frame: type and length."""


class PushPull(NamedTuple):
    """The request or the reply of a push/pull state exchange."""

    join: bool
    states: list[NodeState]
    user_state: bytes


type StreamMessage = PushPull | Ping | Ack | User | ErrorReply

_MAPS: Final[dict[int, type[Struct]]] = {
    MessageType.PING: Ping,
    MessageType.ACK: Ack,
    MessageType.PUSH_PULL: PushPullHeader,
    MessageType.USER: UserHeader,
    MessageType.COMPRESS: Compressed,
    MessageType.ERROR: ErrorReply,
}


STATES_KEPT: Final = 2048
"""The maximum number of encoded member states in the cache. Each takes about 200 bytes."""

_last_encoded: Final[dict[str, tuple[NodeState, bytes]]] = {}
"""The cache of encoded member states. It is keyed by name, so that a new incarnation replaces the previous one."""


def encode_push_pull(states: Sequence[NodeState], *, join: bool, user_state: bytes = b"") -> bytes:
    """Encode the request or the reply of a push/pull state exchange, without encryption."""
    header = encode(PushPullHeader(len(states), len(user_state), join))
    return b"".join((header, *map(_encoded, states), user_state))


def _encoded(state: NodeState) -> bytes:
    """Encode a member's state, with a cache: members change rarely, but every exchange sends the whole table."""
    last = _last_encoded.get(state.name)
    if last is None or last[0] != state:
        if last is None and len(_last_encoded) >= STATES_KEPT:
            del _last_encoded[next(iter(_last_encoded))]
        last = state, encode(state)
        _last_encoded[state.name] = last
    return last[1]


def encode_user(payload: bytes) -> bytes:
    """A user message as it travels on a stream, before encryption."""
    return encode(UserHeader(len(payload))) + payload


def frame(
    message: bytes,
    keyring: Keyring | None,
    entropy: Callable[[int], bytes],
    protocol_version: int,
    key: bytes | None = None,
    label: bytes = b"",
) -> bytes:
    """Return the message as one encrypted frame, or unchanged if `keyring` is None.

    `label` is memberlist's cluster label. It is authenticated as associated data, but is not part of the result: the
    side that opens the connection sends it before the frame.
    """
    if keyring is None:
        return message
    padding = 16 - len(message) % 16 if protocol_version == 1 else 0
    length = overhead(2) + len(message) + padding
    head = bytes((MessageType.ENCRYPT,)) + length.to_bytes(4, "big")
    return head + seal(message, keyring, entropy, protocol_version, head + label, key)


class StreamReader:
    """Incrementally decodes the single message that one direction of a stream carries.

    Args:
        config: limits, and the ring's label.
        keyring: keys; None for plain text.
        reply: whether this is the reply on an outgoing stream, which carries no label.
    """

    def __init__(self, config: SwimConfig, keyring: Keyring | None, *, reply: bool = False) -> None:
        self._config = config
        self._keyring = keyring
        self._label = config.label.encode()
        self._wanted: bytes | None = b"" if reply else self._label
        """The memberlist cluster label that the stream must start with. None once that has been checked."""
        self._sealed = bytearray()
        self._reader: _MessageReader | None = None
        self._expansion: _Expansion | None = None
        self.buffered = 0
        """The bytes received and decompressed so far. The caller limits their sum over all streams."""
        self.key: bytes | None = None
        """The key that decrypted the peer's message. None until then."""

    @property
    def expanding(self) -> bool:
        """Whether the whole message has arrived, but `step` must still decompress some of it."""
        return self._expansion is not None

    @property
    def unexpanded(self) -> int:
        """Compressed bytes that `step` has still to expand."""
        return self._expansion.left if self._expansion is not None else 0

    def step(self) -> StreamMessage | None:
        """Decompress one slice, about a millisecond's work. Return the message once it is complete, else None.

        Raises:
            DecodeError: the stream is invalid, and must be closed.
        """
        assert self._expansion is not None
        before = self._expansion.expanded
        try:
            return self._expansion.step()
        finally:
            self.buffered += self._expansion.expanded - before

    def feed(self, data: bytes) -> StreamMessage | None:
        """Add received bytes. Return the message once it is complete, else None. Trailing bytes are ignored.

        Raises:
            DecodeError: the stream is invalid, and must be closed.
        """
        message = self._consume(data)
        if isinstance(message, Compressed):
            self._expansion = _Expansion(message, self._config)
            return self.step()
        return message

    def _consume(self, data: bytes) -> StreamMessage | Compressed | None:
        self.buffered += len(data)
        if self.buffered > self._config.max_stream_bytes + _FRAME_HEAD:
            raise DecodeError(RejectReason.TOO_LARGE, f"more than {self._config.max_stream_bytes} bytes")
        if self._expansion is not None:
            return None
        if self._reader is not None:
            return self._reader.feed(data)
        self._sealed += data
        if not self._sealed:
            return None
        if self._wanted is not None:
            found = take_label(self._sealed)
            if found is None:
                return None
            check_label(found.text, self._wanted)
            self._wanted = None
            del self._sealed[: found.size]
            if not self._sealed:
                return None
        first = self._sealed[0]
        if first == MessageType.ENCRYPT:
            return self._feed_frame()
        if self._keyring is not None and self._config.gossip_verify_incoming:
            raise DecodeError(RejectReason.UNENCRYPTED, f"begins with byte {first}, not an encrypted frame")
        self._reader = _MessageReader(self._config)
        return self._reader.feed(bytes(self._sealed))

    def truncated(self) -> DecodeError:
        """Return the error for a stream that ends before its message is complete."""
        return DecodeError(RejectReason.TRUNCATED, f"ended after {self.buffered} bytes")

    def _feed_frame(self) -> StreamMessage | Compressed | None:
        if self._keyring is None:
            raise DecodeError(RejectReason.ENCRYPTED, "an encrypted frame; this ring has no key")
        if len(self._sealed) < _FRAME_HEAD:
            return None
        head = bytes(self._sealed[:_FRAME_HEAD])
        length = int.from_bytes(head[1:], "big")
        if length > self._config.max_stream_bytes:
            raise DecodeError(RejectReason.TOO_LARGE, f"an encrypted frame of {length} bytes")
        if len(self._sealed) < _FRAME_HEAD + length:
            return None
        sealed = bytes(self._sealed[_FRAME_HEAD : _FRAME_HEAD + length])
        opened = unseal(sealed, self._keyring, head + self._label)
        self.key = opened.key
        message = _MessageReader(self._config).feed(opened.plaintext)
        if message is None:
            raise DecodeError(RejectReason.TRUNCATED, "an encrypted frame ends within its message")
        return message


class _MessageReader:
    """Parses one unencrypted stream message incrementally, without parsing any byte twice."""

    def __init__(self, config: SwimConfig, *, compressed: bool = False) -> None:
        self._config = config
        self._inner = compressed
        self._kind: int | None = None
        self._header: PushPullHeader | UserHeader | None = None
        self._states: list[NodeState] = []
        self._payload = bytearray()
        self._unpacker = msgpack.Unpacker(
            raw=True,
            strict_map_key=True,
            max_buffer_size=max(config.max_stream_bytes, config.max_decompressed_bytes),
            max_array_len=ARRAY_MAX,
            max_map_len=MAP_MAX,
        )

    def feed(self, data: bytes) -> StreamMessage | Compressed | None:
        if self._kind is None:
            if not data:
                return None
            self._kind = data[0]
            data = data[1:]
            if self._kind not in _MAPS or (self._inner and self._kind == MessageType.COMPRESS):
                raise DecodeError(RejectReason.UNSUPPORTED, f"message type {self._kind} on a stream")
        try:
            self._unpacker.feed(data)
            return self._advance()
        except msgpack.OutOfData:
            return None
        except MSGPACK_ERRORS as error:
            raise DecodeError(RejectReason.MALFORMED, f"stream: {type(error).__name__}") from None

    def _advance(self) -> StreamMessage | Compressed | None:
        assert self._kind is not None
        if self._header is None:
            message = from_object(self._unpacker.unpack(), _MAPS[self._kind])
            if isinstance(message, (Compressed, Ping, Ack, ErrorReply)):
                return message
            assert isinstance(message, (PushPullHeader, UserHeader))
            self._header = self._checked(message)
        header = self._header
        if isinstance(header, UserHeader):
            complete = self._read_payload(header.length)
            return User(bytes(self._payload)) if complete else None
        while len(self._states) < header.nodes:
            self._states.append(from_object(self._unpacker.unpack(), NodeState))
        if not self._read_payload(header.user_state_len):
            return None
        return PushPull(header.join, self._states, bytes(self._payload))

    def _read_payload(self, length: int) -> bool:
        if len(self._payload) < length:
            self._payload += self._unpacker.read_bytes(length - len(self._payload))
        return len(self._payload) >= length

    def _checked(self, header: PushPullHeader | UserHeader) -> PushPullHeader | UserHeader:
        config = self._config
        if isinstance(header, UserHeader):
            payload = header.length
        else:
            payload = header.user_state_len
            # Allow more than `max_members`, since a peer may also list members that have left or have expired here.
            if header.nodes > 2 * config.max_members:
                raise DecodeError(RejectReason.TOO_LARGE, f"announces {header.nodes} members")
        if payload > config.max_user_bytes:
            raise DecodeError(RejectReason.TOO_LARGE, f"announces {payload} bytes of user data")
        return header


class _Expansion:
    """Decompresses a message in slices, and parses the output incrementally."""

    def __init__(self, wrapper: Compressed, config: SwimConfig) -> None:
        self._data = memoryview(compressed(wrapper))
        self._decoder = lzw.Decoder(config.max_decompressed_bytes)
        self._reader = _MessageReader(config, compressed=True)
        self.expanded = 0

    @property
    def left(self) -> int:
        """Bytes not yet expanded."""
        return len(self._data)

    def step(self) -> StreamMessage | None:
        plain = self._decoder.take(self._data[:_SLICE])
        self._data = self._data[_SLICE:]
        self.expanded += len(plain)
        message = self._reader.feed(plain)
        if message is not None:
            assert not isinstance(message, Compressed), "refused by the inner reader"
            return message
        if self._decoder.ended:
            raise DecodeError(RejectReason.TRUNCATED, "a compressed stream ends within its message")
        if not self._data:
            raise lzw.truncated()
        return None
