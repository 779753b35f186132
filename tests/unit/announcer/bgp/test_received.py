"""UPDATE messages of peers: which of them end the session (RFC 4271 section 6.3, RFC 7606)."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from announcer.bgp.wire.framing import Framer
from announcer.bgp.wire.notification import Code, PeerError
from announcer.bgp.wire.opening import decode_open
from announcer.bgp.wire.received import Received, Treatment, read_update
from tests.seed import chosen_seed

ORIGIN = "40010100"
PATH = "4002060201 0000fde8"
HOP = "400304c6120001"
PREFERENCE = "40050400000064"
ROUTE = "20c6120100"


def update(*attributes, withdrawn="", routes=ROUTE):
    gone, given_, new = (bytes.fromhex(one) for one in (withdrawn, "".join(attributes), routes))
    return len(gone).to_bytes(2) + gone + len(given_).to_bytes(2) + given_ + new


def code_of(call):
    """The error code by which what a peer sent ends the session, None where it does not."""
    try:
        call()
    except PeerError as error:
        return error.notification.code
    return None


def read(body, *, internal=False, four_byte_asn=True):
    return read_update(body, internal=internal, four_byte_asn=four_byte_asn)


def test_a_good_update_is_counted():
    assert read(update(ORIGIN, PATH, HOP, withdrawn="18c61202 00")) == Received(1, 2)
    assert read(update(ORIGIN, "40020402 01fde8", HOP), four_byte_asn=False) == Received(1, 0)
    assert read(update(ORIGIN, "400200", HOP, PREFERENCE), internal=True) == Received(1, 0)


@pytest.mark.parametrize(
    ("attributes", "treatment", "problem"),
    [
        ((PATH, HOP), Treatment.IGNORED, "ORIGIN is missing"),
        ((ORIGIN, HOP), Treatment.IGNORED, "AS_PATH is missing"),
        ((ORIGIN, PATH), Treatment.IGNORED, "NEXT_HOP is missing"),
        (("40010103", PATH, HOP), Treatment.IGNORED, "ORIGIN is malformed"),
        (("4001020000", PATH, HOP), Treatment.IGNORED, "ORIGIN is malformed"),
        (("c0010100", PATH, HOP), Treatment.IGNORED, "ORIGIN has wrong flags"),
        ((ORIGIN, "4002060501 0000fde8", HOP), Treatment.IGNORED, "AS_PATH is malformed"),
        ((ORIGIN, "4002060202 0000fde8", HOP), Treatment.IGNORED, "AS_PATH is malformed"),
        ((ORIGIN, "4002020200", HOP), Treatment.IGNORED, "AS_PATH is malformed"),
        ((ORIGIN, "40020102", HOP), Treatment.IGNORED, "AS_PATH is malformed"),
        ((ORIGIN, PATH, "400303c61200"), Treatment.IGNORED, "NEXT_HOP is malformed"),
        ((ORIGIN, PATH, HOP, "80040300 0000"), Treatment.IGNORED, "MULTI_EXIT_DISC is malformed"),
        ((ORIGIN, PATH, HOP, "40060100"), Treatment.TAKEN_WITHOUT, "ATOMIC_AGGREGATE is malformed"),
        ((ORIGIN, PATH, HOP, "c0070100"), Treatment.TAKEN_WITHOUT, "AGGREGATOR is malformed"),
        ((ORIGIN, PATH, HOP, "c00800"), Treatment.IGNORED, "COMMUNITIES is malformed"),
        ((ORIGIN, PATH, HOP, "c0200400000000"), Treatment.IGNORED, "LARGE_COMMUNITIES is malformed"),
        ((ORIGIN, PATH, HOP, ORIGIN), Treatment.TAKEN_WITHOUT, "attribute 1 comes twice"),
        ((ORIGIN, PATH, HOP, "4008ff00"), Treatment.IGNORED, "an attribute is cut off"),
        ((ORIGIN, PATH, HOP, "c0"), Treatment.IGNORED, "an attribute is cut off"),
        ((ORIGIN, PATH, HOP, "40060100", "c00800"), Treatment.IGNORED, "COMMUNITIES is malformed"),
    ],
)
def test_a_broken_attribute_costs_its_routes_at_most(attributes, treatment, problem):
    assert read(update(*attributes)) == Received(1, 0, treatment, problem)


def test_an_internal_peer_has_to_say_a_preference_and_an_external_one_may_say_anything():
    assert read(update(ORIGIN, PATH, HOP), internal=True).problem == "LOCAL_PREF is missing"
    assert read(update(ORIGIN, PATH, HOP, "40050100")) == Received(1, 0)
    assert read(update(ORIGIN, PATH, HOP, "40050100"), internal=True).problem == "LOCAL_PREF is malformed"


def test_unknown_optional_attributes_and_families_are_passed_over():
    assert read(update(ORIGIN, PATH, HOP, "c0630101", "800e0c 0019 46 04 c6120001 00 ffffff")) == Received(
        1, 0
    )


@pytest.mark.parametrize(
    ("body", "subcode"),
    [
        (b"\x00\x05\x00\x00", 1),
        (b"\x00\x00\x00\x05", 1),
        (b"\x00\x01\x00\x00", 1),
        (update(ORIGIN, PATH, HOP, "40630101"), 2),
        (update(ORIGIN, PATH, HOP, "800f03000201", "800f03000201"), 1),
        (update(ORIGIN, PATH, HOP, "800f020002"), 9),
        (update(ORIGIN, PATH, HOP, "800e0500020110 00"), 9),
        (update(ORIGIN, PATH, HOP, routes="21c612010000"), 10),
        (update(ORIGIN, PATH, HOP, routes="20c61201"), 10),
        (update(withdrawn="18c612"), 10),
        (update("800f0500020181 00"), 10),
    ],
)
def test_what_cannot_be_parsed_ends_the_session(body, subcode):
    with pytest.raises(PeerError) as caught:
        read(body)
    assert (caught.value.notification.code, caught.value.notification.subcode) == (Code.UPDATE, subcode)


@given(st.binary(min_size=4, max_size=80), st.booleans(), st.booleans())
def test_any_bytes_are_an_update_or_end_the_session(body, internal, four_byte_asn):
    assert code_of(lambda: read(body, internal=internal, four_byte_asn=four_byte_asn)) in (None, Code.UPDATE)


@given(st.binary(min_size=10, max_size=80))
def test_any_bytes_are_an_open_or_end_the_session(body):
    assert code_of(lambda: decode_open(b"\x04" + body[1:])) in (None, Code.OPEN)


def test_good_updates_with_a_few_wrong_bytes_raise_nothing_else():
    rng = random.Random(chosen_seed())
    good = update(ORIGIN, PATH, HOP, PREFERENCE, "c00804fc000064", "800e0e 0002 01 04 c6120001 00 20c6120100")
    outcomes = set()
    for _ in range(3000):
        body = bytearray(good)
        for _ in range(rng.randrange(1, 4)):
            body[rng.randrange(len(body))] = rng.randrange(256)
        outcomes.add(code_of(lambda: read(bytes(body))))  # noqa: B023 - called at once
    assert outcomes == {None, Code.UPDATE}


@given(st.binary(max_size=100))
def test_any_stream_is_messages_or_ends_the_session(stream):
    assert code_of(lambda: list(Framer().feed(stream))) in (None, Code.HEADER)
