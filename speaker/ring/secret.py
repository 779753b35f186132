"""Rereads the ring's secret from disk periodically, so that a changed Secret needs no restart."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, Literal

import anyio
import structlog

from gossip.rotation import Rotation
from gossip.shell import Ring
from gossip.wire.keyring import ForeignKey, derive_key, hashed_key
from speaker.options import MAX_SECRET_BYTES, RingOptions, secret_file

log = structlog.get_logger()

LOOK_S: Final = 10.0
"""Between two looks at the file; kubelet itself takes a minute to bring a changed Secret to a node."""


class SecretKeeper:
    """Holds the keys of the ring, and follows the file of the secret where there is one.

    A secret gives three keys, because MetalLB changed its rule in 0.14 and in 0.16.2. All of them always count, so its speakers
    of any version can come and go. `key_size` of the options chooses which of the first two is tried first.
    """

    def __init__(self, secret: bytes, options: RingOptions, *, look_s: float = LOOK_S) -> None:
        self._path = secret_file(Path(options.secret_path)) if options.secret_path is not None else None
        self._sizes: tuple[Literal[16, 32], ...] = (32, 16) if options.key_size == 32 else (16, 32)
        # The keys also change by the clock, after half of the overlap and at its end.
        self._look_s = min(look_s, options.key_overlap_s / 8)
        self._complaint: str | None = None
        self.rotation = Rotation(self._keys(secret), overlap_s=options.key_overlap_s, now=time.monotonic())

    def _keys(self, secret: bytes) -> list[bytes]:
        return [*(derive_key(secret, size) for size in self._sizes), hashed_key(secret)]

    @property
    def keys(self) -> Sequence[bytes]:
        """The keys for the claims; the first one is ours. Other programs send no claims."""
        return tuple(key for key in self.rotation.keyring().keys if not isinstance(key, ForeignKey))

    async def run(self, ring: Ring, on_keys: Callable[[Sequence[bytes]], None]) -> None:
        """Give the ring, and `on_keys`, the keys whenever they change; returns only when there is no file to follow."""
        while self._path is not None:
            if self._look(self._path, time.monotonic()):
                keyring = self.rotation.keyring()
                await ring.set_keyring(keyring)
                on_keys(self.keys)
                log.info("ringKeysChanged", keys=self.rotation.secrets, incoming=self.rotation.later)
            await anyio.sleep(self._look_s)

    def _look(self, path: Path, now: float) -> bool:
        """Read the file and do what is due; whether the keys changed."""
        changed = self.rotation.handle_timer(now)
        try:
            with path.open("rb") as file:
                secret = file.read(MAX_SECRET_BYTES + 1)
        except OSError as error:
            self._complain(error.strerror or str(error))
            return changed
        if not 0 < len(secret) <= MAX_SECRET_BYTES:
            self._complain(f"has {len(secret)} bytes; 1 to {MAX_SECRET_BYTES} are allowed")
            return changed
        self._complaint = None
        return self.rotation.read(self._keys(secret), now) or changed

    def _complain(self, text: str) -> None:
        """Once for each kind of failure: the keys in force stay."""
        if text != self._complaint:
            log.warning("secretUnreadable", path=str(self._path), error=text)
        self._complaint = text
