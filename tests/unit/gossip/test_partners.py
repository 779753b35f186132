"""Whom a member of a large ring sends to."""

import random
from collections import Counter

import pytest

from gossip.config import SMALL_RING, SwimConfig
from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.circle import WATCHERS, Circle, in_order_after
from gossip.member import Member, MemberState
from gossip.meta import Meta
from gossip.node import SwimNode
from gossip.outputs import SendDatagram
from gossip.partners import PARTNERS, PartnerRounds, Partners
from gossip.wire.address import Endpoint
from gossip.wire.messages import Ack, Dead, NodeState, Ping, encode
from gossip.wire.packet import PacketCodec
from tests.seed import chosen_seed

CONFIG = SwimConfig(fast_lane=FastLaneConfig())
OURS = Meta(software="vipring", version="1").encode()


def member(name: str, state: MemberState = MemberState.ALIVE, meta: bytes = OURS) -> Member:
    made = Member(name, bytes([198, 18, 0, 1]), 7946, CONFIG.versions, 0.0)
    made.state = state
    made.meta = meta
    return made


def partners_of(own: int, size: int) -> Partners:
    partners = Partners(f"n{own}")
    for number in set(range(size)) - {own}:
        partners.handle_change(member(f"n{number}"))
    return partners


def test_small_rings_and_rings_with_other_programs_use_no_partners():
    assert not partners_of(0, SMALL_RING).in_use
    partners = partners_of(0, SMALL_RING + 1)
    partners.handle_change(member("metallb", meta=b""))
    assert not partners.in_use
    partners.handle_change(member("metallb", MemberState.LEFT, b""))
    assert partners.in_use


def test_every_member_is_the_partner_of_many():
    chosen = Counter(name for own in range(150) for name in partners_of(own, 150).names())
    assert len(chosen) == 150
    assert PARTNERS // 3 <= min(chosen.values()) <= max(chosen.values()) <= 2 * PARTNERS


def test_a_round_visits_each_live_partner_once():
    partners = partners_of(0, 100)
    dead, *rest = partners.names()
    partners.handle_change(member(dead, MemberState.DEAD))
    assert partners.names()[:-1] == rest
    rounds = PartnerRounds(partners, random.Random(chosen_seed()))
    for _ in range(2):
        assert {rounds.take() for _ in range(PARTNERS)} == set(partners.names())


@pytest.mark.parametrize("first", ["n0", "n7", "absent"])
def test_names_are_sorted_as_in_the_circle(first):
    circle = Circle()
    for number in range(20):
        circle.add(f"n{number}")
    assert in_order_after(first, set(circle) - {first}) == list(circle.after(first))


def test_a_member_among_1000_sends_to_few_others_through_a_death():
    rng = random.Random(chosen_seed())
    versions = CONFIG.versions.encode()
    codec = PacketCodec(CONFIG, None, rng.randbytes)
    own = Endpoint("198.18.9.1", 7946)
    node = SwimNode(
        name="own",
        advertise=own,
        config=CONFIG,
        keyring=None,
        meta=OURS,
        rng=rng,
        entropy=rng.randbytes,
        now=0.0,
    )
    node.assume(
        [
            NodeState(f"n{n}", bytes([198, 18]) + n.to_bytes(2), 7946, OURS, 1, 0, versions)
            for n in range(999)
        ],
        now=0.0,
    )
    node.receive_datagram(
        encode(Dead(1, "n1", "n2", fast=True)), source=Endpoint("198.18.0.2", 7946), now=0.0
    )
    recipients = set()
    while (now := node.next_deadline()) < 75:
        node.handle_timer(now)
        for sent in node.take_outputs():
            if isinstance(sent, SendDatagram):
                recipients.add(sent.to)
                if isinstance(ping := codec.unpack(sent.data).messages[0], Ping):
                    node.receive_datagram(encode(Ack(ping.seq)), source=sent.to, now=now)
    # The dead member and one random member may be probed too.
    assert PARTNERS <= len(recipients) <= PARTNERS + WATCHERS + 2
