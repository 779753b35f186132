"""Sends the heartbeat failure detector's signed pings: directly, through other members, or over TCP."""

from collections.abc import Mapping
from typing import Final

from gossip.exchange import Exchanges
from gossip.fastlane.probes import PendingProbes, Way
from gossip.fastlane.watch import Watch
from gossip.member import Member, MemberState
from gossip.outputs import StreamPurpose
from gossip.state import Membership
from gossip.transmit import Transmitter
from gossip.wire.messages import IndirectPing, Ping, Suspect, encode

_RELAYS: Final = 2


class Pinger:
    """Sends signed pings, and records each in `probes` to match its ack. Times are monotonic seconds."""

    def __init__(
        self, transmitter: Transmitter, membership: Membership, exchanges: Exchanges, probes: PendingProbes
    ) -> None:
        self._transmitter = transmitter
        self._membership = membership
        self._exchanges = exchanges
        self._probes = probes
        self._me = membership.me

    def direct(self, watch: Watch, member: Member, now: float) -> None:
        """Send a UDP ping to a monitored member."""
        ping = self._register_ping(member, Way.DIRECT, now)
        watch.loss.record_sent(ping.seq, now)
        if watch.accused or member.state is MemberState.SUSPECT:
            # Attach a Suspect message, so that the member can refute it at once. The gossiped copies may have been lost
            # in a partition.
            accusation = Suspect(member.incarnation, member.name, self._me.name)
            self._transmitter.send_together(member, [encode(ping), encode(accusation)])
        else:
            self._transmitter.send_alone(member.endpoint, encode(ping))

    def over_tcp(self, member: Member, now: float, timeout_s: float) -> None:
        """Ping a member over a new connection."""
        ping = self._register_ping(member, Way.BY_TCP, now)
        self._exchanges.open(StreamPurpose.PING, member.endpoint, now, timeout_s=timeout_s, ping=ping)

    def through_any(self, member: Member, watches: Mapping[str, Watch], now: float) -> None:
        """Send indirect ping requests for `member` to two random live members that are not missing heartbeats."""
        relays = self._membership.pick(
            _RELAYS,
            lambda other: (
                other.state is MemberState.ALIVE
                and other is not self._me
                and other is not member
                and not (other.name in watches and watches[other.name].silent)
            ),
        )
        for relay in relays:
            self.through(relay, member, now)
            if relay.name not in watches:
                # Ping the intermediary too, because its ack shows that this node's own link works. This node needs that
                # evidence before it accuses anyone, and all members that it monitors may be silent.
                ping = self._register_ping(relay, Way.DIRECT, now)
                self._transmitter.send_alone(relay.endpoint, encode(ping))

    def through(self, relay: Member, member: Member, now: float) -> None:
        """Ask `relay` to ping `member`."""
        me = self._me
        sequence = self._probes.ask(member.name, Way.BY_RELAY, now)
        request = IndirectPing(
            sequence, member.addr, member.port, member.name, False, me.addr, me.port, me.name
        )
        self._transmitter.send_alone(relay.endpoint, encode(request))

    def _register_ping(self, member: Member, way: Way, now: float) -> Ping:
        me = self._me
        sequence = self._probes.ask(member.name, way, now)
        return Ping(sequence, member.name, me.addr, me.port, me.name)
