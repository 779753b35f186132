"""Two peers that differ in a single field are two sessions, or one changed session. They are never confused.

The sessions are real up to the sockets. tests/unit/cluster/config/test_similar_peers.py has the way to a `Peer`.
"""

from dataclasses import fields, replace
from enum import Enum, auto
from ipaddress import ip_address, ip_network
from random import Random
from typing import NamedTuple
from unittest.mock import Mock

import pytest

from announcer.bgp.session import PeerConfig
from announcer.bgp.shell import Remote
from announcer.bgp.wire.prefixes import Family
from cluster.config.model import BfdProfile, BgpAdvertisement, NextHops, Peer, Pool
from cluster.config.selectors import Selector
from speaker.bgp import reconcile
from speaker.bgp.peer import RESTART_S
from speaker.bgp.plan import reset_by
from speaker.bgp.routes import Routes
from tests.seed import chosen_seed

LABELS = {"rack": "a"}
VIP = ip_address("198.18.2.7")
HOPS = NextHops(ip_network("198.18.0.0/24"), (ip_address("198.18.0.100"),))
CASES = 8


class Effect(Enum):
    ANOTHER_SESSION = auto()
    """Both peers can have a session at the same time."""
    RESTART = auto()
    """It is the same session, which must begin anew."""
    NONE = auto()
    """The session goes on with the new value."""


class Field(NamedTuple):
    effect: Effect
    values: tuple


FIELDS = {
    "peer_address": Field(
        Effect.ANOTHER_SESSION,
        tuple(map(ip_address, ["198.18.0.1", "198.18.0.2", "2001:2::1", "fe80::1%eth0", "fe80::1%eth1"])),
    ),
    "interface": Field(Effect.ANOTHER_SESSION, ("eth0", "eth1")),
    "peer_port": Field(Effect.ANOTHER_SESSION, (179, 1179)),
    "vrf": Field(Effect.ANOTHER_SESSION, ("", "red", "blue")),
    "source_address": Field(
        Effect.ANOTHER_SESSION, (None, ip_address("198.18.0.11"), ip_address("198.18.0.12"))
    ),
    "my_asn": Field(Effect.RESTART, (64512, 64513)),
    "local_asn": Field(Effect.RESTART, (None, 64600, 64601)),
    "peer_asn": Field(Effect.RESTART, (64500, 64501)),
    "dynamic_asn": Field(Effect.RESTART, ("", "internal", "external")),
    "hold_time_s": Field(Effect.RESTART, (90, 30)),
    "router_id": Field(Effect.RESTART, (None, ip_address("198.18.9.1"), ip_address("198.18.9.2"))),
    "password": Field(Effect.RESTART, ("", "first", "second")),
    "graceful_restart": Field(Effect.RESTART, (True, False)),
    "both_families": Field(Effect.RESTART, (True, False)),
    "keepalive_time_s": Field(Effect.NONE, (None, 5, 6)),
    "connect_time_s": Field(Effect.NONE, (None, 3, 4)),
    "name": Field(Effect.NONE, ("core", "edge")),
    "node_selectors": Field(Effect.NONE, ((Selector(),), (Selector((("rack", "a"),)),))),
    "next_hops": Field(Effect.NONE, (None, HOPS)),
    "explicit_graceful_restart": Field(Effect.NONE, (False, True)),
    # `ends_bfd_session` has the exceptions for these two.
    "bfd": Field(Effect.NONE, (None, BfdProfile(), BfdProfile(detect_multiplier=5))),
    "multihop": Field(Effect.NONE, (False, True)),
}


def ends_bfd_session(before, after):
    """Routers take the end of BFD for a failure, so BGP begins anew with it."""
    return before.bfd is not None and (after.bfd is None or after.multihop != before.multihop)


def similar_peers(name):
    """Yield random pairs of peers that differ only in the field `name`."""
    rng = Random(chosen_seed())
    for _ in range(CASES):
        peer = Peer(**{other: rng.choice(field.values) for other, field in FIELDS.items()})
        unnumbered = name == "interface" or (name != "peer_address" and rng.random() < 0.2)
        peer = replace(peer, peer_address=None) if unnumbered else replace(peer, interface="")
        first, second = rng.sample(FIELDS[name].values, 2)
        yield replace(peer, **{name: first}), replace(peer, **{name: second})


class Connection:
    """Stands in for the sockets of a session, and keeps what they were given."""

    def __init__(self, remote, session, *, router_id, **_):
        self.remote = remote
        self.session = session
        self.router_id = router_id
        self.stopped = False

    def change(self, changes):
        self.session.outgoing.change(changes)

    def stop(self, _why):
        self.stopped = True


class Node:
    """A node with one address, which is advertised only to the peer called `edge`."""

    def __init__(self, monkeypatch):
        self._connections = []
        monkeypatch.setattr("speaker.bgp.peer.PeerConnection", self._connect)
        routes = Routes()
        routes.set_address(VIP, Pool("pool", advertisements=(BgpAdvertisement(peers=frozenset({"edge"})),)))
        self.sessions = reconcile.PeerSessions(
            "n1", routes, hop=floating_hop, put=lambda call: call(), on_news=print, rng=Random(1)
        )

    def _connect(self, *arguments, **keywords):
        connection = Connection(*arguments, **keywords)
        self._connections.append(connection)
        return connection

    def configure(self, *peers):
        """Return the connections that are open afterwards, oldest first."""
        self.sessions.reconcile(peers, LABELS)
        return [connection for connection in self._connections if not connection.stopped]


def floating_hop(peer):
    return peer.next_hops and peer.next_hops.addresses[0]


@pytest.fixture
def new_node(monkeypatch):
    monitor = Mock()
    monkeypatch.setattr(reconcile, "BfdMonitor", lambda _: monitor)
    return lambda: Node(monkeypatch)


def assert_serves(connection, peer):
    """The connection has the address, the settings and the routes of exactly this peer."""
    address = peer.peer_address
    families = frozenset(Family)
    if address is not None and not peer.both_families:
        families = frozenset({Family.IPV4 if address.version == 4 else Family.IPV6})
    assert connection.remote == Remote(
        address=address,
        port=peer.peer_port,
        source=peer.source_address,
        password=peer.password,
        interface=peer.interface,
        vrf=peer.vrf,
    )
    assert connection.router_id == peer.router_id
    assert connection.session.config == PeerConfig(
        my_as=peer.local_asn or peer.my_asn,
        peer_as={"": peer.peer_asn, "internal": peer.my_asn, "external": None}[peer.dynamic_asn],
        hold_time_s=peer.hold_time_s,
        keepalive_s=peer.keepalive_time_s,
        restart_s=RESTART_S if peer.graceful_restart else None,
        signed=bool(peer.password),
        longest_pause_s=peer.connect_time_s or PeerConfig(my_as=1, peer_as=2).longest_pause_s,
        families=families,
    )
    next_hops = [route.next_hop for route in connection.session.outgoing.wanted.values()]
    assert next_hops == ([floating_hop(peer)] if peer.name == "edge" and Family.IPV4 in families else [])


def test_every_field_of_a_peer_has_its_effect_in_the_table():
    assert FIELDS.keys() == {field.name for field in fields(Peer)}


@pytest.mark.parametrize("name", FIELDS)
def test_an_edit_reaches_the_session_and_restarts_it_only_if_it_must(new_node, name):
    for before, after in similar_peers(name):
        node = new_node()
        (old,) = node.configure(before)
        (new,) = node.configure(after)

        restarts = FIELDS[name].effect is not Effect.NONE or ends_bfd_session(before, after)
        assert before != after
        assert (new is not old) == restarts, (before, after)
        assert bool(reset_by(before, after)) == restarts, "`vipring plan` must say the same"
        assert [session.config for session in node.sessions.by_name.values()] == [after]
        assert_serves(new, after)


@pytest.mark.parametrize("name", [name for name in FIELDS if FIELDS[name].effect is Effect.ANOTHER_SESSION])
def test_peers_at_different_places_have_sessions_that_come_and_go_independently(new_node, name):
    for first, second in similar_peers(name):
        node = new_node()
        (older,) = node.configure(first)
        kept, younger = node.configure(second, first)
        assert kept is older
        assert_serves(older, first)
        assert_serves(younger, second)
        assert node.configure(second) == [younger]


@pytest.mark.parametrize(
    "name", [name for name in FIELDS if FIELDS[name].effect is not Effect.ANOTHER_SESSION]
)
def test_of_two_peers_at_one_place_the_first_has_the_session_and_the_second_inherits_nothing(new_node, name):
    for first, second in similar_peers(name):
        node = new_node()
        (connection,) = node.configure(first, second)
        assert_serves(connection, first)
        (connection,) = node.configure(second)
        assert_serves(connection, second)
