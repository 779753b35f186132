"""What a speaker advertises when it gives up addresses for several causes, and within memberlist's limit."""

from dataclasses import asdict, replace
from ipaddress import ip_network

import pytest

from gossip.config import META_MAX_SIZE
from gossip.meta import Meta
from speaker.decide.relayreports import MOST_UNPROVEN
from speaker.ring.ownmetadata import NOTHING, YieldCause, with_yields
from speaker.ring.yielding import MAX_POOLS
from tests.unit.speaker.ring.paper import paper_ring

OWN = Meta(software="vipring", version="0.11.0", instance=bytes(8), order="current")
SEGMENT = ip_network("198.18.0.0/24")
INSIDE = ip_network("198.18.0.8/30")
OUTSIDE = ip_network("198.18.1.8/30")
SIX = ip_network("2001:2::/64")


def lost(**yields):
    advertised = with_yields(
        OWN, {YieldCause[cause.upper()]: frozenset(given) for cause, given in yields.items()}
    )
    assert advertised.eligible
    return set(advertised.lost)


def hosts(count):
    return frozenset(ip_network((0xC612_0000 + number, 32)) for number in range(count))


def test_the_prefixes_of_all_causes_add_up():
    assert lost(link=[SEGMENT], blocked=[OUTSIDE], loss=[SIX], api_server=[INSIDE]) == {
        SEGMENT,
        OUTSIDE,
        SIX,
        INSIDE,
    }


def test_a_blocked_prefix_is_left_out_if_that_of_a_failed_link_covers_it():
    assert lost(link=[SEGMENT], blocked=[INSIDE, OUTSIDE, SIX]) == {SEGMENT, OUTSIDE, SIX}
    assert lost(link=[INSIDE], blocked=[SEGMENT]) == {INSIDE, SEGMENT}


def test_the_prefixes_of_a_wait_replace_those_of_packet_loss():
    assert lost(wait=[INSIDE], loss=[OUTSIDE]) == {INSIDE}
    assert lost(wait=[], loss=[OUTSIDE]) == {OUTSIDE}


@pytest.mark.parametrize("cause", YieldCause)
def test_a_cause_that_gives_up_all_addresses_lists_no_prefix(cause):
    """The other members would take a listed prefix for the only one that is lost."""
    yields = dict.fromkeys(YieldCause, frozenset({SEGMENT})) | {cause: None}
    assert with_yields(OWN, yields) == replace(OWN, eligible=False)


@pytest.mark.parametrize(("padding", "fits"), [(0, True), (1, False)])
def test_the_prefixes_may_fill_the_metadata_to_its_last_byte(padding, fits):
    prefixes = hosts(72)
    room = META_MAX_SIZE - len(replace(OWN, lost=tuple(prefixes)).encode())
    own = replace(OWN, version=OWN.version + "x" * (room + padding))
    advertised = with_yields(own, {YieldCause.LINK: prefixes})
    assert (advertised.eligible, set(advertised.lost)) == (fits, prefixes if fits else set())
    assert (len(advertised.encode()) == META_MAX_SIZE) is fits


def test_the_largest_record_fits_without_its_prefixes():
    flags = {name: True for name, value in asdict(OWN).items() if value is False}
    own = replace(
        OWN,
        **flags,
        version="v" * 64,
        segments=(b"pool",) * MAX_POOLS,
        relays=(4, 6),
        unproven=(2**32 - 1,) * MOST_UNPROVEN,
        kube_proxy=(4, 6),
        lossy_peer=2**32 - 1,
        api_yielded=(SIX,),
    )
    assert Meta.decode(with_yields(own, {YieldCause.LINK: hosts(400)}).encode()) == replace(
        own, eligible=False
    )


def test_only_a_change_is_sent_and_a_yield_is_urgent():
    ring = paper_ring()
    for _ in range(2):
        ring.advertise(replace(ring.own, kube_proxy=(4,)))
        ring.give_up(YieldCause.BLOCKED, NOTHING, ring.own)
        ring.give_up(YieldCause.LOSS, frozenset({SEGMENT}), replace(ring.own, lossy=True))
    sent = [(Meta.decode(meta), urgent) for meta, urgent in ring.gossip.sent]
    assert [(meta.kube_proxy, meta.lossy, meta.lost, urgent) for meta, urgent in sent] == [
        ((4,), False, (), False),
        ((4,), True, (SEGMENT,), True),
    ]
