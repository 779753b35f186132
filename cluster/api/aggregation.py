"""Decides which v1 Events to post, and when: repeats are aggregated, and floods are rate-limited. Pure.

Times are monotonic seconds. The caller also passes wall-clock time, because the API needs RFC 3339 timestamps.
"""

import random
from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, override

from cluster.api.pace import Rate
from cluster.objects import Object, ObjectMeta

MAX_PENDING: Final = 4096
"""The most Events with the same `reason` that may be queued. They take about 3 MB."""
RATE: Final = 20.0
"""The most Events that one process posts per second. A backlog of 3000 takes two and a half minutes.

A higher value puts more load on the API server when many addresses move at once.
"""
BURST: Final = 50
_OF_ALL: Final = Rate(RATE, BURST)
_OF_OBJECT: Final = Rate(1 / 300, burst=25)
MAX_NAMED: Final = 10
MAX_KNOWN: Final = 1024
# The API server deletes an Event after an hour by default, so a later repeat must create a new Event.
KNOWN_FOR_S: Final = 3600.0
MAX_MESSAGE: Final = 1024


class ObjectReference(Object, frozen=True, omit_defaults=False):
    """The object an Event is about."""

    kind: str
    name: str
    namespace: str = ""
    uid: str = ""
    api_version: str = "v1"
    resource_version: str = ""


def reference(kind: str, metadata: ObjectMeta, api_version: str = "v1") -> ObjectReference:
    """The reference to an object with this metadata."""
    return ObjectReference(
        kind, metadata.name, metadata.namespace, metadata.uid, api_version, metadata.resource_version
    )


class EventSource(Object, frozen=True):
    """Who reports: the component and the node it runs on."""

    component: str
    host: str = ""


class Event(Object, frozen=True, omit_defaults=False):
    """A v1 Event as posted."""

    metadata: ObjectMeta
    involved_object: ObjectReference
    type: str
    reason: str
    message: str
    source: EventSource
    first_timestamp: str
    last_timestamp: str
    count: int
    reporting_component: str
    reporting_instance: str
    api_version: str = "v1"
    kind: str = "Event"


class Repeat(Object, frozen=True):
    """The fields of an existing Event that are patched when it occurs again."""

    count: int
    last_timestamp: str


type Labels = tuple[tuple[str, str], ...]
type Key = tuple[str, str, str, str, str, str, str, Labels]


@dataclass(frozen=True, slots=True)
class Create:
    """POST this Event."""

    key: Key
    event: Event


@dataclass(frozen=True, slots=True)
class Patch:
    """PATCH the Event of this name with a new count."""

    key: Key
    namespace: str
    name: str
    repeat: Repeat


@dataclass(slots=True)
class _Pending:
    ref: ObjectReference
    type: str
    reason: str
    message: str
    first: str
    last: str
    count: int
    labels: Labels


@dataclass(frozen=True, slots=True)
class Lost:
    """The number of dropped Event occurrences, and the names of some of the objects that they concerned."""

    count: int
    objects: tuple[str, ...]

    @override
    def __str__(self) -> str:
        more = ", ..." if len(self.objects) == MAX_NAMED else ""
        return ", ".join(self.objects) + more


@dataclass(slots=True)
class _Known:
    name: str
    count: int
    since: float


class _Share:
    """The queued Events, posted Events and per-object rate limits for one Event `reason`."""

    __slots__ = ("known", "objects", "pending")

    def __init__(self) -> None:
        self.pending: OrderedDict[Key, _Pending] = OrderedDict()
        self.known: OrderedDict[Key, _Known] = OrderedDict()
        self.objects: OrderedDict[tuple[str, str, str, str], float] = OrderedDict()
        """When each object's token bucket will be full again."""


class EventQueue:
    """A bounded, rate-limited queue that turns occurrences of Events into POST and PATCH requests.

    Identical occurrences share one entry. For each object and `reason`, the limit is a burst of 25 posts and then one
    in 5 minutes (client-go's spam filter, tools/record/events_cache.go). The overall limit is a burst of 50 and then
    20 a second.

    Each reason has its own queue of up to `most` entries, served round-robin, so a flood of one reason cannot displace
    another. Memory stays bounded because callers use few reasons. `dropped` counts the occurrences that were
    discarded.
    """

    def __init__(
        self, source: EventSource, *, rng: random.Random, now: float, most: int = MAX_PENDING
    ) -> None:
        self.dropped = 0
        self._most = most
        self._reported_drops = 0
        self._lost: dict[str, None] = {}
        self._source = source
        self._rng = rng
        self._shares: OrderedDict[str, _Share] = OrderedDict()
        """The queue of each Event reason, in round-robin order: the most recently served one is last."""
        self._full_at = now

    def __len__(self) -> int:
        return sum(len(share.pending) for share in self._shares.values())

    def add(
        self,
        ref: ObjectReference,
        event_type: str,
        reason: str,
        message: str,
        *,
        wall: str,
        now: float,
        labels: Labels = (),
    ) -> bool:
        """Queue an Event about the object `ref`, at the RFC 3339 time `wall`. Returns False if it is dropped."""
        message = message[:MAX_MESSAGE]
        key = (ref.kind, ref.namespace, ref.name, ref.uid, event_type, reason, message, labels)
        share = self._shares.setdefault(reason, _Share())
        if (waiting := share.pending.get(key)) is not None:
            waiting.count += 1
            waiting.last = wall
            return True
        admitted = False
        if len(share.pending) < self._most:
            admitted = _try_take_token(share, key[:4], now)
        if admitted:
            share.pending[key] = _Pending(ref, event_type, reason, message, wall, wall, 1, labels)
        else:
            self._drop(ref, 1)
        return admitted

    def take(self, now: float) -> Create | Patch | None:
        """Return the next request to send, or None if the queue is empty or rate-limited.

        The Event stays queued until `record_success` or `record_refusal` is called. After `record_failure`, it is
        returned again later.
        """
        if not len(self) or (full_at := _OF_ALL.taken(self._full_at, now)) is None:
            return None
        self._full_at = full_at
        reason, share = next((reason, share) for reason, share in self._shares.items() if share.pending)
        self._shares.move_to_end(reason)
        key, waiting = next(iter(share.pending.items()))
        known = share.known.get(key)
        if known is not None and now - known.since < KNOWN_FOR_S:
            repeat = Repeat(known.count + waiting.count, waiting.last)
            return Patch(key, _namespace(waiting.ref), known.name, repeat)
        return Create(key, self._event(waiting))

    def take_lost(self) -> Lost | None:
        """Return a summary of the Events dropped since the last call, or None if there were none."""
        if self._reported_drops == self.dropped:
            return None
        lost = Lost(self.dropped - self._reported_drops, tuple(self._lost))
        self._reported_drops = self.dropped
        self._lost.clear()
        return lost

    def ready_in(self, now: float) -> float:
        """Return the seconds to wait after `take` has returned None because of the rate limit."""
        return _OF_ALL.wait_s(self._full_at, now)

    def record_success(self, post: Create | Patch, now: float) -> None:
        """Dequeue an Event that the API server has stored, and remember its name so that repeats can patch it."""
        share = self._share(post.key)
        known = share.known
        if isinstance(post, Create):
            name = post.event.metadata.name
            count = post.event.count
            since = now
        else:
            name = post.name
            count = post.repeat.count
            since = known[post.key].since
        _settle(share, post.key, count - known[post.key].count if isinstance(post, Patch) else count)
        known[post.key] = _Known(name, count, since)
        known.move_to_end(post.key)
        while len(known) > MAX_KNOWN or (len(known) > 1 and now - _oldest(known).since >= KNOWN_FOR_S):
            known.popitem(last=False)

    def record_failure(self, post: Create | Patch) -> None:
        """Move an Event to the back of its queue after a transient failure to post it."""
        self._share(post.key).pending.move_to_end(post.key)

    def record_refusal(self, post: Create | Patch, *, gone: bool = False) -> None:
        """Handle a request that the server has rejected permanently: drop a Create, and retry a Patch as a Create.

        `gone` means that the Event's namespace was deleted. That loss is expected, so it is not added to `dropped`.
        """
        share = self._share(post.key)
        if isinstance(post, Patch):
            share.known.pop(post.key, None)
            return
        waiting = share.pending.pop(post.key, None)
        if waiting is not None and not gone:
            self._drop(waiting.ref, waiting.count)

    def give_up(self) -> None:
        """Drop all queued Events at shutdown.

        They are added to `dropped` and to the summary that `take_lost` returns.
        """
        for share in self._shares.values():
            for waiting in share.pending.values():
                self._drop(waiting.ref, waiting.count)
            share.pending.clear()

    def _drop(self, ref: ObjectReference, count: int) -> None:
        self.dropped += count
        if len(self._lost) < MAX_NAMED:
            self._lost[f"{ref.namespace}/{ref.name}" if ref.namespace else ref.name] = None

    def _share(self, key: Key) -> _Share:
        _, _, _, _, _, reason, _, _ = key
        return self._shares[reason]

    def _event(self, waiting: _Pending) -> Event:
        ref = waiting.ref
        name = f"{ref.name[:200]}.{self._rng.getrandbits(64):016x}"
        return Event(
            metadata=ObjectMeta(name=name, namespace=_namespace(ref), labels=dict(waiting.labels)),
            involved_object=ref,
            type=waiting.type,
            reason=waiting.reason,
            message=waiting.message,
            source=self._source,
            first_timestamp=waiting.first,
            last_timestamp=waiting.last,
            count=waiting.count,
            reporting_component=self._source.component,
            reporting_instance=self._source.host,
        )


def _settle(share: _Share, key: Key, posted: int) -> None:
    """Subtract the `posted` occurrences from a queued Event. It stays queued if it has recurred during the request."""
    waiting = share.pending.pop(key)
    if waiting.count > posted:
        waiting.count -= posted
        share.pending[key] = waiting


def _try_take_token(share: _Share, key: tuple[str, str, str, str], now: float) -> bool:
    """Take a token from an object's bucket, and return whether there was one."""
    objects = share.objects
    while key not in objects and (len(objects) >= MAX_KNOWN or (objects and _oldest(objects) <= now)):
        objects.popitem(last=False)
    before = objects.pop(key, now)
    after = _OF_OBJECT.taken(before, now)
    objects[key] = before if after is None else after
    return after is not None


def _oldest[T](entries: Mapping[Any, T]) -> T:
    return next(iter(entries.values()))


def _namespace(ref: ObjectReference) -> str:
    """Events about objects without a namespace live in `default`."""
    return ref.namespace or "default"
