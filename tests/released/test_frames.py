"""What speakers of 0.11.0 send each other, byte for byte: they share a ring and a segment with today's."""

from dataclasses import replace
from ipaddress import ip_interface, ip_network

import msgpack
import pytest

from announcer.layer2.wire import arp
from announcer.layer2.wire.frame import Said
from announcer.layer2.wire.signed import FLAG_GO, Kind, Signer, claim_key
from gossip.meta import Meta
from gossip.wire.keyring import derive_key
from gossip.wire.messages import Dead, Suspect, encode
from speaker.ring.members import lost_by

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


SEGMENT = ip_network("198.18.1.0/24")
API_ADDRESS = ip_network("2001:2::1/128")
HEALTHY = Meta(software="vipring", version="0.11.0", instance=NONCE, order="current")
EVERY_FIELD = replace(
    HEALTHY,
    order_given=True,
    ignores_label=True,
    always_ignores_label=True,
    label_inherited=True,
    workers_last=True,
    heeds_cordon=True,
    lost=(SEGMENT, API_ADDRESS),
    without_interface=frozenset({SEGMENT}),
    api_yielded=(API_ADDRESS,),
    relays=(4, 6),
    unproven=(7,),
    unrelayed=(6,),
    kube_proxy=(4,),
    fixed=(ip_interface("198.18.0.11/24"),),
    starting=True,
    waiting=True,
    gave_up=True,
    segments=(b"pool",),
    lossy=True,
    lossy_peer=9,
    api_unready=True,
    api_unchecked=True,
)
IDENTITY = "a169a80001020304050607 a173a776697072696e67 a176a6302e31312e30 a16fa763757272656e74"
"""The instance, software, version and order in each of the following."""


@pytest.mark.parametrize(
    ("sent", "meta", "lost"),
    [
        pytest.param(
            f"76697031 89 a165c3 a167a0 {IDENTITY} a26f67c2 a16c90 a17290", HEALTHY, set(), id="healthy"
        ),
        pytest.param(
            f"76697031 89 a165c2 a167a0 {IDENTITY} a26f67c2 a16c90 a17290",
            replace(HEALTHY, eligible=False),
            None,
            id="ineligible",
        ),
        pytest.param(
            f"76697031 de001b a165c3 a167a4706f6f6c {IDENTITY} a26f67c3 a178c3 a27861c3 a27869c3 a27877c3 a163c3"
            "a16c92a5c612010018b12001000200000000000000000000000180 a2617991b12001000200000000000000000000000180"
            "a26c69a101 a172920406 a272759107 a1759106 a16b9104 a16691a5c612000b18"
            "a27374c3 a177c3 a27778c3 a179c3 a161c3 a26175c3 a2797009",
            EVERY_FIELD,
            {SEGMENT, API_ADDRESS},
            id="every field",
        ),
    ],
)
def test_the_metadata_of_a_member(sent, meta, lost):
    released = bytes.fromhex(sent)
    assert Meta.decode(released) == meta
    assert lost_by(meta) == lost
    # 0.11.0 sends these two lists even if they are empty, and takes a missing one for empty.
    assert {b"l": [], b"r": [], **keys_of(meta.encode())} == keys_of(released)


def keys_of(encoded):
    return msgpack.unpackb(encoded.removeprefix(b"vip1"), raw=True)


@pytest.mark.parametrize(("message", "kind"), [(Suspect, "03"), (Dead, "05")])
def test_verdicts_of_the_fast_lane(message, kind):
    assert encode(message(1, "b", "a", fast=True)).hex() == (
        f"{kind}84a446617374c3a446726f6da161ab496e6361726e6174696f6e01a44e6f6465a162"
    )
