"""BFD sessions for the BGP peers that have a BFD profile. When BFD goes down, the BGP session is closed at once.

If BFD stops while BGP is up, FRR and BIRD treat that as a failure, and BIRD then refuses the node for a minute. So BFD
is stopped only after BGP's TCP connection has closed, and a new BGP connection to that router waits until the old BFD
session has ended (docs/internals/bgp.md#ending-bfd).
"""

import dataclasses
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

import anyio
import structlog
from anyio.abc import TaskGroup

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.handle import Bfd
from announcer.bfd.session import Path
from announcer.bfd.shell import source_towards
from announcer.bfd.table import SessionReport
from announcer.bgp.session import Ending, State
from cluster.address import Address
from cluster.config.model import Peer
from speaker.bgp.peer import PeerSession
from speaker.lognames import BgpLog
from speaker.status import BfdFault

log = structlog.get_logger()

SETTLE_S: Final = 0.1
"""The delay between the end of a BFD session and the next BGP connection to its router."""
LOCKED_OUT: Final = (
    "after a BFD failure BIRD refuses a node for 60 s or more, "
    "unless it has `error wait time 1, 5`, see docs/reference/bgp.md#bfd"
)
_NO_ROUTE: Final = SessionReport(Key(""), problem="this node has no route to the peer")


class _Watched(NamedTuple):
    """The key and settings of a BFD session. BGP peers that differ only in their TCP port share a BFD session."""

    key: Key
    config: SessionConfig


class BfdMonitor:
    """The BFD sessions of this node. `lost` is called with the name of a router that has become unreachable."""

    def __init__(self, lost: Callable[[str], None]) -> None:
        self._bfd = Bfd(self._handle_change, self._log_problem)
        self._lost = lost
        self._routers: Mapping[str, PeerSession] = {}
        self._watched: dict[PeerSession, _Watched] = {}
        self._retiring: dict[PeerSession, _Watched | None] = {}
        """The BFD session of each stopped BGP session, kept running until BGP's TCP connection has closed.

        The entry then stays for SETTLE_S with the value None, which delays the next connection to that router.
        """
        self._starting: list[PeerSession] = []
        self._tasks: TaskGroup | None = None
        self._closed = False

    def follow(self, routers: Mapping[str, PeerSession]) -> None:
        """Match the BFD sessions to these routers, and to the current addresses of their BGP sessions."""
        if self._closed:
            return
        self._routers = routers
        self._retire()
        for router in routers.values():
            if router.config.bfd is None:
                continue
            before = self._watched.get(router)
            if key := _key(router) or (before and before.key):
                self._watched[router] = _Watched(key, _session(router.config))
        self._want()

    def start(self, router: PeerSession) -> None:
        """Start a BGP session, but first wait for the end of any BFD session from an earlier one with that router."""
        self._retire()
        if any(_same_place(router.config, old.config) for old in self._retiring):
            self._starting.append(router)
        elif not self._closed:
            router.start()

    def close(self) -> None:
        """Begin the shutdown: BFD sessions stay unchanged until `run` ends them, and no BGP session starts."""
        self._closed = True

    async def run(self, scope: anyio.CancelScope) -> None:
        """Run BFD until `scope` is cancelled, then send AdminDown to the routers."""
        with scope:
            try:
                async with anyio.create_task_group() as self._tasks:
                    await self._bfd.run()
            finally:
                self._tasks = None

    # BFD state for /status and the metrics

    def reports(self) -> dict[str, SessionReport]:
        """The state and counters of each session, by router."""
        return {name: report for name, router in self._routers.items() if (report := self._report(router))}

    def state(self, router: PeerSession) -> str:
        """The state of a router's BFD session; empty if it has none."""
        report = self._report(router)
        return str(report.path) if report is not None else ""

    def error(self, router: PeerSession) -> str:
        """Return the error to show for a peer: why BFD is down while BGP is up, or else the last BGP error."""
        if why := self._why_not_up(router):
            return f"BFD: {why}"
        # If BGP is down while BFD is up, add a hint that the router may be refusing this node's connections. BIRD does
        # that for a minute or more after a BFD failure.
        refused = router.state is not State.ESTABLISHED and router.last_ending is not Ending.OTHER
        locked_out = refused and self.state(router) == Path.UP
        return f"{router.last_error}; {LOCKED_OUT}" if locked_out else router.last_error

    def fault(self, router: PeerSession) -> str:
        """Return the `BfdFault` that classifies the router's current error. Empty if BFD is not involved."""
        if self._why_not_up(router):
            return BfdFault.NOT_UP
        return BfdFault.ENDED_SESSION if router.last_ending is Ending.BFD_DOWN else ""

    def _report(self, router: PeerSession) -> SessionReport | None:
        if router.config.bfd is None:
            return None
        watched = self._watched.get(router)
        return self._bfd.reports.get(watched.key, SessionReport(watched.key)) if watched else _NO_ROUTE

    def _why_not_up(self, router: PeerSession) -> str:
        """Why BFD is not up although BGP is. Empty otherwise, or without a known reason."""
        report = self._report(router)
        if report is None or report.path is Path.UP or router.state is not State.ESTABLISHED:
            return ""
        return report.reason if report.path in (Path.ADMIN_DOWN, Path.UNKNOWN) else report.problem

    def _want(self) -> None:
        # Sort in reverse, so that the faster timers win if peers with different BFD profiles share a BFD session.
        sessions = dict(sorted(self._watched.values(), reverse=True))
        self._bfd.want(sessions | dict(filter(None, self._retiring.values())))

    def _retire(self) -> None:
        current = set(self._routers.values())
        for router in [router for router in self._watched if router not in current]:
            watched = self._watched.pop(router)
            if self._tasks is not None:
                self._retiring[router] = watched
                self._tasks.start_soon(self._end_after, router)

    async def _end_after(self, router: PeerSession) -> None:
        await router.closed()
        self._retiring[router] = None
        self._want()
        await anyio.sleep(SETTLE_S)
        del self._retiring[router]
        waiting = self._starting
        self._starting = []
        for successor in waiting:
            if successor in self._routers.values():
                self.start(successor)

    def _names(self, key: Key) -> list[str]:
        routers = self._routers.items()
        return [
            name for name, router in routers if router in self._watched and self._watched[router].key == key
        ]

    def _handle_change(self, report: SessionReport) -> None:
        for name in self._names(report.key):
            if report.path is Path.DOWN:
                log.warning(BgpLog.BFD_DOWN, peer=name, error=report.reason)
                self._lost(name)
            elif report.path is Path.UNKNOWN:
                log.warning(BgpLog.BFD_ENDED, peer=name, error=report.reason)
            else:
                log.info(BgpLog.BFD_CHANGED, peer=name, state=str(report.path), reason=report.reason)

    def _log_problem(self, report: SessionReport) -> None:
        for name in self._names(report.key):
            log.warning(BgpLog.BFD_PROBLEM, peer=name, error=report.problem)


def _same_place(peer: Peer, other: Peer) -> bool:
    return (peer.peer_address, peer.interface, peer.vrf) == (other.peer_address, other.interface, other.vrf)


def _key(router: PeerSession) -> Key | None:
    """Return the BFD session's key: the BGP session's addresses, which routers use to match the two.

    None if the router's address is unknown or has no route. Before BGP is up, the key has the source address that BGP
    will get, because a router may wait for BFD first.
    """
    if router.address is None:
        return None
    link = router.interface
    peer = _scoped(router.address, link)
    source = router.local or router.config.source_address
    local = _scoped(source, link) if source else source_towards(peer, router.config.vrf)
    return Key(peer, local, router.config.vrf) if local else None


def _scoped(address: Address, link: str) -> str:
    """Format an address as the BFD process does: a link-local IPv6 address gets the suffix `%interface`."""
    text = str(address).partition("%")[0]
    return f"{text}%{link}" if link and address.version == 6 and address.is_link_local else text


def _session(peer: Peer) -> SessionConfig:
    assert peer.bfd is not None
    return SessionConfig(**dataclasses.asdict(peer.bfd), multihop=peer.multihop)
