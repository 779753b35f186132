"""Fills snapshots: asks the API server, and through it every speaker and controller. A shell."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from typing import TYPE_CHECKING

from vipring.health.snapshot import Snapshot
from vipring.query.client import Where

if TYPE_CHECKING:
    from cluster.client import ApiClient


class Collector:
    """Takes one snapshot after the other over one client."""

    client: ApiClient

    async def snapshot(self) -> Snapshot:
        """The cluster as of now. What cannot be had is said in the snapshot, and nothing is raised."""
        raise NotImplementedError


def collector(where: Where) -> AbstractAsyncContextManager[Collector]:
    """A collector for a located installation. Raises SourceError for credentials that cannot be used."""
    raise NotImplementedError


def collect(where: Where) -> Snapshot:
    """One snapshot. Raises SourceError for credentials that cannot be used."""
    raise NotImplementedError
