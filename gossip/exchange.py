"""The state of incoming and outgoing TCP streams: state exchanges and TCP pings (memberlist net.go, state.go)."""

from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from gossip.context import Context
from gossip.errors import DecodeError, RejectReason
from gossip.outputs import (
    CloseStream,
    ExchangeEnded,
    OpenStream,
    RemoteState,
    StreamPurpose,
    UserMessage,
    WriteStream,
)
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.wire.address import Endpoint
from gossip.wire.keyring import Keyring
from gossip.wire.label import header
from gossip.wire.messages import Ack, ErrorReply, Ping, User, encode
from gossip.wire.peerkeys import PeerKeys
from gossip.wire.stream import PushPull, StreamMessage, StreamReader, encode_push_pull, encode_user, frame

_PAUSE_S: Final = 0.003
"""The pause between two slices of a decompression. It leaves most of the CPU time to other work."""


class _Stream:
    """The state of one TCP stream. `purpose` is None for an incoming one.

    `answered`: the reply is being written. `gone`: the connection has closed, but its data is still being
    decompressed.

    For an outgoing stream, `reported_as` is the number that the caller knows, and `message` the request. `end` is the
    overall deadline, or None if each step has its own timeout. `others` holds the keys to retry with if the peer
    cannot decrypt the request.
    """

    __slots__ = (
        "answered",
        "connected",
        "end",
        "gone",
        "message",
        "others",
        "peer",
        "purpose",
        "reader",
        "reported_as",
        "seq",
    )

    def __init__(
        self,
        peer: Endpoint,
        reader: StreamReader,
        purpose: StreamPurpose | None,
        reported_as: int,
        seq: int = 0,
        message: bytes = b"",
        others: Sequence[bytes] = (),
        end: float | None = None,
    ) -> None:
        self.peer = peer
        self.reader = reader
        self.purpose = purpose
        self.reported_as = reported_as
        self.seq = seq
        self.message = message
        self.others = others
        self.end = end
        self.connected = False
        self.answered = False
        self.gone = False


class Exchanges:
    """The protocol logic and timeouts of all of a node's TCP streams. The caller performs the I/O."""

    def __init__(
        self,
        context: Context,
        membership: Membership,
        peers: PeerKeys | None,
        entropy: Callable[[int], bytes],
    ) -> None:
        self._context = context
        self._membership = membership
        self._peers = peers
        self._entropy = entropy
        self._header = header(context.config.label.encode())
        self._streams: dict[int, _Stream] = {}
        self._last = 0
        self._joins: deque[tuple[int, Endpoint]] = deque()
        self._buffered = 0
        self._expanding: list[int] = []
        self.tcp_ping_answered: Callable[[int], None] | None = None
        """Called with the sequence number of each ping that was answered over TCP."""
        self.joined: Callable[[float], None] | None = None
        """Called with the time of each successful join."""
        self.local_state = b""
        """What the application adds to every exchange of state."""

    def sizes(self) -> dict[str, int]:
        """Return the number of streams, queued joins and buffered bytes, for leak checks."""
        return {
            "streams in": self._count(inbound=True),
            "streams out": self._count(inbound=False),
            "joins waiting": len(self._joins),
            "expansions": len(self._expanding),
            "stream bytes": self._buffered,
        }

    def join(self, seeds: Sequence[Endpoint], now: float) -> list[int]:
        """Start a state exchange with each seed. Return the stream numbers that `ExchangeEnded` will report."""
        numbers = []
        for seed in seeds:
            self._last += 1
            numbers.append(self._last)
            self._joins.append((self._last, seed))
        self._start_joins(now)
        return numbers

    def open(
        self,
        purpose: StreamPurpose,
        to: Endpoint,
        now: float,
        *,
        timeout_s: float,
        ping: Ping | None = None,
        user: bytes | None = None,
        number: int | None = None,
    ) -> int | None:
        """Open a stream to a peer. Return its number, or None if too many streams are open."""
        if self._count(inbound=False) >= self._context.config.max_streams:
            return None
        if number is None:
            self._last += 1
            number = self._last
        if ping is not None:
            message = encode(ping)
        elif user is not None:
            message = encode_user(user)
        else:
            message = self._table(join=purpose is StreamPurpose.JOIN)
        # Give a TCP ping one overall deadline that includes connecting. Its ack is useless once the liveness check that
        # sent it has timed out.
        end = now + timeout_s if purpose is StreamPurpose.PING else None
        keys = self._peers.stream_keys(to) if self._peers is not None else ()
        reader = self._reader(reply=True)
        stream = _Stream(to, reader, purpose, number, ping.seq if ping else 0, message, keys[1:], end)
        self._dial(number, stream, keys[0] if keys else None, now + timeout_s)
        return number

    def _dial(self, number: int, stream: _Stream, key: bytes | None, until: float) -> None:
        assert stream.purpose is not None
        self._streams[number] = stream
        self._context.counters.streams_out += 1
        self._context.timers.set((TimerKind.STREAM, number), until)
        data = self._header + self._frame(stream.message, key)
        self._context.emit(OpenStream(number, stream.peer, stream.purpose, data))

    def _dial_again(self, stream: _Stream, now: float) -> bool:
        """Retry a failed request on a new stream with the next encryption key, in case the peer lacks the last one.

        Return False if the peer never accepted the connection, or no key is left.
        """
        if not stream.connected or not stream.others:
            return False
        # If the peer sent an error reply, it holds the key that decrypted that reply. So try that key first.
        spoken = stream.reader.key
        key, *others = sorted(stream.others, key=lambda key: key != spoken)
        again = _Stream(
            stream.peer,
            self._reader(reply=True),
            stream.purpose,
            stream.reported_as,
            stream.seq,
            stream.message,
            others,
            stream.end,
        )
        self._last += 1
        self._dial(self._last, again, key, stream.end or now + self._context.config.tcp_timeout_s)
        return True

    def abandon(self, number: int) -> None:
        """Close a stream whose result is no longer needed."""
        current = next((key for key, stream in self._streams.items() if stream.reported_as == number), number)
        forgotten = self._forget(current)
        if forgotten is not None:
            self._context.emit(CloseStream(current))

    def accept(self, source: Endpoint, now: float) -> int | None:
        """Register an incoming connection. Return its stream number, or None if it must be closed."""
        if self._count(inbound=True) >= self._context.config.max_streams:
            made_room = self._make_room()
            if not made_room:
                self._context.reject(source, RejectReason.BUSY, "too many streams at once", now)
                return None
        self._last += 1
        self._streams[self._last] = _Stream(source, self._reader(reply=False), None, self._last)
        self._context.counters.streams_in += 1
        self._context.timers.set((TimerKind.STREAM, self._last), now + self._context.config.tcp_timeout_s)
        return self._last

    def _make_room(self) -> bool:
        """In an encrypted ring, close the oldest unauthenticated incoming stream. Return whether there was one."""
        if self._peers is None:
            return False
        streams = self._streams.items()
        oldest = next((n for n, s in streams if s.purpose is None and s.reader.key is None), None)
        if oldest is not None:
            self.abandon(oldest)
        return oldest is not None

    def handle_progress(self, number: int, now: float) -> None:
        """Restart an outgoing stream's timeout after it has connected or written its request.

        The timeout of a TCP ping is not restarted, because it covers all steps together.
        """
        stream = self._streams.get(number)
        if stream is None:
            return
        stream.connected = True
        if stream.end is None:
            self._context.timers.set((TimerKind.STREAM, number), now + self._context.config.tcp_timeout_s)

    def receive(self, number: int, data: bytes, now: float) -> None:
        """Handle bytes received on a stream. Those of a closed or already answered stream are ignored."""
        stream = self._streams.get(number)
        if stream is None or stream.answered:
            return
        if self._buffered + len(data) > self._context.config.max_buffered_bytes:
            fault = DecodeError(RejectReason.TOO_LARGE, "too many bytes of unfinished streams")
            self._refuse(number, stream, fault, now)
            return
        self._advance(number, stream, lambda: stream.reader.feed(data), now)

    def expand(self, now: float) -> None:
        """Decompress one slice of a received message, so that a large message does not block the event loop.

        The message with the least data left goes first. With round robin, all messages could time out together. In
        arrival order, a very long message would delay the others.
        """
        number = min(self._expanding, key=self._unexpanded)
        stream = self._streams.get(number)
        if stream is not None and stream.reader.expanding:
            self._advance(number, stream, stream.reader.step, now)
        stream = self._streams.get(number)
        if stream is None or not stream.reader.expanding:
            self._expanding.remove(number)
        self._arm_expansion(now)

    def _unexpanded(self, number: int) -> int:
        stream = self._streams.get(number)
        return 0 if stream is None else stream.reader.unexpanded

    def _arm_expansion(self, now: float) -> None:
        timer = (TimerKind.EXPAND, 0)
        if self._expanding and timer not in self._context.timers:
            self._context.timers.set(timer, now + _PAUSE_S)

    def _advance(
        self, number: int, stream: _Stream, action: Callable[[], StreamMessage | None], now: float
    ) -> None:
        reader = stream.reader
        before = reader.buffered
        message = None
        fault = None
        try:
            message = action()
        except DecodeError as error:
            fault = error
        self._buffered += reader.buffered - before
        if fault is None and self._buffered > self._context.config.max_buffered_bytes:
            fault = DecodeError(RejectReason.TOO_LARGE, "too many bytes of unfinished streams")
        if fault is not None:
            self._refuse(number, stream, fault, now)
            return
        if message is None:
            if reader.expanding and number not in self._expanding:
                self._expanding.append(number)
                self._arm_expansion(now)
            return
        if stream.purpose is None:
            self._serve(number, stream, message, now)
        else:
            self._take_reply(number, stream, message, now)

    def handle_end(self, number: int, error: str | None, now: float) -> None:
        """The peer closed the stream, or it broke; `error` is None for an orderly end."""
        if number in self._streams and self._streams[number].reader.expanding:
            # All data has arrived, so keep the stream until its decompression is complete.
            self._streams[number].gone = True
            return
        stream = self._forget(number)
        if stream is None:
            return
        fault = stream.reader.truncated()
        if stream.purpose is StreamPurpose.USER:
            # A user message has no reply: the peer closes the stream after reading it.
            self._report(stream, error, now)
        elif stream.purpose is not None:
            if not self._dial_again(stream, now):
                self._report(stream, error or fault.detail, now)
        elif error is None and stream.reader.buffered:
            self._context.reject(stream.peer, fault.reason, fault.detail, now)

    def handle_timeout(self, number: int, now: float) -> None:
        """Close a stream that has timed out, and report the failure."""
        stream = self._forget(number)
        if stream is None:
            return
        self._context.emit(CloseStream(number))
        if stream.purpose is not None:
            self._report(stream, "timed out", now)
        elif stream.reader.buffered:
            self._context.reject(stream.peer, RejectReason.TRUNCATED, "a stream took too long", now)

    def _answer(
        self, number: int, stream: _Stream, message: bytes, now: float, *, key: bytes | None = None
    ) -> None:
        """Send the reply on an incoming stream.

        The stream counts towards `max_streams` until the peer disconnects, for at most `tcp_timeout_s`, because
        connections are the scarce resource.
        """
        self._buffered -= stream.reader.buffered
        stream.answered = True
        stream.reader = self._reader(reply=False)
        stream.reader.key = key
        self._context.timers.set((TimerKind.STREAM, number), now + self._context.config.tcp_timeout_s)
        self._context.emit(WriteStream(number, self._frame(message, key)))
        if stream.gone:
            self._forget(number)

    def _serve(self, number: int, stream: _Stream, message: StreamMessage, now: float) -> None:
        if isinstance(message, PushPull):
            # Reply with our member table before merging the peer's, as memberlist does (net.go).
            key = stream.reader.key
            self._answer(number, stream, self._table(join=message.join), now, key=key)
            if self._peers is not None and key is not None:
                self._peers.record_sender(stream.peer.host, key)
            self._merge(message, stream.peer, now, join=message.join)
            self._record_key(stream.peer, key)
            return
        if isinstance(message, Ping) and message.node in ("", self._membership.me.name):
            self._answer(number, stream, encode(Ack(message.seq)), now, key=stream.reader.key)
            return
        self._forget(number)
        if isinstance(message, Ping):
            self._context.reject(stream.peer, RejectReason.WRONG_NODE, f"ping for {message.node!r}", now)
        elif isinstance(message, User):
            if message.payload:
                self._context.emit(UserMessage(stream.peer, message.payload, reliable=True))
        else:
            kind = type(message).__name__
            self._context.reject(stream.peer, RejectReason.UNSUPPORTED, f"{kind} begins a stream", now)
        self._context.emit(CloseStream(number))

    def _record_key(self, peer: Endpoint, key: bytes | None) -> None:
        """Record which encryption key a member used on an incoming stream.

        The member is looked up by IP address alone, because the stream's source port is ephemeral.
        """
        members = self._membership.at(peer.host)
        if self._peers is not None and key is not None and len(members) == 1:
            self._peers.record_key(members[0].endpoint, key)

    def _take_reply(self, number: int, stream: _Stream, message: StreamMessage, now: float) -> None:
        self._forget(number)
        self._context.emit(CloseStream(number))
        if isinstance(message, ErrorReply):
            retried = self._dial_again(stream, now)
            if retried:
                return
        if self._peers is not None and stream.reader.key is not None:
            self._peers.record_key(stream.peer, stream.reader.key)
        error: str | None
        if isinstance(message, ErrorReply):
            error = f"remote error: {message.error}"
            self._context.reject(stream.peer, RejectReason.REMOTE_ERROR, message.error, now)
        elif isinstance(message, Ack) and stream.purpose is StreamPurpose.PING:
            error = None if message.seq == stream.seq else "answers another ping"
            if error is None and self.tcp_ping_answered is not None:
                self.tcp_ping_answered(stream.seq)
        elif isinstance(message, PushPull) and stream.purpose in (StreamPurpose.JOIN, StreamPurpose.SYNC):
            error = self._merge(message, stream.peer, now, join=stream.purpose is StreamPurpose.JOIN)
            if error is None and stream.purpose is StreamPurpose.JOIN and self.joined is not None:
                self.joined(now)
        else:
            error = f"answers with {type(message).__name__}"
            self._context.reject(stream.peer, RejectReason.UNSUPPORTED, error, now)
        self._report(stream, error, now)

    def _table(self, *, join: bool) -> bytes:
        return encode_push_pull(self._membership.states(), join=join, user_state=self.local_state)

    def _merge(self, message: PushPull, peer: Endpoint, now: float, *, join: bool) -> str | None:
        fault = self._membership.merge(message.states, peer, now)
        if fault is None and message.user_state:
            self._context.emit(RemoteState(peer, message.user_state, join))
        return fault

    def _refuse(self, number: int, stream: _Stream, fault: DecodeError, now: float) -> None:
        self._context.reject(stream.peer, fault.reason, fault.detail, now)
        if stream.purpose is None:
            self._answer(number, stream, encode(ErrorReply(fault.detail)), now)
        else:
            self._forget(number)
            self._context.emit(CloseStream(number))
            self._report(stream, fault.detail, now)

    def _report(self, stream: _Stream, error: str | None, now: float) -> None:
        assert stream.purpose is not None
        self._context.emit(ExchangeEnded(stream.reported_as, stream.peer, stream.purpose, error))
        self._start_joins(now)

    def _start_joins(self, now: float) -> None:
        timeout = self._context.config.tcp_timeout_s
        while self._joins:
            number, seed = self._joins[0]
            opened = self.open(StreamPurpose.JOIN, seed, now, timeout_s=timeout, number=number)
            if opened is None:
                return
            self._joins.popleft()

    def _forget(self, number: int) -> _Stream | None:
        stream = self._streams.pop(number, None)
        if stream is not None:
            self._buffered -= stream.reader.buffered
            self._context.timers.cancel((TimerKind.STREAM, number))
        return stream

    def _count(self, *, inbound: bool) -> int:
        return sum((stream.purpose is None) is inbound for stream in self._streams.values())

    def _reader(self, *, reply: bool) -> StreamReader:
        return StreamReader(self._context.config, self._keyring, reply=reply)

    @property
    def _keyring(self) -> Keyring | None:
        return self._peers.keyring if self._peers is not None else None

    def _frame(self, message: bytes, key: bytes | None = None) -> bytes:
        config = self._context.config
        keyring = self._keyring if config.gossip_verify_outgoing else None
        return frame(message, keyring, self._entropy, config.protocol_version, key, config.label.encode())
