"""Lines of text between the speaker and BFD's process: fields with tabs between them."""

from __future__ import annotations

from collections.abc import Mapping

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.session import Path
from announcer.bfd.table import Report


def encode_sessions(sessions: Mapping[Key, SessionConfig]) -> bytes:
    """All sessions that there are to be, in one line."""
    fields = [
        text for key, config in sessions.items() for text in (*key, *(str(int(value)) for value in config))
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
        sessions[Key(peer, local, vrf)] = SessionConfig(
            rx, tx, multiplier, echo_interval, bool(echo), bool(passive), ttl, bool(multihop)
        )
    return sessions


def encode_report(report: Report) -> bytes:
    """How one session is."""
    return "\t".join((*report.key, *map(str, report[1:]))).encode() + b"\n"


def decode_report(line: bytes) -> Report:
    """The reverse of `encode_report`."""
    peer, local, vrf, path, reason, problem, *counts = line.decode().removesuffix("\n").split("\t")
    received, sent, ups, downs = map(int, counts)
    return Report(Key(peer, local, vrf), Path(path), reason, problem, received, sent, ups, downs)
