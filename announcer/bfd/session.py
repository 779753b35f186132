"""One BFD session in asynchronous mode (RFC 5880 section 6). Sans-IO: the caller owns socket and clock.

After every call, execute the results of `take_outputs` in order, and call `handle_timer` at `next_deadline`. Pass in
received packets before handling a due timer. Otherwise a caller that runs late times out a live peer.
"""

from enum import StrEnum
from random import Random
from typing import Final, NamedTuple

from announcer.bfd.config import SessionConfig
from announcer.bfd.packet import (
    ADMINISTRATIVELY_DOWN,
    EXPIRED,
    SIGNALED_DOWN,
    Packet,
    State,
    diagnostic_words,
)

SLOW_US: Final = 1_000_000
"""The shortest transmit interval that is advertised while the session is not Up (RFC 5880 section 6.8.3)."""
FAREWELLS: Final = 3
"""The number of AdminDown packets sent when a session is stopped. If all are lost, the peer sees a failure."""


class Path(StrEnum):
    """The state of the network path to a BFD peer. Only DOWN is a failure."""

    UNKNOWN = "unknown"
    """The path is not monitored, because the BFD process is not running."""
    WAITING = "waiting"
    """The session with the peer has not come up yet."""
    UP = "up"
    DOWN = "down"
    """The session was up, and one side no longer receives the other's packets."""
    ADMIN_DOWN = "adminDown"
    """The peer has shut the session down on purpose. The path may still work."""


class Send(NamedTuple):
    """Send this packet to the peer."""

    packet: Packet


class Changed(NamedTuple):
    """The state of the path to the peer has changed. `reason` explains why it is not up."""

    path: Path
    reason: str = ""


type Output = Send | Changed


class _Timing(NamedTuple):
    """The transmit and receive intervals that this side advertises in its control packets."""

    tx_us: int
    rx_us: int


_SILENT: Final = Packet(State.DOWN, mine=0, yours=0, multiplier=1, desired_tx_us=0, required_rx_us=1)
"""The placeholder for the peer's last packet, before the first one arrives and after a detection timeout.

It has the initial values of RFC 5880 section 6.8.1.
"""
_FRR_ECHO_RX_US: Final = 50_000


def _reads_final_as_independent(remote: Packet) -> bool:
    """Whether the peer looks like FRR with `check-control-plane-failure`, by its C bit and echo interval.

    FRR before 10.1 mistakes the F (Final) bit for the C (Control Plane Independent) bit. So the caller also sets F in
    periodic packets to such a peer. Otherwise FRR would keep a dead node's routes until the BGP hold time expires
    (docs/internals/bgp.md#deviations-from-rfc-5880).
    """
    return remote.independent and remote.required_echo_rx_us == _FRR_ECHO_RX_US


class Session:
    """A BFD session that monitors the path to one peer, from construction until `stop`."""

    def __init__(self, config: SessionConfig, *, discriminator: int, rng: Random, now: float) -> None:
        self.config = config
        self.discriminator = discriminator
        self.state = State.DOWN
        self.path = Path.WAITING
        self._rng = rng
        self._diagnostic = 0
        self._outputs: list[Output] = []
        self._remote = _SILENT
        self._heard_at = now
        self._sent_at = now
        self._jitter = 0.0
        """The fraction of the transmit interval to wait before the next packet. It is 0 for the first packet."""
        self._agreed = self._advertised
        """This side's transmit and receive intervals, as last confirmed by the peer while the session is up."""
        self._polled: _Timing | None = None
        """The intervals that the running poll sequence asks the peer to confirm. None if no sequence is running."""
        self._pausing = False
        """Whether the next packet must omit the Poll bit, to separate two poll sequences.

        Otherwise a late reply to the first sequence would end the second.
        """

    # Commands from the application

    def configure(self, config: SessionConfig) -> None:
        """Change the settings. If the session is up, a poll sequence negotiates the new intervals with the peer."""
        self.config = config
        if self.state is not State.UP:
            self._agreed = self._advertised

    def resume(self, discriminator: int) -> None:
        """Take over a session that the peer still has up with an earlier BFD process of this node.

        `discriminator` is the ID that the earlier process used. The peer's next packet brings this side up.
        """
        self.discriminator = discriminator
        self._enter(State.INIT, 0)

    def stop(self) -> None:
        """Send AdminDown to the peer, and stop transmitting."""
        if self.state is not State.ADMIN_DOWN:
            self.state = State.ADMIN_DOWN
            self._diagnostic = ADMINISTRATIVELY_DOWN
            self._outputs += [Send(self._packet())] * FAREWELLS

    # Packets from the peer

    def receive(self, packet: Packet, now: float) -> None:
        """Process a control packet of this session (RFC 5880 section 6.8.6, the steps after the session lookup)."""
        if self.state is State.ADMIN_DOWN:
            return
        self._remote = packet
        self._heard_at = now
        if packet.final and self._polled is not None:
            self._agreed = self._polled
            self._polled = None
            self._pausing = True
        was = self.state
        self._follow(packet)
        if packet.poll:
            self._outputs.append(Send(self._packet()._replace(final=True)))
        elif self.state is not was:
            self._transmit(now)

    def _follow(self, packet: Packet) -> None:
        match self.state, packet.state:
            case _, State.ADMIN_DOWN:
                if self.state is not State.DOWN:
                    self._enter(State.DOWN, SIGNALED_DOWN)
                self._report_path(
                    Path.ADMIN_DOWN, f"the peer has ended the session: {diagnostic_words(packet.diagnostic)}"
                )
            case State.DOWN, State.DOWN:
                self._enter(State.INIT, self._diagnostic)
            case (State.DOWN, State.INIT) | (State.INIT, State.INIT | State.UP):
                self._enter(State.UP, 0)
                self._report_path(Path.UP)
            case State.UP, State.DOWN:
                self._enter(State.DOWN, SIGNALED_DOWN)
                self._report_path(Path.DOWN, f"the peer said: {diagnostic_words(packet.diagnostic)}")
            case _:
                pass
        if self.path is Path.ADMIN_DOWN and packet.state is not State.ADMIN_DOWN:
            self._report_path(Path.WAITING)

    # The methods below run the session's timers, and return its pending outputs.

    def next_deadline(self) -> float | None:
        """When `handle_timer` has to be called."""
        return min((time for time in (self._expires_at(), self._due_at()) if time is not None), default=None)

    def handle_timer(self, now: float) -> None:
        """Time out the peer and send the periodic control packet, if either is due."""
        expires_at = self._expires_at()
        if expires_at is not None and expires_at <= now:
            silent_s = now - self._heard_at
            self._remote = _SILENT
            if self.state is State.UP:
                self._report_path(Path.DOWN, f"no packet from the peer for {silent_s:.2f} s")
            if self.state is not State.DOWN:
                self._enter(State.DOWN, EXPIRED)
                if self._interval_us() is not None:
                    self._transmit(now)
        due_at = self._due_at()
        if due_at is not None and due_at <= now:
            self._transmit(now)

    def take_outputs(self) -> list[Output]:
        """Return and clear the pending outputs, which the caller must execute in order."""
        outputs = self._outputs
        self._outputs = []
        return outputs

    def detection_time_s(self) -> float:
        """The seconds without a packet after which the peer is considered down (RFC 5880 section 6.8.4)."""
        # A shorter receive interval takes effect only after the peer has confirmed it.
        required_us = max(self._advertised.rx_us, self._agreed.rx_us)
        return self._remote.multiplier * max(required_us, self._remote.desired_tx_us) / 1e6

    @property
    def _advertised(self) -> _Timing:
        tx_us = self.config.transmit_interval_ms * 1000
        return _Timing(
            tx_us if self.state is State.UP else max(tx_us, SLOW_US), self.config.receive_interval_ms * 1000
        )

    def _expires_at(self) -> float | None:
        silent = self._remote is _SILENT or self.state is State.ADMIN_DOWN
        return None if silent else self._heard_at + self.detection_time_s()

    def _due_at(self) -> float | None:
        interval_us = self._interval_us()
        return None if interval_us is None else self._sent_at + interval_us * self._jitter / 1e6

    def _interval_us(self) -> int | None:
        """The transmit interval before jitter, or None if no periodic packet may be sent (RFC 5880 section 6.8.7)."""
        remote = self._remote
        waits = self.config.passive_mode and remote is _SILENT
        # A peer in demand mode gets periodic packets only while a change of the intervals is unconfirmed.
        both_up = self.state is State.UP and remote.state is State.UP
        unwanted = not remote.required_rx_us or (
            remote.demand and both_up and self._agreed == self._advertised
        )
        if waits or unwanted or self.state is State.ADMIN_DOWN:
            return None
        # A longer transmit interval takes effect only after the peer has confirmed it.
        return max(min(self._advertised.tx_us, self._agreed.tx_us), remote.required_rx_us)

    def _transmit(self, now: float) -> None:
        """Send a control packet and schedule the next one. Start a poll sequence if the intervals have changed."""
        if self._pausing:
            self._pausing = False
        elif self.state is State.UP and self._polled is None and self._agreed != self._advertised:
            self._polled = self._advertised
        poll = self._polled is not None
        final = not poll and self.state is State.UP and _reads_final_as_independent(self._remote)
        self._outputs.append(Send(self._packet()._replace(poll=poll, final=final)))
        self._sent_at = now
        self._jitter = self._rng.uniform(0.75, 0.9 if self.config.detect_multiplier == 1 else 1.0)

    def _packet(self) -> Packet:
        advertised = self._advertised
        return Packet(
            self.state,
            mine=self.discriminator,
            yours=self._remote.mine,
            multiplier=self.config.detect_multiplier,
            desired_tx_us=advertised.tx_us,
            required_rx_us=advertised.rx_us,
            diagnostic=self._diagnostic,
        )

    def _enter(self, state: State, diagnostic: int) -> None:
        self.state = state
        self._diagnostic = diagnostic
        if state is not State.UP:
            self._agreed = self._advertised
            self._polled = None
            self._pausing = False

    def _report_path(self, path: Path, reason: str = "") -> None:
        if path is not self.path:
            self.path = path
            self._outputs.append(Changed(path, reason))
