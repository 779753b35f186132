"""A speaker's flags and variables for the ring: its address, its secret and its heartbeats. Standard library only."""

import os
from pathlib import Path
from typing import Final

from gossip.fastconfig import AGREEMENT_ALLOWED, MISSES_ALLOWED, MISSES_MAX, PACE_ALLOWED_S, FastLaneConfig
from speaker.options import (
    DEFAULT_KEY_OVERLAP_S,
    DEFAULT_RING_CONFIG,
    DEFAULT_RING_PORT,
    MAX_SECRET_BYTES,
    RingOptions,
    secret_file,
)
from vipring.daemon.flagvalues import FlagError, Source, check_address

LANE: Final = FastLaneConfig()

_RING_ON: Final = {
    "ml-bindaddr": "METALLB_ML_BIND_ADDR",
    "ml-labels": "METALLB_ML_LABELS",
    "ml-namespace": "METALLB_ML_NAMESPACE",
}
"""The flags, each with its environment variable, that must all be set to enable the ring."""

HOW_TO_CREATE = (
    "kubectl create secret generic -n metallb-system memberlist "
    '--from-literal=secretkey="$(openssl rand -base64 128)"'
)


def ring_missing(source: Source) -> tuple[str, ...]:
    """The variables and flags that the ring needs, and that are not given."""
    return tuple(
        f"{variable} (--{flag})" for flag, variable in _RING_ON.items() if not source.text(flag, variable)[0]
    )


def ring_options(source: Source, *, insecure: bool, in_pod: bool) -> RingOptions | None:
    """Parse the ring's flags and variables. Returns None if the ring is disabled. Raises FlagError."""
    (bind, bind_name), (labels, _), (namespace, _) = (source.text(*pair) for pair in _RING_ON.items())
    port = source.port("ml-bindport", "METALLB_ML_BIND_PORT", DEFAULT_RING_PORT)
    key_size = int(source.one_of("ring-key-size", "", ("16", "32"), "32"))
    if bind:
        check_address(bind, bind_name)
    if ring_missing(source):
        return None
    config_path, _ = source.text("ml-config", default=DEFAULT_RING_CONFIG)
    overlap = source.duration("ring-key-overlap", DEFAULT_KEY_OVERLAP_S, (2.0, 86_400.0))
    secret, secret_path = (None, None) if insecure else _secret(source)
    wan = source.switch("ml-wan-config")
    return RingOptions(
        bind_address=bind,
        labels=labels,
        namespace=namespace,
        port=port,
        secret=secret,
        key_size=key_size,
        secret_path=secret_path,
        key_overlap_s=overlap,
        config_path=config_path,
        config_wanted=config_path != DEFAULT_RING_CONFIG,
        wan=wan,
        fast_lane=_fast_lane(source, "off" if wan else "on"),
        in_pod=in_pod,
    )


def _fast_lane(source: Source, default: str) -> FastLaneConfig | None:
    on = source.one_of("fast-lane", "", ("on", "off"), default) == "on"
    misses = source.number("fast-lane-misses", LANE.misses, MISSES_ALLOWED)
    pace_s = source.duration("fast-lane-pace", LANE.pace_s, PACE_ALLOWED_S)
    agreement = source.number("fast-lane-agreement", LANE.agreement, AGREEMENT_ALLOWED)
    # Compute how many heartbeats a node must miss to be declared dead where no ARP or NDP probe can confirm its
    # failure: one second's worth. Below, the count is raised to at least --fast-lane-misses and capped at MISSES_MAX.
    # With a heartbeat interval under 50 ms, the capped count covers less than a second.
    without_wire = round(LANE.misses_without_wire * LANE.pace_s / pace_s)
    lane = FastLaneConfig(
        pace_s=pace_s,
        misses=misses,
        agreement=agreement,
        quick=source.one_of("failure-detection", "", ("default", "quick"), "default") == "quick",
        misses_without_wire=min(max(misses, without_wire), MISSES_MAX),
    )
    return lane if on else None


def _secret(source: Source) -> tuple[bytes, str | None]:
    """Return the ring's secret, and the path to reload it from, which is None if the secret was given as text."""
    text, name = source.text("ml-secret-key", "METALLB_ML_SECRET_KEY")
    path, path_name = source.text("ml-secret-key-path", "METALLB_ML_SECRET_KEY_PATH")
    if text:
        # `fsencode` restores the secret's original bytes, even if they are not valid UTF-8.
        return _sized(os.fsencode(text), name), None
    if path:
        return _sized(_read_secret(Path(path), path_name), f"{path_name} {path}"), path
    raise FlagError(
        f"no ring secret: create it with {HOW_TO_CREATE}   and give METALLB_ML_SECRET_KEY_PATH or "
        "METALLB_ML_SECRET_KEY; --insecure-ring runs without encryption",
        status=1,
    )


def _read_secret(path: Path, name: str) -> bytes:
    file = secret_file(path)
    try:
        with file.open("rb") as opened:
            return opened.read(MAX_SECRET_BYTES + 1)
    except OSError as error:
        raise FlagError(
            f"{name}: ring secret {file} cannot be read ({error.strerror}); create it with {HOW_TO_CREATE}",
            status=1,
        ) from None


def _sized(secret: bytes, name: str) -> bytes:
    if not secret:
        raise FlagError(f"{name}: the ring secret is empty; create it with {HOW_TO_CREATE}", status=1)
    if len(secret) > MAX_SECRET_BYTES:
        raise FlagError(f"{name}: the ring secret is larger than {MAX_SECRET_BYTES} bytes", status=1)
    return secret
