"""The stream between two peers, however it is cut."""

import pytest

from announcer.bgp.wire.framing import KEEPALIVE, MARKER, Framer, Kind, encode_notification, frame
from announcer.bgp.wire.notification import Cease, Code, Notification, PeerError, cease

MESSAGES = [KEEPALIVE, frame(Kind.UPDATE, b"\0\0\0\0"), encode_notification(Notification(2, 2)), KEEPALIVE]


def read(stream, size):
    framer = Framer()
    return [one for at in range(0, len(stream), size) for one in framer.feed(stream[at : at + size])]


@pytest.mark.parametrize("size", [1, 7, 19, 1000])
def test_pieces_of_any_size_give_the_same_messages(size):
    found = read(b"".join(MESSAGES) + KEEPALIVE[:18], size)
    assert found == [
        (Kind.KEEPALIVE, b""),
        (Kind.UPDATE, b"\0\0\0\0"),
        (Kind.NOTIFICATION, b"\x02\x02"),
        (Kind.KEEPALIVE, b""),
    ]


def header(length, kind, marker=MARKER):
    return marker + length.to_bytes(2) + bytes([kind])


@pytest.mark.parametrize(
    ("stream", "subcode", "data"),
    [
        (header(19, 4, b"\xff" * 15 + b"\xfe"), 1, b""),
        (header(18, 4), 2, b"\x00\x12"),
        (header(4097, 2), 2, b"\x10\x01"),
        (header(28, 1), 2, b"\x00\x1c"),
        (header(22, 2), 2, b"\x00\x16"),
        (header(20, 3), 2, b"\x00\x14"),
        (header(20, 4), 2, b"\x00\x14"),
        (header(24, 5), 2, b"\x00\x18"),
        (header(19, 0), 3, b"\x00"),
        (header(19, 6), 3, b"\x06"),
    ],
)
def test_a_bad_header_ends_the_session_with_the_code_of_rfc_4271_section_6_1(stream, subcode, data):
    with pytest.raises(PeerError) as caught:
        read(stream, len(stream))
    assert caught.value.notification == Notification(Code.HEADER, subcode, data)


def test_what_came_before_a_bad_header_is_still_read():
    framer = Framer()
    found = []
    with pytest.raises(PeerError):
        found.extend(framer.feed(KEEPALIVE + header(18, 4)))
    stream = Framer().feed(KEEPALIVE + header(18, 4))
    assert next(stream) == (Kind.KEEPALIVE, b"")


@pytest.mark.parametrize(
    ("notification", "words"),
    [
        (Notification(2, 2), "OPEN refused: wrong AS number"),
        (Notification(4), "hold time expired"),
        (cease(Cease.SHUTDOWN, "new cable"), "closed: shut down by its administrator ('new cable')"),
        (Notification(6, 2, b"\x09abc"), "closed: shut down by its administrator ('abc')"),
        (Notification(6, 2, b"\x02\xff\x1b"), r"closed: shut down by its administrator ('�\x1b')"),
        (Notification(6, 3, b"\x02no"), "closed: removed from the peer's configuration"),
        (Notification(3, 77), "UPDATE refused: subcode 77"),
        (Notification(99, 1), "error 99: subcode 1"),
    ],
)
def test_a_notification_reads_as_words(notification, words):
    assert str(notification) == words


def test_a_long_text_is_cut_between_two_letters():
    assert cease(Cease.SHUTDOWN, "x" + "ä" * 200).text == "x" + "ä" * 127
