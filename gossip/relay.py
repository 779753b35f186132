"""Pings on behalf of members that got no answer themselves (memberlist net.go, handleIndirectPing)."""

from typing import NamedTuple

from gossip.context import Context
from gossip.errors import RejectReason
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.transmit import Transmitter
from gossip.wire.address import Endpoint, endpoint, is_address
from gossip.wire.messages import Ack, IndirectPing, Nack, Ping, encode


class _Asked(NamedTuple):
    reply_to: Endpoint
    sequence: int
    nack: bool


class Relay:
    """The indirect pings that this node runs for other members. The target need not be a member."""

    def __init__(self, context: Context, transmitter: Transmitter, membership: Membership) -> None:
        self._context = context
        self._transmitter = transmitter
        self._membership = membership
        self._asked: dict[int, _Asked] = {}

    def __len__(self) -> int:
        return len(self._asked)

    def ask(self, request: IndirectPing, source: Endpoint, now: float) -> None:
        """Ping the target of an indirect ping request. The requester gets the ack, or a nack if it asked for one."""
        if not is_address(request.target):
            self._context.reject(source, RejectReason.MALFORMED, "indirect ping without an address", now)
            return
        if len(self._asked) >= self._context.config.max_relays:
            self._context.reject(source, RejectReason.BUSY, "too many indirect pings at once", now)
            return
        me = self._membership.me
        sequence = self._context.take_sequence()
        reply_to = reply_endpoint(request.source_addr, request.source_port, source)
        self._asked[sequence] = _Asked(reply_to, request.seq, request.nack)
        self._context.timers.set((TimerKind.RELAY, sequence), now + self._context.config.probe_timeout_s)
        ping = Ping(sequence, request.node, me.addr, me.port, me.name)
        # Piggyback no gossip. Each gossip message is sent a limited number of times, and the target is probably dead.
        self._transmitter.send_alone(endpoint(request.target, request.port or me.port), encode(ping))

    def handle_ack(self, sequence: int) -> bool:
        """Forward an ack to the requester of an indirect ping. Return False if it matches none."""
        asked = self._asked.pop(sequence, None)
        if asked is None:
            return False
        self._context.timers.cancel((TimerKind.RELAY, sequence))
        self._transmitter.send(asked.reply_to, encode(Ack(asked.sequence)))
        return True

    def handle_timeout(self, sequence: int) -> None:
        """End an indirect ping that has timed out, and send a nack if one was requested."""
        asked = self._asked.pop(sequence, None)
        if asked is not None and asked.nack:
            self._transmitter.send(asked.reply_to, encode(Nack(asked.sequence)))


def reply_endpoint(addr: bytes, port: int, source: Endpoint) -> Endpoint:
    """Return where to send a reply: the address in the request if it is valid, else the packet's source."""
    return endpoint(addr, port) if port and is_address(addr) else source
