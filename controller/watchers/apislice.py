"""Writes the EndpointSlice of the API servers' address, which `controller.watchers.apiendpoints` derives."""

import random
from collections.abc import Callable
from functools import partial
from typing import Final, Never

import anyio
import msgspec
import structlog

from cluster.api.client import ApiClient
from cluster.api.reflector import Reflector
from cluster.api.watch import ObjectSkipped, Recovered, Trouble
from cluster.errors import ClusterError
from cluster.objects import Node, Service
from cluster.services.slim import read_node
from cluster.statusobjects import Repairs
from controller.leadership.leaderelection import ANSWER_S, LeaderElection
from controller.lognames import ControllerLog
from controller.watchers.apiendpoints import (
    ApiServers,
    ServerSlice,
    differs,
    manifest,
    servers_in,
    wanted_slice,
)

log = structlog.get_logger()

RETRY_S: Final = 1.0
"""The pause after a failed write. It does not grow, because the address may lead to a dead server meanwhile."""
_SLICES: Final = "/apis/discovery.k8s.io/v1/namespaces/{}/endpointslices"
_APPLY: Final = "application/apply-patch+yaml"


class ApiSliceWriter:
    """While this controller leads, keeps the EndpointSlice `name` up to date. It belongs to the Service `name`.

    A change of the servers is written at once. Corrections of other programs' changes back off.
    """

    def __init__(
        self,
        client: ApiClient,
        namespace: str,
        name: str,
        lease: LeaderElection,
        rng: random.Random,
        on_trouble: Callable[[str, Trouble | Recovered | ObjectSkipped], None],
    ) -> None:
        def watch[T: (Service, ServerSlice)](path: str, only: str, item: type[T], kind: str) -> Reflector[T]:
            selector = f"metadata.name={only}"
            trouble = partial(on_trouble, kind)
            return Reflector(client, path, item, field_selector=selector, rng=rng, on_trouble=trouble)

        self._client = client
        self._lease = lease
        self._key = f"{namespace}/{name}"
        self._path = f"{_SLICES.format(namespace)}/{name}"
        self._trouble = partial(on_trouble, "apiSliceWrites")
        self._service = watch(f"/api/v1/namespaces/{namespace}/services", name, Service, "apiService")
        self._source = watch(_SLICES.format("default"), "kubernetes", ServerSlice, "apiServers")
        self._present = watch(_SLICES.format(namespace), name, ServerSlice, "apiSlice")
        self._nodes = Reflector(
            client, "/api/v1/nodes", Node, rng=rng, read=read_node, on_trouble=partial(on_trouble, "nodes")
        )
        self._wanted: ServerSlice | None = None
        self._written: ServerSlice | None = None
        self._news = anyio.Event()
        self.repairs = Repairs("EndpointSlice", rng)

    def status(self) -> ApiServers:
        """Return the servers that the slice lists now."""
        return ApiServers(self._key, servers_in(self._present.store.get(self._key)))

    async def run(self) -> Never:
        """Run until cancelled."""
        async with anyio.create_task_group() as tasks:
            for reflector in (self._service, self._source, self._nodes):
                tasks.start_soon(reflector.run, lambda _: self._news.set())
            tasks.start_soon(self._present.run, lambda _: self.repairs.changed())
            tasks.start_soon(self._repair)
            while True:
                await self._news.wait()
                self._news = anyio.Event()
                await self._lease.until(self._prepare_write)
                self._update_wanted()
                if (wanted := self._due()) is not None:
                    await self._write(wanted)
                    self._news.set()
        raise AssertionError("the loop ends by cancellation alone")

    def _prepare_write(self) -> bool:
        """Update the wanted slice, and ask for the Lease if that must be written. Returns whether the wait is over."""
        self._update_wanted()
        if self._due() is None:
            return True
        return self._lease.request_write()

    def _update_wanted(self) -> None:
        """Derive the wanted slice from the watches. While no server is ready, the last ones stay."""
        service = self._service.store.get(self._key)
        source = self._source.store.get("default/kubernetes")
        if service is None or service.metadata.deletion_timestamp:
            self._wanted = None
        elif source is not None and self._nodes.synced:
            self._wanted = wanted_slice(service, source, self._nodes.store.values()) or self._wanted

    def _due(self) -> ServerSlice | None:
        """Return the slice to write now, if any."""
        return self._wanted if self._wanted != self._written else None

    async def _repair(self) -> Never:
        def wrong() -> list[str]:
            present = self._present.store.get(self._key)
            return [self._key] if self._written and self._wanted and differs(present, self._written) else []

        while True:
            due = await self.repairs.take_due(wrong)
            if due:
                self._written = None
                self._news.set()

    async def _write(self, wanted: ServerSlice) -> None:
        """Write by server-side apply, with which a Role can restrict even `create` to one object name."""
        # A request without an answer may still have been carried out.
        self._written = None
        try:
            with self._lease.guard(f"EndpointSlice {self._key}"), anyio.move_on_after(ANSWER_S):
                # A sick server's 429s for the watches slow down all requests of the shared client. A new client also
                # has a new connection, which may reach another server than the one that has failed the last write.
                async with self._client.separate() as client:
                    await client.patch(
                        self._path,
                        manifest(wanted),
                        msgspec.Raw,
                        _APPLY,
                        fieldManager="vipring",
                        force="true",
                    )
                self._written = wanted
                self._trouble(Recovered())
                self.repairs.changed()
                log.info(
                    ControllerLog.API_SERVERS_WRITTEN,
                    servers=[server.address for server in servers_in(wanted)],
                )
        except ClusterError as error:
            self._trouble(Trouble.of(error, RETRY_S))
            await anyio.sleep(max(RETRY_S, min(error.wait_s, ANSWER_S)))
