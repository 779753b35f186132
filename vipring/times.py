"""Parses the durations and timestamps of command-line arguments and logs. Pure."""

import re
from datetime import UTC, datetime, timedelta
from typing import Final

from cluster.times import go_duration

NEWS_S: Final = 3.0
"""The time within which gossip delivers a membership change to all members.

A member retransmits a message for 4 * ceil(log10(n + 1)) rounds of 0.2 s (memberlist's RetransmitMult and
GossipInterval), which is 2.4 s with 998 members. The rest allows for clock skew.
"""
MOMENTS_ALLOWED: Final = (
    "2026-11-22T10:00:00Z, also with a fraction or an offset such as +02:00; without either it is UTC"
)
DURATIONS_ALLOWED: Final = "a number with s, m, h or d, such as 90s, 1h30m or 2d"
LOCAL_MOMENTS_ALLOWED: Final = "2026-11-22, 2026-11-22T03:10 in local time, or 2026-11-22T03:10:00Z"
NS_PER_S: Final = 1_000_000_000
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_DAYS: Final = re.compile(r"\+?(\d{1,9}(?:\.\d{1,9})?)d([^+]*)", re.ASCII)
_RFC3339: Final = re.compile(
    r"(\d{4}-\d\d-\d\d)[Tt ](\d\d:\d\d:\d\d)(?:\.(\d+))?(?:[Zz]| UTC|([+-])(\d\d):(\d\d))?", re.ASCII
)


def duration(text: str) -> float | None:
    """Seconds of a Go duration that may begin with days, such as 90s or 1d12h; None for anything else.

    It may also be written as `10 min`.
    """
    text = re.sub(r"(?<=\d) (?=[a-z])|(?<=[a-z]) (?=\d)", "", text).replace("min", "m")
    days = _DAYS.fullmatch(text)
    if days is None:
        return go_duration(text)
    rest = go_duration(days[2] or "0")
    return None if rest is None else float(days[1]) * 86400 + rest


def local_moment(text: str) -> float | None:
    """Return an ISO 8601 date or time as seconds since the epoch, or None for any other text.

    If it names no time zone, the local one is used.
    """
    try:
        return datetime.fromisoformat(text).timestamp()
    except ValueError, OverflowError, OSError:  # Windows has no local time before 1970.
        return None


def moment(ts: str) -> int | None:
    """Nanoseconds since the epoch of an RFC 3339 moment, UTC where it names no zone; None for anything else.

    Digits beyond the ninth of a fraction are dropped.
    """
    found = _RFC3339.fullmatch(ts)
    if found is None:
        return None
    day, clock, fraction, sign, hours, minutes = found.groups()
    try:
        wall = datetime.fromisoformat(f"{day}T{clock}+00:00")
    except ValueError:
        return None
    seconds = (wall - _EPOCH) // timedelta(seconds=1)
    if sign is not None:
        offset = int(hours) * 3600 + int(minutes) * 60
        seconds += offset if sign == "-" else -offset
    return seconds * NS_PER_S + int((fraction or "")[:9].ljust(9, "0"))
