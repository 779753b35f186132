"""BFD for the routers that ask for it: a session that goes down ends the BGP session at once."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping

import anyio
import structlog

from announcer.bfd.config import Key, SessionConfig
from announcer.bfd.handle import Bfd
from announcer.bfd.session import Path
from announcer.bfd.table import Report
from cluster.config.model import Peer
from speaker.bgp.router import Router

log = structlog.get_logger()


class Watch:
    """The BFD sessions of this node. `lost` hears the name of a router that can no longer be reached."""

    def __init__(self, lost: Callable[[str], None]) -> None:
        self._bfd = Bfd(self._changed, self._problem)
        self._lost = lost
        self._names: dict[Key, str] = {}

    def follow(self, routers: Mapping[str, Router]) -> None:
        """These are all routers there are."""
        self._names = {key: name for name, router in routers.items() if (key := _key(router)) is not None}
        self._bfd.want({key: _session(routers[name].config) for key, name in self._names.items()})

    def state(self, router: Router) -> str:
        """How the BFD session with a router is, empty without one."""
        key = _key(router)
        report = self._bfd.reports.get(key) if key is not None else None
        return str(report.path) if report is not None else ""

    async def run(self, scope: anyio.CancelScope) -> None:
        """Watch until `scope` is cancelled; routers then hear that this is no failure."""
        with scope:
            await self._bfd.run()

    def _changed(self, report: Report) -> None:
        name = self._names.get(report.key)
        if name is None:
            return
        if report.path is Path.DOWN:
            log.warning("bfdDown", peer=name, error=report.reason)
            self._lost(name)
        elif report.path is Path.UNKNOWN:
            log.warning("bfdEnded", peer=name, error=report.reason)
        else:
            log.info("bfdChanged", peer=name, state=str(report.path), reason=report.reason)

    def _problem(self, report: Report) -> None:
        log.warning("bfdProblem", peer=self._names.get(report.key), error=report.problem)

    def reports(self) -> dict[str, Report]:
        """How the sessions are, by router."""
        found = self._bfd.reports
        return {name: found[key] for key, name in self._names.items() if key in found}


def _key(router: Router) -> Key | None:
    """None without BFD, and while an unnumbered router is not found."""
    peer, address = router.config, router.address
    if peer.bfd is None or address is None:
        return None
    scope = f"%{peer.interface}" if peer.interface and address.version == 6 else ""
    return Key(f"{address}{scope}", str(peer.source_address or ""), peer.vrf)


def _session(peer: Peer) -> SessionConfig:
    assert peer.bfd is not None
    return SessionConfig(**dataclasses.asdict(peer.bfd), multihop=peer.multihop)
