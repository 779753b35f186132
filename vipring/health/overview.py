"""The document that `vipring status --json` prints and the page shows. Pure. Times are RFC 3339, or empty if unknown."""

from __future__ import annotations

from typing import Final, Literal, TypeAlias

import msgspec

from vipring.health.catalog import Finding
from vipring.health.snapshot import Snapshot

Verdict: TypeAlias = Literal["well", "atRisk", "affected", "unknown"]

EXIT_STATUS: Final[dict[Verdict, int]] = {"well": 0, "atRisk": 1, "affected": 1, "unknown": 2}


class SpeakerRow(msgspec.Struct, frozen=True, kw_only=True):
    """One speaker. `state` is ready, notReady, maintenance, starting, silent, down, absent or metallb; `reason` says why.

    `ring` is its state as the others see it: alive, suspect, dead, left, off, or empty if unknown. `watchers` send it
    heartbeats. `addresses` counts those that it announces on layer 2. `since` is its start.
    """

    node: str
    state: str
    reason: str = ""
    pod: str = ""
    address: str = ""
    version: str = ""
    since: str = ""
    ring: str = ""
    watchers: tuple[str, ...] = ()
    rtt_ms: float | None = None
    addresses: int = 0
    relay: str = ""


class ControllerRow(msgspec.Struct, frozen=True, kw_only=True):
    """One controller. `state` is leader, standby, notReady, silent or absent; `reason` says why."""

    pod: str
    node: str
    state: str
    reason: str = ""
    version: str = ""


class PoolRow(msgspec.Struct, frozen=True, kw_only=True):
    """One pool: its addresses in use, all of its addresses, and the Services that have one."""

    name: str
    used: int
    capacity: int
    services: int


class SessionRow(msgspec.Struct, frozen=True, kw_only=True):
    """One node's BGP session. `state` as in RFC 4271; `bfd` is empty where none is configured."""

    node: str
    state: str
    since: str = ""
    routes: int = 0
    bfd: str = ""
    error: str = ""


class PeerRow(msgspec.Struct, frozen=True, kw_only=True):
    """One router, with the sessions of all nodes that answered."""

    peer: str
    asn: int
    established: int
    sessions: tuple[SessionRow, ...]


class AddressRow(msgspec.Struct, frozen=True, kw_only=True):
    """One address. `protocol` is layer2, bgp, layer2+bgp, or empty if nothing advertises it.

    `state` is announced, moving, conflict, unannounced or unknown; `reason` says why. `owner`, `successor` and `since` are
    those of layer 2. `node_count` nodes announce it by BGP, and `nodes` are the first few of them.
    """

    address: str
    services: tuple[str, ...]
    pool: str = ""
    protocol: str
    state: str
    reason: str = ""
    owner: str | None = None
    successor: str | None = None
    since: str = ""
    nodes: tuple[str, ...] = ()
    node_count: int = 0


class Overview(msgspec.Struct, frozen=True, kw_only=True):
    """`summary` is the verdict as a sentence. `settled` is false while a Pod or Service is starting."""

    verdict: Verdict
    summary: str
    settled: bool
    taken: str
    source: str
    namespace: str
    findings: tuple[Finding, ...] = ()
    speakers: tuple[SpeakerRow, ...] = ()
    controllers: tuple[ControllerRow, ...] = ()
    pools: tuple[PoolRow, ...] = ()
    peers: tuple[PeerRow, ...] = ()
    addresses: tuple[AddressRow, ...] = ()


def overview(snapshot: Snapshot) -> Overview:
    """The verdict, the findings and the tables of a snapshot."""
    raise NotImplementedError
