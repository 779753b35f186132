"""ARP and NDP frames, read into one form: those of the kernel, and those of members byte by byte."""

import ipaddress

import pytest

from chaos import wires
from chaos.instruments import recorder
from chaos.wires import ARP, NDP, Said, Wire

pytestmark = pytest.mark.slow(seconds=1)

A = bytes.fromhex("020000000011")
B = bytes.fromhex("020000000012")
EVERYBODY = bytes.fromhex("ffffffffffff")
ALL_NODES = bytes.fromhex("333300000001")
VIP4 = "198.18.1.7"
HOST4 = "198.18.0.2"
NOBODY4 = "0.0.0.0"
VIP6 = "2001:2:0:1::1:7"
HOST6 = "2001:2:0:1::2"
NOBODY6 = "::"
LINK_LOCAL = "fe80::ff:fe00:11"
NETWORKS = [ipaddress.ip_network("198.18.1.0/24"), ipaddress.ip_network("2001:2:0:1::1:0/120")]
ASKS, ANSWERS, HELLO, ANNOUNCES, OFFERS = range(1, 6)


def packed(text: str) -> bytes:
    return ipaddress.ip_address(text).packed


def mark(kind: int) -> bytes:
    """What a member adds: magic, kind, and 15 bytes that say who and prove it."""
    return b"vr" + bytes([kind]) + bytes(range(15))


def arp(to: bytes, operation: int, sender: str, target: str, kind: int = 0) -> bytes:
    head = to + A + bytes.fromhex("0806 0001 0800 06 04") + operation.to_bytes(2, "big")
    return head + A + packed(sender) + bytes(6) + packed(target) + (mark(kind) if kind else bytes(18))


def ndp(
    to: bytes, form: int, source: str, destination: str, target: str, kind: int = 0, *, asked: bool = True
) -> bytes:
    """An NDP frame as members send it; without `kind` as any host does.

    `asked`: an advertisement to one host answers it.
    """
    options = (bytes.fromhex("fd 03") + mark(kind) + bytes(4)) if kind else b""
    options += bytes([form - 134, 1]) + A
    flags = bytes([0x40 if form == 136 and asked and not to[0] & 1 else 0, 0, 0, 0])
    packet = bytes([form, 0, 0, 0]) + flags + packed(target) + options
    head = bytes.fromhex("86dd 60000000") + len(packet).to_bytes(2, "big") + bytes([58, 255])
    return to + A + head + packed(source) + packed(destination) + packet


def test_frames_have_the_length_of_the_wire_format() -> None:
    assert len(arp(EVERYBODY, 1, VIP4, VIP4, ANNOUNCES)) == 60
    assert len(ndp(ALL_NODES, 136, VIP6, "ff02::1", VIP6, ANNOUNCES)) == 110
    assert len(ndp(B, 135, VIP6, HOST6, HOST6)) == 86


SOLICITED = "ff02::1:ff01:7"


@pytest.mark.parametrize(
    ("wire", "frame", "kind"),
    [
        (ARP, arp(EVERYBODY, 1, VIP4, VIP4, ANNOUNCES), "announcement"),
        (ARP, arp(EVERYBODY, 2, VIP4, VIP4), "announcement"),
        (ARP, arp(B, 2, VIP4, HOST4, ANSWERS), "reply"),
        (ARP, arp(B, 2, VIP4, HOST4, OFFERS), "offer"),
        (ARP, arp(B, 2, VIP4, HOST4, OFFERS | 1 << 4), "offer"),
        (ARP, arp(B, 1, VIP4, HOST4), "request"),
        (ARP, arp(EVERYBODY, 1, NOBODY4, VIP4, ASKS), "probe"),
        (ARP, arp(EVERYBODY, 1, NOBODY4, VIP4), "probe"),
        (ARP, arp(EVERYBODY, 2, NOBODY4, VIP4), None),
        (ARP, arp(EVERYBODY, 1, HOST4, VIP4), None),
        (ARP, arp(EVERYBODY, 1, NOBODY4, HOST4), None),
        (NDP, ndp(ALL_NODES, 136, VIP6, "ff02::1", VIP6, ANNOUNCES), "announcement"),
        (NDP, ndp(ALL_NODES, 135, VIP6, "ff02::1", VIP6, ANNOUNCES), "announcement"),
        (NDP, ndp(ALL_NODES, 136, VIP6, "ff02::1", VIP6), "announcement"),
        (NDP, ndp(B, 136, VIP6, HOST6, VIP6, ANSWERS), "reply"),
        (NDP, ndp(B, 136, HOST6, HOST6, VIP6), "reply"),
        (NDP, ndp(B, 136, VIP6, VIP6, VIP6), "reply"),
        (NDP, ndp(B, 136, VIP6, VIP6, VIP6, ANNOUNCES), "announcement"),
        (NDP, ndp(B, 136, VIP6, HOST6, VIP6, asked=False), "request"),
        (NDP, ndp(B, 136, VIP6, LINK_LOCAL, VIP6, OFFERS), "offer"),
        (NDP, ndp(B, 135, VIP6, HOST6, HOST6), "request"),
        (NDP, ndp(ALL_NODES, 135, LINK_LOCAL, SOLICITED, VIP6, ASKS), "probe"),
        (NDP, ndp(ALL_NODES, 135, NOBODY6, SOLICITED, VIP6), "probe"),
        (NDP, ndp(ALL_NODES, 135, LINK_LOCAL, SOLICITED, VIP6), None),
        (NDP, ndp(ALL_NODES, 135, HOST6, "ff02::1", HOST6, HELLO), None),
    ],
)
def test_the_recorder_tells_what_a_frame_is_to_a_vip(wire: Wire, frame: bytes, kind: str | None) -> None:
    said = wire.read(frame)
    assert said is not None
    assert (said.source, said.mac) == (A, A)
    assert recorder.kind_of(said, NETWORKS) == kind


def test_an_answer_names_the_owner_and_not_who_sent_it() -> None:
    """A switch that answers from its cache does so with its own source address."""
    for wire, frame in (
        (ARP, arp(B, 2, VIP4, HOST4)),
        (NDP, ndp(B, 136, VIP6, HOST6, VIP6)),
    ):
        said = wire.read(frame[:6] + B + frame[12:])
        assert said is not None
        assert (said.source, said.mac) == (B, A)


def test_a_question_by_ndp_is_that_of_a_host() -> None:
    """Compared with a frame that Linux sent."""
    sent = bytes.fromhex(
        "3333ff010007 020000000011 86dd 60000000 0020 3a ff"
        "20010002000000010000000000000002 ff0200000000000000000001ff010007"
        "8700 3774 00000000 20010002000000010000000000010007 0101 020000000011"
    )
    assert NDP.question(A, packed(HOST6), packed(VIP6)) == sent
    assert NDP.read(sent) == Said(sent[:6], A, True, A, packed(HOST6), packed(VIP6), b"")


def test_a_question_by_arp_goes_to_everybody() -> None:
    asked = ARP.question(A, packed(HOST4), packed(VIP4))
    assert asked == arp(EVERYBODY, 1, HOST4, VIP4)[:42]


@pytest.mark.parametrize(
    ("wire", "frame"), [(ARP, arp(B, 2, VIP4, HOST4, OFFERS)), (NDP, ndp(B, 136, VIP6, HOST6, VIP6, OFFERS))]
)
def test_what_is_cut_short_is_no_frame_or_says_less(wire: Wire, frame: bytes) -> None:
    whole = wire.read(frame)
    assert whole is not None
    for length in range(len(frame)):
        said = wire.read(frame[:length])
        assert said is None or said[:3] == whole[:3]
    assert wire.read(bytes(len(frame))) is None


def test_each_address_has_its_wire() -> None:
    assert wires.wire_of(packed(VIP4)) is ARP
    assert wires.wire_of(packed(VIP6)) is NDP
    assert [wires.text_of(packed(one)) for one in (VIP4, VIP6, NOBODY6)] == [VIP4, VIP6, NOBODY6]
