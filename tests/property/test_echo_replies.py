"""Whatever an echo request holds, its reply is what scapy builds.

No other bytes raise, or get a reply to anybody but their sender.
"""

import struct

from hypothesis import example, given
from hypothesis import strategies as st
from scapy.layers.inet import ICMP, IP
from scapy.layers.inet6 import ICMPv6EchoReply, ICMPv6EchoRequest, IPv6
from scapy.layers.l2 import Ether

from announcer.layer2.wire import icmp

MAC = "02:00:00:00:00:01"
ASKER = "02:00:00:00:00:aa"
OURS = bytes.fromhex(MAC.replace(":", ""))
WORDS = st.integers(0, 0xFFFF)
BYTES = st.integers(0, 255)


def checksum(data):
    data += bytes(len(data) % 2)
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    return total % 0xFFFF == 0 and total > 0


@example(0, 0, b"", 0, 0)
@example(0, 0, bytes(56), 0, 0)
@example(0xFFFF, 0, b"", 0, 0)
@given(WORDS, WORDS, st.binary(max_size=1472), BYTES, WORDS)
def test_reply_by_ipv4(name, number, data, service, label):
    ends = {"src": "198.18.0.2", "dst": "198.18.1.0", "tos": service, "id": label}
    asked = Ether(dst=MAC, src=ASKER) / IP(**ends) / ICMP(type=8, id=name, seq=number) / data
    frame = icmp.read(bytes(asked), OURS).reply
    ends |= {"src": ends["dst"], "dst": ends["src"], "ttl": 64}
    theirs = bytes(Ether(dst=ASKER, src=MAC) / IP(**ends) / ICMP(type=0, id=name, seq=number) / data)
    # A checksum may be written in two ways where it is 0.
    assert frame[:36] + frame[38:] == theirs[:36] + theirs[38:]
    assert checksum(frame[34:])


@given(WORDS, WORDS, st.binary(max_size=1452), BYTES)
def test_reply_by_ipv6(name, number, data, service):
    ends = {"src": "2001:2::2", "dst": "2001:2::100", "tc": service}
    asked = Ether(dst=MAC, src=ASKER) / IPv6(**ends) / ICMPv6EchoRequest(id=name, seq=number, data=data)
    frame = icmp.read(bytes(asked), OURS).reply
    ends |= {"src": ends["dst"], "dst": ends["src"], "hlim": 64}
    theirs = bytes(Ether(dst=ASKER, src=MAC) / IPv6(**ends) / ICMPv6EchoReply(id=name, seq=number, data=data))
    assert frame[:56] + frame[58:] == theirs[:56] + theirs[58:]
    assert checksum(frame[22:54] + struct.pack("!II", len(frame) - 54, 58) + frame[54:])


REQUESTS = [
    bytes(Ether(dst=MAC, src=ASKER) / packet)
    for packet in (
        IP(src="198.18.0.2", dst="198.18.1.0") / ICMP(type=8) / b"data",
        IPv6(src="2001:2::2", dst="2001:2::100") / ICMPv6EchoRequest(data=b"data"),
    )
]


@st.composite
def near_requests(draw):
    """Proper requests with a few bytes changed, cut or extended."""
    frame = bytearray(draw(st.sampled_from(REQUESTS)))
    for position in draw(st.lists(st.integers(0, len(frame) - 1), max_size=3)):
        frame[position] = draw(BYTES)
    return bytes(frame[: draw(st.integers(0, len(frame)))] + draw(st.binary(max_size=8)))


@given(st.binary(max_size=200) | near_requests())
def test_any_bytes(data):
    echo = icmp.read(data, OURS)
    if echo is None:
        return
    assert data[:6] == OURS
    assert echo.reply[:14] == data[6:12] + OURS + data[12:14]
    assert len(echo.reply) <= len(data)
    # A reply is no request: two responders cannot answer each other.
    assert icmp.read(data[:6] + echo.reply[6:], OURS) is None
