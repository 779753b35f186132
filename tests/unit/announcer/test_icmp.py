"""Echo requests frame by frame, with scapy as the judge of bytes."""

import pytest
from scapy.layers.inet import ICMP, IP
from scapy.layers.inet6 import ICMPv6EchoReply, ICMPv6EchoRequest, IPv6, IPv6ExtHdrDestOpt, IPv6ExtHdrFragment
from scapy.layers.l2 import Dot1Q, Ether

from announcer.layer2.wire import icmp

MAC = "02:00:00:00:00:01"
ASKER = "02:00:00:00:00:aa"
VIP = "198.18.1.0"
CLIENT = "198.18.0.2"
VIP6 = "2001:2::100"
CLIENT6 = "2001:2::2"
DATA = b"sixteen bytes..."


def ask(*layers, to=MAC, by=ASKER, pad=0):
    frame = Ether(dst=to, src=by)
    for layer in layers:
        frame /= layer
    return bytes(frame) + bytes(pad)


def v4(**fields):
    return IP(**{"src": CLIENT, "dst": VIP, "ttl": 63, "id": 7, "flags": "DF"} | fields)


def v6(**fields):
    return IPv6(**{"src": CLIENT6, "dst": VIP6, "hlim": 63} | fields)


ECHO = ICMP(type=8, id=3, seq=4) / DATA
ECHO6 = ICMPv6EchoRequest(id=3, seq=4, data=DATA)


def answer(frame):
    return icmp.read(frame, bytes.fromhex(MAC.replace(":", "")))


@pytest.mark.parametrize("pad", [0, 4])
def test_reply_is_what_scapy_builds(pad):
    echo = answer(ask(v4(tos=16), ECHO, pad=pad))
    theirs = IP(src=VIP, dst=CLIENT, ttl=64, id=7, tos=16) / ICMP(type=0, id=3, seq=4) / DATA
    assert echo.reply == bytes(Ether(dst=ASKER, src=MAC) / theirs)
    assert echo.asked == bytes([198, 18, 1, 0])
    assert echo.hops == 63


@pytest.mark.parametrize("pad", [0, 4])
def test_reply_by_ipv6_is_what_scapy_builds(pad):
    echo = answer(ask(v6(tc=16, fl=5), ECHO6, pad=pad))
    theirs = IPv6(src=VIP6, dst=CLIENT6, hlim=64, tc=16) / ICMPv6EchoReply(id=3, seq=4, data=DATA)
    assert echo.reply == bytes(Ether(dst=ASKER, src=MAC) / theirs)
    assert echo.asked == bytes.fromhex("20010002000000000000000000000100")
    assert echo.hops == 63


@pytest.mark.parametrize(
    "frame",
    [
        ask(v4(), ECHO, to="ff:ff:ff:ff:ff:ff"),
        ask(v4(), ECHO, to="02:00:00:00:00:02"),
        ask(v4(), ECHO, by=MAC),
        ask(v4(), ECHO, by="01:00:5e:00:00:01"),
        ask(Dot1Q(vlan=5), v4(), ECHO),
        ask(v4(flags="MF"), ECHO),
        ask(v4(frag=3), ECHO),
        ask(v4(options=b"\x07\x07\x04\0\0\0\0\0"), ECHO),
        ask(v4(chksum=1), ECHO),
        ask(v4(proto=17), ECHO),
        ask(v4(len=27), ECHO),
        ask(v4(len=60), ECHO),
        ask(v4(src="0.0.0.0"), ECHO),
        ask(v4(src="127.0.0.1"), ECHO),
        ask(v4(src="224.0.0.1"), ECHO),
        ask(v4(src="255.255.255.255"), ECHO),
        ask(v4(src=VIP), ECHO),
        ask(v4(), ICMP(type=0, id=3, seq=4)),
        ask(v4(), ICMP(type=13, ts_ori=1, ts_rx=2, ts_tx=3)),
        ask(v4(), ICMP(type=8, code=1, id=3)),
        ask(v4()),
        ask(v6(), ECHO6, to="33:33:00:00:00:01"),
        ask(v6(), IPv6ExtHdrFragment(), ECHO6),
        ask(v6(), IPv6ExtHdrDestOpt(), ECHO6),
        ask(v6(plen=7), ECHO6),
        ask(v6(plen=60), ECHO6),
        ask(v6(src="::"), ECHO6),
        ask(v6(src="::1"), ECHO6),
        ask(v6(src="ff02::1"), ECHO6),
        ask(v6(src=VIP6), ECHO6),
        ask(v6(), ICMPv6EchoReply(id=3)),
        ask(v6()),
        b"",
    ],
)
def test_not_answered(frame):
    assert answer(frame) is None


def test_copies_that_passed_routers_have_the_same_origin():
    first = answer(ask(v4(), ECHO))
    later = answer(ask(v4(ttl=61), ECHO, by="02:00:00:00:00:bb"))
    assert first.origin == later.origin
    assert answer(ask(v4(), ICMP(type=8, id=3, seq=5) / DATA)).origin != first.origin
    assert answer(ask(v6(), ECHO6)).origin == answer(ask(v6(hlim=61), ECHO6)).origin


def test_a_damaged_request_gets_a_reply_that_its_sender_recognises_as_damaged():
    frame = bytearray(ask(v4(), ECHO))
    frame[-1] ^= 1
    reply = IP(answer(bytes(frame)).reply[14:])
    said = reply[ICMP].chksum
    del reply[ICMP].chksum
    assert IP(bytes(reply))[ICMP].chksum != said
