"""Keeps the ConfigMap with the last valid pools and L2Advertisements up to date, for processes that start."""

from __future__ import annotations

import random
from typing import Final, Never

import anyio
import msgspec
import structlog

from cluster.backoff import Backoff
from cluster.client import ApiClient
from cluster.config.resources.lastvalid import KEY, MAX_BYTES, NAME, NOTHING, LastValid, encoded, text_in
from cluster.errors import ClusterError
from cluster.objects import ConfigMap
from cluster.reflector import Reflector
from controller.leaderelection import LeaderElection

log = structlog.get_logger()

AGAIN_S: Final = 5.0
"""Between two repairs of what somebody else deleted or changed, such as the controller of another class."""
_APPLY: Final = "application/apply-patch+yaml"


class LastValidWriter:
    """Writes while this controller leads. It asks nothing of the API server before it has valid objects, live or stored."""

    def __init__(self, client: ApiClient, namespace: str, lease: LeaderElection, rng: random.Random) -> None:
        self._client = client
        self._lease = lease
        self._path = f"/api/v1/namespaces/{namespace}/configmaps"
        self._key = f"{namespace}/{NAME}"
        self._present = Reflector(
            client, self._path, ConfigMap, field_selector=f"metadata.name={NAME}", rng=rng
        )
        self._backoff = Backoff(rng)
        self._wanted = self._written = self._error = ""
        self._live = False
        """The wanted objects are the live ones."""
        self._news = anyio.Event()

    def want(self, valid: LastValid | None) -> None:
        """These objects are in force. None: the live ones are invalid or not in force, so the last ones stay."""
        self._live = valid is not None
        if valid is None:
            return
        text = encoded(valid)
        if (size := len(text.encode())) > MAX_BYTES:
            log.warning("lastValidNotStored", error=f"{size} bytes, and at most {MAX_BYTES} fit a ConfigMap")
            # An earlier copy must not stay.
            text = encoded(NOTHING)
        if text != self._wanted:
            self._wanted = text
            self._news.set()

    def keep(self, copy: LastValid) -> None:
        """This stored copy is in force. It is written only if somebody deletes it."""
        self._wanted = self._written = encoded(copy)
        self._news.set()

    async def run(self) -> Never:
        """Run until cancelled."""
        await self._news.wait()
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._present.run, lambda _: None)
            while True:
                await self._lease.until(self._lease.may_write)
                self._news = anyio.Event()
                pause_s = await self._write() if self._due() else AGAIN_S
                with anyio.move_on_after(pause_s):
                    await self._news.wait()
        raise AssertionError("the loop ends by cancellation alone")

    def _due(self) -> bool:
        """While the live objects are invalid, another class's controller may know later valid ones, so its text stays."""
        if self._wanted != self._written:
            return True
        present = text_in(self._present.store.get(self._key))
        return self._present.synced and present != self._wanted and (self._live or not present)

    async def _write(self) -> float:
        """Seconds until the next look. Server-side apply names the object, so a Role can limit even `create` to that name."""
        text = self._wanted
        # Without labels and owners, no tool that prunes takes the object for its own.
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME}, "data": {KEY: text}}
        try:
            with self._lease.guard():
                await self._client.patch(
                    f"{self._path}/{NAME}", body, msgspec.Raw, _APPLY, fieldManager="vipring", force="true"
                )
                self._written, self._error = text, ""
                self._backoff.reset()
        except ClusterError as error:
            if str(error) != self._error:
                log.warning("lastValidNotStored", error=str(error))
            self._error = str(error)
            return self._backoff.next_delay(error.wait_s)
        return AGAIN_S
