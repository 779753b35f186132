"""What speakers of the first release send each other, byte for byte: they share a ring and a segment with today's."""

import pytest

from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import FLAG_GO, Kind, Signer, claim_key
from gossip.meta import Meta
from gossip.wire.keyring import derive_key
from gossip.wire.messages import Dead, Suspect, encode

MAC = bytes.fromhex("020000000001")
VIP = bytes([198, 18, 1, 0])
FRAME = Said(arp.BROADCAST, MAC, arp.REPLY, MAC, VIP, bytes(6), VIP)
NONCE = bytes(range(8))


@pytest.mark.parametrize(
    ("size", "key"),
    [
        (16, "ac5c920194ae807aa9f911d3bac34957007fd5599d424e4cccb3cf8c09c71842"),
        (32, "35df9e53f25e336586088e8422bca9a8ec96920faa47fb045ce30bbdad6a5683"),
    ],
)
def test_the_key_of_claims(size, key):
    assert claim_key(derive_key(b"secret", size)).hex() == key


@pytest.mark.parametrize(
    ("kind", "flags", "nonce", "trailer"),
    [
        (Kind.ANSWER, FLAG_GO, NONCE, "767212676b8bb8136d1bb431c93ebd85e316"),
        (Kind.HELLO, FLAG_GO, bytes(8), "767213676b8bb8136d1b5d0491fc73c46ebd"),
        (Kind.ANNOUNCEMENT, 0, bytes(8), "767204676b8bb8136d1bad5d98a4e93919af"),
        (Kind.OFFER, 0, bytes(8), "767205676b8bb8136d1b91ccf6e691449fba"),
    ],
)
def test_signed_frames(kind, flags, nonce, trailer):
    signer = Signer("n1", [claim_key(derive_key(b"secret"))])
    frame = signer.sign(FRAME, kind, flags=flags, nonce=nonce)
    assert (frame[:42], frame[42:].hex()) == (arp.encode(FRAME)[:42], trailer)


def test_what_a_member_says_of_itself():
    meta = Meta(software="vipring", version="0.1.0", instance=NONCE)
    assert meta.encode().hex() == (
        "7669703186a164c2a165c3a167a0a169a80001020304050607a173a776697072696e67a176a5302e312e30"
    )


@pytest.mark.parametrize(("message", "kind"), [(Suspect, "03"), (Dead, "05")])
def test_verdicts_of_the_fast_lane(message, kind):
    assert encode(message(1, "b", "a", fast=True)).hex() == (
        f"{kind}84a446617374c3a446726f6da161ab496e6361726e6174696f6e01a44e6f6465a162"
    )
