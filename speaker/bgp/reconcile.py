"""Reconciles this node's BGP sessions with the configuration, and updates their routes in small batches."""

import random
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

import structlog

from announcer.bgp.session import State
from announcer.bgp.shell import News
from announcer.bgp.wire.notification import Cease, cease
from announcer.bgp.wire.prefixes import Prefix
from cluster.address import Address
from cluster.config.model import Peer
from speaker.bgp.bfd import BfdMonitor
from speaker.bgp.peer import PeerSession
from speaker.bgp.routes import Routes
from speaker.bgp.sessions import key_of, sessions_of
from speaker.lognames import BgpLog

log = structlog.get_logger()

SLICE: Final = 250
"""The most prefixes whose routes are recomputed in one batch, which blocks the main loop for a few milliseconds."""


class _RouteInputs(NamedTuple):
    """The settings of a BGP session on which its routes depend.

    `peer_name` is the BGPPeer's name. `next_hop` is a spare address that another node takes over if this node dies, or
    None to use the node's own address.
    """

    peer_name: str
    next_hop: Address | None


class PeerSessions:
    """This node's BGP sessions, keyed by their names in logs and status.

    `hop` returns the next hop to advertise to a peer: a spare address that another node can take over, or None for
    this node's own address. `put` queues a call for the main loop. `on_news` is called in that loop with a session's
    name and each of its events.
    """

    def __init__(
        self,
        node: str,
        routes: Routes,
        *,
        hop: Callable[[Peer], Address | None],
        put: Callable[[Callable[[], None]], None],
        on_news: Callable[[str, News], None],
        rng: random.Random,
    ) -> None:
        self.by_name: Final[dict[str, PeerSession]] = {}
        self.watch: Final = BfdMonitor(self._handle_path_down)
        self._node = node
        self._routes = routes
        self._hop = hop
        self._put = put
        self._on_news = on_news
        self._rng = rng
        self._inputs: dict[str, _RouteInputs] = {}

    def up(self) -> list[str]:
        """The names of the established sessions."""
        return [name for name, router in self.by_name.items() if router.state is State.ESTABLISHED]

    def update(self, changed: Iterable[Prefix]) -> None:
        """Recompute the routes of the changed prefixes, and send the differences on every session."""
        prefixes = list(changed)
        for router in self.by_name.values():
            self._change(router, prefixes)

    def reconcile(self, peers: Iterable[Peer], labels: Mapping[str, str]) -> bool:
        """Keep sessions with the peers that select these node labels.

        Unchanged ones stay up. Returns whether any was closed.
        """
        every = list(peers)
        running = {name: router.config for name, router in self.by_name.items()}
        wanted = sessions_of((peer for peer in every if peer.selects(labels)), running)
        gone = [name for name in self.by_name if name not in wanted]
        for name in gone:
            others = (key_of(peer) for peer in every if not peer.selects(labels))
            reason = "filteredByNodeSelector" if key_of(running[name]) in others else "removedFromConfig"
            log.info(BgpLog.PEER_REMOVED, peer=name, reason=reason)
            self.by_name.pop(name).stop(cease(Cease.PEER_REMOVED))
        ended = bool(gone)
        for name, peer in wanted.items():
            router = self.by_name.get(name)
            reconfigured = False
            if router is not None:
                reconfigured = router.try_reconfigure(peer)
            if router is None or not reconfigured:
                if router is not None:
                    router.stop(cease(Cease.CONFIGURATION_CHANGED))
                    ended = True
                self._begin(name, peer)
            elif self._inputs[name] != _RouteInputs(peer.name, self._hop(peer)):
                self._renew(name, router)
        self.watch.follow(self.by_name)
        return ended

    def withdraw(self, name: str) -> None:
        """Close one session with a NOTIFICATION, so that its router drops the routes at once."""
        log.info(
            BgpLog.ROUTES_WITHDRAWN, peer=name, reason="the speaker stops, but its Pod is not being deleted"
        )
        self.by_name[name].stop(cease(Cease.SHUTDOWN))

    def close(self, *, withdraw: bool = False) -> None:
        """Close the sessions. The routers keep the routes, unless `withdraw` sends them a NOTIFICATION."""
        for router in self.by_name.values():
            router.stop(cease(Cease.SHUTDOWN) if withdraw else None)

    async def closed(self) -> None:
        """After `close`: wait until each router's FIN or RST has come back, at most `CLOSE_TIMEOUT_S`."""
        for router in list(self.by_name.values()):
            await router.closed()

    def _begin(self, name: str, peer: Peer) -> None:
        log.info(BgpLog.PEER_ADDED, peer=name, localASN=peer.shown_asn, peerASN=peer.peer_asn)
        heard = partial(self._queue_news, name)
        router = PeerSession(peer, self._node, rng=self._rng, on_news=heard)
        self.by_name[name] = router
        router.name = name
        # After a graceful restart the router must get all routes at once, so they are computed first.
        self._renew(name, router, then=partial(self.watch.start, router))

    def _renew(self, name: str, router: PeerSession, then: Callable[[], None] = lambda: None) -> None:
        """Recompute every route of one session."""
        self._inputs[name] = _RouteInputs(router.config.name, self._hop(router.config))
        prefixes = iter(tuple(router.wanted.keys() | self._routes.every()))
        self._go_on(name, router, prefixes, then)

    def _go_on(
        self, name: str, router: PeerSession, prefixes: Iterator[Prefix], then: Callable[[], None]
    ) -> None:
        if self.by_name.get(name) is not router:
            return
        part = list(islice(prefixes, SLICE))
        self._change(router, part)
        if len(part) == SLICE:
            self._put(partial(self._go_on, name, router, prefixes, then))
        else:
            then()

    def _change(self, router: PeerSession, prefixes: Iterable[Prefix]) -> None:
        hop = self._hop(router.config)
        routes = {prefix: self._routes.route(prefix, router.config, hop) for prefix in prefixes}
        router.change(
            {prefix: route for prefix, route in routes.items() if router.wanted.get(prefix) != route}
        )

    def _queue_news(self, name: str, news: News) -> None:
        """Queue an event of the BGP session `name` for the speaker's main loop. It may be called at any time."""
        self._put(partial(self._on_news, name, news))

    def _handle_path_down(self, name: str) -> None:
        if name in self.by_name:
            self.by_name[name].path_down()
