"""The keys of an encrypted ring: MetalLB's key derivation, and the keyring that encrypts and decrypts."""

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
    """The prefix key of a `memberlist` secret, by MetalLB's rule before 0.16.2 (metallb internal/speakerlist).

    The SHA-256 digest of the empty string is appended to the secret and the first `size` bytes are taken, so secrets
    that begin alike share this key. The secret is used verbatim: no base64 decoding, no trimming. The speakers' ring
    needs `hashed_key`.

    Args:
        secret: the content of key `secretkey`.
        size: 32 in MetalLB 0.14 to 0.16.1, and 16 before.

    Raises:
        ConfigError: the secret is empty. MetalLB then disables encryption, but here the caller must decide that.
    """
    if not secret:
        raise ConfigError("secret: must not be empty")
    return (secret + hashlib.sha256(b"").digest())[:size]


class ForeignKey(bytes):
    """A key that is held only to communicate with other programs, such as older MetalLB releases.

    A vipring member gets it only after it has used it, or was introduced with it.
    """

    __slots__ = ()


def hashed_key(secret: bytes) -> bytes:
    """The key of the speakers' ring for a `memberlist` secret: its SHA-256, as in MetalLB since 0.16.2."""
    return hashlib.sha256(secret).digest()


class Opened(msgspec.Struct, frozen=True, gc=False):
    """A message that was decrypted and authenticated."""

    plaintext: bytes
    key: bytes
    """The key that decrypted the message."""


class Keyring:
    """Keys in order: the first encrypts, all are tried to decrypt (memberlist keyring.go). Immutable.

    Args:
        keys: 16, 24 or 32 bytes each.
        incoming: further keys, each of which may be a peer's only one: another key of the same secret, or that of a
            later secret. They decrypt, and also encrypt the replies to a peer that used them.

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
        own = [key for key in incoming if not isinstance(key, ForeignKey)]
        sizes = {len(key): key for key in (*reversed(own), keys[0])}
        self.sizes: Final = (keys[0], *(key for key in sizes.values() if key is not keys[0]))
        """The keys to try for a peer whose key is unknown: the primary one, and one of `incoming` per other length."""
        self.foreign: Final = tuple(dict.fromkeys(key for key in incoming if isinstance(key, ForeignKey)))
        """The further keys to try for such a peer, if it does not run vipring."""
        self._ciphers: Final = {key: AESGCM(key) for key in (*keys, *incoming)}
        self.keys: Final = tuple(self._ciphers)
        """All keys, starting with the primary one, which encrypts by default."""

    def encrypt(self, plaintext: bytes, nonce: bytes, associated: bytes, key: bytes | None = None) -> bytes:
        """Encrypt with AES-GCM, and return the ciphertext with its 16-byte tag. `nonce` must never repeat.

        Args:
            plaintext: what to encrypt.
            nonce: 12 bytes.
            associated: data that the tag authenticates, but that is not part of the result.
            key: the key to use, if this keyring holds it. Otherwise the primary key is used.
        """
        cipher = self._ciphers.get(key or b"") or self._ciphers[self.keys[0]]
        return cipher.encrypt(nonce, plaintext, associated or None)

    def answering(self, key: bytes) -> bytes:
        """Return the key for replies to a peer that used `key`.

        A key in `incoming` is returned unchanged. Otherwise a current key of the same length is preferred to the
        primary key, because the peer may support only that length.
        """
        if key in self.incoming:
            return key
        return next((other for other in self.sizes if len(other) == len(key)), self.keys[0])

    def decrypt(
        self, ciphertext: bytes, nonce: bytes, associated: bytes, likely: bytes | None = None
    ) -> Opened | None:
        """Decrypt with the first key that authenticates the data, trying the key `likely` first.

        None if all keys fail.
        """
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
