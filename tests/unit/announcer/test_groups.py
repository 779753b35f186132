"""When switches are told to which multicast groups this node listens."""

from ipaddress import ip_interface

import pytest
from hypothesis import given
from hypothesis import strategies as st
from scapy.layers.inet6 import (
    ICMPv6MLQuery,
    ICMPv6MLQuery2,
    ICMPv6MLReport,
    ICMPv6MLReport2,
    IPv6,
    IPv6ExtHdrHopByHop,
    RouterAlert,
)
from scapy.layers.l2 import Ether

from announcer.layer2.segment.groups import AGAIN_S, ALL_S, V1_AT_ONCE, V1_GAP_S, Groups
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.segment.querier import MAX_ASKED, V1_S
from announcer.layer2.wire import ndp
from announcer.layer2.wire.mld import Query, parse_query

VIEW = InterfaceView(2, "eth0", bytes.fromhex("020000000001"), (ip_interface("fe80::1/64"),))
ONE, TWO = (bytes(15) + bytes([n]) for n in (1, 2))


class Told:
    def __init__(self) -> None:
        self.neighbours = Neighbours(ndp)
        self.neighbours.selection.use({2: VIEW})
        self.groups = Groups(self.neighbours.selection, self.neighbours.sender)

    def tick_and_take(self, now: float) -> list[int]:
        """The last bytes of the groups that are reported at a time."""
        due = self.groups.next_deadline()
        self.groups.handle_timer(now)
        frames = self.neighbours.sender.frames
        self.neighbours.sender.frames = []
        assert not frames or (due is not None and due <= now)
        self.frames = [frame for _, frame in frames]
        # The last byte of a report of MLDv1 is that of its group too.
        return [
            frame[min(at + 19, len(frame) - 1)] for frame in self.frames for at in range(70, len(frame), 20)
        ]


@pytest.fixture
def told() -> Told:
    made = Told()
    assert made.tick_and_take(0.0) == []
    return made


def test_a_group_is_reported_at_once_again_and_with_all_others(told: Told) -> None:
    told.groups.join(ONE)
    assert told.tick_and_take(10.0) == [1]
    told.groups.join(TWO)
    told.groups.join(ONE)
    assert told.tick_and_take(10.1) == [2]
    assert told.tick_and_take(10.2) == []
    assert told.tick_and_take(10.0 + AGAIN_S) == [1, 2]
    assert told.tick_and_take(20.0) == []
    assert told.tick_and_take(10.0 + ALL_S) == [1, 2]
    assert told.tick_and_take(10.0 + 2 * ALL_S) == [1, 2]


def test_an_address_that_is_given_up_is_reported_no_more(told: Told) -> None:
    told.groups.join(ONE)
    told.groups.join(TWO)
    assert told.tick_and_take(10.0) == [1, 2]
    told.groups.leave(ONE)
    assert told.tick_and_take(10.0 + ALL_S) == [2]
    told.groups.clear()
    assert told.groups.next_deadline() is None


def test_another_interface_hears_all(told: Told) -> None:
    told.groups.join(ONE)
    assert told.tick_and_take(10.0) == [1]
    told.groups.report_all()
    assert told.tick_and_take(10.1) == [1]


def query(message, *, source="fe80::9", hops=1, alert=True) -> bytes:
    head = Ether(src="02:00:00:00:00:09", dst="33:33:00:00:00:01") / IPv6(
        src=source, dst="ff02::1", hlim=hops
    )
    return bytes(head / IPv6ExtHdrHopByHop(options=[RouterAlert()] if alert else []) / message)


GROUP = "ff02::1:ff00:1"
GENERAL = query(ICMPv6MLQuery2(mrd=2000))


@pytest.mark.parametrize(
    ("frame", "read"),
    [
        (GENERAL, Query(2, None, 2.0)),
        (GENERAL + bytes(4), Query(2, None, 2.0)),
        (query(ICMPv6MLQuery2(mrd=0x9000)), Query(2, None, 65.536)),
        (query(ICMPv6MLQuery(mrd=0x9000)), Query(1, None, 36.864)),
        (query(ICMPv6MLQuery(mrd=0, mladdr=GROUP)), Query(1, ndp.solicited(ONE), 0.0)),
        (
            query(ICMPv6MLQuery2(mrd=0, mladdr=GROUP, sources=["2001:2::1"])),
            Query(2, ndp.solicited(ONE), 0.0),
        ),
        (query(ICMPv6MLQuery2(), source="2001:2::9"), None),
        (query(ICMPv6MLQuery2(), hops=2), None),
        (query(ICMPv6MLQuery2(), alert=False), None),
        (query(ICMPv6MLQuery2(cksum=1)), None),
        (query(ICMPv6MLQuery() / b"ab"), None),
        (query(ICMPv6MLReport()), None),
        (GENERAL[:-1], None),
    ],
    ids=lambda value: "frame" if isinstance(value, bytes) else None,
)
def test_queries_are_read_as_scapy_writes_them(frame: bytes, read: Query | None) -> None:
    assert parse_query(frame) == read


@given(st.integers(0, len(GENERAL)), st.binary(max_size=40))
def test_no_frame_raises(at: int, data: bytes) -> None:
    parse_query(GENERAL[:at] + data + GENERAL[at + len(data) :])
    parse_query(GENERAL[:at] + data)


@pytest.fixture
def joined(told: Told) -> Told:
    told.groups.join(ONE)
    told.groups.join(TWO)
    assert told.tick_and_take(1.0) == [1, 2]
    assert told.tick_and_take(1.0 + AGAIN_S) == [1, 2]
    return told


def test_a_general_query_is_answered_once_after_the_random_delay(joined: Told) -> None:
    assert joined.groups.hear(2, Query(2, None, 8.0), 0.5, 10.0)
    assert not joined.groups.hear(2, Query(2, None, 8.0), 0.9, 10.0)
    assert joined.tick_and_take(11.9) == []
    assert joined.tick_and_take(12.0) == [1, 2]
    assert Ether(joined.frames[0])[ICMPv6MLReport2].records[0].rtype == 2, "MODE_IS_EXCLUDE"
    assert joined.tick_and_take(20.0) == []


def test_a_query_for_one_group_is_answered_for_that_alone(joined: Told) -> None:
    joined.groups.hear(2, Query(2, None, 10.0), 1.0, 10.0)
    for group in (ndp.solicited(TWO), ndp.solicited(bytes(16)), b"\xff\x05" + ONE[2:]):
        joined.groups.hear(2, Query(2, group, 1.0), 1.0, 10.0)
    assert joined.tick_and_take(10.5) == [2]
    assert joined.tick_and_take(15.0) == [1, 2]


def test_queries_for_too_many_groups_count_as_one_for_all(joined: Told) -> None:
    for number in range(MAX_ASKED + 1):
        joined.groups.hear(2, Query(2, ndp.solicited((1000 + number).to_bytes(16)), 1.0), 1.0, 10.0)
    assert joined.tick_and_take(10.5) == [1, 2]


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize(
    ("group", "most"), [(None, 5), (ndp.solicited(ONE), 50)], ids=["general", "specific"]
)
def test_a_flood_of_queries_gets_few_answers(
    joined: Told, version: int, group: bytes | None, most: int
) -> None:
    answers = 0
    for now in (10 + tick / 1000 for tick in range(5000)):
        joined.groups.hear(2, Query(version, group, 0.0), 0.0, now)
        answers += joined.tick_and_take(now).count(1)
    assert most - 1 <= answers <= most


def test_a_querier_of_version_1_gets_all_reports_in_that_version_until_it_is_gone(joined: Told) -> None:
    joined.groups.hear(2, Query(1, None, 0.0), 0.0, 10.0)
    assert joined.tick_and_take(10.0) == [1, 2]
    head = Ether(src="02:00:00:00:00:01", dst="33:33:ff:00:00:01") / IPv6(src="fe80::1", dst=GROUP, hlim=1)
    assert joined.frames[0] == bytes(
        head / IPv6ExtHdrHopByHop(options=[RouterAlert()]) / ICMPv6MLReport(mladdr=GROUP)
    )
    for now, kind in ((10.0 + ALL_S, ICMPv6MLReport), (10.0 + V1_S, ICMPv6MLReport2)):
        assert joined.tick_and_take(now) == [1, 2]
        assert kind in Ether(joined.frames[0])


def test_reports_of_version_1_are_paced(told: Told) -> None:
    told.groups.hear(2, Query(1, None, 0.0), 0.0, 10.0)
    for number in range(V1_AT_ONCE + 1):
        told.groups.join(number.to_bytes(16))
    assert [len(told.tick_and_take(10.0 + after)) for after in (0, V1_GAP_S / 2, V1_GAP_S)] == [
        V1_AT_ONCE,
        0,
        1,
    ]


def test_a_query_on_an_interface_that_is_gone_is_not_answered(joined: Told) -> None:
    joined.groups.hear(2, Query(1, None, 1.0), 1.0, 10.0)
    joined.neighbours.selection.use({})
    assert joined.tick_and_take(11.0) == []
    assert joined.groups.next_deadline() == 1.0 + ALL_S
