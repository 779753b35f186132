"""Stores the record of the last valid versions in a ConfigMap, from which every process reads it."""

import random
from typing import Final, Never

import anyio
import msgspec
import structlog
from msgspec.structs import replace

from cluster.api.backoff import Backoff
from cluster.api.client import ApiClient
from cluster.api.reflector import Reflector
from cluster.config.resources.lastvalid import MAX_BYTES, NAME, NOTHING, LastValid, class_suffix, entries
from cluster.errors import ClusterError
from cluster.objects import ConfigMap
from cluster.statusobjects import Repairs
from controller.leadership.leaderelection import LeaderElection
from controller.lognames import ControllerLog

log = structlog.get_logger()

_APPLY: Final = "application/apply-patch+yaml"


def _fitting(record: LastValid, lb_class: str) -> dict[str, str]:
    """Return the entries of as much of the record as fits a ConfigMap.

    The BGP objects are dropped first. What is dropped is stored as empty, so that no process reads outdated versions.
    """
    for part, lacking in ((record, "the BGP objects"), (replace(record, bgp=None), "all objects")):
        data = entries(part, lb_class)
        size = sum(len(text.encode()) for text in data.values())
        if size <= MAX_BYTES:
            return data
        error = f"{size} bytes, and at most {MAX_BYTES} fit a ConfigMap, so {lacking} are left out"
        log.warning(ControllerLog.LAST_VALID_NOT_STORED, error=error)
    return entries(NOTHING, lb_class)


class LastValidWriter:
    """Keeps the record's ConfigMap up to date while this controller is the leader.

    It sends no API request until `want` has given it a snapshot.
    """

    def __init__(
        self, client: ApiClient, namespace: str, lb_class: str, lease: LeaderElection, rng: random.Random
    ) -> None:
        self._lb_class = lb_class
        self._client = client
        self._lease = lease
        self._path = f"/api/v1/namespaces/{namespace}/configmaps"
        self._key = f"{namespace}/{NAME}"
        self._present = Reflector(
            client, self._path, ConfigMap, field_selector=f"metadata.name={NAME}", rng=rng
        )
        self._backoff = Backoff(rng)
        self._snapshot: LastValid | None = None
        self._wanted: dict[str, str] = {}
        self._written: dict[str, str] = {}
        self._error = ""
        self._live = False
        """Whether all objects are valid, so that every controller wants the same snapshot."""
        self._repair_due = False
        self.repairs = Repairs("ConfigMap", rng)
        self._news = anyio.Event()

    def want(self, valid: LastValid | None, *, live: bool) -> None:
        """Schedule this snapshot of the record to be stored.

        `live` is whether no object is invalid. With None, the stored snapshot is kept.
        """
        live &= valid is not None
        if (valid, live) == (self._snapshot, self._live):
            return
        self._snapshot = valid
        self._live = live
        if valid is None:
            return
        self.repairs.changed()
        data = _fitting(valid, self._lb_class)
        if data != self._wanted:
            self._wanted = data
            self._news.set()

    async def run(self) -> Never:
        """Run until cancelled."""
        await self._news.wait()
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._present.run, lambda _: self.repairs.changed())
            tasks.start_soon(self._repair)
            while True:
                await self._lease.until(self._prepare_write)
                self._news = anyio.Event()
                pause_s = None
                if self._due():
                    pause_s = await self._write()
                with anyio.move_on_after(pause_s):
                    await self._news.wait()
        raise AssertionError("the loop ends by cancellation alone")

    async def _repair(self) -> Never:
        while True:
            due = await self.repairs.take_due(
                lambda: [NAME] if self._is_changed() and not self._due() else []
            )
            if due:
                self._repair_due = True
                self._news.set()

    def _prepare_write(self) -> bool:
        """Ask for the Lease if there is something to write. Returns whether the wait is over."""
        if not self._due():
            return True
        return self._lease.request_write()

    def _due(self) -> bool:
        """Whether this controller has an unwritten snapshot, or must now repair the ConfigMap."""
        return self._wanted != self._written or (self._repair_due and self._is_changed())

    def _is_changed(self) -> bool:
        """Whether a user, or the controller of another load balancer class, has changed or deleted the ConfigMap.

        While an object is invalid, a changed snapshot is left alone, because another controller may
        have stored a newer version.
        """
        data = self._present.store.get(self._key, ConfigMap()).data or {}
        present = {key: data.get(key) for key in self._wanted}
        return self._present.synced and present != self._wanted and (self._live or not all(present.values()))

    async def _write(self) -> float:
        """Write the ConfigMap, and return the seconds until the next check.

        It uses server-side apply, with which a Role can restrict even `create` to one object name. Each class
        has a field manager of its own, because an apply removes the keys that the same manager applied before.
        """
        data = self._wanted
        manager = f"vipring{class_suffix(self._lb_class)}"
        # The ConfigMap has no labels and no owners, so that GitOps tools do not prune it.
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME}, "data": data}
        try:
            with self._lease.guard(f"ConfigMap {self._key}"):
                await self._client.patch(
                    f"{self._path}/{NAME}", body, msgspec.Raw, _APPLY, fieldManager=manager, force="true"
                )
                self._written = data
                self._error = ""
                self._repair_due = False
                self._backoff.reset()
        except ClusterError as error:
            if str(error) != self._error:
                log.warning(ControllerLog.LAST_VALID_NOT_STORED, error=str(error))
            self._error = str(error)
            return self._backoff.next_delay(error.wait_s)
        return 0.0
