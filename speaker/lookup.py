"""Diagnoses a Service that this speaker does not watch, for /status?service=. It asks the API server each time."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from typing import Final

import anyio

from cluster.api.client import ApiClient
from cluster.config.model import Config
from cluster.errors import ClusterError
from cluster.objects import EndpointSlice, Service
from cluster.services.ownslices import PartialList, read_counts
from cluster.services.slim import is_announceable, read_service
from election.order import Order
from speaker.decide.decider import Decider
from speaker.decide.diagnosis import Diagnosis

PATIENCE_S: Final = 2.0
"""The timeout of a lookup, after which the Service is reported as unknown.

It must stay below the command line's timeout for requests to a speaker.
"""
INTERVAL_S: Final = 0.2
"""The minimum interval between lookups. It limits the API requests that unauthenticated /status calls cause."""

_KEY: Final = re.compile(r"[a-z0-9-]{1,63}/[a-z0-9-]{1,63}")


class ServiceLookup:
    """Fetches and diagnoses Services that the speaker does not watch. It finds nothing until `client` is set."""

    def __init__(self, lb_class: str) -> None:
        self.client: ApiClient | None = None
        self._lb_class = lb_class
        self._lock = anyio.Lock()
        self._next_at = 0.0

    async def diagnose(self, key: str, config: Config | None) -> Diagnosis | None:
        """Fetch a Service that is not in the speaker's cache from the API server, and explain why it is not announced.

        Return None if the Service does not exist, or the request fails. Also return None if the Service qualifies for
        announcement, because the speaker's cache is then merely lagging.
        """
        if self.client is None or not _KEY.fullmatch(key):
            return None
        with anyio.move_on_after(PATIENCE_S), suppress(ClusterError):
            async with self._lock:
                await anyio.sleep(max(0.0, self._next_at - time.monotonic()))
                self._next_at = time.monotonic() + INTERVAL_S
                return await self._ask(self.client, key, config)
        return None

    async def _ask(self, client: ApiClient, key: str, config: Config | None) -> Diagnosis | None:
        namespace, name = key.split("/")
        # List with a field selector, because the speaker's RBAC role does not allow `get` on Services.
        services = await client.list_page(
            f"/api/v1/namespaces/{namespace}/services",
            Service,
            field_selector=f"metadata.name={name}",
            read=read_service,
        )
        if not services.items or is_announceable(services.items[0], self._lb_class):
            return None
        wanted = PartialList(namespace, frozenset([key]), frozenset([name]))
        slices, _ = await client.list(
            wanted.path, EndpointSlice, label_selector=wanted.label_selector, read=read_counts
        )
        decider = Decider(node="", order=Order.CURRENT, lb_class=self._lb_class)
        if config is not None:
            decider.set_config(config)
        decider.set_service(services.items[0])
        for piece in slices:
            decider.set_slice(piece)
        return decider.diagnose(key)
