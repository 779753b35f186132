"""What Kubernetes says, indexed for the reporter's questions. Pure.

An endpoint counts only for a Pod of its slice's namespace. So no answer about one namespace's endpoints depends on another.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple, TypeVar

from reporter.objects import READY, TERMINATING, Node, Pod, Service, Slice
from reporter.status import Oversized

K = TypeVar("K")
V = TypeVar("V")

MAX_ENDPOINTS: Final = 150_000
"""In one namespace. Kubernetes supports that many Pods in a whole cluster."""
MAX_SLICES: Final = 250
"""That list one Pod. Each costs a write, so this is half of a namespace's burst."""
_ENDPOINTS_PER_STEP: Final = 10


class Membership(NamedTuple):
    """A slice that lists a Pod, and whether it calls the Pod ready."""

    slice: Slice
    ready: bool


@dataclass(slots=True)
class _Endpoints:
    """The slices of one namespace. The innermost keys are their names."""

    size: int = 0
    by_service: dict[tuple[str, str], dict[str, Slice]] = field(default_factory=dict)
    by_pod: dict[str, dict[str, Membership]] = field(default_factory=dict)
    crowded: set[str] = field(default_factory=set)
    """The uids that more than MAX_SLICES list."""
    waiting: dict[str, Slice] = field(default_factory=dict)
    """The slices beyond MAX_ENDPOINTS, which are in no index."""

    def add(self, piece: Slice) -> None:
        name = piece.metadata.name
        if self.size + piece.size > MAX_ENDPOINTS:
            self.waiting[name] = piece
            return
        self.size += piece.size
        self.by_service.setdefault((piece.service, piece.address_type), {})[name] = piece
        shared = Membership(piece, ready=False), Membership(piece, ready=True)
        for uid, state in piece.endpoints():
            if uid and state != TERMINATING:
                found = self.by_pod.setdefault(uid, {})
                found[name] = shared[state == READY]
                if len(found) > MAX_SLICES:
                    self.crowded.add(uid)

    def remove(self, piece: Slice) -> None:
        name = piece.metadata.name
        if self.waiting.pop(name, None) is not None:
            return
        self.size -= piece.size
        _remove(self.by_service, (piece.service, piece.address_type), name)
        for uid, _ in piece.endpoints():
            _remove(self.by_pod, uid, name)
            if len(self.by_pod.get(uid, ())) <= MAX_SLICES:
                self.crowded.discard(uid)

    def admit(self) -> None:
        """Index the waiting slices that fit now."""
        while self.waiting and self.size + next(reversed(self.waiting.values())).size <= MAX_ENDPOINTS:
            self.add(self.waiting.popitem()[1])


class ClusterView:
    """Each `set_*` takes an object's new version and the old one. Either may be None."""

    def __init__(self) -> None:
        self.nodes: dict[str, Node] = {}
        self.pods: dict[str, Pod] = {}
        """By uid."""
        self.marked: dict[str, dict[str, Pod]] = {}
        """The Pods that have a mark, by node and uid."""
        self.steps = 0
        """Grows with the work that questions about endpoints cause. A step takes about a microsecond."""
        self._on_node: dict[str, dict[str, dict[str, Pod]]] = {}
        self._speakers: dict[str, str] = {}
        self._publishing: set[str] = set()
        self._endpoints: dict[str, _Endpoints] = {}
        self._pod_addresses: Counter[str] = Counter()
        """Of the Pods without hostNetwork."""
        self._node_addresses: dict[str, dict[str, str]] = {}
        """By address and uid, the node of each Node and each Pod with hostNetwork."""

    def set_node(self, new: Node | None, old: Node | None) -> None:
        """A Node has changed."""
        if old is not None:
            self.nodes.pop(old.metadata.name, None)
            for address in old.addresses:
                _remove(self._node_addresses, address, old.metadata.uid)
        if new is not None:
            self.nodes[new.metadata.name] = new
            for address in new.addresses:
                self._node_addresses.setdefault(address, {})[new.metadata.uid] = new.metadata.name

    def set_speaker(self, new: Pod | None, old: Pod | None) -> None:
        """A speaker's Pod has changed."""
        if old is not None:
            self._speakers.pop(old.metadata.uid, None)
        if new is not None:
            self._speakers[new.metadata.uid] = new.node

    def set_pod(self, new: Pod | None, old: Pod | None) -> None:
        """A Pod has changed."""
        if old is not None:
            meta = old.metadata
            self.pods.pop(meta.uid, None)
            _remove(self.marked, old.node, meta.uid)
            _remove(self._on_node[old.node], meta.namespace, meta.uid)
            if not self._on_node[old.node]:
                del self._on_node[old.node]
            for address in old.addresses:
                if old.host_network:
                    _remove(self._node_addresses, address, meta.uid)
                elif others := self._pod_addresses.pop(address) - 1:
                    self._pod_addresses[address] = others
        if new is not None:
            meta = new.metadata
            self.pods[meta.uid] = new
            self._on_node.setdefault(new.node, {}).setdefault(meta.namespace, {})[meta.uid] = new
            if new.mark is not None:
                self.marked.setdefault(new.node, {})[meta.uid] = new
            for address in new.addresses:
                if new.host_network:
                    self._node_addresses.setdefault(address, {})[meta.uid] = new.node
                else:
                    self._pod_addresses[address] += 1

    def set_service(self, new: Service | None, old: Service | None) -> None:
        """A Service with publishNotReadyAddresses has changed."""
        if old is not None:
            self._publishing.discard(old.metadata.key)
        if new is not None:
            self._publishing.add(new.metadata.key)

    def set_slice(self, new: Slice | None, old: Slice | None) -> None:
        """An EndpointSlice has changed."""
        if (either := new or old) is None:
            return
        endpoints = self._endpoints.setdefault(either.metadata.namespace, _Endpoints())
        if old is not None and old.size:
            endpoints.remove(old)
        if new is not None and new.size:
            endpoints.add(new)
        endpoints.admit()
        if not endpoints.size:
            del self._endpoints[either.metadata.namespace]

    def speakers(self) -> dict[str, str]:
        """The address of each node that has a speaker's Pod."""
        found = (self.nodes.get(name) for name in self._speakers.values())
        return {node.metadata.name: node.address for node in found if node is not None and node.address}

    def ready_since(self, node: str) -> str | None:
        """Since when Kubernetes calls a node ready; None if it does not, or knows no such node."""
        return self.nodes[node].ready_since if node in self.nodes else None

    def pods_on(self, node: str) -> Mapping[str, Mapping[str, Pod]]:
        """The running Pods of a node, by namespace and uid."""
        return self._on_node.get(node, {})

    def pod_in(self, namespace: str, uid: str) -> Pod | None:
        """The Pod that an endpoint of this namespace stands for."""
        pod = self.pods.get(uid)
        return pod if pod is not None and pod.metadata.namespace == namespace else None

    def holders(self, address: str) -> tuple[int, set[str]]:
        """How many Pods have this address in a network of their own, and which nodes have it."""
        return self._pod_addresses[address], set(self._node_addresses.get(address, {}).values())

    def slices_of(self, pod: Pod) -> list[Slice]:
        """The indexed slices that list a Pod, whatever their Services are."""
        endpoints = self._endpoints.get(pod.metadata.namespace)
        found = endpoints.by_pod.get(pod.metadata.uid, {}) if endpoints else {}
        return [each.slice for each in found.values()]

    def memberships(self, pod: Pod) -> list[Membership]:
        """Where a Pod is an endpoint whose state follows its readiness. Empty if it or its namespace is `oversized`.

        That leaves out endpoints that are terminating, and Services with publishNotReadyAddresses.
        """
        endpoints, uid = self._endpoints.get(pod.metadata.namespace), pod.metadata.uid
        if endpoints is None or endpoints.waiting or uid in endpoints.crowded:
            return []
        found = endpoints.by_pod.get(uid, {})
        self.steps += len(found)
        return [each for each in found.values() if each.slice.service not in self._publishing]

    def ready_beside(self, piece: Slice) -> Iterator[Pod]:
        """The Pods that are ready endpoints of an indexed slice's Service, in the same address family."""
        namespace = piece.metadata.namespace
        for each in self._endpoints[namespace].by_service[piece.service, piece.address_type].values():
            self.count_scan(each)
            for uid, state in each.endpoints():
                if state == READY and (pod := self.pod_in(namespace, uid)) is not None:
                    yield pod

    def count_scan(self, piece: Slice) -> None:
        """Add one pass over a slice's endpoints to `steps`."""
        self.steps += 1 + piece.size // _ENDPOINTS_PER_STEP

    def oversized(self) -> Iterator[Oversized]:
        """The namespaces and Pods that are past a limit, and so get no marks."""
        for namespace, endpoints in sorted(self._endpoints.items()):
            if endpoints.waiting:
                message = f"its EndpointSlices have more than {MAX_ENDPOINTS:,} endpoints"
                yield Oversized("Namespace", namespace, message)
            pods = filter(None, (self.pod_in(namespace, uid) for uid in endpoints.crowded))
            for key in sorted(pod.metadata.key for pod in pods):
                yield Oversized("Pod", key, f"more than {MAX_SLICES} EndpointSlices list it")


def _remove(index: dict[K, dict[str, V]], outer: K, inner: str) -> None:
    entries = index.get(outer, {})
    entries.pop(inner, None)
    if not entries:
        index.pop(outer, None)
