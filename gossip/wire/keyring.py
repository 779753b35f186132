"""Keys of an encrypted ring: how MetalLB makes one from the secret, and the list that encrypts and decrypts."""

import hashlib
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, Literal

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from gossip.errors import ConfigError

NONCE_SIZE: Final = 12
TAG_SIZE: Final = 16


def derive_key(secret: bytes, size: Literal[16, 32] = 32) -> bytes:
    """The ring key of a `memberlist` secret, by MetalLB's rule (metallb internal/speakerlist).

    The digest of nothing is appended to the secret and the first `size` bytes are taken, so a long secret is its own
    key. The text counts as it is: no base64 decoding, no trimming.

    Args:
        secret: the content of key `secretkey`.
        size: 32 in MetalLB 0.14 to 0.16.1, and 16 before.

    Raises:
        ConfigError: the secret is empty; MetalLB means no encryption by that, which is the caller's decision.
    """
    if not secret:
        raise ConfigError("secret: must not be empty")
    return (secret + hashlib.sha256(b"").digest())[:size]


class ForeignKey(bytes):
    """A key that is held only for other programs. Earlier releases of vipring lack it, so our members do not use it among themselves."""

    __slots__ = ()


def hashed_key(secret: bytes) -> ForeignKey:
    """The ring key of a `memberlist` secret by MetalLB's rule since 0.16.2."""
    return ForeignKey(hashlib.sha256(secret).digest())


class Opened(msgspec.Struct, frozen=True, gc=False):
    """A message that authenticated."""

    plaintext: bytes
    key: bytes
    """The key that opened it."""


class Keyring:
    """Keys in order: the first encrypts, all are tried to decrypt (memberlist keyring.go). Immutable.

    Args:
        keys: 16, 24 or 32 bytes each.
        incoming: further keys, of which others may hold one alone: another key of the same secret, or that of a later
            secret. They decrypt, and who used one is answered in it.

    Raises:
        ConfigError: no key, or one of another length.
    """

    def __init__(self, keys: Sequence[bytes], *, incoming: Sequence[bytes] = ()) -> None:
        if not keys:
            raise ConfigError("keys: at least one key is needed")
        for index, key in enumerate((*keys, *incoming)):
            if len(key) not in (16, 24, 32):
                raise ConfigError(f"keys[{index}]: has {len(key)} bytes; 16, 24 or 32 are allowed")
        self.incoming: Final = frozenset(incoming) - frozenset(keys)
        sizes = {len(key): key for key in (*reversed(incoming), keys[0])}
        self.sizes: Final = (keys[0], *(key for key in sizes.values() if key is not keys[0]))
        """The keys of which somebody who was not heard may hold one alone: the first one, and one of each other size."""
        self.foreign: Final = tuple(key for key in incoming if isinstance(key, ForeignKey))
        self._ciphers: Final = {key: AESGCM(key) for key in (*keys, *incoming)}
        self.keys: Final = tuple(self._ciphers)
        """Every key, the one that encrypts first."""

    def encrypt(self, plaintext: bytes, nonce: bytes, associated: bytes, key: bytes | None = None) -> bytes:
        """Ciphertext and 16-byte tag; `nonce` must never repeat (12 bytes).

        Args:
            plaintext: what to encrypt.
            nonce: 12 bytes.
            associated: authenticated with it, not sent.
            key: the key to use, if it is one of ours; else the first.
        """
        cipher = self._ciphers.get(key or b"") or self._ciphers[self.keys[0]]
        return cipher.encrypt(nonce, plaintext, associated or None)

    def answering(self, key: bytes) -> bytes:
        """The key for somebody who was heard with this one: the same, or where that only decrypts by now, another one of its size,
        since that may be the only size that the other holds."""
        if key in self.incoming:
            return key
        return next((other for other in self.sizes if len(other) == len(key)), self.keys[0])

    def decrypt(
        self, ciphertext: bytes, nonce: bytes, associated: bytes, likely: bytes | None = None
    ) -> Opened | None:
        """The plain text under the first key that authenticates, None if none does; `likely` is tried before the others."""
        cipher = self._ciphers.get(likely) if likely is not None else None
        if cipher is not None and likely is not None:
            with suppress(InvalidTag):
                return Opened(cipher.decrypt(nonce, ciphertext, associated or None), likely)
        for key, cipher in self._ciphers.items():
            if key == likely:
                continue
            try:
                return Opened(cipher.decrypt(nonce, ciphertext, associated or None), key)
            except InvalidTag:
                continue
        return None
