"""Compatibility wrappers for functions of earlier releases that announcer/child has replaced.

Only old import paths load this module (_vipring_aliases). The functions keep their behaviour, but use the current
frame format. New code uses the codecs in `protocol.py` of layer 2 and BFD.
"""
# ruff: noqa: D103

import _socket as socket
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import TypeAlias

from announcer.bfd import protocol as bfd
from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.table import SessionReport
from announcer.child import codec, privileges
from announcer.child.handle import reap
from announcer.child.setup import setup
from announcer.layer2 import messages as m
from announcer.layer2.priority import LAST_TURN
from announcer.layer2.process import protocol
from announcer.layer2.process.handle import describe_exit
from announcer.layer2.wire.frame import Network

MAX_MESSAGE = codec.MAX_FRAME
MAX_ADDRESSES = protocol.MAX_ADDRESSES

_Items: TypeAlias = Sequence[bytes]
_Parts: TypeAlias = list[tuple[bytes, _Items]]


def _frames(command: m.Command) -> list[bytes]:
    return [protocol.COMMANDS.encode([part])[0] for part in protocol.split(command)]


def _parts(command: m.Command, field: str = "addresses") -> _Parts:
    return [(frame, list(getattr(decode_command(frame), field))) for frame in _frames(command)]


def encode_renew(*, epoch: int, at: float) -> bytes:
    return _frames(m.Renew(epoch, at))[0]


def encode_add(
    addresses: _Items, *, epoch: int, at: float, known: bool = False, turn: int = LAST_TURN
) -> _Parts:
    return _parts(m.Add(epoch, at, tuple(addresses), known, turn))


def encode_remove(addresses: _Items, *, epoch: int, at: float) -> _Parts:
    return _parts(m.Remove(epoch, at, tuple(addresses)))


def encode_hand_over(addresses: _Items, *, to: bytes, epoch: int, at: float) -> _Parts:
    return _parts(m.HandOver(epoch, at, to, tuple(addresses)))


def encode_introduce(name: str, keys: _Items, *, epoch: int, at: float) -> bytes:
    return _frames(m.Introduce(epoch, at, name, tuple(keys)))[0]


def encode_members(names: _Items, *, alive: bool, epoch: int, at: float, left: bool = False) -> _Parts:
    return _parts(m.Members(epoch, at, alive, tuple(names), left), "names")


def encode_able(
    names: _Items, *, able: bool, epoch: int, at: float, prefixes: Collection[Network] = ()
) -> _Parts:
    return _parts(m.Able(epoch, at, able, tuple(names), tuple(prefixes)), "names")


def encode_locate(places: Sequence[tuple[str, bytes]], *, plain: bool, epoch: int, at: float) -> list[bytes]:
    return _frames(m.Locate(epoch, at, plain, tuple(places)))


def encode_lose(names: _Items, *, epoch: int, at: float) -> _Parts:
    return _parts(m.Lose(epoch, at, tuple(names)), "names")


def encode_repeat(addresses: _Items, *, epoch: int, at: float) -> _Parts:
    return _parts(m.Repeat(epoch, at, tuple(addresses)))


def encode_confine(addresses: _Items, interfaces: Collection[str], *, epoch: int, at: float) -> _Parts:
    return _parts(m.Confine(epoch, at, tuple(addresses), frozenset(interfaces)))


def encode_ask(name: bytes, address: bytes, *, epoch: int, at: float) -> bytes:
    return _frames(m.Ask(epoch, at, name, address))[0]


def encode_pace(frames_per_s: int, *, epoch: int, at: float) -> bytes:
    return _frames(m.Pace(epoch, at, frames_per_s))[0]


def encode_ping(networks: Sequence[Network], *, epoch: int, at: float) -> list[bytes]:
    return _frames(m.Ping(epoch, at, False, tuple(networks)))


def decode_command(message: bytes) -> m.Command:
    return protocol.COMMANDS.decode(message)[0]


def encode_events(events: Iterable[m.ResponderEvent]) -> list[bytes]:
    return protocol.EVENTS.encode(protocol.fit(events))


def decode_events(message: bytes) -> list[m.ResponderEvent]:
    return list(protocol.EVENTS.decode(message))


def encode_sessions(sessions: Mapping[Key, SessionConfig]) -> bytes:
    frames = bfd.COMMANDS.encode(map(bfd.Wanted._make, sessions.items()))
    return b"\t".join(frame.hex().encode() for frame in frames) + b"\n"


def decode_sessions(line: bytes) -> dict[Key, SessionConfig]:
    commands = (one for frame in line.decode().split() for one in bfd.COMMANDS.decode(bytes.fromhex(frame)))
    return dict(command for command in commands if isinstance(command, bfd.Wanted))


def encode_report(report: SessionReport) -> bytes:
    return bfd.REPORTS.encode([report])[0].hex().encode() + b"\n"


def decode_report(line: bytes) -> SessionReport:
    return bfd.REPORTS.decode(bytes.fromhex(line.decode()))[0]


def keep_only_raw_sockets() -> None:
    privileges.keep_only({"NET_RAW"})


def settle(link: socket.socket, *, parent: int, name: str) -> None:
    setup(link, name=name, capabilities={"NET_RAW"}, parent=parent)
    privileges.shorten_time_slice()


def reap_and_describe(pid: int) -> str:
    return describe_exit(reap(pid))
