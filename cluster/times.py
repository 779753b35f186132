"""Times and durations as Kubernetes, MetalLB and the documents of /status write them. Pure."""

import re
from datetime import UTC, datetime
from decimal import Decimal
from typing import Final

_UNITS_S: Final = {
    "ns": Decimal("1e-9"),
    "us": Decimal("1e-6"),
    "µs": Decimal("1e-6"),
    "μs": Decimal("1e-6"),
    "ms": Decimal("1e-3"),
    "s": Decimal(1),
    "m": Decimal(60),
    "h": Decimal(3600),
}
_PART: Final = re.compile(r"([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h)", re.ASCII)
_DURATION: Final = re.compile(rf"\+?(?:0|(?:{_PART.pattern})+)", re.ASCII)
_MAX_LENGTH: Final = 64


def timestamp(seconds: float) -> str:
    """Seconds since 1970 as RFC 3339 in UTC, with milliseconds."""
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def exact_duration(text: str) -> Decimal | None:
    """Parse a duration such as 500ms, +5s or 1h30m into seconds, like Go's time.ParseDuration.

    Returns None for invalid text. Negative durations are invalid, because no setting allows them.
    """
    if len(text) > _MAX_LENGTH or not _DURATION.fullmatch(text):
        return None
    return Decimal(sum(Decimal(number) * _UNITS_S[unit] for number, unit in _PART.findall(text)))


def go_duration(text: str) -> float | None:
    """Return `exact_duration` as a float, for timers."""
    seconds = exact_duration(text)
    return None if seconds is None else float(seconds)
