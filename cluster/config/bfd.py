"""Parses the BFD profiles of the ConfigMap.

An out-of-range value is clamped, not refused. A stored ConfigMap may contain any number, and a refusal would stop its
pools too.
"""

from collections.abc import Iterable
from typing import Final

from cluster.config.model import BfdProfile
from cluster.config.schema import RawBfdProfile

NO_ECHO_FUNCTION: Final = (
    "has no effect: vipring has no echo function, so control packets alone detect a failure"
)
_BOUNDS: Final = {
    "receive-interval": (10, 60_000),
    "transmit-interval": (10, 60_000),
    "detect-multiplier": (2, 255),
    "echo-interval": (10, 60_000),
    "minimum-ttl": (1, 254),
}


def profiles_of(raw: Iterable[RawBfdProfile], remarks: list[str]) -> dict[str, BfdProfile]:
    """Return the BFD profiles by name. Appends a warning to `remarks` for each clamped or ineffective value."""
    profiles = {}
    for number, profile in enumerate(raw):
        profiles[str(profile.name or "")] = _read_profile(profile, f"bfd-profiles[{number}]", remarks)
    return profiles


def _read_profile(raw: RawBfdProfile, path: str, remarks: list[str]) -> BfdProfile:
    def clamp(field: str, default: int) -> int:
        value = getattr(raw, field.replace("-", "_"))
        if value is None:
            return default
        low, high = _BOUNDS[field]
        nearest = int(min(max(value, low), high))
        if nearest != value:
            remarks.append(f"{path}.{field}: must be {low} to {high}, so {nearest} is used")
        return nearest

    if raw.echo_mode:
        remarks.append(f"{path}.echo-mode: {NO_ECHO_FUNCTION}")
    standard = BfdProfile()
    return BfdProfile(
        receive_interval_ms=clamp("receive-interval", standard.receive_interval_ms),
        transmit_interval_ms=clamp("transmit-interval", standard.transmit_interval_ms),
        detect_multiplier=clamp("detect-multiplier", standard.detect_multiplier),
        echo_interval_ms=clamp("echo-interval", standard.echo_interval_ms),
        echo_mode=bool(raw.echo_mode),
        passive_mode=bool(raw.passive_mode),
        minimum_ttl=clamp("minimum-ttl", standard.minimum_ttl),
    )
