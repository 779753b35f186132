"""What the fields of a BGPPeer do to a session, in memory. A VRF is tested in the core alone."""

from dataclasses import replace
from ipaddress import IPv4Address, IPv4Interface, IPv6Address, ip_network
from random import Random

import pytest
from scapy.layers.inet6 import ICMPv6ND_RA, ICMPv6NDOptSrcLLAddr

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.session import Path
from announcer.bfd.table import Datagram, SessionReport, Table, Transmit
from announcer.bgp import unnumbered
from announcer.bgp.outgoing import Outgoing, Route
from announcer.bgp.session import PeerConfig, Session
from announcer.bgp.wire.prefixes import Family
from cluster.config.model import BfdProfile, Peer
from speaker.bgp.metrics import bgp_metrics
from speaker.bgp.peer import PeerSession, key_of, session_config
from speaker.bgp.sessions import sessions_of
from tests.unit.announcer.bgp.pair import UP, Pair

PEER = Peer(64512, 64500, IPv4Address("198.18.0.2"))


@pytest.mark.parametrize(
    ("dynamic", "asn", "error"),
    [
        ("external", 4200000000, ""),
        ("external", 64512, "the peer sent AS number 64512, and an external one is configured"),
        ("internal", 64512, ""),
        ("internal", 64500, "the peer sent AS number 64500, and 64512 is configured"),
    ],
)
def test_a_dynamic_as_is_our_own_or_any_other(dynamic, asn, error):
    ours = session_config(replace(PEER, peer_asn=0, dynamic_asn=dynamic))
    pair = Pair(ours, PeerConfig(my_as=asn, peer_as=64512)).start()
    assert (pair.left.session.last_error, pair.states == UP) == (error, not error)


def test_a_session_with_routes_of_one_family_offers_both():
    offered = Pair(session_config(replace(PEER, both_families=False))).start().right.session.peer
    assert offered.families == offered.graceful_restart.kept == set(Family)


@pytest.mark.parametrize(("given", "longest"), [(None, 15), (1, 1), (120, 120)])
def test_pauses_grow_up_to_the_connect_time(given, longest):
    session = Session(session_config(replace(PEER, connect_time_s=given)), Outgoing(), rng=Random(1))
    now = 0.0
    pauses = []
    session.start(now)
    for _ in range(20):
        session.refused("connection refused", now)
        pauses.append(session.next_deadline() - now)
        now = session.next_deadline()
        session.handle_timer(now)
    assert 0.75 * longest <= pauses[-1] <= max(pauses) <= longest


@pytest.mark.parametrize(("count", "told"), [(328, True), (384, False)])
def test_too_many_communities_cost_the_route_and_not_the_session(count, told):
    pair = Pair()
    prefix = ip_network("2001:2:0:200::1/128")
    outgoing = pair.left.session.outgoing
    outgoing.want({prefix: Route(large_communities=frozenset((1, 1, number) for number in range(count)))})
    pair.start()
    assert (pair.states, prefix in outgoing.advertised) == (UP, told)


def test_the_advertisement_makes_nobody_route_through_this_node():
    read = ICMPv6ND_RA(unnumbered.advertisement(bytes.fromhex("020000000001")))
    assert read.layers() == [ICMPv6ND_RA, ICMPv6NDOptSrcLLAddr]
    assert (read.type, read.routerlifetime, read.chlim, read.lladdr) == (134, 0, 0, "02:00:00:00:00:01")


def test_only_an_advertisement_from_the_link_names_the_router():
    message = bytes(ICMPv6ND_RA(cksum=1))
    near = IPv6Address("fe80::1")
    assert unnumbered.is_from_router(message, near, 255)
    assert not unnumbered.is_from_router(message, near, 254)
    assert not unnumbered.is_from_router(message, IPv6Address("2001:2::1"), 255)
    assert not unnumbered.is_from_router(message[:15], near, 255)
    assert not unnumbered.is_from_router(unnumbered.SOLICITATION * 2, near, 255)


@pytest.mark.parametrize(
    ("own", "other"), [("1/31", "198.18.0.0"), ("1/30", "198.18.0.2"), ("1/29", None), ("1/32", None)]
)
def test_the_other_end_of_a_numbered_link(own, other):
    assert unnumbered.other_end(IPv4Interface(f"198.18.0.{own}")) == (other and IPv4Address(other))


def test_core_alone_a_bfd_packet_counts_only_in_its_vrf():
    red, blue = Key("198.18.0.2", vrf="red"), Key("198.18.0.2", vrf="blue")
    ours = Table(Random(1))
    router = Table(Random(2))
    paths = {}
    ours.want(dict.fromkeys([red, blue], SessionConfig()), 0)
    router.want({Key("198.18.0.1"): SessionConfig()}, 0)
    for now in (tenth / 10 for tenth in range(50)):
        ours.handle_timer(now)
        router.handle_timer(now)
        for output in ours.take_outputs():
            if isinstance(output, SessionReport):
                paths[output.key] = output.path
            elif output.key == red:
                router.receive(Datagram(output.data, "198.18.0.1", red.peer, 255, False), now)
        for output in router.take_outputs():
            if isinstance(output, Transmit):
                ours.receive(Datagram(output.data, red.peer, "198.18.0.1", 255, False, "red"), now)
    assert paths == {red: Path.UP, blue: Path.WAITING}


@pytest.mark.anyio
async def test_metrics_name_interface_and_vrf():
    peers = [PEER, replace(PEER, vrf="red"), replace(PEER, peer_address=None, interface="eth1")]
    routers = {key_of(peer): PeerSession(peer, "n1", rng=Random(1), on_news=print) for peer in peers}
    assert [sample.labels for sample in next(bgp_metrics(routers)).samples] == [
        {"peer": "198.18.0.2:179"},
        {"peer": "198.18.0.2:179", "vrf": "red"},
        {"peer": "eth1:179"},
    ]


def test_a_router_has_a_session_for_each_source_address_and_running_ones_keep_their_names():
    one, two = (replace(PEER, source_address=IPv4Address(f"198.18.0.{number}")) for number in (11, 12))
    plain = "198.18.0.2:179"
    assert sessions_of([one, replace(one, hold_time_s=30)]) == {plain: one}
    assert sessions_of([one, PEER]) == {f"{plain} from 198.18.0.11": one, f"{plain} from default": PEER}
    running = sessions_of([two, one], {plain: one})
    assert running == {plain: one, f"{plain} from 198.18.0.12": two}
    assert sessions_of([two], running) == {f"{plain} from 198.18.0.12": two}
    assert sessions_of([two], {plain: one}) == {plain: two}


@pytest.mark.anyio
async def test_two_sessions_with_one_router_have_different_labels():
    peers = [replace(PEER, vrf="red", source_address=source) for source in (None, IPv4Address("198.18.0.11"))]
    routers = {
        name: PeerSession(peer, "n1", rng=Random(1), on_news=print)
        for name, peer in sessions_of(peers).items()
    }
    for name, router in routers.items():
        router.name = name
    assert [sample.labels for sample in next(bgp_metrics(routers)).samples] == [
        {"peer": "198.18.0.2:179 from default", "vrf": "red"},
        {"peer": "198.18.0.2:179 from 198.18.0.11", "vrf": "red"},
    ]


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("change", "stays"),
    [
        ({"bfd": BfdProfile(receive_interval_ms=400)}, True),
        ({"keepalive_time_s": 5, "connect_time_s": 5}, True),
        ({"bfd": None}, False),
        ({"multihop": True}, False),
        ({"hold_time_s": 30}, False),
        ({"password": "new"}, False),
    ],
)
async def test_which_edits_need_a_new_session(change, stays):
    before = replace(PEER, bfd=BfdProfile())
    router = PeerSession(before, "n1", rng=Random(1), on_news=print)
    after = replace(before, **change)
    assert router.try_reconfigure(after) == stays
    assert router.config == (after if stays else before)


def test_a_local_as_makes_a_router_of_our_own_as_an_external_one():
    ours = session_config(replace(PEER, peer_asn=64512, local_asn=64999))
    pair = Pair(ours, PeerConfig(my_as=64512, peer_as=64999))
    prefix = ip_network("198.19.200.1/32")
    pair.left.session.outgoing.want({prefix: Route()})
    path = pair.start().left.session.outgoing.advertised[prefix]
    assert (pair.states, path.local_as, path.local_pref) == (UP, 64999, None)
