"""The answering rules of NDP frame by frame, with scapy as the judge of bytes."""

from ipaddress import ip_address

import pytest
from hypothesis import given
from hypothesis import strategies as st
from scapy.layers.inet6 import (
    ICMPv6MLReport2,
    ICMPv6ND_NA,
    ICMPv6ND_NS,
    ICMPv6NDOptDstLLAddr,
    ICMPv6NDOptSrcLLAddr,
    IPv6,
)
from scapy.layers.l2 import Ether
from scapy.packet import Raw

from announcer.layer2.wire import mld, ndp
from announcer.layer2.wire.frame import BROADCAST, REPLY, REQUEST, DropReason, Said, directed, gratuitous
from announcer.layer2.wire.signed import Kind, Signer, read

MAC = bytes.fromhex("020000000001")
ASKER = bytes.fromhex("0200000000aa")
VIP = bytes.fromhex("20010002000000010000000000010001")
HOST = bytes.fromhex("20010002000000010000000000000002")
OWN = bytes.fromhex("fe800000000000000000000000000001")
VIP_TEXT = "2001:2:0:1::1:1"
HOST_TEXT = "2001:2:0:1::2"
GROUP = "ff02::1:ff01:1"
GROUP_MAC = "33:33:ff:01:00:01"
MAC_TEXT = MAC.hex(":")
ASKER_TEXT = ASKER.hex(":")


def asked(*, source: str = HOST_TEXT, target: str = VIP_TEXT, to: str = GROUP_MAC, hops: int = 255) -> Ether:
    """What a host's kernel sends."""
    question = (
        Ether(src=ASKER_TEXT, dst=to) / IPv6(src=source, dst=GROUP, hlim=hops) / ICMPv6ND_NS(tgt=target)
    )
    return question if source == "::" else question / ICMPv6NDOptSrcLLAddr(lladdr=ASKER_TEXT)


def verdict(frame: Ether | bytes) -> bytes | DropReason:
    return ndp.answer(bytes(frame), MAC, {VIP: None, OWN: None})


@pytest.mark.parametrize("to", [GROUP_MAC, MAC_TEXT])
def test_the_answer_is_what_scapy_builds(to: str) -> None:
    said = ICMPv6ND_NA(R=0, S=1, O=1, tgt=VIP_TEXT) / ICMPv6NDOptDstLLAddr(lladdr=MAC_TEXT)
    assert verdict(asked(to=to)) == bytes(
        Ether(src=MAC_TEXT, dst=ASKER_TEXT) / IPv6(src=VIP_TEXT, dst=HOST_TEXT, hlim=255) / said
    )


def test_everybody_hears_that_an_address_is_taken_for_which_a_host_detects_duplicates() -> None:
    said = ICMPv6ND_NA(R=0, S=0, O=1, tgt=VIP_TEXT) / ICMPv6NDOptDstLLAddr(lladdr=MAC_TEXT)
    assert verdict(asked(source="::")) == bytes(
        Ether(src=MAC_TEXT, dst="33:33:00:00:00:01") / IPv6(src=VIP_TEXT, dst="ff02::1", hlim=255) / said
    )


def test_an_option_that_is_cut_short_names_nobody() -> None:
    frame = bytes(
        Ether(src=ASKER_TEXT, dst=GROUP_MAC)
        / IPv6(src=HOST_TEXT, dst=GROUP, hlim=255)
        / ICMPv6ND_NS(tgt=VIP_TEXT)
        / Raw(b"\1\1\2\2")
    )
    assert Ether(verdict(frame)).dst == ASKER_TEXT


def test_an_answer_for_the_nodes_own_address_lets_it_stay_a_router() -> None:
    answer = verdict(asked(target="fe80::1"))
    assert Ether(answer)[ICMPv6ND_NA].R == 1


@pytest.mark.parametrize(
    ("frame", "reason"),
    [
        (asked(target="2001:2:0:1::1:2"), DropReason.NOT_ANNOUNCED),
        (asked(to="02:00:00:00:00:99"), DropReason.ETHERNET_DESTINATION),
        (asked(hops=64), DropReason.MALFORMED),
        (bytes(asked())[:60], DropReason.TRUNCATED),
        (bytes(asked())[:12] + b"\x81\x00\x00\x64" + bytes(asked())[12:], DropReason.VLAN_TAGGED),
        (bytes(asked())[:56] + b"\0\0" + bytes(asked())[58:], DropReason.MALFORMED),
        (ndp.encode(gratuitous(REPLY, mac=ASKER, address=VIP)), DropReason.NOT_REQUEST),
        (ndp.encode(gratuitous(REQUEST, mac=MAC, address=VIP)), DropReason.OWN_FRAME),
    ],
    ids=str,
)
def test_not_answered(frame: Ether | bytes, reason: DropReason) -> None:
    assert verdict(frame) is reason


SAID = {
    "question to all": Said(BROADCAST, MAC, REQUEST, MAC, OWN, bytes(6), VIP),
    "question to one": Said(ASKER, MAC, REQUEST, MAC, OWN, bytes(6), VIP),
    "announcement": gratuitous(REPLY, mac=MAC, address=VIP),
    "the other announcement": gratuitous(REQUEST, mac=MAC, address=VIP),
    "hello": Said(BROADCAST, MAC, REQUEST, MAC, OWN, bytes(6), OWN),
    "hello to one": Said(ASKER, MAC, REQUEST, MAC, OWN, bytes(6), OWN),
    "offer": Said(ASKER, MAC, REPLY, MAC, VIP, ASKER, HOST),
    "announcement to a host": directed(REPLY, mac=MAC, address=VIP, to_mac=ASKER, to_address=HOST),
}


@pytest.mark.parametrize("signed", [True, False], ids=["signed", "plain"])
@pytest.mark.parametrize("said", SAID.values(), ids=SAID)
def test_what_is_written_is_read(said: Said, signed: bool) -> None:
    signer = Signer("n1", [b"key"], ndp)
    other = Signer("n2", [b"key"], ndp)
    frame = signer.sign(said, Kind.ANNOUNCEMENT) if signed else ndp.encode(said)
    heard = ndp.parse(frame)
    assert isinstance(heard, Said)
    assert heard._replace(target_mac=b"") == said._replace(target_mac=b"")
    # scapy works the checksum out anew.
    again = Ether(frame)
    del again[IPv6].payload.cksum
    assert bytes(again) == frame
    trailer = read(ndp.trailer(frame))
    assert (trailer is not None) is signed
    if trailer is not None:
        assert other.try_accept(heard, trailer)


def test_a_switch_is_told_of_each_group_once() -> None:
    addresses = [VIP, VIP[:-4] + b"\1" + VIP[-3:], *(bytes(13) + n.to_bytes(3, "big") for n in range(100))]
    told = list(mld.reports(addresses, mac=MAC, sender=OWN))
    # Ethernet, IPv6, its extension header and the report's own head; a record has 20 bytes.
    groups = [frame[at + 4 : at + 20] for frame in told for at in range(70, len(frame), 20)]
    assert [len(frame) for frame in told] == [70 + 61 * 20, 70 + 40 * 20]
    assert len(told[0]) - 14 <= 1280
    assert len(groups) == len(set(groups)) == 101
    assert ip_address(GROUP).packed in groups
    for frame in map(Ether, told):
        whole = bytes(frame)
        assert (frame[IPv6].src, frame[IPv6].dst, frame[IPv6].hlim) == ("fe80::1", "ff02::16", 1)
        del frame[ICMPv6MLReport2].cksum
        assert bytes(frame) == whole


@given(st.binary(max_size=140), st.integers(0, 110))
def test_any_bytes_are_read_or_refused(data: bytes, kept: int) -> None:
    for frame in (data, ndp.encode(SAID["hello"])[:kept] + data):
        ndp.answer(frame, MAC, {VIP: None})
        ndp.parse(frame)
        read(ndp.trailer(frame))
