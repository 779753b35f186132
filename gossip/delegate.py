"""Application data on the ring: user messages, state in push/pull exchanges, and ack payloads.

memberlist calls back into a delegate (delegate.go, ping_delegate.go). Here the application supplies bytes in advance
and reads outputs later, so that it can never delay the node's replies.
"""

from typing import Final

from gossip.context import Context
from gossip.errors import UsageError
from gossip.exchange import Exchanges
from gossip.member import Member
from gossip.outputs import StreamPurpose
from gossip.queue import BroadcastQueue
from gossip.state import Membership
from gossip.transmit import Transmitter
from gossip.wire.messages import Ack, Ping, User, encode
from gossip.wire.packet import COMPOUND_OVERHEAD, PacketCodec

_MAX_WAITING: Final = 1024
"""The maximum number of application messages in the gossip queue."""


class Delegate:
    """Sends the application's messages, state and ack payload, and checks their sizes."""

    def __init__(
        self,
        context: Context,
        codec: PacketCodec,
        queue: BroadcastQueue,
        transmitter: Transmitter,
        membership: Membership,
        exchanges: Exchanges,
    ) -> None:
        self._context = context
        self._budget = codec.budget - COMPOUND_OVERHEAD - len(encode(User(b"")))
        self._queue = queue
        self._transmitter = transmitter
        self._membership = membership
        self._exchanges = exchanges
        self._waiting = 0
        self._number = 0
        self._ack_payload = b""

    def __len__(self) -> int:
        return self._waiting

    def answer(self, ping: Ping) -> bytes:
        """The ack to a ping that came by UDP."""
        return encode(Ack(ping.seq, self._ack_payload))

    def set_ack_payload(self, payload: bytes) -> None:
        """Add these bytes to every ack by UDP."""
        self._check(payload, self._budget // 2, "ack payload")
        self._ack_payload = payload

    def set_local_state(self, state: bytes) -> None:
        """Send these bytes with every exchange of state."""
        self._check(state, self._context.config.max_user_bytes, "state")
        self._exchanges.local_state = state

    def send(self, name: str, payload: bytes, now: float, *, reliable: bool) -> int | None:
        """Send a message to one member. Return the stream number if it is `reliable` (TCP), else None."""
        member = self._known(name)
        if not reliable:
            self._check(payload, self._budget, "message")
            self._transmitter.send_together(member, [encode(User(payload))])
            return None
        config = self._context.config
        self._check(payload, config.max_user_bytes, "message")
        number = self._exchanges.open(
            StreamPurpose.USER, member.endpoint, now, timeout_s=config.tcp_timeout_s, user=payload
        )
        if number is None:
            raise UsageError(f"message: {config.max_streams} streams are under way; try again later")
        return number

    def broadcast(self, payload: bytes) -> None:
        """Queue a message to be gossiped to all members."""
        self._check(payload, self._budget, "broadcast")
        if self._waiting >= _MAX_WAITING:
            raise UsageError(f"broadcast: {_MAX_WAITING} messages wait to be gossiped; try again later")
        self._waiting += 1
        self._number += 1
        # The queue's other keys are member names, so start this key with NUL to keep it distinct. If a member had such
        # a name anyway, just one queued message would be lost.
        self._queue.put(f"\0user{self._number}", encode(User(payload)), on_done=self._handle_sent)

    def _handle_sent(self) -> None:
        self._waiting -= 1

    def _known(self, name: str) -> Member:
        member = self._membership.members.get(name)
        if member is None or not member.state.present:
            raise UsageError(f"message: no member {name!r} is present in the ring")
        return member

    @staticmethod
    def _check(data: bytes, limit: int, what: str) -> None:
        if len(data) > limit:
            raise UsageError(f"{what}: has {len(data)} bytes; {limit} are allowed")
