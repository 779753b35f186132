"""The list-and-watch loop of one kind: a shell that performs what `watch.ListWatch` asks for."""

from __future__ import annotations

import random
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from typing import Generic, Never, TypeVar, assert_never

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

T = TypeVar("T", bound=Watchable)

# A first list of thousands of objects must not hold the loop until the last handler has run.
_CHANGES_PER_TURN = 200
"""With a higher value, a long list keeps the other tasks waiting for longer, such as a speaker's heartbeats."""
_SELECTOR_REFUSED = frozenset({400, 414, 431})
"""The HTTP statuses for a field that the API server cannot select by, and for a URL that is too long for a proxy."""


class Reflector(Generic[T]):
    """Keeps `store` equal to what the API server has, for ever, and tells a handler each true difference.

    `page_limit` is the number of objects asked for at once. `on_trouble` hears of failures, recoveries and
    objects passed over, as they happen; it is for logs. `on_watching` hears True when a watch opens, and False when it ends.

    `read` decides what is held of each object. With `selectors_optional`, it also discards all that the selectors would,
    so they are left out where the server refuses them. `before_relist` is awaited before any list but the first is handed over.
    `per_node` is that of `ListWatch`.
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
        """Those not yet handled. `run` and `list_part` both take from the front, so the order stays."""
        self._request: Request | None = None
        self._synced = False

    @property
    def synced(self) -> bool:
        """Whether the handler has been told of a full list at least once."""
        return self._synced

    @property
    def in_doubt(self) -> bool:
        """Whether the server may have been restored since the last list."""
        return self._synced and self._core.in_doubt

    @property
    def last_error(self) -> str | None:
        """Why the view may be stale: the last failure, None while the watch runs."""
        return self._core.last_error

    @property
    def store(self) -> Mapping[str, T]:
        """The objects known by `namespace/name`, a live read-only view.

        It may be ahead of what the handler has been told.
        """
        return self._core.store

    def select(self, label_selector: str) -> None:
        """Set the selector of the next `run`. No list may be under way. The objects that it adds need `list_part`."""
        self._selectors["labelSelector"] = label_selector

    async def list_part(
        self, covers: Callable[[T], bool], listed: Callable[[], Awaitable[Iterable[T]]]
    ) -> None:
        """Replace the objects that `covers` accepts with those of `listed`, while the watch goes on. Raises what `listed` raises.

        Call it only while a watch is open: a full list that began earlier would undo it.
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
                request, self._request = self._request, None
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
        """Hand over the news and keep the last request among the outputs (a CloseWatch may precede another)."""
        self._outputs.extend(self._core.take_outputs())
        count = 0
        while self._outputs:
            count += 1
            match output := self._outputs.popleft():
                case RequestPage() | OpenWatch() | CloseWatch():
                    self._request = output
                case Synced() | Upserted() | Deleted():
                    self._handler(output)
                    self._synced = self._synced or isinstance(output, Synced)
                case Trouble() | Recovered() | ObjectSkipped():
                    if isinstance(output, Recovered):
                        self._client.recovered()
                    if self._on_trouble is not None:
                        self._on_trouble(output)
                case _:
                    assert_never(output)
            if count % _CHANGES_PER_TURN == 0:
                # The machine has already stored the rest, so a cancellation would lose it.
                await anyio.lowlevel.cancel_shielded_checkpoint()

    async def _fetch(self, request: RequestPage) -> None:
        # To find one object that a selector accepts, the server may read all. But in a namespace, RBAC may need the selector.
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
            self._failed(error)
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
            self._failed(error)
        finally:
            self._on_watching(False)

    async def _pump(self, chunks: AsyncIterator[bytes]) -> None:
        """Feed the open watch to the machine until it, the server or the deadline ends it."""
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

    def _failed(self, error: ClusterError) -> None:
        if self._selectors_optional and error.status in _SELECTOR_REFUSED and any(self._selectors.values()):
            self._selectors = dict.fromkeys(self._selectors, "")
            self._core.resume(time.monotonic())
            return
        expired = isinstance(error, ApiError) and error.expired
        self._core.request_failed(error, time.monotonic(), expired=expired, retry_after_s=error.wait_s)


def _hold_nothing(_raw: object) -> None:
    """In place of `read`."""


def _ignore(change: object) -> None:
    """In place of a handler that is not given."""
