"""How a session with a router ends."""

import random
from ipaddress import IPv4Address

import pytest

from announcer.bgp.wire.notification import Cease, cease
from cluster.config.model import Peer
from speaker.bgp import peer as module


@pytest.mark.parametrize(
    ("why", "told"),
    [
        (None, None),
        (cease(Cease.CONFIGURATION_CHANGED), None),
        (cease(Cease.PEER_REMOVED), cease(Cease.PEER_REMOVED)),
    ],
)
def test_a_router_keeps_the_routes_unless_the_peer_is_removed(why, told, monkeypatch):
    said = []

    class PeerConnection:
        def __init__(self, *args, **options):
            self.stop = said.append

    monkeypatch.setattr(module, "PeerConnection", PeerConnection)
    peer = Peer(64512, 64500, IPv4Address("198.18.0.1"))
    module.PeerSession(peer, "n1", rng=random.Random(1), on_news=said.append).stop(why)
    assert said == [told]
