"""The list-and-watch loop for one kind of object. It sends the requests that `watch.ListWatch` decides on."""

import random
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from typing import Never, assert_never

import anyio
import anyio.lowlevel

from cluster.api.backoff import Backoff
from cluster.api.client import ApiClient
from cluster.api.watch import (
    Change,
    CloseWatch,
    Deleted,
    ListWatch,
    ObjectSkipped,
    OpenWatch,
    Output,
    Recovered,
    Request,
    RequestPage,
    Synced,
    Trouble,
    Upserted,
)
from cluster.api.wire import Read, Watchable
from cluster.errors import ApiError, ClusterError

_CHANGES_PER_ITERATION = 200
"""How many changes are passed to the handler before yielding to the event loop.

With a higher value, a list of thousands of objects delays other tasks for longer, such as a speaker's heartbeats.
"""
_SELECTOR_REFUSED = frozenset({400, 414, 431})
"""The HTTP statuses for a field that the API server cannot select by, and for a URL that is too long for a proxy."""


class Reflector[T: Watchable]:
    """Keeps `store` in sync with the API server, and calls a handler for each object that has changed.

    `page_limit` is the page size of lists. `on_trouble` is called for failures, recoveries and skipped objects, for
    logging. `on_watching` is called with True when a watch opens, and with False when it ends.

    `read` decodes each object into what is stored. `selectors_optional` promises that `read` also filters like the
    selectors, so they are omitted if the server rejects them. `before_relist` is awaited before the result of any list
    but the first is applied. `per_node` staggers relists in large clusters (see `ListWatch`).
    """

    def __init__(
        self,
        client: ApiClient,
        path: str,
        item: type[T],
        *,
        label_selector: str = "",
        field_selector: str = "",
        rng: random.Random,
        page_limit: int = 250,
        backoff: Backoff | None = None,
        on_trouble: Callable[[Trouble | Recovered | ObjectSkipped], None] | None = None,
        on_watching: Callable[[bool], None] | None = None,
        read: Read[T] | None = None,
        selectors_optional: bool = False,
        before_relist: Callable[[], Awaitable[None]] | None = None,
        per_node: bool = False,
    ) -> None:
        self.path = path
        self._client = client
        self._item = item
        self._selectors = {"labelSelector": label_selector, "fieldSelector": field_selector}
        self._on_trouble = on_trouble
        self._on_watching = on_watching or _ignore
        self._read = read
        self._before_relist = before_relist
        self._selectors_optional = selectors_optional
        self._core = ListWatch(item, rng=rng, backoff=backoff, limit=page_limit, read=read, per_node=per_node)
        self._handler: Callable[[Change[T]], None] = _ignore
        self._outputs: deque[Output[T]] = deque()
        """The unhandled outputs of `ListWatch`. `run` and `list_part` share this queue, which preserves the order."""
        self._request: Request | None = None
        self._synced = False

    @property
    def synced(self) -> bool:
        """Whether the handler has received at least one complete list."""
        return self._synced

    @property
    def restore_suspected(self) -> bool:
        """Whether etcd may have been restored from a backup since the last list."""
        return self._synced and self._core.restore_suspected

    @property
    def last_error(self) -> str | None:
        """Why the view may be stale: the last failure, None while the watch runs."""
        return self._core.last_error

    @property
    def store(self) -> Mapping[str, T]:
        """A live, read-only view of the cached objects, by `namespace/name`.

        It may contain changes that the handler has not received yet.
        """
        return self._core.store

    def select(self, label_selector: str) -> None:
        """Set the label selector for the next `run`. No list may be in progress.

        The caller must fetch the newly selected objects with `list_part`.
        """
        self._selectors["labelSelector"] = label_selector

    async def list_part(
        self, covers: Callable[[T], bool], listed: Callable[[], Awaitable[Iterable[T]]]
    ) -> None:
        """Refresh a subset of the cached objects without stopping the watch.

        `covers` selects the subset. `listed` fetches its current objects, and its exceptions propagate. Call this only
        while a watch is open, because a full list that began earlier would overwrite the result.
        """
        part = self._core.begin_part()
        try:
            found = await listed()
        except BaseException:
            self._core.end_part(part, lambda _: False, ())
            raise
        self._core.end_part(part, covers, filter(covers, found))
        await self._drain()

    async def run(self, handler: Callable[[Change[T]], None], client: ApiClient | None = None) -> Never:
        """Run until cancelled. `handler` is called in order, and must not block.

        Another call goes on where the last one was cancelled, with the new `client` if one is given.
        """
        self._handler = handler
        self._client = client or self._client
        self._core.resume(time.monotonic())
        try:
            while True:
                await self._drain()
                request = self._request
                self._request = None
                match request:
                    case RequestPage():
                        await self._fetch(request)
                    case OpenWatch():
                        await self._watch(request)
                    case CloseWatch() | None:
                        await self._pause()
        finally:
            self._core.suspend(time.monotonic())

    async def _pause(self) -> None:
        deadline = self._core.next_deadline()
        assert deadline is not None, "a machine with nothing to ask waits for something"
        with anyio.move_on_after(deadline - time.monotonic()):
            await self._client.next_recovery()
            self._core.server_returned(time.monotonic())
        self._core.handle_timer(time.monotonic())

    async def _drain(self) -> None:
        """Pass the pending notifications of `ListWatch` to the callbacks, and save its next request in `_request`.

        A later request overwrites an earlier one. That is safe: the earlier one can only be a CloseWatch, and any
        request ends the open watch.
        """
        self._outputs.extend(self._core.take_outputs())
        count = 0
        while self._outputs:
            count += 1
            output = self._outputs.popleft()
            match output:
                case RequestPage() | OpenWatch() | CloseWatch():
                    self._request = output
                case Synced() | Upserted() | Deleted():
                    self._handler(output)
                    self._synced = self._synced or isinstance(output, Synced)
                case Trouble() | Recovered() | ObjectSkipped():
                    if isinstance(output, Recovered):
                        self._client.signal_recovery()
                    if self._on_trouble is not None:
                        self._on_trouble(output)
                case _:
                    assert_never(output)
            if count % _CHANGES_PER_ITERATION == 0:
                # Let other tasks run, but do not allow a cancellation here. The remaining changes are already in
                # `store`, so the handler could otherwise miss them.
                await anyio.lowlevel.cancel_shielded_checkpoint()

    async def _fetch(self, request: RequestPage) -> None:
        # If just the list's resourceVersion is needed, omit the selectors: the server might scan all objects to find a
        # match. Keep the selectors within a namespace, because RBAC can require them there.
        selectors = {} if request.version_only and "/namespaces/" not in self.path else self._selectors
        try:
            page = await self._client.list_page(
                self.path,
                self._item,
                label_selector=selectors.get("labelSelector", ""),
                field_selector=selectors.get("fieldSelector", ""),
                limit=request.limit,
                continue_token=request.continue_token,
                read=_hold_nothing if request.version_only else self._read,
            )
        except ClusterError as error:
            self._handle_failure(error)
        else:
            if self._before_relist and self._synced and not (request.version_only or page.continue_token):
                await self._before_relist()
            self._core.receive_page(page, time.monotonic())

    async def _watch(self, request: OpenWatch) -> None:
        params = {**{name: value for name, value in self._selectors.items() if value}, **request.params()}
        try:
            async with self._client.watch(self.path, params) as chunks:
                self._core.watch_opened(time.monotonic())
                self._on_watching(True)
                await self._pump(chunks)
        except ClusterError as error:
            self._handle_failure(error)
        finally:
            self._on_watching(False)

    async def _pump(self, chunks: AsyncIterator[bytes]) -> None:
        """Feed the watch's chunks to `ListWatch`, until either side closes the watch or it times out."""
        while True:
            await self._drain()
            if self._request is not None:
                return
            deadline = self._core.next_deadline()
            assert deadline is not None, "an open watch has a deadline"
            chunk = None
            with anyio.move_on_after(deadline - time.monotonic()) as scope:
                chunk = await anext(chunks, b"")
            if scope.cancelled_caught:
                self._core.handle_timer(max(deadline, time.monotonic()))
            elif chunk:
                self._core.receive_data(chunk, time.monotonic())
            else:
                self._core.watch_ended(time.monotonic())
                return

    def _handle_failure(self, error: ClusterError) -> None:
        if self._selectors_optional and error.status in _SELECTOR_REFUSED and any(self._selectors.values()):
            self._selectors = dict.fromkeys(self._selectors, "")
            self._core.resume(time.monotonic())
            return
        expired = isinstance(error, ApiError) and error.expired
        self._core.request_failed(error, time.monotonic(), expired=expired, retry_after_s=error.wait_s)


def _hold_nothing(_raw: object) -> None:
    """Discard an object without decoding it, when only the list's resourceVersion is needed."""


def _ignore(change: object) -> None:
    """Do nothing. This is the default for optional callbacks."""
