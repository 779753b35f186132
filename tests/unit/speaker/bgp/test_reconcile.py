"""The sessions follow the configuration, and every session follows the routes."""

from dataclasses import replace
from random import Random
from unittest.mock import Mock

import pytest
from structlog.testing import capture_logs

from announcer.bgp.wire.notification import Cease, cease
from cluster.config.model import Pool
from cluster.config.selectors import LabelRequirement, Selector
from speaker.bgp import reconcile
from speaker.bgp.peer import key_of
from speaker.bgp.routes import Routes
from tests.unit.speaker.bgp.builders import VIP
from tests.unit.speaker.bgp.stage import ONE, Listener

TWO = replace(ONE, peer_port=1179)
POOL = Pool("pool", "bgp")


class Node:
    """Two sessions, more routes than fit into a batch, and a stand-in for BFD."""

    def __init__(self):
        self.routes = Routes()
        self.calls = []
        self.hops = {}
        for number in range(2 * reconcile.SLICE + 1):
            self.routes.set_address(VIP + number, POOL)
        self.sessions = reconcile.PeerSessions(
            "n1", self.routes, hop=self.hops.get, put=self.calls.append, on_news=Mock(), rng=Random(1)
        )
        self.sessions.reconcile([ONE, TWO], {})
        self.routers = list(self.sessions.by_name.values())

    def settle(self):
        while self.calls:
            self.calls.pop(0)()
        for name, router in self.sessions.by_name.items():
            assert router.name == name
            assert router.wanted == self.routes.all_for(router.config, self.hops.get(router.config))


@pytest.fixture
def node(monkeypatch):
    monkeypatch.setattr(reconcile, "SLICE", 2)
    monkeypatch.setattr(reconcile, "PeerSession", Listener)
    monkeypatch.setattr(reconcile, "BfdMonitor", lambda lost: Mock(lost=lost))
    return Node()


def test_a_session_starts_when_it_has_all_routes_unless_it_was_replaced_meanwhile(node):
    start = node.sessions.watch.start
    assert node.sessions.reconcile([ONE, replace(TWO, hold_time_s=9)], {})
    start.assert_not_called()
    node.settle()
    assert [call.args[0] for call in start.call_args_list] == list(node.sessions.by_name.values())


def test_every_session_follows_its_next_hop_the_addresses_and_the_shutdown(node):
    node.settle()
    assert node.sessions.reconcile([ONE, TWO], {}) is False
    assert node.calls == []
    node.hops[TWO] = ONE.peer_address + 100
    assert not node.sessions.reconcile([ONE, TWO], {})
    node.settle()
    node.sessions.update(node.routes.set_address(VIP, None))
    node.settle()
    node.sessions.close(withdraw=True)
    assert [router.ended for router in node.routers] == [cease(Cease.SHUTDOWN)] * 2


def test_the_log_has_each_new_session_and_why_the_others_ended(node):
    elsewhere = Selector(match_expressions=(LabelRequirement("rack", "Exists"),))
    sourced = [replace(TWO, source_address=VIP + number) for number in range(2)]
    with capture_logs() as lines:
        node.sessions.reconcile([replace(ONE, node_selectors=(elsewhere,)), *sourced], {})
    assert {line["peer"]: line.get("reason", line["event"]) for line in lines} == {
        key_of(ONE): "filteredByNodeSelector",
        key_of(TWO): "removedFromConfig",
        **dict.fromkeys(node.sessions.by_name, "peerAdded"),
    }


def test_bfd_ends_only_the_session_of_the_lost_router(node):
    watch = node.sessions.watch
    watch.follow.assert_called_with(node.sessions.by_name)
    for router in node.routers:
        router.path_down = Mock()
    watch.lost(key_of(TWO))
    watch.lost("removed")
    assert [router.path_down.called for router in node.routers] == [False, True]
