"""All sessions of a node: finds the one that a datagram belongs to, and counts. Sans-IO, in the shape of a session."""

from __future__ import annotations

from collections.abc import Mapping
from random import Random
from typing import Final, NamedTuple, TypeAlias

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.packet import Packet, decode
from announcer.bfd.session import Changed, Path, Send, Session

DIRECT_TTL: Final = 255
"""Of a packet that no router has forwarded; all packets are sent with it (RFC 5881 section 5)."""
REPORT_S: Final = 5.0
"""Counters that have changed are told so often."""
MOST_PROBLEMS: Final = 8
"""Told of one session before it comes up; a broken peer may think of a different one for each packet."""


class Datagram(NamedTuple):
    """What came to one of the two ports, and how."""

    data: bytes
    peer: str
    local: str
    ttl: int
    multihop: bool
    vrf: str = ""


class Transmit(NamedTuple):
    """Send this for the session."""

    key: Key
    data: bytes
    multihop: bool


class Ended(NamedTuple):
    """The session is gone, and its socket has no more use."""

    key: Key


class Report(NamedTuple):
    """How a session is. `problem` is the last thing that went wrong with a packet, empty once the session came up."""

    key: Key
    path: Path = Path.WAITING
    reason: str = ""
    problem: str = ""
    received: int = 0
    sent: int = 0
    ups: int = 0
    downs: int = 0


Output: TypeAlias = Transmit | Ended | Report


class _Entry:
    """A session and what is told of it."""

    def __init__(self, key: Key, session: Session) -> None:
        self.session: Final = session
        self.report = self.told = Report(key)
        self.problems: set[str] = set()


class Table:
    """The sessions of this node by key and by discriminator."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._entries: dict[Key, _Entry] = {}
        self._discriminators: dict[int, _Entry] = {}
        self._outputs: list[Output] = []
        self._report_at: float | None = None

    def want(self, sessions: Mapping[Key, SessionConfig], now: float) -> None:
        """These are all that there are to be. Unchanged ones go on as they are, the peers of others hear that they end."""
        for key, entry in list(self._entries.items()):
            config = sessions.get(key)
            if config is None or config.multihop != entry.session.config.multihop:
                entry.session.stop()
                self._collect(entry)
                self._outputs.append(Ended(key))
                del self._entries[key], self._discriminators[entry.session.discriminator]
            elif config != entry.session.config:
                entry.session.configure(config)
        for key, config in sessions.items():
            if key not in self._entries:
                self._begin(key, config, now)

    def receive(self, datagram: Datagram, now: float) -> None:
        """A datagram has come. Never raises for it."""
        packet = decode(datagram.data)
        entry = self._find(datagram, packet)
        if entry is None:
            return
        least = entry.session.config.minimum_ttl if datagram.multihop else DIRECT_TTL
        if datagram.ttl < least:
            packet = f"TTL {datagram.ttl}, and {least} is the least"
        if isinstance(packet, str):
            self._problem(entry, f"a packet of the peer was refused: {packet}")
            return
        entry.report = entry.report._replace(received=entry.report.received + 1)
        entry.session.receive(packet, now)
        self._collect(entry)

    def failed(self, key: Key, problem: str) -> None:
        """Packets of this session cannot be sent or received."""
        entry = self._entries.get(key)
        if entry is not None:
            self._problem(entry, problem)

    def next_deadline(self) -> float | None:
        """When `handle_timer` has to be called."""
        deadlines = [entry.session.next_deadline() for entry in self._entries.values()]
        return min((time for time in (self._report_at, *deadlines) if time is not None), default=None)

    def handle_timer(self, now: float) -> None:
        """Do what is due."""
        for entry in self._entries.values():
            entry.session.handle_timer(now)
            self._collect(entry)
        if self._report_at is not None and self._report_at <= now:
            self._report_at = now + REPORT_S
            for entry in self._entries.values():
                self._report(entry)

    def take_outputs(self) -> list[Output]:
        """What the shell has to do, in this order."""
        outputs, self._outputs = self._outputs, []
        return outputs

    # Inside

    def _begin(self, key: Key, config: SessionConfig, now: float) -> None:
        discriminator = 0
        while not discriminator or discriminator in self._discriminators:
            discriminator = self._rng.getrandbits(32)
        session = Session(config, discriminator=discriminator, rng=self._rng, now=now)
        entry = self._entries[key] = self._discriminators[discriminator] = _Entry(key, session)
        self._outputs.append(entry.report)
        if self._report_at is None:
            self._report_at = now + REPORT_S

    def _find(self, datagram: Datagram, packet: Packet | str) -> _Entry | None:
        """By discriminator, or by addresses while the peer does not know it (RFC 5880 section 6.8.6, 5881 section 3)."""
        if isinstance(packet, Packet) and packet.yours:
            entry = self._discriminators.get(packet.yours)
        else:
            entry = self._entries.get(Key(datagram.peer, datagram.local, datagram.vrf)) or self._entries.get(
                Key(datagram.peer, vrf=datagram.vrf)
            )
        if entry is None or entry.session.config.multihop != datagram.multihop:
            return None
        key = entry.report.key
        return entry if (key.peer, key.vrf) == (datagram.peer, datagram.vrf) else None

    def _collect(self, entry: _Entry) -> None:
        """Take over what a session wants done."""
        for output in entry.session.take_outputs():
            report = entry.report
            match output:
                case Send():
                    entry.report = report._replace(sent=report.sent + 1)
                    multihop = entry.session.config.multihop
                    self._outputs.append(Transmit(report.key, output.packet.encode(), multihop))
                case Changed(path, reason):
                    up, was_up = path is Path.UP, report.path is Path.UP
                    entry.report = report._replace(
                        path=path,
                        reason=reason,
                        problem="" if up else report.problem,
                        ups=report.ups + up,
                        downs=report.downs + was_up,
                    )
                    if up:
                        entry.problems.clear()
                    self._report(entry)

    def _problem(self, entry: _Entry, problem: str) -> None:
        if problem not in entry.problems and len(entry.problems) < MOST_PROBLEMS:
            entry.problems.add(problem)
            entry.report = entry.report._replace(problem=problem)
            self._report(entry)

    def _report(self, entry: _Entry) -> None:
        if entry.report != entry.told:
            entry.told = entry.report
            self._outputs.append(entry.report)
