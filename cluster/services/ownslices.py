"""Which EndpointSlices a speaker holds, and how it asks for only those. Pure; slicewatch.py is its shell."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from cluster.limits import MAX_ENDPOINTS
from cluster.objects import SERVICE_NAME, EndpointSlice, Object
from cluster.services.slim import folded, slim_slice

ALL_SLICES: Final = "/apis/discovery.k8s.io/v1/endpointslices"
MAX_NAMES: Final = 1000
"""In the selector of the watch. The API server compares every changed slice with each name, for every speaker."""
NAMES_A_LIST: Final = 100
"""In the selector of one partial list. More may not fit the 8 KiB that proxies allow for a URL."""


class PartialList(NamedTuple):
    """The slices of some Services of one namespace. `names` are those of the Services that are still wanted."""

    namespace: str
    services: frozenset[str]
    names: frozenset[str]

    @property
    def path(self) -> str:
        """With a namespace, the API server reads only that part of etcd."""
        return f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices"

    @property
    def label_selector(self) -> str:
        """For the request."""
        return _selector(self.names)

    def covers(self, piece: EndpointSlice) -> bool:
        """Whether the slice is of one of these Services."""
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
    """The sizes of one Service's slices by uid, and their sum."""

    __slots__ = ("slices", "total")

    def __init__(self) -> None:
        self.slices: dict[str, int] = {}
        self.total = 0

    def set(self, uid: str, size: int) -> None:
        self.total += size - self.slices.pop(uid, 0)
        if size:
            self.slices[uid] = size


class OwnSlices:
    """The Services whose slices are held, by `namespace/name`. `nodes` is a live view of the names of all Nodes.

    A Service that comes or goes is outdated until its slices are listed. That must wait until the watch selects its name.
    """

    def __init__(self, nodes: Container[str]) -> None:
        self._nodes = nodes
        self._services: dict[str, _Sizes] = {}
        self._selected: Container[str] | None = ()
        """The names in the watch's selector; None if it selects all."""
        self._unselected: set[str] = set()
        self._outdated: dict[str, set[str]] = {}
        """By namespace, in the order of their turns."""

    @property
    def needs_selector(self) -> bool:
        """Whether a Service waits for `select`."""
        return bool(self._unselected)

    def add(self, key: str) -> None:
        """Hold the slices of this Service."""
        if key not in self._services:
            self._services[key] = _Sizes()
            self.outdate(key)

    def remove(self, key: str) -> None:
        """Hold them no longer."""
        if self._services.pop(key, None) is not None:
            self.outdate(key)

    def outdate(self, key: str) -> None:
        """List the slices of this Service again."""
        namespace, _, name = key.partition("/")
        if key in self._services and self._selected is not None and name not in self._selected:
            self._unselected.add(key)
        else:
            self._outdated.setdefault(namespace, set()).add(key)

    def select(self, *, full_list: bool = False) -> str:
        """The selector of the next watch. It also selects the slices of equally named Services in other namespaces."""
        names = _names(self._services)
        self._selected = names if len(names) <= MAX_NAMES else None
        waiting, self._unselected = self._unselected, set()
        for key in waiting:
            self.outdate(key)
        if full_list:
            self._outdated.clear()
        return "" if self._selected is None else _selector(names)

    def take_list(self, busy: Container[str]) -> PartialList | None:
        """The next list to make, of a namespace that is not `busy`. Namespaces take turns."""
        namespace = next((each for each in self._outdated if each not in busy), None)
        if namespace is None:
            return None
        waiting = self._outdated.pop(namespace)
        keys = frozenset(islice(waiting, NAMES_A_LIST))
        if waiting := waiting - keys:
            self._outdated[namespace] = waiting
        wanted = [key for key in keys if key in self._services]
        self._services.update((key, _Sizes()) for key in wanted)
        return PartialList(namespace, keys, frozenset(_names(wanted)))

    def read(self, raw: msgspec.Raw) -> EndpointSlice | None:
        """What is held of a slice. Once its Service has more than MAX_ENDPOINTS, that is only the kinds of its endpoints."""
        head = _HEAD.decode(raw).metadata
        if (sizes := self._services.get(f"{head.namespace}/{head.labels.service}")) is None:
            return None
        piece = slim_slice(_SLICE.decode(raw))
        sizes.set(piece.metadata.uid, piece.size)
        return piece if sizes.total <= MAX_ENDPOINTS else folded(piece, self._nodes)

    def forget(self, piece: EndpointSlice) -> None:
        """A slice was deleted, or belongs to another Service now."""
        if (sizes := self._services.get(piece.service_key or "")) is not None:
            sizes.set(piece.metadata.uid, 0)


def read_counts(raw: msgspec.Raw) -> EndpointSlice:
    """A slice of which only the numbers of endpoints are needed."""
    return folded(slim_slice(_SLICE.decode(raw)), ())


def _names(keys: Iterable[str]) -> set[str]:
    return {key.partition("/")[2] for key in keys}


def _selector(names: Collection[str]) -> str:
    return f"{SERVICE_NAME} in ({','.join(sorted(names))})"
