"""What routers are told, and what is said of it: the announcer with routers that only listen."""

import json
import time
from dataclasses import replace
from ipaddress import IPv4Address, ip_network

import msgspec
import pytest

from announcer.bgp.outgoing import GRACEFUL_SHUTDOWN, Route
from announcer.bgp.session import Changed, State
from announcer.bgp.wire.notification import Cease
from cluster.config.model import BgpAdvertisement, Peer
from cluster.config.selectors import LabelRequirement, Selector
from cluster.objects import Node, NodeSpec, ObjectMeta
from speaker.announcements import ServiceAnnounced, ServiceWithdrawn
from speaker.announcer import Announcer
from speaker.bgp import announcer as module
from speaker.bgp import reconcile as routers
from speaker.bgp.events import DOWN_S
from speaker.bgp.peer import key_of
from speaker.bgp.routes import Routes
from speaker.bgp.sessions import session_settings
from speaker.decide.views import MAINTENANCE_LABEL
from tests.unit.speaker.bgp.builders import VIP, labelled
from tests.unit.speaker.bgp.stage import ONE, PREFIX, Listener, Stage
from tests.unit.speaker.builders import CONFIG, piece, service

TWO = Peer(64512, 64500, IPv4Address("198.18.0.2"), peer_port=1179)


@pytest.fixture(autouse=True)
def _routers(monkeypatch):
    monkeypatch.setattr(routers, "PeerSession", Listener)


def test_a_session_carries_the_versions_that_it_is_meant_and_able_to():
    (only_ipv4,) = Stage(peers=(replace(ONE, both_families=False),)).bgp.routers.values()
    assert (only_ipv4.carries(4), only_ipv4.carries(6)) == (True, False)
    (router,) = Stage().bgp.routers.values()
    assert router.carries(6)
    # The node has no IPv6 address to offer as next hop.
    router.change({ip_network("2001:2::1/128"): router.wanted[PREFIX]})
    assert (router.carries(4), router.carries(6)) == (True, False)
    router.state = State.ACTIVE
    assert not router.carries(4)


def test_an_address_counts_as_announced_once_a_router_was_told():
    stage = Stage(peers=())
    assert isinstance(stage.bgp, Announcer)
    assert stage.take_notices() == []
    stage.configure((ONE, TWO))
    assert stage.take_notices() == [(ServiceAnnounced, "default/web")]
    assert stage.bgp.announced.interfaces(VIP) == ["198.18.0.1:179", "198.18.0.2:1179"]
    stage.decider.remove_service("default/web")
    stage.turn()
    assert stage.take_notices() == [(ServiceWithdrawn, "default/web")]
    assert not stage.bgp.routers["198.18.0.1:179"].advertised


def test_sessions_begin_once_all_is_decided():
    stage = Stage(peers=())
    stage.bgp._settled = lambda: False
    stage.bgp._begun = False
    stage.configure((ONE,))
    assert stage.bgp.routers == {}
    stage.bgp._settled = lambda: True
    stage.turn()
    assert [set(router.advertised) for router in stage.bgp.routers.values()] == [{PREFIX}]


def test_a_batch_opens_and_closes_sessions_without_a_tick():
    stage = Stage(peers=())
    edge = Selector(match_expressions=(LabelRequirement("edge", "Exists"),))

    def apply_batch():
        stage.bgp.apply_decisions(stage.decider.take(1.0))

    stage.decider.set_config(replace(CONFIG, peers=(ONE, replace(TWO, node_selectors=(edge,)))))
    apply_batch()
    assert list(stage.bgp.routers) == [key_of(ONE)]
    stage.decider.set_node(labelled("n1", edge="yes"))
    apply_batch()
    assert list(stage.bgp.routers) == [key_of(ONE), key_of(TWO)]
    stage.decider.remove_node("n1")
    apply_batch()
    assert list(stage.bgp.routers) == [key_of(ONE)]
    stage.decider.set_config(CONFIG)
    apply_batch()
    assert list(stage.bgp.routers) == []


def test_an_unchanged_session_goes_on_under_another_configuration():
    stage = Stage(peers=(ONE, TWO))
    one, two = stage.bgp.routers.values()
    stage.configure((replace(ONE, name="edge"), replace(TWO, hold_time_s=30)))
    assert stage.bgp.routers[key_of(ONE)] is one
    assert stage.bgp.routers[key_of(TWO)] is not two
    assert (one.ended, two.ended.subcode) == (None, Cease.CONFIGURATION_CHANGED)
    stage.configure((ONE,))
    assert list(stage.bgp.routers) == [key_of(ONE)]


def test_a_peer_is_for_the_nodes_that_it_selects():
    edge = Selector(match_expressions=(LabelRequirement("edge", "Exists"),))
    stage = Stage(peers=(replace(ONE, node_selectors=(edge,)),))
    assert stage.bgp.routers == {}
    stage.decider.set_node(labelled("n1", edge="yes"))
    stage.turn()
    (router,) = stage.bgp.routers.values()
    stage.decider.set_node(labelled("n1"))
    stage.turn()
    assert (stage.bgp.routers, router.ended.subcode) == ({}, Cease.PEER_REMOVED)
    assert stage.take_notices() == [(ServiceAnnounced, "default/web"), (ServiceWithdrawn, "default/web")]


def test_other_communities_are_told_though_no_address_moves():
    stage = Stage()
    (router,) = stage.bgp.routers.values()
    assert router.wanted == {PREFIX: Route()}
    (*others, wan) = CONFIG.pools
    (advertisement,) = wan.bgp_advertisements
    changed = (replace(advertisement, communities=frozenset({7})),)
    pools = (*others, replace(wan, advertisements=changed, bgp_advertisements=()))
    stage.decider.set_config(replace(CONFIG, pools=pools, peers=(ONE,)))
    stage.turn()
    assert router.wanted == {PREFIX: Route(communities=frozenset({7}))}


def test_a_session_that_ends_takes_its_announcements_along():
    stage = Stage()
    (router,) = stage.bgp.routers.values()
    router.state = State.IDLE
    router.on_news(Changed(State.IDLE, State.ESTABLISHED, "hold time expired"))
    stage.turn()
    assert stage.take_notices() == [(ServiceAnnounced, "default/web"), (ServiceWithdrawn, "default/web")]
    (line,) = stage.lines
    assert (line.event, line.fields["error"]) == ("sessionDown", "hold time expired")
    (entry,) = json.loads(stage.journal.page({}, "", 0.0, 0.0))["local"]["entries"]
    assert entry[1:] == ["sessionDown", line.fields["peer"], "hold time expired"]


def test_an_aggregate_that_routers_have_announces_the_next_address_at_once():
    stage = Stage()
    (*others, wan) = CONFIG.pools
    whole = (replace(wan.bgp_advertisements[0], aggregation_length=24),)
    pools = (*others, replace(wan, advertisements=whole, bgp_advertisements=()))
    stage.decider.set_config(replace(CONFIG, pools=pools, peers=(ONE,)))
    stage.turn()
    stage.take_notices()
    stage.decider.set_service(service("two", "198.18.2.8", policy="Cluster"))
    stage.decider.set_slice(piece("two", "n1"))
    stage.turn()
    assert stage.take_notices() == [(ServiceAnnounced, "default/two")]


def test_routers_turn_to_other_nodes_before_a_route_is_withdrawn(monkeypatch):
    stage = Stage()
    clock = [100.0]
    monkeypatch.setattr(module.time, "monotonic", lambda: clock[0])
    (router,) = stage.bgp.routers.values()
    stage.take_notices()
    stage.decider.set_node(labelled("n1", **{MAINTENANCE_LABEL: ""}))
    stage.turn()
    assert router.wanted == {PREFIX: Route(communities=frozenset({GRACEFUL_SHUTDOWN}))}
    assert stage.take_notices() == []
    clock[0] += module.GIVE_WAY_S
    stage.turn()
    assert router.wanted == {}
    assert stage.take_notices() == [(ServiceWithdrawn, "default/web")]
    stage.decider.set_node(labelled("n1"))
    stage.turn()
    assert router.wanted == {PREFIX: Route()}


def test_a_node_that_returns_at_once_never_withdraws():
    stage = Stage()
    (router,) = stage.bgp.routers.values()
    for labels in ({MAINTENANCE_LABEL: ""}, {}):
        stage.decider.set_node(labelled("n1", **labels))
        stage.turn()
    assert router.wanted == {PREFIX: Route()}
    assert stage.take_notices() == [(ServiceAnnounced, "default/web")]


def test_a_route_that_is_given_up_loses_its_preference():
    routes = Routes()
    routes.set_address(
        VIP, replace(CONFIG.pool_of(VIP), bgp_advertisements=(BgpAdvertisement(localpref=150),))
    )
    assert routes.route(PREFIX, ONE).local_pref == 150
    routes.set_leaving(VIP)
    assert routes.route(PREFIX, ONE).local_pref == 0


@pytest.mark.parametrize("cordoned", [False, True])
def test_a_speaker_that_is_replaced_leaves_its_routes(cordoned):
    stage = Stage()
    stage.decider.set_node(Node(ObjectMeta(name="n1"), spec=NodeSpec(unschedulable=cordoned)))
    stage.bgp.close()
    (router,) = stage.bgp.routers.values()
    assert router.ended is None


@pytest.mark.parametrize(("cordoned", "explicit"), [(False, None), (True, Cease.SHUTDOWN)])
def test_a_shutdown_withdraws_the_routes_but_explicit_graceful_restart_needs_a_cordon(cordoned, explicit):
    stage = Stage(peers=(ONE, replace(ONE, peer_port=1179, explicit_graceful_restart=True)))
    stage.decider.set_node(Node(ObjectMeta(name="n1"), spec=NodeSpec(unschedulable=cordoned)))
    stage.bgp.withdraw_for_shutdown()
    subcodes = [router.ended and router.ended.subcode for router in stage.bgp.routers.values()]
    assert subcodes == [Cease.SHUTDOWN, explicit]


def test_making_graceful_restart_explicit_keeps_the_session():
    assert session_settings(replace(ONE, explicit_graceful_restart=True)) == session_settings(ONE)


def test_a_graceful_node_shutdown_withdraws_the_routes_without_a_cordon():
    stage = Stage()
    ready = {"type": "Ready", "status": "False", "message": "node is shutting down"}
    stage.decider.set_node(
        msgspec.convert({"metadata": {"name": "n1"}, "status": {"conditions": [ready]}}, Node)
    )
    stage.bgp.close()
    (router,) = stage.bgp.routers.values()
    assert router.ended.subcode == Cease.SHUTDOWN


def test_a_session_counts_for_the_status_objects_until_it_has_been_down_for_a_while():
    stage = Stage(peers=(replace(ONE, name="router"),))
    (router,) = stage.bgp.routers.values()
    router.state = State.ACTIVE
    router.outgoing.begin(None)
    router.on_news(Changed(State.ACTIVE, State.ESTABLISHED, "reset"))
    stage.turn()
    assert (stage.bgp.announced.shown(), stage.bgp.advertised_to(VIP)) == ([], ["router"])
    assert [offer.ip for offer in stage.bgp.announced.offered()] == [VIP]
    changes = []
    stage.bgp.announced.on_change = lambda: changes.append(stage.bgp.advertised_to(VIP))
    stage.bgp.tick(time.monotonic() + DOWN_S)
    assert changes == [[]]
