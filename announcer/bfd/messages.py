"""Lines of text between the speaker and BFD's process: fields with tabs between them."""

from __future__ import annotations

from collections.abc import Mapping

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.session import Path
from announcer.bfd.table import Report


def _fields(key: Key) -> tuple[str, str, str]:
    # A user wrote the VRF's name, so it may hold a tab.
    return key.peer, key.local, key.vrf.encode().hex()


def _key(peer: str, local: str, vrf: str) -> Key:
    return Key(peer, local, bytes.fromhex(vrf).decode())


def encode_sessions(sessions: Mapping[Key, SessionConfig]) -> bytes:
    """All sessions that there are to be, in one line."""
    fields = [
        text
        for key, config in sessions.items()
        for text in (*_fields(key), *(str(int(value)) for value in config))
    ]
    return "\t".join(fields).encode() + b"\n"


def decode_sessions(line: bytes) -> dict[Key, SessionConfig]:
    """The reverse of `encode_sessions`."""
    fields = line.decode().removesuffix("\n").split("\t")
    width = len(Key._fields) + len(SessionConfig._fields)
    sessions = {}
    for start in range(0, len(fields) - 1, width):
        peer, local, vrf, *texts = fields[start : start + width]
        rx, tx, multiplier, echo_interval, echo, passive, ttl, multihop = map(int, texts)
        sessions[_key(peer, local, vrf)] = SessionConfig(
            rx, tx, multiplier, echo_interval, bool(echo), bool(passive), ttl, bool(multihop)
        )
    return sessions


def encode_report(report: Report) -> bytes:
    """How one session is."""
    return "\t".join((*_fields(report.key), *map(str, report[1:]))).encode() + b"\n"


def decode_report(line: bytes) -> Report:
    """The reverse of `encode_report`."""
    peer, local, vrf, path, reason, problem, *counts = line.decode().removesuffix("\n").split("\t")
    received, sent, ups, downs = map(int, counts)
    return Report(_key(peer, local, vrf), Path(path), reason, problem, received, sent, ups, downs)
