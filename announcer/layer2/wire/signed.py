"""The signature trailer, which distinguishes the members' ARP and NDP frames from those of other hosts. Pure.

An ARP packet needs 42 of the 60 bytes of the shortest Ethernet frame; the trailer fills the 18 bytes of padding, which
other hosts ignore (RFC 894, IEEE 802.3). In a message of NDP it is an option of its own, which they skip (RFC 4861
section 9). docs/internals/layer2.md#frame-format shows both byte by byte.

    0   magic "vr"
    2   kind (low four bits) and flags (high four bits)
    3   first four bytes of SHA-256 of the sender's name
    7   rank of the sender for the frame's address: first three bytes of SHA-256 of "name#address"
    10  probe: nonce; notice and everything else: first eight bytes of HMAC-SHA-256, RFC 2104
"""

import hmac
import struct
from collections.abc import Iterable, Sequence
from collections.abc import Set as AbstractSet
from enum import IntEnum
from hashlib import sha256
from typing import Final, NamedTuple

from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import BROADCAST, Said, Wire, unpacked

NONCE_BYTES: Final = 8
NO_NONCE: Final = bytes(NONCE_BYTES)
MAX_KEY_PREFERENCES: Final = 4_096
"""The most members whose signing key is remembered. It bounds memory if a key holder forges member names."""
MAGIC: Final = b"vr"
_TRAILER: Final = struct.Struct("!2sB4s3s8s")
_MAC_BYTES: Final = 8
_NOTICE_BITS: Final = 0b110
_PURPOSE: Final = b"vipring claims 1"


class Kind(IntEnum):
    """The message type in a frame's signature trailer."""

    QUESTION = 1
    """A probe for a Service address or a member's node address.

    It is unsigned, and has a nonce for the reply to sign.
    """
    ANSWER = 2
    """A reply to a probe: the sender answers for the probed address."""
    HELLO = 3
    """Neighbour discovery among members: the frame has the sender's own MAC and address."""
    ANNOUNCEMENT = 4
    """A gratuitous frame: the sender answers for the address from now on."""
    OFFER = 5
    """The sender owns the address, and asks the receiver to take it over."""


FLAG_GO: Final = 1
"""In a Kind.ANSWER, this flag lets the prober take the address over. In a Kind.HELLO, it requests a HELLO back."""
FLAG_PERIODIC: Final = 2
"""Marks an announcement as the owner's periodic repeat, which means that the address has not moved."""
FLAG_STARTING: Final = 4
"""In a Kind.HELLO frame, this flag means that the speaker has just started and has answered for no address yet."""

FLAG_UNSURE: Final = 1
"""In a Kind.QUESTION, this flag asks the members for a notice, because the prober does not know the address's past."""


class Notice(IntEnum):
    """What a member knows of an address's past. The value is sent as the flags of a Kind.QUESTION.

    Such a probe has a signature over its target in place of the nonce.
    """

    ANNOUNCED = 2
    """A member has announced the address, so it must fail over whoever else answers."""
    FOREIGN = 4
    """Another host had the address first. It is free once that host misses a probe."""
    WAITING = 6
    """Another host had the address first, and has lately been heard. It is free only after a long silence."""


class Trailer(NamedTuple):
    """The fields that a member appends to a frame. `proof` is the nonce in a probe, and otherwise the signature."""

    kind: Kind
    flags: int
    name: bytes
    rank: bytes
    proof: bytes


def name_hash(name: str) -> bytes:
    """Return the four-byte hash that identifies a member in frames."""
    return sha256(name.encode()).digest()[:4]


def rank(name: str, address: bytes) -> bytes:
    """Return the member's rank for an address. Among members that claim the address, the lowest value wins.

    It is a prefix of the hash that the election sorts by (MetalLB internal/layer2, speaker/layer2_controller.go).
    """
    return sha256(f"{name}#{unpacked(address)}".encode()).digest()[:3]


def claim_key(ring_key: bytes) -> bytes:
    """Derive the key that signs frames from a key of the ring, so that neither can be used for the other."""
    return hmac.digest(ring_key, _PURPOSE, "sha256")


def read(trailer: bytes) -> Trailer | None:
    """Parse a signature trailer without verifying it. Return None if it is missing or malformed. Never raises."""
    if len(trailer) != _TRAILER.size:
        return None
    _, kind, name, place, proof = _TRAILER.unpack(trailer)
    try:
        return Trailer(Kind(kind & 0x0F), kind >> 4, name, place, proof)
    except ValueError:
        return None


def notice_in(trailer: Trailer) -> Notice | None:
    """Return the notice that a probe's trailer carries, without verifying it. None for an ordinary probe."""
    value = trailer.flags & _NOTICE_BITS
    return Notice(value) if value else None


class Signer:
    """Signs this member's frames, and verifies those of other members.

    The first of `keys` is the primary key, which signs by default. Signatures by any of them are accepted. Without
    keys, frames still get a trailer, but anyone can forge it.

    Another member might know only some of the keys: during a secret rotation, a new speaker has only the new secret.
    So a unicast frame is signed with the key that its receiver uses, and a broadcast is sent once for each key that a
    receiver uses.
    """

    def __init__(self, name: str, keys: Sequence[bytes], wire: Wire = arp) -> None:
        self._wire = wire
        self.name = name
        self.hash = name_hash(name)
        self._keys = tuple(keys) or (b"",)
        self._preferred_keys: dict[bytes, bytes] = {}
        """The signing key of each member (hashed name) that does not use this node's primary key."""
        self._prefer_primary: set[bytes] = set()
        """The members (hashed names) that sign with this node's primary key."""

    def probe(self, frame: Said, nonce: bytes, flags: int = 0) -> bytes:
        """Encode a request as a probe, with a trailer that has the nonce for the reply to sign."""
        return self._with_trailer(
            frame, Trailer(Kind.QUESTION, flags, self.hash, rank(self.name, frame.target_ip), nonce)
        )

    def sign(
        self, frame: Said, kind: Kind, *, to: bytes = b"", flags: int = 0, nonce: bytes = NO_NONCE
    ) -> bytes:
        """Encode a frame, signed with the key of the member `to` (hashed name).

        A reply also signs its probe's `nonce`.
        """
        return self._sign(self._preferred_keys.get(to, self._keys[0]), frame, kind, flags, nonce)

    def sign_for_all(
        self, frame: Said, kind: Kind, *, to: AbstractSet[bytes] | None = None, flags: int = 0
    ) -> list[bytes]:
        """Encode one copy of a frame for each key that the members `to` (hashed names) use. None means anybody.

        The primary key comes last, because a receiver that has several keys replies with the last one that it saw.
        """
        # Only a hello tries every key. A speaker reports a conflict for an announcement that it cannot verify.
        keys = self._keys[::-1] if to is None and kind is Kind.HELLO else self._keys_of(to)
        return [self._sign(key, frame, kind, flags, NO_NONCE) for key in keys]

    def notices(self, frame: Said, notice: Notice, to: AbstractSet[bytes]) -> list[bytes]:
        """Encode a request as a notice about its target, once for each key that the members `to` use."""
        unsigned = Trailer(Kind.QUESTION, notice, self.hash, rank(self.name, frame.target_ip), b"")
        proofs = (_signature(key, frame, unsigned, frame.target_ip) for key in self._keys_of(to))
        return [self.probe(frame, proof, notice) for proof in proofs]

    def sign_rotating(
        self, frame: Said, kind: Kind, step: int, *, to: AbstractSet[bytes] | None = None, flags: int = 0
    ) -> bytes:
        """Sign one frame of a repeated broadcast, using in turn each key that the members `to` (None for all) need.

        `step` is the number of the repetition, and selects the key.
        """
        keys = self._keys_of(to)
        return self._sign(keys[step % len(keys)], frame, kind, flags, NO_NONCE)

    def _keys_of(self, to: AbstractSet[bytes] | None) -> Sequence[bytes]:
        """The keys needed so that every member of `to` can verify one copy of a frame. The primary key is last."""
        if len(self._keys) == 1:
            return self._keys
        preferred = {key for name, key in self._preferred_keys.items() if to is None or name in to}
        return [key for key in self._keys[:0:-1] if key in preferred] + [self._keys[0]]

    def _sign(self, key: bytes, frame: Said, kind: Kind, flags: int, nonce: bytes) -> bytes:
        place = rank(self.name, frame.sender_ip)
        unsigned = Trailer(kind, flags, self.hash, place, b"")
        proof = _signature(key, frame, unsigned, nonce)
        # Avoid `_replace`: thousands of calls leave memory in the interpreter that is never released.
        return self._with_trailer(frame, Trailer(kind, flags, self.hash, place, proof))

    def try_accept(self, frame: Said, trailer: Trailer, nonce: bytes = NO_NONCE) -> bool:
        """Verify that another member signed the frame with this nonce. If so, remember its key and return True.

        This node's own reflected frames do not count.
        """
        if trailer.name == self.hash:
            return False
        for key in self._keys:
            if hmac.compare_digest(_signature(key, frame, trailer, nonce), trailer.proof):
                self._remember(frame, trailer.name, key)
                return True
        return False

    def _with_trailer(self, frame: Said, trailer: Trailer) -> bytes:
        kind, flags, *rest = trailer
        return self._wire.encode(frame, _TRAILER.pack(MAGIC, kind | flags << 4, *rest))

    def try_accept_any(self, frame: Said, trailer: Trailer, nonces: Iterable[bytes]) -> bool:
        """Call `try_accept` with each nonce until one matches. Return whether one did."""
        for nonce in nonces:
            accepted = self.try_accept(frame, trailer, nonce)
            if accepted:
                return True
        return False

    def _remember(self, frame: Said, name: bytes, key: bytes) -> None:
        """Update which key signs frames for the member `name`, after `key` has verified a frame from that member.

        This node's primary key is always adopted. Another key replaces an earlier choice only if the frame was a
        broadcast. In a unicast frame, the member merely mirrors the key that it last saw from this node.
        """
        if key == self._keys[0]:
            self._preferred_keys.pop(name, None)
            if len(self._prefer_primary) < MAX_KEY_PREFERENCES:
                self._prefer_primary.add(name)
        elif frame.destination == BROADCAST or (
            name not in self._prefer_primary and name not in self._preferred_keys
        ):
            self._prefer_primary.discard(name)
            if len(self._preferred_keys) < MAX_KEY_PREFERENCES:
                self._preferred_keys[name] = key


def _signature(key: bytes, frame: Said, trailer: Trailer, nonce: bytes) -> bytes:
    """Compute the truncated HMAC of the frame's type, sender and nonce.

    The destination is not signed, because the same offer to hand an address over can go to several members.
    """
    message = bytes((trailer.kind, trailer.flags, frame.operation)) + b"".join(
        (trailer.name, trailer.rank, nonce, frame.source, frame.sender_mac, frame.sender_ip)
    )
    return hmac.digest(key, message, "sha256")[:_MAC_BYTES]
