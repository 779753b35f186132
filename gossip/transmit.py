"""Sends datagrams, and piggybacks queued gossip on them."""

from typing import Final

from gossip.context import Context
from gossip.member import Member
from gossip.outputs import SendDatagram
from gossip.queue import BroadcastQueue
from gossip.state import Membership
from gossip.wire.address import Endpoint
from gossip.wire.messages import CLASS_NAMES
from gossip.wire.packet import COMPOUND_OVERHEAD, PacketCodec

_CRC_SINCE: Final = 5
"""Protocol version from which members understand the CRC wrapper (memberlist net.go)."""


class Transmitter:
    """Packs messages, adds queued broadcasts, emits the datagrams."""

    def __init__(
        self, context: Context, codec: PacketCodec, queue: BroadcastQueue, membership: Membership
    ) -> None:
        self._context = context
        self._codec = codec
        self._queue = queue
        self._membership = membership

    def send(self, to: Endpoint, message: bytes) -> None:
        """Send a message, such as a ping or an ack, with queued gossip piggybacked."""
        parts = [message]
        if len(self._queue):
            free = self._codec.budget - len(message) - COMPOUND_OVERHEAD
            parts += self._queue.take(free, len(self._membership.order))
        self._emit(to, parts, self._namesake(to))

    def send_alone(self, to: Endpoint, message: bytes) -> None:
        """Send a message without piggybacked gossip.

        Each gossip message is sent a limited number of times. Frequent packets to the same few members, such as
        heartbeats, would use up that limit before the other members got the message.
        """
        self._emit(to, [message], self._namesake(to))

    def send_together(self, to: Member, parts: list[bytes]) -> None:
        """Send exactly these messages to a member in one packet, without piggybacked gossip."""
        self._emit(to.endpoint, parts, to)

    def in_packets(self, messages: list[bytes]) -> list[list[bytes]]:
        """Split encoded messages into groups that each fit into one packet."""
        # A compound packet has two bytes of length for each message, and at most 255 messages.
        count = min(255, max(1, self._codec.budget // (2 + max(map(len, messages)))))
        return [messages[at : at + count] for at in range(0, len(messages), count)]

    def gossip(self, to: Member) -> bool:
        """Send a packet of queued gossip. Return False if there was nothing to send."""
        parts = self._queue.take(self._codec.budget, len(self._membership.order))
        if not parts:
            return False
        self._emit(to.endpoint, parts, to)
        return True

    def _namesake(self, to: Endpoint) -> Member | None:
        """Return the member whose name equals the destination's IP address, or None.

        This copies a quirk of memberlist (net.go, rawSendMsgPacket). To decide whether a ping or an ack gets a CRC, it
        looks up the receiver's IP address in its table of member names.
        """
        return self._membership.members.get(to.host)

    def _emit(self, to: Endpoint, parts: list[bytes], receiver: Member | None) -> None:
        """Send a packet, with a CRC if the receiver is known to understand it."""
        crc = receiver is not None and receiver.versions.protocol_max >= _CRC_SINCE
        traffic = self._context.counters.sent[CLASS_NAMES[parts[0][0]]]
        for data in self._codec.pack_for(to, parts, crc=crc):
            traffic.packets += 1
            traffic.bytes += len(data)
            self._context.outputs.append(SendDatagram(to, data))
