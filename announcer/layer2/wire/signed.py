"""The trailer by which members tell each other's ARP frames from everybody else's. Pure: bytes in, bytes out.

An ARP packet needs 42 of the 60 bytes of the shortest Ethernet frame; the trailer lies in the 18 bytes of padding, which
other hosts ignore (RFC 894, IEEE 802.3). In a message of NDP it is an option of its own, which they skip (RFC 4861 section 9).
docs/internals/claims-wire.md shows both byte by byte.

    0   magic "vr"
    2   kind (low four bits) and flags (high four bits)
    3   first four bytes of SHA-256 of the sender's name
    7   rank of the sender for the address in question: first three bytes of SHA-256 of "name#address"
    10  question: nonce; everything else: first eight bytes of HMAC-SHA-256, RFC 2104
"""

import hmac
import struct
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from enum import IntEnum
from hashlib import sha256
from typing import Final, NamedTuple

from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import BROADCAST, Said, Wire, unpacked

NONCE_BYTES: Final = 8
NO_NONCE: Final = bytes(NONCE_BYTES)
MAX_KEY_PREFERENCES: Final = 4_096
"""Members whose keys are remembered: who holds a key can make up more."""
MAGIC: Final = b"vr"
_TRAILER: Final = struct.Struct("!2sB4s3s8s")
_MAC_BYTES: Final = 8
_PURPOSE: Final = b"vipring claims 1"


class Kind(IntEnum):
    """What a signed frame is."""

    QUESTION = 1
    """Does a member announce the target address, or live at it? Not signed: the nonce is what the answer must cover."""
    ANSWER = 2
    """The sender answers for the target address."""
    HELLO = 3
    """The sender is at this interface and address."""
    ANNOUNCEMENT = 4
    """A gratuitous frame: the sender answers for the address from now on."""
    OFFER = 5
    """The sender answers for the address and would rather have the receiver do so."""


FLAG_GO: Final = 1
"""Answer: the asker may have the address. Hello: the receiver is asked to say hello too."""
FLAG_PERIODIC: Final = 2
"""Announcement: the owner repeats it at its interval, so the address has not moved."""
FLAG_STARTING: Final = 4
"""Hello: the sender has just started, and has not answered for any address yet."""


class Trailer(NamedTuple):
    """The trailer of a frame; `proof` is the nonce of a question and the signature of anything else."""

    kind: Kind
    flags: int
    name: bytes
    rank: bytes
    proof: bytes


def name_hash(name: str) -> bytes:
    """Return the four bytes by which a member is named on the wire."""
    return sha256(name.encode()).digest()[:4]


def rank(name: str, address: bytes) -> bytes:
    """Return the place of a member in the order of those that want an address; the lowest goes first.

    The beginning of the hash that the election sorts by (MetalLB internal/layer2, speaker/layer2_controller.go).
    """
    return sha256(f"{name}#{unpacked(address)}".encode()).digest()[:3]


def claim_key(ring_key: bytes) -> bytes:
    """Derive the key that signs frames from a key of the ring, so that neither can be used for the other."""
    return hmac.digest(ring_key, _PURPOSE, "sha256")


def read(trailer: bytes) -> Trailer | None:
    """Read what a frame has as its trailer, None where it has none. Nothing is verified. Never raises."""
    if len(trailer) != _TRAILER.size:
        return None
    _, kind, name, place, proof = _TRAILER.unpack(trailer)
    try:
        return Trailer(Kind(kind & 0x0F), kind >> 4, name, place, proof)
    except ValueError:
        return None


class Signer:
    """Writes and verifies trailers for one member.

    `keys` as the ring's keyring: the first one signs, all are accepted. Without keys frames are marked but not protected,
    as the packets of a ring without a secret.

    A member may hold only one of them: while the secret changes, one that has just started has the later one alone, and a
    speaker of another version may know the secret's key in one size only. Who was heard with another key than our first is
    answered in it, and what goes to everybody is said in every key that a listener was heard with.
    """

    def __init__(self, name: str, keys: Sequence[bytes], wire: Wire = arp) -> None:
        self._wire = wire
        self.name = name
        self.hash = name_hash(name)
        self._keys = tuple(keys) or (b"",)
        self._preferred_keys: dict[bytes, bytes] = {}
        """Key by member (hashed name), for those that prefer another one than our first."""
        self._prefer_primary: set[bytes] = set()
        """Those that prefer our first."""

    def probe(self, frame: Said, nonce: bytes) -> bytes:
        """Encode a request as a question."""
        return self._with_trailer(
            frame, Trailer(Kind.QUESTION, 0, self.hash, rank(self.name, frame.target_ip), nonce)
        )

    def sign(
        self, frame: Said, kind: Kind, *, to: bytes = b"", flags: int = 0, nonce: bytes = NO_NONCE
    ) -> bytes:
        """Encode a frame with a signature for a member (hashed name); the answer to a question covers its nonce."""
        return self._sign(self._preferred_keys.get(to, self._keys[0]), frame, kind, flags, nonce)

    def sign_for_all(
        self, frame: Said, kind: Kind, *, to: AbstractSet[bytes] | None = None, flags: int = 0
    ) -> list[bytes]:
        """Encode a frame once in each key that one of the members `to` (hashed names) needs; None: whoever is there may hold
        any one key. Who understands all is to answer in our first, so that comes last."""
        return [self._sign(key, frame, kind, flags, NO_NONCE) for key in self._keys_of(to)]

    def sign_rotating(
        self, frame: Said, kind: Kind, step: int, *, to: AbstractSet[bytes] | None = None, flags: int = 0
    ) -> bytes:
        """Encode a frame that is one of several that say the same to all: the keys that `sign_for_all` uses take turns."""
        keys = self._keys_of(to)
        return self._sign(keys[step % len(keys)], frame, kind, flags, NO_NONCE)

    def _keys_of(self, to: AbstractSet[bytes] | None) -> Sequence[bytes]:
        """The keys in which every member of `to` understands one frame, our first as the last."""
        if to is None or len(self._keys) == 1:
            return self._keys[::-1]
        preferred = {key for name, key in self._preferred_keys.items() if name in to}
        return [key for key in self._keys[:0:-1] if key in preferred] + [self._keys[0]]

    def _sign(self, key: bytes, frame: Said, kind: Kind, flags: int, nonce: bytes) -> bytes:
        place = rank(self.name, frame.sender_ip)
        unsigned = Trailer(kind, flags, self.hash, place, b"")
        proof = _signature(key, frame, unsigned, nonce)
        # Not by _replace: what that leaves to the interpreter, thousands of times, is not given back.
        return self._with_trailer(frame, Trailer(kind, flags, self.hash, place, proof))

    def verifies(self, frame: Said, trailer: Trailer, nonce: bytes = NO_NONCE) -> bool:
        """Tell whether a member signed the frame, for this nonce. Our own frames, reflected, do not count."""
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

    def _remember(self, frame: Said, name: bytes, key: bytes) -> None:
        """Speak to a member in the key that it prefers: the last one of those in which it speaks to everybody. What it says to us alone
        is in the key that it heard from us, and tells no more than that it holds it."""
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
    """Sign what the frame says, by whom, from which MAC; the receiver is free, since offers may go to several."""
    message = bytes((trailer.kind, trailer.flags, frame.operation)) + b"".join(
        (trailer.name, trailer.rank, nonce, frame.source, frame.sender_mac, frame.sender_ip)
    )
    return hmac.digest(key, message, "sha256")[:_MAC_BYTES]
