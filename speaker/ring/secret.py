"""Rereads the ring's secret from disk periodically, so that a changed Secret needs no restart."""

import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, Literal

import anyio
import structlog

from gossip.rotation import Rotation
from gossip.shell import Ring
from gossip.wire.keyring import ForeignKey, derive_key, hashed_key
from speaker.options import MAX_SECRET_BYTES, RingOptions, fingerprint, secret_file

log = structlog.get_logger()

POLL_S: Final = 10.0
"""The interval at which the secret file is reread. The kubelet itself takes a minute to deliver a change."""


class SecretKeeper:
    """Holds the ring's encryption keys, and rotates them when the secret file changes.

    Three keys are derived from each secret, because MetalLB changed its derivation in 0.14 and in 0.16.2. All three
    are accepted, so that MetalLB speakers of any version can join. The two older derivations give keys of 16 and 32
    bytes, and `options.key_size` chooses which size is tried first.
    """

    def __init__(self, secret: bytes, options: RingOptions, *, poll_s: float = POLL_S) -> None:
        self._path = secret_file(Path(options.secret_path)) if options.secret_path is not None else None
        self._sizes: tuple[Literal[16, 32], ...] = (32, 16) if options.key_size == 32 else (16, 32)
        # Each read of the secret file also advances a key rotation, whose steps are due after half and all of
        # `key_overlap_s`. So read the file several times within that period.
        self._poll_s = min(poll_s, options.key_overlap_s / 8)
        self._complaint: str | None = None
        self.fingerprint = fingerprint(secret)
        """The fingerprint of the newest secret that was read."""
        self.rotation = Rotation(self._keys(secret), overlap_s=options.key_overlap_s, now=time.monotonic())

    def _keys(self, secret: bytes) -> list[bytes]:
        return [*(derive_key(secret, size) for size in self._sizes), hashed_key(secret)]

    @property
    def keys(self) -> Sequence[bytes]:
        """The keys that authenticate ARP and NDP frames between speakers. The first one signs.

        Keys that only MetalLB uses are omitted, because it sends no signed frames.
        """
        return tuple(key for key in self.rotation.keyring().keys if not isinstance(key, ForeignKey))

    async def run(self, ring: Ring, on_keys: Callable[[Sequence[bytes]], None]) -> None:
        """Poll the secret file, and pass changed keys to the ring and to `on_keys`. Without a file, return at once."""
        while self._path is not None:
            keys_changed = self._reload(self._path, time.monotonic())
            if keys_changed:
                keyring = self.rotation.keyring()
                await ring.set_keyring(keyring)
                on_keys(self.keys)
                log.info("ringKeysChanged", keys=self.rotation.secrets, incoming=self.rotation.later)
            await anyio.sleep(self._poll_s)

    def _reload(self, path: Path, now: float) -> bool:
        """Reread the secret file, and advance any key rotation. Return whether the keys have changed."""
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
        self.fingerprint = fingerprint(secret)
        rotated = self.rotation.record_secret(self._keys(secret), now)
        return rotated or changed

    def _complain(self, text: str) -> None:
        """Log that the secret file is unusable, unless the error is unchanged. The active keys stay in use."""
        if text != self._complaint:
            log.warning("secretUnreadable", path=str(self._path), error=text)
        self._complaint = text
