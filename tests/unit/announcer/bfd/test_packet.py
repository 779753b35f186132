"""Control packets, judged by scapy."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
lazy from scapy.contrib.bfd import BFD

from announcer.bfd.packet import PACKET_BYTES, Packet, State, decode, diagnostic_words
from tests.unit.announcer.bfd.pair import packet
from tests.unit.announcer.bfd.strategies import PACKETS


@given(PACKETS)
def test_there_and_back(one):
    assert decode(one.encode()) == one


@given(PACKETS)
def test_scapy_reads_the_same(one):
    read = BFD(one.encode())
    assert (read.version, read.len, read.sta, read.diag) == (1, PACKET_BYTES, one.state, one.diagnostic)
    assert (read.my_discriminator, read.your_discriminator) == (one.mine, one.yours)
    assert read.detect_mult == one.multiplier
    intervals = read.min_tx_interval, read.min_rx_interval, read.echo_rx_interval
    assert intervals == (one.desired_tx_us, one.required_rx_us, one.required_echo_rx_us)
    flags = {"P": one.poll, "F": one.final, "D": one.demand, "C": one.independent}
    wanted = {name for name, given in flags.items() if given}
    assert set(str(read.flags)) == wanted


@given(st.binary(max_size=64))
def test_any_bytes_are_a_packet_or_a_reason(data):
    read = decode(data)
    assert isinstance(read, Packet) or read


GOOD = packet(State.UP).encode()


@given(st.integers(0, PACKET_BYTES - 1), st.integers(0, 255))
def test_one_wrong_byte(place, value):
    data = bytearray(GOOD)
    data[place] = value
    read = decode(bytes(data))
    assert read if isinstance(read, str) else read.encode()[4:] == data[4:]


@pytest.mark.parametrize(
    ("place", "value", "reason"),
    [
        (0, 0x40, "BFD version 2"),
        (1, 0xC4, "authentication, which is not supported"),
        (1, 0xC1, "the multipoint bit"),
        (2, 0, "a detection multiplier of 0"),
        (3, 23, "a length of 23 where 24 bytes came"),
        (3, 25, "a length of 25 where 24 bytes came"),
        (7, 0, "no discriminator"),
        (11, 0, "state UP but no discriminator of ours"),
    ],
)
def test_what_is_discarded(place, value, reason):
    data = bytearray(GOOD)
    data[place] = value
    assert decode(bytes(data)) == reason


def test_more_than_the_packet_does_not_matter_and_less_does():
    assert decode(GOOD + b"more") == packet(State.UP)
    assert decode(GOOD[:-1]) == "only 23 bytes"
    assert isinstance(decode(packet(State.DOWN, yours=0).encode()), Packet)


def test_diagnostics_have_words():
    assert diagnostic_words(1) == "control detection time expired"
    assert diagnostic_words(31) == "diagnostic 31"
