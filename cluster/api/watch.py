"""A sans-IO state machine for list and watch, which chooses the next request and reports changed objects.

`reflector.py` performs the outputs RequestPage, OpenWatch and CloseWatch one at a time, and feeds the responses back.
The other outputs are notifications for the application. Times are monotonic seconds.

It follows kubernetes.io/docs/reference/using-api/api-concepts. A list returns a resourceVersion, and a watch from that
version delivers every later change. Bookmarks advance the version without a change. A 410, as an HTTP status or an
ERROR event, means that the version is too old and a new list is needed.

`_State` is the current request or pause. `outages.py` receives every response and interruption, and decides which
request comes next.
"""

import random
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from http import HTTPStatus
from types import MappingProxyType

import msgspec

from cluster.api.backoff import MAX_RETRY_AFTER_S, Backoff
from cluster.api.outages import OUTAGE_S, Event, Outages
from cluster.api.relisting import RelistSlot
from cluster.api.wire import (
    MAX_OBJECT_BYTES,
    MAX_PAGES,
    WATCH_EVENT,
    Page,
    Read,
    Skipped,
    Status,
    Watchable,
    decoded,
    decoded_by,
    metadata_of,
    next_limit,
    one_line,
    read_or_skip,
)
from cluster.errors import ApiError, ApiFault, BadResponseError, CertificateError, ClusterError
from cluster.objects import Identity

MAX_LINE_BYTES = MAX_OBJECT_BYTES
WATCH_TIMEOUT_S = (240, 320)
READ_GRACE_S = 15.0
# A watch that stayed open this long counts as successful, even if it delivered no event.
HEALTHY_AFTER_S = 5.0
# The longest delay between retries. With a longer one, a restore of etcd is not noticed within 30 s of the server's
# return.
LONGEST_PAUSE_S = 20.0
# Once a watch has delivered a bookmark, it is closed as stalled after this long without an event. That happens behind a
# proxy that has lost its backend. The value is two bookmark intervals plus a margin for a busy server. With a lower
# value, a late bookmark causes a relist.
STALLED_AFTER_S = 150.0
# A list restarts after this many failures of one page. A continue token from before a restore of etcd may get 500 for
# ever.
PAGE_TRIES = 10


@dataclass(frozen=True, slots=True)
class RequestPage:
    """Ask for a page of the list; the answer goes to `receive_page` or `request_failed`."""

    limit: int
    continue_token: str
    version_only: bool = field(default=False, compare=False)
    """Whether only the list's resourceVersion is needed, and its objects are ignored."""


@dataclass(frozen=True, slots=True)
class OpenWatch:
    """Open a watch; the answer goes to `watch_opened` and `receive_data`, or to `request_failed`."""

    resource_version: str
    timeout_s: int

    def params(self) -> dict[str, str]:
        """Return the query parameters of the watch request."""
        return {
            "resourceVersion": self.resource_version,
            "allowWatchBookmarks": "true",
            "timeoutSeconds": str(self.timeout_s),
        }


@dataclass(frozen=True, slots=True)
class CloseWatch:
    """A request to close the open watch. The caller must pass no more of its data to `receive_data`."""


@dataclass(frozen=True, slots=True)
class Synced:
    """Emitted once, after all objects of the first complete list have been delivered."""


@dataclass(frozen=True, slots=True)
class Upserted[T: Watchable]:
    """An object was added or changed. `old` is its previous version, or None if it is new."""

    obj: T
    old: T | None


@dataclass(frozen=True, slots=True)
class Deleted[T: Watchable]:
    """The object is gone; this is its last known version."""

    obj: T


@dataclass(frozen=True, slots=True)
class Trouble:
    """A request failed with the one-line `error`, and is retried after `retry_s` seconds (0: at once)."""

    error: str
    retry_s: float
    status: int = 0
    """The HTTP status of the refused request; 0 for every other trouble."""
    bad_certificate: bool = False

    @classmethod
    def of(cls, error: ClusterError, retry_s: float) -> Trouble:
        """Describe a request that raised `error`."""
        return cls(str(error), retry_s, error.status, isinstance(error, CertificateError))

    @property
    def fault(self) -> ApiFault:
        """The kind of the failure."""
        if self.status == HTTPStatus.UNAUTHORIZED:
            return ApiFault.UNAUTHORIZED
        if self.status == HTTPStatus.FORBIDDEN:
            return ApiFault.FORBIDDEN
        return ApiFault.CERTIFICATE if self.bad_certificate else ApiFault.NO_ANSWER


@dataclass(frozen=True, slots=True)
class Recovered:
    """The API server answers again after a Trouble."""


@dataclass(frozen=True, slots=True)
class ObjectSkipped:
    """An object could not be read and was passed over; the version known before, if any, stays."""

    error: str


type Change[T: Watchable] = Synced | Upserted[T] | Deleted[T]
type Request = RequestPage | OpenWatch | CloseWatch
type Output[T: Watchable] = Request | Change[T] | Trouble | Recovered | ObjectSkipped


@dataclass(eq=False, slots=True)
class Part:
    """A handle for a request that lists a subset of the objects while the watch stays open.

    `changed` has the keys for which the watch has delivered events meanwhile. The list's result must not overwrite
    those objects.
    """

    changed: set[str] = field(default_factory=set)


class _State(Enum):
    IDLE = auto()
    LISTING = auto()
    COMPARING = auto()
    OPENING = auto()
    WATCHING = auto()
    WAITING = auto()


class ListWatch[T: Watchable]:
    """The list-and-watch state machine for one kind of object.

    Call `start` once, then drain `take_outputs` after every input. `store` maps `namespace/name` to the cached
    objects. No data from the server raises an exception. Objects are decoded by `read` if it is given, and otherwise
    as `item`. If `read` returns None, the object counts as deleted.

    Set `per_node` if the kind has one object for each node and every node lists it. Large clusters then stagger their
    relists (`relisting.py`).
    """

    def __init__(
        self,
        item: type[T],
        *,
        rng: random.Random,
        backoff: Backoff | None = None,
        limit: int = 250,
        read: Read[T] | None = None,
        per_node: bool = False,
    ) -> None:
        self._read = read or msgspec.json.Decoder(item).decode
        self._rng = rng
        self._backoff = backoff or Backoff(rng, cap_s=LONGEST_PAUSE_S)
        self._limit = limit
        self._state = _State.IDLE
        self._store: dict[str, T] = {}
        self._slot = RelistSlot(self._store if per_node else (), rng)
        self._pages: dict[str, T] = {}
        self._next_limit = limit
        self._asked_for = 0
        """The total number of objects requested in the pages of the current list so far."""
        self._page_failures = 0
        self._page_backoff = Backoff(rng, cap_s=LONGEST_PAUSE_S)
        """The backoff between retries of one page of a list.

        Each received page resets it. Otherwise a long list on a busy server would outlast its continue token.
        """
        self._continue_token = ""
        self._version = ""
        self._outages = Outages()
        self._expired = False
        self._stuck_at: str | None = None
        self._buffer = bytearray()
        self._opened_at = 0.0
        self._awaits_server = False
        """Whether a request got no response or a 5xx. If so, its retry is brought forward once the server is back."""
        self._not_before = 0.0
        """The earliest time for a retry, according to the server's last Retry-After header."""
        self._heard = False
        self._bookmarked = False
        self._timeout_s = 0
        self._deadline: float | None = None
        self._synced = False
        self._last_error: str | None = None
        self._parts: set[Part] = set()
        self._outputs: list[Output[T]] = []

    @property
    def store(self) -> Mapping[str, T]:
        """The objects known, a live read-only view."""
        return MappingProxyType(self._store)

    @property
    def last_error(self) -> str | None:
        """The last error's message, or None once a watch has opened again."""
        return self._last_error

    @property
    def restore_suspected(self) -> bool:
        """Whether `store` may predate a restore of etcd, until a list or a resourceVersion check rules that out."""
        return self._outages.restore_suspected

    def start(self) -> None:
        """Request the initial list, unless already started."""
        if self._state is _State.IDLE:
            self._request()

    def suspend(self, now: float) -> None:
        """Record that the caller has stopped running this list-and-watch, until it calls `resume`.

        A long pause causes a relist, like an outage of the API server, because etcd could be restored meanwhile.
        """
        self._outages.handle(Event.WATCH_FINISHED, now)
        self._outages.handle(Event.NO_ANSWER, now)

    def resume(self, now: float) -> None:
        """Continue from the last page or resourceVersion after `suspend`. A first call acts like `start`."""
        self._try_again(now)

    def server_returned(self, now: float) -> None:
        """Shorten the retry delay after an outage, because another watch has reached the API server again.

        A delay after a 4xx status is not shortened, so that rejected watches do not speed up each other's retries.
        """
        if self._state is _State.WAITING and self._deadline is not None and self._awaits_server:
            self._awaits_server = False
            self._deadline = min(self._deadline, max(now, self._not_before) + self._backoff.spread())

    def begin_part(self) -> Part:
        """Begin a partial list, for objects that match the watch's selector but may be missing from `store`.

        No full list may be in progress. Pass the returned handle to `end_part`.
        """
        part = Part()
        self._parts.add(part)
        return part

    def end_part(self, part: Part, covers: Callable[[T], bool], objects: Iterable[T]) -> None:
        """Replace the cached objects that `covers` accepts with `objects`, the result of a partial list.

        Changes that the watch or a full list has delivered since `begin_part` take precedence.
        """
        if part in self._parts:
            self._parts.remove(part)
            fresh = {obj.metadata.key: obj for obj in objects if obj.metadata.key not in part.changed}
            self._merge(
                fresh, [key for key, obj in self._store.items() if key not in part.changed and covers(obj)]
            )

    def take_outputs(self) -> list[Output[T]]:
        """Return and clear the pending requests and notifications, in order."""
        outputs = self._outputs
        self._outputs = []
        return outputs

    def next_deadline(self) -> float | None:
        """Return when `handle_timer` is due: at the end of a retry delay, or when an idle watch times out."""
        return self._deadline

    def handle_timer(self, now: float) -> None:
        """Retry after a delay, or close a stalled watch. A call before the deadline does nothing."""
        if self._deadline is None or now < self._deadline:
            return
        if self._state is _State.WAITING:
            self._try_again(now)
        elif self._state is _State.WATCHING:
            # A live server would have sent a bookmark or ended the watch at its timeout, so the connection is dead.
            self._close()
            self._outages.handle(Event.NO_ANSWER, now - OUTAGE_S)
            self._retry("watch: silent for too long", now)

    def receive_page(self, page: Page[T], now: float) -> None:
        """Process a page of a list, and request the next page or the watch."""
        if self._state not in {_State.LISTING, _State.COMPARING}:
            return
        self._outages.handle(Event.ANSWER, now)
        if self._state is _State.COMPARING:
            self._compare(page.resource_version, now)
            return
        for skipped in page.skipped:
            self._outputs.append(ObjectSkipped(skipped.error))
            if skipped.key in self._store:
                self._pages[skipped.key] = self._store[skipped.key]
        for obj in page.items:
            self._pages[obj.metadata.key] = obj
        self._outages.handle(Event.PAGE, now)
        self._asked_for += self._next_limit
        self._next_limit = next_limit(page, self._limit)
        self._page_failures = 0
        self._page_backoff.reset()
        self._continue_token = page.continue_token
        if page.continue_token and self._asked_for < MAX_PAGES * self._limit:
            self._outputs.append(RequestPage(self._next_limit, page.continue_token))
            return
        if page.continue_token:
            self._forget_pages(now)
            self._retry(f"list: has more than {MAX_PAGES} pages", now)
            return
        if not page.resource_version:
            self._forget_pages(now)
            self._retry("list: the answer has no metadata.resourceVersion", now)
            return
        self._version = page.resource_version
        self._outages.handle(Event.LIST_COMPLETE, now)
        self._hand_over(now)
        self._request()

    def watch_opened(self, now: float) -> None:
        """The server accepted the watch."""
        if self._state is not _State.OPENING:
            return
        self._state = _State.WATCHING
        self._opened_at = now
        self._heard = False
        self._bookmarked = False
        self._awaits_server = False
        self._outages.handle(Event.WATCH_OPENED, now)
        self._be_patient(now)
        self._report_recovery()

    def receive_data(self, data: bytes, now: float) -> None:
        """Process a chunk of the watch stream. Each line is one event, and may span several chunks."""
        if not self._watching():
            return
        *ends, rest = data.split(b"\n")
        for end in ends:
            self._buffer += end
            line = bytes(self._buffer)
            self._buffer.clear()
            if line.strip():
                self._receive_line(line, now)
            if not self._watching():
                return
        self._buffer += rest
        if len(self._buffer) > MAX_LINE_BYTES:
            self._handle_garbage(f"an event of more than {MAX_LINE_BYTES} bytes", now)

    def watch_ended(self, now: float) -> None:
        """Reopen a watch that the server has closed cleanly: at once after its timeout, and otherwise with backoff."""
        if self._state is not _State.WATCHING:
            return
        lasted_s = now - self._opened_at
        if lasted_s >= HEALTHY_AFTER_S:
            self._mark_healthy()
        if lasted_s >= self._timeout_s - HEALTHY_AFTER_S:
            # A watch that delivered nothing, not even a bookmark, could have begun at a resourceVersion ahead of the
            # server's (kubernetes/kubernetes#107457). In that case, compare the two before the next watch.
            self._outages.handle(Event.WATCH_FINISHED if self._heard else Event.VERSION_SUSPECT, now)
            self._request()
        else:
            self._outages.handle(Event.NO_ANSWER, now)
            self._pause(self._backoff.next_delay(), now)

    def request_failed(
        self, error: ClusterError, now: float, *, expired: bool = False, retry_after_s: float = 0.0
    ) -> None:
        """Schedule a retry after a list or watch request has failed. `expired` means that the status was 410."""
        if self._state not in {_State.LISTING, _State.COMPARING, _State.OPENING, _State.WATCHING}:
            return
        if not isinstance(error, ApiError) or error.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._outages.handle(Event.NO_ANSWER, now)
            self._awaits_server |= not self._watching()
            if not self._continue_token:
                self._slot.release()
        elif self._state is _State.COMPARING:
            self._outages.handle(Event.COMPARISON_REFUSED, now)
        else:
            self._outages.handle(Event.ANSWER, now)
            if error.status == HTTPStatus.TOO_MANY_REQUESTS:
                # etcd could be restored during the backoff after a 429, so check the resourceVersion afterwards.
                self._outages.handle(Event.VERSION_SUSPECT, now)
        if self._state is _State.WATCHING and now - self._opened_at >= HEALTHY_AFTER_S:
            # Proxies may close idle connections, so report no error yet. In a real outage, the next request fails too.
            self._mark_healthy()
            self._pause(self._backoff.next_delay(), now)
            return
        refused = isinstance(error, ApiError) and not error.transient
        if refused and self._state in {_State.COMPARING, _State.OPENING}:
            self._count_failure_at_version(now)
        if self._state is _State.LISTING:
            self._page_failures += 1
            if self._page_failures == PAGE_TRIES or refused:
                self._forget_pages(now)
        if expired:
            self._relist(str(error), now)
        else:
            self._retry(str(error), now, retry_after_s, error)

    def _be_patient(self, now: float) -> None:
        """Set the deadline for the watch's next event, after it has opened or delivered one."""
        end = self._opened_at + self._timeout_s + READ_GRACE_S
        self._deadline = min(end, now + STALLED_AFTER_S) if self._bookmarked else end

    def _watching(self) -> bool:
        return self._state is _State.WATCHING

    def _try_again(self, now: float) -> None:
        was_listing = self._outages.must_list
        self._outages.handle(Event.WATCH_BROKEN, now)
        self._outages.before_retry(now)
        if self._outages.must_list and not was_listing and not self._slot.needed:
            self._list_soon(now)
        else:
            self._request()

    def _list_soon(self, now: float) -> None:
        """Schedule a list after a random delay, so that all clients do not relist at the same time."""
        if self._slot.needed:
            self._awaits_server = False
            self._pause(self._slot.draw(), now)
        else:
            self._pause(self._backoff.spread(), now)

    def _request(self) -> None:
        """Emit the next request: a page of the list, a resourceVersion check, or a watch."""
        self._buffer.clear()
        self._deadline = None
        if self._outages.must_list and not self._slot.needed:
            self._state = _State.LISTING
            self._outputs.append(RequestPage(self._next_limit, self._continue_token))
        elif self._outages.must_list or self._outages.must_compare:
            # Fetch just the server's resourceVersion, to compare it with ours. In a large cluster this request also
            # precedes a relist, whose random delay must not start until the server responds.
            self._state = _State.COMPARING
            self._outputs.append(RequestPage(1, "", version_only=True))
        else:
            self._state = _State.OPENING
            self._timeout_s = self._rng.randint(*WATCH_TIMEOUT_S)
            self._outputs.append(OpenWatch(self._version, self._timeout_s))

    def _compare(self, version: str, now: float) -> None:
        """Resume the watch or schedule a list, given the server's resourceVersion.

        A version below ours means that etcd has been restored.
        """
        same_history = version == self._version or _is_before(self._version, version)
        self._outages.handle(Event.VERSION_CONFIRMED if same_history else Event.VERSION_REJECTED, now)
        if self._outages.must_list:
            self._list_soon(now)
        else:
            self._request()

    def _hand_over(self, now: float) -> None:
        """Apply a completed list to `store`, and emit the differences."""
        fresh = self._pages
        self._forget_pages(now)
        self._slot.release()
        self._parts.clear()
        self._merge(fresh, list(self._store))
        if not self._synced:
            self._synced = True
            self._outputs.append(Synced())

    def _merge(self, fresh: Mapping[str, T], before: Iterable[str]) -> None:
        """Store the listed objects `fresh`, and delete those whose key is in `before` but not in `fresh`.

        Deletions are emitted first, so that handlers can free resources before they see the new objects.
        """
        for key in before:
            if key not in fresh:
                self._delete(key)
        for key, obj in fresh.items():
            self._upsert(key, obj)

    def _forget_pages(self, now: float) -> None:
        """Discard the pages received so far, so that the next list starts from the beginning.

        A single transient failure must not do this, or a large list would never complete on an unreliable server.
        """
        self._pages = {}
        self._next_limit = self._limit
        self._asked_for = 0
        self._page_failures = 0
        self._outages.handle(Event.PAGES_DROPPED, now)
        self._continue_token = ""

    def _upsert(self, key: str, obj: T) -> None:
        old = self._store.get(key)
        if old is not None and old.metadata.uid != obj.metadata.uid:
            self._delete(key)
            old = None
        if old != obj:
            self._store[key] = obj
            self._outputs.append(Upserted(obj, old))

    def _delete(self, key: str) -> None:
        gone = self._store.pop(key, None)
        if gone is not None:
            self._outputs.append(Deleted(gone))

    def _is_outdated(self, metadata: Identity) -> bool:
        """Whether a watch event is older than the cached object, which a partial list may have updated."""
        known = self._store.get(metadata.key)
        return known is not None and _is_before(metadata.resource_version, known.metadata.resource_version)

    def _receive_line(self, line: bytes, now: float) -> None:
        try:
            event = decoded_by(WATCH_EVENT, line, "watch event")
            if event.type == "ERROR":
                self._receive_error(decoded(event.object, Status, "watch error"), now)
                return
        except BadResponseError as error:
            self._handle_garbage(str(error), now)
            return
        metadata = metadata_of(event.object)
        if metadata is None or not metadata.resource_version:
            self._handle_garbage(f"a {one_line(event.type)!r} event without metadata.resourceVersion", now)
            return
        self._heard = True
        self._bookmarked = self._bookmarked or event.type == "BOOKMARK"
        self._be_patient(now)
        if metadata.resource_version != self._version:
            self._version = metadata.resource_version
            self._mark_healthy()
        if self._is_outdated(metadata):
            return
        for part in self._parts:
            part.changed.add(metadata.key)
        match event.type:
            case "ADDED" | "MODIFIED":
                found = read_or_skip(self._read, event.object)
                if isinstance(found, Skipped):
                    self._outputs.append(ObjectSkipped(found.error))
                elif found is None:
                    self._delete(metadata.key)
                else:
                    self._upsert(metadata.key, found)
            case "DELETED":
                # Emit the cached object rather than the event's copy, whose resourceVersion the deletion has changed.
                self._delete(metadata.key)
            case "BOOKMARK":
                pass
            case _:
                self._outputs.append(ObjectSkipped(f"watch event of unknown type {one_line(event.type)!r}"))

    def _receive_error(self, status: Status, now: float) -> None:
        error = f"watch: {status.code} {one_line(status.reason)}: {one_line(status.message)}"
        self._close()
        if status.code == 410 or status.reason in {"Expired", "Gone"}:
            self._relist(error, now)
        else:
            self._count_failure_at_version(now)
            self._retry(error, now)

    def _handle_garbage(self, what: str, now: float) -> None:
        """Close the watch after a malformed event, and schedule a retry."""
        self._close()
        self._count_failure_at_version(now)
        self._retry(f"watch: {what}", now)

    def _count_failure_at_version(self, now: float) -> None:
        """Record a failed request at the current resourceVersion. A second one at the same version forces a list."""
        if self._stuck_at == self._version:
            self._outages.handle(Event.VERSION_REJECTED, now)
        self._stuck_at = self._version

    def _relist(self, error: str, now: float) -> None:
        """Schedule a new list after a 410 Gone, with backoff if the 410 repeats.

        The watches of all clients expire at the same time, so their lists are delayed randomly.
        """
        self._outages.handle(Event.VERSION_REJECTED, now)
        if self._expired:
            self._retry(error, now)
            return
        self._expired = True
        if self._state is _State.LISTING:
            self._request()
        else:
            self._list_soon(now)

    def _retry(
        self, error: str, now: float, retry_after_s: float = 0.0, raised: ClusterError | None = None
    ) -> None:
        amid_list = self._state is _State.LISTING and self._asked_for > 0
        delay = (self._page_backoff if amid_list else self._backoff).next_delay(retry_after_s)
        self._last_error = one_line(error)
        self._not_before = now + min(retry_after_s, MAX_RETRY_AFTER_S)
        trouble = Trouble.of(raised or ClusterError(), delay)
        self._outputs.append(replace(trouble, error=self._last_error))
        self._pause(delay, now)

    def _pause(self, delay_s: float, now: float) -> None:
        self._outages.handle(Event.WATCH_BROKEN, now)
        self._state = _State.WAITING
        self._buffer.clear()
        self._deadline = now + delay_s

    def _close(self) -> None:
        self._outputs.append(CloseWatch())

    def _mark_healthy(self) -> None:
        """The watch works: forget past failures."""
        self._backoff.reset()
        self._expired = False
        self._stuck_at = None

    def _report_recovery(self) -> None:
        if self._last_error is not None:
            self._last_error = None
            self._outputs.append(Recovered())


def _is_before(version: str, other: str) -> bool:
    return version.isdecimal() and other.isdecimal() and (len(version), version) < (len(other), other)
