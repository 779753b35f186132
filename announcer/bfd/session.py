"""One BFD session in asynchronous mode (RFC 5880 section 6). Sans-IO: a shell owns socket and clock.

After every call the shell performs `take_outputs` in order, and calls `handle_timer` at `next_deadline`. What has arrived goes
in before a timer that is due, or a late shell takes a living peer for a silent one.
"""

from __future__ import annotations

from enum import StrEnum
from random import Random
from typing import Final, NamedTuple, TypeAlias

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
"""Shortest interval that is offered outside of the state Up (section 6.8.3)."""
FAREWELLS: Final = 3
"""Packets that tell the peer of an orderly end; it takes the silence after them for a failure if all are lost."""


class Path(StrEnum):
    """What the session says about the way to the peer. Only DOWN is a failure."""

    UNKNOWN = "unknown"
    """Nobody looks: BFD's process does not run."""
    WAITING = "waiting"
    """The peer has not taken up the session yet."""
    UP = "up"
    DOWN = "down"
    """The session was up, and one side no longer hears the other."""
    ADMIN_DOWN = "adminDown"
    """The peer has ended the session on purpose, which says nothing about the way."""


class Send(NamedTuple):
    """Send this packet to the peer."""

    packet: Packet


class Changed(NamedTuple):
    """The way to the peer is in another state. `reason` says in words why it is not up."""

    path: Path
    reason: str = ""


Output: TypeAlias = Send | Changed


class _Timing(NamedTuple):
    """The two intervals that this side tells in its packets."""

    tx_us: int
    rx_us: int


_SILENT: Final = Packet(State.DOWN, mine=0, yours=0, multiplier=1, desired_tx_us=0, required_rx_us=1)
"""Stands for the last packet of a peer that was not heard for a detection time: the initial values of section 6.8.1."""
_FRR_ECHO_RX_US: Final = 50_000


def _reads_final_as_independent(remote: Packet) -> bool:
    """Whether the peer looks like FRR with `check-control-plane-failure`: the C bit, and FRR's default echo interval.

    Before 10.1 it tests the F bit in place of the C bit, and would keep a dead node until the hold time (docs/decisions/038).
    """
    return remote.independent and remote.required_echo_rx_us == _FRR_ECHO_RX_US


class Session:
    """Watches the way to one peer from construction until `stop`."""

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
        """The share of the interval after which the next packet goes out; the first one goes at once."""
        self._agreed = self._told
        """The intervals that the peer has confirmed."""
        self._polled: _Timing | None = None
        """The intervals that a poll sequence is having confirmed."""
        self._pausing = False
        """One packet without the poll bit separates two poll sequences; else an answer to the first one ends the second."""

    # What the application wants

    def configure(self, config: SessionConfig) -> None:
        """Go on with other intervals; a poll sequence tells them to the peer."""
        self.config = config
        if self.state is not State.UP:
            self._agreed = self._told

    def resume(self, discriminator: int) -> None:
        """Continue a session that the peer still has up under this number: its next packet brings this side up."""
        self.discriminator = discriminator
        self._enter(State.INIT, 0)

    def stop(self) -> None:
        """Tell the peer that the session ends on purpose, and say nothing more."""
        if self.state is not State.ADMIN_DOWN:
            self.state, self._diagnostic = State.ADMIN_DOWN, ADMINISTRATIVELY_DOWN
            self._outputs += [Send(self._packet())] * FAREWELLS

    # What the peer says

    def receive(self, packet: Packet, now: float) -> None:
        """A packet of the peer has come (section 6.8.6, from where the session is found)."""
        if self.state is State.ADMIN_DOWN:
            return
        self._remote, self._heard_at = packet, now
        if packet.final and self._polled is not None:
            self._agreed, self._polled, self._pausing = self._polled, None, True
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
                self._tell(
                    Path.ADMIN_DOWN, f"the peer has ended the session: {diagnostic_words(packet.diagnostic)}"
                )
            case State.DOWN, State.DOWN:
                self._enter(State.INIT, self._diagnostic)
            case (State.DOWN, State.INIT) | (State.INIT, State.INIT | State.UP):
                self._enter(State.UP, 0)
                self._tell(Path.UP)
            case State.UP, State.DOWN:
                self._enter(State.DOWN, SIGNALED_DOWN)
                self._tell(Path.DOWN, f"the peer said: {diagnostic_words(packet.diagnostic)}")
            case _:
                pass
        if self.path is Path.ADMIN_DOWN and packet.state is not State.ADMIN_DOWN:
            self._tell(Path.WAITING)

    # Time

    def next_deadline(self) -> float | None:
        """When `handle_timer` has to be called."""
        return min((time for time in (self._expires_at(), self._due_at()) if time is not None), default=None)

    def handle_timer(self, now: float) -> None:
        """Do what is due."""
        expires_at = self._expires_at()
        if expires_at is not None and expires_at <= now:
            silent_s = now - self._heard_at
            self._remote = _SILENT
            if self.state is State.UP:
                self._tell(Path.DOWN, f"no packet from the peer for {silent_s:.2f} s")
            if self.state is not State.DOWN:
                self._enter(State.DOWN, EXPIRED)
                if self._interval_us() is not None:
                    self._transmit(now)
        due_at = self._due_at()
        if due_at is not None and due_at <= now:
            self._transmit(now)

    def take_outputs(self) -> list[Output]:
        """What the shell has to do, in this order."""
        outputs, self._outputs = self._outputs, []
        return outputs

    def detection_time_s(self) -> float:
        """The peer counts as lost once it was silent for so long (section 6.8.4)."""
        # A shorter interval counts once the peer knows of it.
        required_us = max(self._told.rx_us, self._agreed.rx_us)
        return self._remote.multiplier * max(required_us, self._remote.desired_tx_us) / 1e6

    # Inside

    @property
    def _told(self) -> _Timing:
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
        """Between packets, before jitter; None where none may be sent (section 6.8.7)."""
        remote = self._remote
        waits = self.config.passive_mode and remote is _SILENT
        # A peer in demand mode wants packets only while there is something to confirm.
        both_up = self.state is State.UP and remote.state is State.UP
        unwanted = not remote.required_rx_us or (remote.demand and both_up and self._agreed == self._told)
        if waits or unwanted or self.state is State.ADMIN_DOWN:
            return None
        # A longer interval counts once the peer knows of it.
        return max(min(self._told.tx_us, self._agreed.tx_us), remote.required_rx_us)

    def _transmit(self, now: float) -> None:
        """Send the packet of this interval."""
        if self._pausing:
            self._pausing = False
        elif self.state is State.UP and self._polled is None and self._agreed != self._told:
            self._polled = self._told
        poll = self._polled is not None
        final = not poll and self.state is State.UP and _reads_final_as_independent(self._remote)
        self._outputs.append(Send(self._packet()._replace(poll=poll, final=final)))
        self._sent_at = now
        self._jitter = self._rng.uniform(0.75, 0.9 if self.config.detect_multiplier == 1 else 1.0)

    def _packet(self) -> Packet:
        told = self._told
        return Packet(
            self.state,
            mine=self.discriminator,
            yours=self._remote.mine,
            multiplier=self.config.detect_multiplier,
            desired_tx_us=told.tx_us,
            required_rx_us=told.rx_us,
            diagnostic=self._diagnostic,
        )

    def _enter(self, state: State, diagnostic: int) -> None:
        self.state, self._diagnostic = state, diagnostic
        if state is not State.UP:
            self._agreed, self._polled, self._pausing = self._told, None, False

    def _tell(self, path: Path, reason: str = "") -> None:
        if path is not self.path:
            self.path = path
            self._outputs.append(Changed(path, reason))
