"""Finds in the speakers' logs when a failure was detected and when the successor announced the address. Pure."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

import msgspec

from vipring.times import moment

NOTICED = ("memberDead", "memberLeft")


class _Line(msgspec.Struct, frozen=True):
    ts: str = ""
    event: str = ""
    ip: str = ""
    member: str | None = None
    value: str = ""


@dataclass(frozen=True, slots=True)
class Entry:
    """One log line; `at` is in seconds of the node's clock since 1970."""

    at: float
    event: str
    ip: str
    member: str
    value: str


@dataclass(frozen=True, slots=True)
class Takeover:
    """The node (`heir`) that took over an address, and when it detected the failure and announced the address.

    Times are seconds on that node's wall clock. `noticed` is None if its log does not show the detection.
    """

    heir: str
    noticed: float | None
    announced: float


_DECODER = msgspec.json.Decoder(_Line)


def entries(text: str) -> list[Entry]:
    """The lines of one speaker's log that are JSON and have a time."""
    found = []
    for raw in text.splitlines():
        try:
            line = _DECODER.decode(raw)
        except msgspec.DecodeError, UnicodeDecodeError:
            continue
        at = moment(line.ts)
        if at is not None:
            found.append(Entry(at / 1e9, line.event, line.ip, line.member or "", line.value))
    return found


def death(log: Iterable[Entry], value: str) -> float | None:
    """Return when the speaker exited because of the drill annotation with this value, or None if not logged."""
    return next((entry.at for entry in log if entry.event == "drill" and entry.value == value), None)


def takeover(logs: Mapping[str, Iterable[Entry]], owner: str, address: str, since: float) -> Takeover | None:
    """Find the first announcement of `address` after `since` by any node but `owner`. `logs` is keyed by node."""
    found = []
    for node, log in logs.items():
        entries = [entry for entry in log if entry.at >= since]
        announced = min((e.at for e in entries if e.event == "announced" and e.ip == address), default=None)
        if node == owner or announced is None:
            continue
        noticed = min(
            (e.at for e in entries if e.event in NOTICED and e.member == owner and e.at <= announced),
            default=None,
        )
        found.append(Takeover(node, noticed, announced))
    return min(found, key=lambda each: each.announced, default=None)
