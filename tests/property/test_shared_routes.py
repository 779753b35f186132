"""An aggregate route that several addresses share, although their advertisements differ.

Addresses come, change and go at random. After each step, what two routers were told must equal what the rules demand
of the addresses that are there now.
"""

from dataclasses import dataclass, replace
from ipaddress import ip_address, ip_network
from random import Random
from unittest.mock import Mock

import pytest

from announcer.bgp.outgoing import GRACEFUL_SHUTDOWN, Route
from cluster.config.model import BgpAdvertisement, Pool
from speaker.bgp import reconcile
from speaker.bgp.routes import Routes
from tests.seed import chosen_seed
from tests.unit.speaker.bgp.stage import ONE, Listener

ADDRESSES = [ip_address(text) for text in ("198.18.2.1", "198.18.2.2", "198.18.2.129", "198.18.3.1")]
PEERS = [replace(ONE, name="core"), replace(ONE, name="edge", peer_port=1179)]
FLOATING_HOP = ip_address("198.18.0.100")
STEPS = 500


@dataclass(frozen=True)
class Announced:
    advertisements: tuple[BgpAdvertisement, ...]
    local: bool
    leaving: bool


def random_advertisement(rng):
    return BgpAdvertisement(
        aggregation_length=rng.choice([24, 24, 25, 32]),
        localpref=rng.choice([0, 100, 200]),
        communities=frozenset(rng.sample([1, 2, 3], rng.randrange(2))),
        large_communities=frozenset(rng.sample([(1, 1, 1), (2, 2, 2)], rng.randrange(2))),
        peers=frozenset(rng.sample(["core", "edge"], rng.randrange(2))),
        as_path_prepend=rng.randrange(3),
    )


def random_change(rng, before):
    """Withdraw an address (None), change one of its flags, or give it other advertisements."""
    match rng.choice(["withdraw", "local", "leaving", "advertisements"]):
        case "withdraw":
            return None
        case "local" if before:
            return replace(before, local=not before.local)
        case "leaving" if before:
            return replace(before, leaving=not before.leaving)
        case _:
            advertisements = tuple(random_advertisement(rng) for _ in range(rng.choice([1, 2])))
            return Announced(advertisements, local=rng.random() < 0.3, leaving=rng.random() < 0.3)


def expected_routes(announced, peer):
    """Apply the rules to all addresses at once.

    A prefix has a route while any address has an advertisement of it for this peer. The route has all communities, the
    highest preference and the longest path of those advertisements. It gives way only if all its addresses do, and
    loses its floating next hop if any of them is local.
    """
    members = {}
    for address, entry in announced.items():
        for advertisement in entry.advertisements:
            prefix = ip_network((address, advertisement.aggregation_length), strict=False)
            members.setdefault(prefix, []).append((entry, advertisement))
    routes = {}
    for prefix, pairs in members.items():
        entries = [entry for entry, _ in pairs]
        meant = [offered for _, offered in pairs if not offered.peers or peer.name in offered.peers]
        if not meant:
            continue
        route = Route(
            next_hop=None if any(entry.local for entry in entries) else FLOATING_HOP,
            local_pref=max(offered.localpref for offered in meant),
            communities=frozenset(value for offered in meant for value in offered.communities),
            large_communities=frozenset(value for offered in meant for value in offered.large_communities),
            as_path_prepend=max(offered.as_path_prepend for offered in meant),
        )
        if all(entry.leaving for entry in entries):
            route = replace(route, local_pref=0, communities=route.communities | {GRACEFUL_SHUTDOWN})
        routes[prefix] = route
    return routes


class Node:
    """The real route table and its sessions, with routers that hear everything at once."""

    def __init__(self):
        self.routes = Routes()
        self.news = {}
        """By session: the prefixes that the last step has added (True) or withdrawn (False)."""
        self.sessions = reconcile.PeerSessions(
            "n1",
            self.routes,
            hop=lambda _: FLOATING_HOP,
            put=lambda call: call(),
            on_news=lambda name, told: self.news[name].update(told.prefixes),
            rng=Random(1),
        )
        self.sessions.reconcile(PEERS, {})

    def announce(self, address, entry):
        self.news = {name: {} for name in self.sessions.by_name}
        if entry is None:
            changed = self.routes.set_address(address, None)
            self.routes.set_leaving(address, leaving=False)
        else:
            changed = self.routes.set_leaving(address, leaving=entry.leaving)
            pool = Pool("pool", advertisements=entry.advertisements)
            changed |= self.routes.set_address(address, pool, local=entry.local)
        self.sessions.update(changed)


@pytest.fixture
def node(monkeypatch):
    monkeypatch.setattr(reconcile, "PeerSession", Listener)
    monkeypatch.setattr(reconcile, "BfdMonitor", Mock())
    return Node()


def test_a_route_stays_until_its_last_address_goes_and_has_the_attributes_of_those_that_remain(node):
    rng = Random(chosen_seed())
    announced = {}
    for _ in range(STEPS):
        before = dict(announced)
        address = rng.choice(ADDRESSES)
        entry = random_change(rng, announced.get(address))
        if entry is None:
            announced.pop(address, None)
        else:
            announced[address] = entry
        node.announce(address, entry)

        for name, router in node.sessions.by_name.items():
            had = expected_routes(before, router.config)
            expected = expected_routes(announced, router.config)
            assert router.wanted == expected, announced
            # A route whose attributes change is replaced, and never withdrawn in between.
            assert node.news[name] == {prefix: prefix in expected for prefix in had.keys() ^ expected.keys()}
            sent = {
                prefix: (path.communities, len(path.prepended)) for prefix, path in router.advertised.items()
            }
            assert sent == {
                prefix: (route.communities, route.as_path_prepend) for prefix, route in expected.items()
            }
