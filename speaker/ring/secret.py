"""Keeps the ring's keys current. It rereads the secret from disk, so that a changed Secret needs no restart."""

import time
from collections.abc import Callable, Sequence
from math import inf
from pathlib import Path
from typing import Final

import anyio
import structlog
from anyio.abc import TaskStatus

from gossip.rotation import Rotation
from gossip.shell import Ring
from gossip.wire.keyring import Keyring, hashed_key
from speaker.lognames import RingLog
from speaker.options import MAX_SECRET_BYTES, RingOptions, fingerprint, secret_file
from speaker.ring.prefixkeys import PrefixKeys

log = structlog.get_logger()

POLL_S: Final = 10.0
"""The interval at which the secret file is reread. The kubelet itself takes a minute to deliver a change."""


class SecretKeeper:
    """Holds the ring's encryption keys, and rotates them when the secret file changes.

    A secret's key is its hash. `prefixes` adds the two keys that older speakers derive from it.
    """

    def __init__(self, secret: bytes, options: RingOptions, *, poll_s: float = POLL_S) -> None:
        self._path = secret_file(Path(options.secret_path)) if options.secret_path is not None else None
        # Each read of the secret file also advances a key rotation, whose steps are due after half and all of
        # `key_overlap_s`. So read the file several times within that period.
        self._poll_s = min(poll_s, options.key_overlap_s / 8)
        self._complaint: str | None = None
        self._changed = False
        """Whether the ring and the responders have yet to get the present keys."""
        self._sleep: anyio.CancelScope | None = None
        self.fingerprint = fingerprint(secret)
        """The fingerprint of the newest secret that was read."""
        self.rotation = Rotation(hashed_key(secret), overlap_s=options.key_overlap_s, now=time.monotonic())
        self.prefixes = PrefixKeys(first_size=options.key_size, overlap_s=options.key_overlap_s)
        self.prefixes.record_secret(secret, ())

    def keyring(self) -> Keyring:
        """Return the keys that encrypt the gossip."""
        return self.prefixes.keyring(self.rotation.keyring())

    @property
    def keys(self) -> Sequence[bytes]:
        """The keys that authenticate ARP and NDP frames between speakers. The first one signs."""
        return self.prefixes.signing_keys(self.rotation.keyring())

    def need_prefix_keys(self, needed: bool, now: float) -> None:
        """Record whether an older speaker may exist. `run` passes a change on at once."""
        changed = self.prefixes.set_needed(needed, now)
        if changed:
            self._changed = True
            if self._sleep is not None:
                self._sleep.cancel()

    async def run(
        self,
        ring: Ring,
        on_keys: Callable[[Sequence[bytes]], None],
        *,
        task_status: TaskStatus[None] = anyio.TASK_STATUS_IGNORED,
    ) -> None:
        """Pass the keys to the ring and to `on_keys`, at first and after each change. Run until cancelled."""
        await self._pass_on(ring, on_keys)
        task_status.started()
        while True:
            self._advance(time.monotonic())
            if self._changed:
                await self._pass_on(ring, on_keys)
                continue
            is_due = self._path is not None or self.prefixes.accepted_until is not None
            with anyio.CancelScope() as self._sleep:
                await anyio.sleep(self._poll_s if is_due else inf)

    async def _pass_on(self, ring: Ring, on_keys: Callable[[Sequence[bytes]], None]) -> None:
        if self._changed:
            log.info(
                RingLog.RING_KEYS_CHANGED,
                keys=self.rotation.secrets,
                incoming=self.rotation.later,
                prefixKeys=self.prefixes.state,
            )
        self._changed = False
        on_keys(self.keys)
        await ring.set_keyring(self.keyring())

    def _advance(self, now: float) -> None:
        """End the overlaps that are over, and reread the secret file."""
        self._changed |= self.prefixes.handle_timer(now)
        self._changed |= self.rotation.handle_timer(now)
        secret = self._read(self._path) if self._path is not None else None
        if secret is not None:
            self.fingerprint = fingerprint(secret)
            self.prefixes.record_secret(secret, self.rotation.keyring().keys)
            self._changed |= self.rotation.record_secret(hashed_key(secret), now)

    def _read(self, path: Path) -> bytes | None:
        """Return the content of the secret file, or None if it is unusable."""
        try:
            with path.open("rb") as file:
                secret = file.read(MAX_SECRET_BYTES + 1)
        except OSError as error:
            self._complain(error.strerror or str(error))
            return None
        if not 0 < len(secret) <= MAX_SECRET_BYTES:
            self._complain(f"has {len(secret)} bytes; 1 to {MAX_SECRET_BYTES} are allowed")
            return None
        self._complaint = None
        return secret

    def _complain(self, text: str) -> None:
        """Log that the secret file is unusable, unless the error is unchanged. The active keys stay in use."""
        if text != self._complaint:
            log.warning(RingLog.SECRET_UNREADABLE, path=str(self._path), error=text)
        self._complaint = text
