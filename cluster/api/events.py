"""Posts v1 Events without blocking the caller. It does the I/O for `aggregation.EventQueue`."""

import random
import time
from datetime import UTC, datetime
from typing import Final, Never

import anyio
import msgspec
import structlog

from cluster.api.aggregation import (
    MAX_PENDING,
    Create,
    EventQueue,
    EventSource,
    Labels,
    ObjectReference,
    Patch,
    reference,
)
from cluster.api.backoff import Backoff
from cluster.api.client import ApiClient
from cluster.errors import ApiError, ClusterError
from cluster.eventreasons import EventReason
from cluster.lognames import CommonLog

__all__ = ["EventRecorder", "ObjectReference", "reference"]

log = structlog.get_logger()

LOG_INTERVAL_S: Final = 60.0
"""The minimum interval between two log lines about dropped Events."""


class EventRecorder[Reason: str = EventReason]:
    """Queues Kubernetes Events, which the task `run` posts in the background.

    `event` never blocks or raises. While the API server is unreachable, up to `most` Events of each reason are queued.
    Further ones are counted in `dropped`, and a log line names some of their objects. `host` is this process's node,
    or empty if the node is irrelevant. Only the lab, which posts as Kubernetes does, sets another `Reason`.
    """

    def __init__(
        self,
        client: ApiClient,
        *,
        component: str,
        host: str = "",
        rng: random.Random,
        most: int = MAX_PENDING,
    ) -> None:
        self.posted = 0
        self.last_error: str | None = None
        self._client = client
        self._backoff = Backoff(rng)
        self._queue = EventQueue(EventSource(component, host), rng=rng, now=time.monotonic(), most=most)
        self._log_at = 0.0
        self._news = anyio.Event()
        self._empty = anyio.Event()

    @property
    def dropped(self) -> int:
        """The number of Event occurrences that exceeded a limit, or that the server rejected."""
        return self._queue.dropped

    @property
    def pending(self) -> int:
        """The number of Events that are queued for posting."""
        return len(self._queue)

    def event(
        self, ref: ObjectReference, event_type: str, reason: Reason, message: str, labels: Labels = ()
    ) -> bool:
        """Queue an Event whose `event_type` is Normal or Warning. Returns False if it is dropped at once."""
        wall = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        kept = self._queue.add(
            ref, event_type, reason, message, wall=wall, now=time.monotonic(), labels=labels
        )
        if self._queue:
            self._empty = anyio.Event() if self._empty.is_set() else self._empty
        self._news.set()
        return kept

    async def run(self) -> Never:
        """Post the queued Events to the API server, until cancelled."""
        while True:
            self._log_lost()
            post = self._queue.take(time.monotonic())
            if post is not None:
                await self._post(post)
            elif self._queue:
                await anyio.sleep(self._queue.ready_in(time.monotonic()))
            else:
                self._empty.set()
                self._news = anyio.Event()
                await self._news.wait()

    async def flush(self, timeout_s: float) -> None:
        """Wait until the queue of Events is empty, for at most `timeout_s`. The task `run` must be running."""
        with anyio.move_on_after(timeout_s):
            while self._queue:
                await self._empty.wait()

    def give_up(self) -> None:
        """Drop the unposted Events at shutdown, and log them as lost. `run` must have ended."""
        self._queue.give_up()
        self._log_at = 0.0
        self._log_lost()

    def _log_lost(self) -> None:
        now = time.monotonic()
        if now < self._log_at:
            return
        lost = self._queue.take_lost()
        if lost is not None:
            self._log_at = now + LOG_INTERVAL_S
            log.warning(CommonLog.EVENTS_LOST, count=lost.count, about=str(lost), error=self.last_error)

    async def _post(self, post: Create | Patch) -> None:
        try:
            if isinstance(post, Create):
                namespace = post.event.metadata.namespace
                await self._client.create(f"/api/v1/namespaces/{namespace}/events", post.event, msgspec.Raw)
            else:
                path = f"/api/v1/namespaces/{post.namespace}/events/{post.name}"
                await self._client.patch(path, post.repeat, msgspec.Raw)
        except ClusterError as error:
            if isinstance(post, Create) and isinstance(error, ApiError) and error.conflict:
                # The Event's name is random, so a conflict means that an earlier attempt succeeded and its response was
                # lost.
                self._record_posted(post)
                return
            self.last_error = str(error)
            if isinstance(error, ApiError) and not error.transient and error.status != 401:
                self._queue.record_refusal(post, gone=error.not_found or "being terminated" in error.message)
            else:
                self._queue.record_failure(post)
                await anyio.sleep(self._backoff.next_delay(error.wait_s))
        else:
            self._record_posted(post)

    def _record_posted(self, post: Create | Patch) -> None:
        self.last_error = None
        self.posted += 1
        self._backoff.reset()
        self._queue.record_success(post, time.monotonic())
