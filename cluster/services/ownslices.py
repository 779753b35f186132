"""Tracks which EndpointSlices a speaker needs, and builds selectors for only those. slicewatch.py does the I/O."""

from collections.abc import Collection, Container, Iterable
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from cluster.limits import MAX_ENDPOINTS
from cluster.objects import SERVICE_NAME, EndpointSlice, Object
from cluster.services.slim import folded, slim_slice

ALL_SLICES: Final = "/apis/discovery.k8s.io/v1/endpointslices"
MAX_NAMES: Final = 1000
"""The most Service names in the EndpointSlice watch's label selector. With more, all EndpointSlices are watched.

The limit protects the API server, which compares every changed slice with each name, for every speaker.
"""
NAMES_A_LIST: Final = 100
"""The maximum number of Service names in one list request. More may exceed the 8 KiB URL limit of proxies."""


class PartialList(NamedTuple):
    """A list request that refreshes the cached EndpointSlices of some Services in one namespace.

    `services` has the `namespace/name` of each, including Services that are no longer tracked and whose slices must
    leave the cache. `names` has the names of the Services that are still tracked, for the label selector.
    """

    namespace: str
    services: frozenset[str]
    names: frozenset[str]

    @property
    def path(self) -> str:
        """The API path of the request. It is namespaced, so that the API server reads only that part of etcd."""
        return f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices"

    @property
    def label_selector(self) -> str:
        """The label selector that matches the EndpointSlices of the Services in `names`."""
        return _selector(self.names)

    def covers(self, piece: EndpointSlice) -> bool:
        """Whether the slice belongs to a Service that this list request refreshes."""
        return piece.metadata.namespace == self.namespace and piece.service_key in self.services


class _Label(Object, frozen=True):
    service: str = msgspec.field(default="", name=SERVICE_NAME)


class _Meta(Object, frozen=True):
    namespace: str = ""
    labels: _Label = _Label()


class _Head(Object, frozen=True):
    metadata: _Meta = _Meta()


_HEAD: Final = msgspec.json.Decoder(_Head)
_SLICE: Final = msgspec.json.Decoder(EndpointSlice)


class _Sizes:
    """The endpoint counts of one Service's EndpointSlices by UID, and their sum."""

    __slots__ = ("slices", "total")

    def __init__(self) -> None:
        self.slices: dict[str, int] = {}
        self.total = 0

    def set(self, uid: str, size: int) -> None:
        before = self.slices.pop(uid, 0)
        self.total += size - before
        if size:
            self.slices[uid] = size


class OwnSlices:
    """Tracks the Services whose EndpointSlices a speaker caches, by `namespace/name`.

    Adding or removing a Service schedules a list request that refreshes its cached slices. For an added Service, the
    request waits until the EndpointSlice watch selects its name, so that no later change is missed. `nodes` is a live
    view of the names of all Nodes.
    """

    def __init__(self, nodes: Container[str]) -> None:
        self._nodes = nodes
        self._services: dict[str, _Sizes] = {}
        self._selected: Container[str] | None = ()
        """The Service names in the watch's label selector, or None if all EndpointSlices are watched."""
        self._unselected: set[str] = set()
        self._outdated: dict[str, set[str]] = {}
        """The keys of the Services whose slices must be listed again, by namespace in round-robin order."""

    @property
    def needs_selector(self) -> bool:
        """Whether the watch must restart with a selector from `renew_selector`, because it lacks a new Service."""
        return bool(self._unselected)

    def add(self, key: str) -> None:
        """Start tracking the EndpointSlices of this Service."""
        if key not in self._services:
            self._services[key] = _Sizes()
            self.outdate(key)

    def remove(self, key: str) -> None:
        """Stop tracking the EndpointSlices of this Service."""
        if key in self._services:
            del self._services[key]
            self.outdate(key)

    def outdate(self, key: str) -> None:
        """Schedule a new list request for the EndpointSlices of this Service."""
        namespace, _, name = key.partition("/")
        if key in self._services and self._selected is not None and name not in self._selected:
            self._unselected.add(key)
        else:
            self._outdated.setdefault(namespace, set()).add(key)

    def renew_selector(self, *, full_list: bool = False) -> str:
        """Return the label selector for the next watch, and schedule EndpointSlice lists for newly added Services.

        The selector also matches equally named Services in other namespaces. Pass `full_list` if all slices are about
        to be listed anyway. That cancels the scheduled lists.
        """
        names = _names(self._services)
        self._selected = names if len(names) <= MAX_NAMES else None
        waiting = self._unselected
        self._unselected = set()
        for key in waiting:
            self.outdate(key)
        if full_list:
            self._outdated.clear()
        return "" if self._selected is None else _selector(names)

    def take_list(self, busy: Container[str]) -> PartialList | None:
        """Dequeue the next EndpointSlice list request, round-robin over namespaces. Returns None if there is none.

        The namespaces in `busy` are skipped, because the caller is still handling an earlier request for them.
        """
        namespace = next((name for name in self._outdated if name not in busy), None)
        if namespace is None:
            return None
        waiting = self._outdated.pop(namespace)
        keys = frozenset(islice(waiting, NAMES_A_LIST))
        remaining = waiting - keys
        if remaining:
            self._outdated[namespace] = remaining
        wanted = [key for key in keys if key in self._services]
        self._services.update((key, _Sizes()) for key in wanted)
        return PartialList(namespace, keys, frozenset(_names(wanted)))

    def decode_and_count(self, raw: msgspec.Raw) -> EndpointSlice | None:
        """Decode an EndpointSlice into the reduced form to cache. Returns None if its Service is not tracked.

        The slice's size is recorded in its Service's endpoint count. Once that exceeds MAX_ENDPOINTS, only the distinct
        (node, ready, serving) states are kept, without addresses.
        """
        head = _HEAD.decode(raw).metadata
        if (sizes := self._services.get(f"{head.namespace}/{head.labels.service}")) is None:
            return None
        piece = slim_slice(_SLICE.decode(raw))
        sizes.set(piece.metadata.uid, piece.size)
        return piece if sizes.total <= MAX_ENDPOINTS else folded(piece, self._nodes)

    def forget(self, piece: EndpointSlice) -> None:
        """Subtract a slice from its Service's endpoint count, after it was deleted or moved to another Service."""
        if (sizes := self._services.get(piece.service_key or "")) is not None:
            sizes.set(piece.metadata.uid, 0)


def read_counts(raw: msgspec.Raw) -> EndpointSlice:
    """Decode an EndpointSlice for its endpoint counts only, dropping addresses, ports and node names."""
    return folded(slim_slice(_SLICE.decode(raw)), ())


def _names(keys: Iterable[str]) -> set[str]:
    return {key.partition("/")[2] for key in keys}


def _selector(names: Collection[str]) -> str:
    return f"{SERVICE_NAME} in ({','.join(sorted(names))})"
