"""SWIM's failure detection, which probes one member after another (memberlist state.go, probeNode; Lifeguard)."""

from collections.abc import Callable
from typing import Final

from gossip.awareness import Awareness
from gossip.context import Context
from gossip.exchange import Exchanges
from gossip.member import Member, MemberState
from gossip.outputs import PingPayload, StreamPurpose
from gossip.partners import PartnerRounds
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.transmit import Transmitter
from gossip.wire.messages import Ack, IndirectPing, Ping, Suspect, encode

_TCP_PING_SINCE: Final = 3
"""Protocol version from which members answer a ping by TCP (memberlist state.go)."""

_NACK_SINCE: Final = 4
"""The protocol version from which members send a nack for a failed indirect ping."""

_MOVED: Final = 0.1
"""The share of the interval by which a probe may be delayed, to run when the process is awake anyway."""

_IDLE_TICKS: Final = 3
"""While all heartbeats are answered, a SWIM probe is sent only once in this many probe intervals. The remaining probes
keep the round-trip times up to date.
"""

_ANY_MEMBER_EVERY: Final = 100
"""In a large ring, one in this many probes goes to a random member instead of one of this node's few fixed targets. A
lower value causes more ARP broadcasts. Without random probes, most pairs of members would never test their path.
"""


class _Probe:
    """The state of the running SWIM probe."""

    __slots__ = (
        "asked_at",
        "direct",
        "end",
        "incarnation",
        "member",
        "nacks",
        "nacks_due",
        "seq",
        "stream",
        "tcp_answered",
    )

    def __init__(self, member: Member, seq: int, asked_at: float, end: float) -> None:
        self.member = member
        self.asked_at = asked_at
        self.direct = True
        self.incarnation = member.incarnation
        self.seq = seq
        self.end = end
        self.nacks = 0
        self.nacks_due = 0
        self.stream: int | None = None
        self.tcp_answered = False


class Prober:
    """Runs one SWIM probe at a time, at most one per probe interval."""

    def __init__(
        self,
        context: Context,
        transmitter: Transmitter,
        membership: Membership,
        awareness: Awareness,
        exchanges: Exchanges,
    ) -> None:
        self._context = context
        self._transmitter = transmitter
        self._membership = membership
        self._awareness = awareness
        self._exchanges = exchanges
        self.tick_near: Callable[[float, float], float] = lambda at, _: at
        """Moves a deadline to a nearby heartbeat, to share its wake-up. See `SwimNode.tick_near`."""
        self.is_idle: Callable[[], bool] = lambda: False
        """Returns whether all heartbeats are answered, so that fewer probes suffice. See `Monitor.is_idle`."""
        self._idle_ticks = 0
        self._partners = PartnerRounds(membership.partners, context.rng)
        self._current: _Probe | None = None
        self._index = 0
        self._moved_s = 0.0
        """How far the probe timer was shifted to coincide with a heartbeat. The shift is subtracted when the following
        deadline is computed, so that shifts do not accumulate.
        """
        self._missed_tick = False

    def start(self, now: float) -> None:
        """Begin probing after a random part of the interval, so that members do not move in step."""
        stagger = self._context.rng.random() * self._context.config.probe_interval_s
        self._context.timers.set((TimerKind.PROBE_TICK, 0), now + stagger)

    def tick(self, due: float, now: float) -> None:
        """Handle the probe timer, whose deadline was `due`: set it again, and start a SWIM probe.

        While all heartbeats are answered, only one call in _IDLE_TICKS starts a probe. If a probe is still running,
        the next starts when it ends.
        """
        interval = self._context.config.probe_interval_s
        due -= self._moved_s
        following = due + interval if due + interval > now else now + interval
        moved = self.tick_near(following, _MOVED * interval)
        if moved <= now:  # An idle member's heartbeat can be more than a short probe interval earlier.
            moved = following
        self._moved_s = moved - following
        self._context.timers.set((TimerKind.PROBE_TICK, 0), moved)
        self._idle_ticks = self._idle_ticks + 1 if self.is_idle() else 0
        if self._current is not None:
            self._missed_tick = True
        elif self._idle_ticks % _IDLE_TICKS == 0:
            self._probe_next(now)

    def handle_ack(self, ack: Ack, now: float) -> bool:
        """Handle a direct, late or indirect ack. Return False if it is not for the current probe."""
        probe = self._current
        if probe is None or probe.seq != ack.seq:
            return False
        if probe.direct:
            self._record_round_trip(probe, ack, now - probe.asked_at)
        self._finish(probe, alive=True, now=now)
        return True

    def _record_round_trip(self, probe: _Probe, ack: Ack, rtt_s: float) -> None:
        probe.member.rtt_s = rtt_s
        self._context.counters.rtt.add(rtt_s)
        if ack.payload:
            self._context.emit(PingPayload(probe.member.name, rtt_s, ack.payload))

    @property
    def target(self) -> str | None:
        """Name of the member that is probed now."""
        return None if self._current is None else self._current.member.name

    @property
    def direct(self) -> bool:
        """Whether a probe is running and has sent no indirect pings yet, so that any ack is a direct one."""
        return self._current is not None and self._current.direct

    def handle_nack(self, seq: int) -> None:
        """Count a nack: an intermediary is reachable, but got no ack from the probed member either."""
        if self._current is not None and self._current.seq == seq:
            self._current.nacks += 1

    def handle_tcp_answer(self, seq: int) -> None:
        """Record an ack over TCP. It makes the probe succeed at its deadline, if no UDP ack arrives earlier."""
        if self._current is not None and self._current.seq == seq:
            self._current.tcp_answered = True

    def direct_timeout(self, now: float) -> None:
        """Fall back to indirect pings and a TCP ping, because the direct ping has timed out."""
        probe = self._current
        if probe is None:
            return
        config = self._context.config
        me = self._membership.me
        member = probe.member
        probe.direct = False
        # Give the indirect pings their full time, even if this process has stalled.
        probe.end = max(probe.end, now + config.probe_interval_s - config.probe_timeout_s)
        self._context.timers.set((TimerKind.PROBE_END, 0), probe.end)
        relays = self._membership.pick(
            config.indirect_checks,
            lambda other: other.state is MemberState.ALIVE and other is not me and other is not member,
        )
        for relay in relays:
            wants_nack = relay.versions.protocol_max >= _NACK_SINCE
            probe.nacks_due += wants_nack
            request = IndirectPing(
                probe.seq, member.addr, member.port, member.name, wants_nack, me.addr, me.port, me.name
            )
            self._transmitter.send(relay.endpoint, encode(request))
        if not config.disable_tcp_pings and member.versions.protocol_max >= _TCP_PING_SINCE:
            probe.stream = self._exchanges.open(
                StreamPurpose.PING, member.endpoint, now, timeout_s=probe.end - now, ping=self._ping(probe)
            )

    def end(self, now: float) -> None:
        """Finish the running probe at its deadline. It has failed unless the TCP ping was answered."""
        if self._current is not None:
            self._finish(self._current, alive=self._current.tcp_answered, now=now)

    def _probe_next(self, now: float) -> None:
        membership = self._membership
        for _ in range(len(membership.order)):
            if self._index >= len(membership.order):
                membership.forget_dead(now)
                self._context.rng.shuffle(membership.order)
                self._index = 0
                continue
            member = membership.order[self._index]
            self._index += 1
            # Probe live members, and also those declared dead by heartbeats whose SWIM suspicion is still running. A
            # failed probe confirms that suspicion.
            if member is not membership.me and (member.state.present or member.suspicion is not None):
                self._begin(self._take_target(member), now)
                return

    def _take_target(self, member: Member) -> Member:
        """Return the member to probe in place of `member`, or `member` itself.

        In a large ring, most probes are redirected to a few fixed peers, to save ARP broadcasts. A probe of a
        suspected or dead member is not redirected.
        """
        membership = self._membership
        replaceable = membership.partners.in_use and member.state is MemberState.ALIVE
        if replaceable and (self._index - 1) % _ANY_MEMBER_EVERY:
            name = self._partners.take()
            return membership.members[name]
        return member

    def _begin(self, member: Member, now: float) -> None:
        config = self._context.config
        end = now + self._awareness.scale(config.probe_interval_s)
        sequence = self._context.take_sequence()
        probe = _Probe(member, sequence, now, end)
        self._current = probe
        self._context.counters.probes += 1
        ping = encode(self._ping(probe))
        if member.state is MemberState.ALIVE:
            self._transmitter.send(member.endpoint, ping)
        else:
            # The suspect learns of the suspicion with the ping, and so refutes as soon as it can.
            accusation = Suspect(member.incarnation, member.name, self._membership.me.name)
            self._transmitter.send_together(member, [ping, encode(accusation)])
        self._context.timers.set((TimerKind.PROBE_TIMEOUT, 0), now + config.probe_timeout_s)

    def _ping(self, probe: _Probe) -> Ping:
        me = self._membership.me
        return Ping(probe.seq, probe.member.name, me.addr, me.port, me.name)

    def _finish(self, probe: _Probe, *, alive: bool, now: float) -> None:
        self._current = None
        timers = self._context.timers
        timers.cancel((TimerKind.PROBE_TIMEOUT, 0))
        timers.cancel((TimerKind.PROBE_END, 0))
        if probe.stream is not None:
            self._exchanges.abandon(probe.stream)
        if alive:
            self._awareness.apply(-1)
        else:
            self._context.counters.probes_failed += 1
            self._awareness.apply(probe.nacks_due - probe.nacks if probe.nacks_due else 1)
            me = self._membership.me.name
            self._membership.suspect(Suspect(probe.incarnation, probe.member.name, me), now)
        if self._missed_tick:
            self._missed_tick = False
            self._probe_next(now)
