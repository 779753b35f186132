"""What Kubernetes says, indexed for the reporter's questions. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple, TypeVar

from reporter.objects import Endpoint, Node, Pod, Service, Slice

K = TypeVar("K")
V = TypeVar("V")


class Membership(NamedTuple):
    """A Pod's endpoint, and the slice that has it."""

    slice: Slice
    endpoint: Endpoint


class ClusterView:
    """Each `set_*` takes an object's new version and the old one. Either may be None."""

    def __init__(self) -> None:
        self.nodes: dict[str, Node] = {}
        self.pods: dict[str, Pod] = {}
        """By uid."""
        self.marked: dict[str, dict[str, Pod]] = {}
        """The Pods that have a mark, by node and uid."""
        self._on_node: dict[str, dict[str, Pod]] = {}
        self._speakers: dict[str, str] = {}
        self._publishing: set[str] = set()
        self._slices: dict[tuple[str, str], dict[str, Slice]] = {}
        self._memberships: dict[str, dict[str, Membership]] = {}

    def set_node(self, new: Node | None, old: Node | None) -> None:
        """A Node has changed."""
        if old is not None:
            self.nodes.pop(old.metadata.name, None)
        if new is not None:
            self.nodes[new.metadata.name] = new

    def set_speaker(self, new: Pod | None, old: Pod | None) -> None:
        """A speaker's Pod has changed."""
        if old is not None:
            self._speakers.pop(old.metadata.uid, None)
        if new is not None:
            self._speakers[new.metadata.uid] = new.spec.node_name

    def set_pod(self, new: Pod | None, old: Pod | None) -> None:
        """A Pod has changed."""
        if old is not None:
            self.pods.pop(old.metadata.uid, None)
            for index in (self._on_node, self.marked):
                _remove(index, old.spec.node_name, old.metadata.uid)
        if new is not None:
            self.pods[new.metadata.uid] = new
            for index in (self._on_node, self.marked) if new.mark is not None else (self._on_node,):
                index.setdefault(new.spec.node_name, {})[new.metadata.uid] = new

    def set_service(self, new: Service | None, old: Service | None) -> None:
        """A Service has changed."""
        if old is not None:
            self._publishing.discard(old.metadata.key)
        if new is not None and new.spec.publish_not_ready_addresses:
            self._publishing.add(new.metadata.key)

    def set_slice(self, new: Slice | None, old: Slice | None) -> None:
        """An EndpointSlice has changed."""
        if old is not None:
            _remove(self._slices, (old.service, old.address_type), old.metadata.key)
            for endpoint in old.endpoints or ():
                _remove(self._memberships, endpoint.target_ref.uid, old.metadata.key)
        if new is not None:
            key = new.metadata.key
            self._slices.setdefault((new.service, new.address_type), {})[key] = new
            for endpoint in new.endpoints or ():
                self._memberships.setdefault(endpoint.target_ref.uid, {})[key] = Membership(new, endpoint)

    def speakers(self) -> dict[str, str]:
        """The address of each node that has a speaker's Pod."""
        found = (self.nodes.get(name) for name in self._speakers.values())
        return {node.metadata.name: node.address for node in found if node is not None and node.address}

    def ready_since(self, node: str) -> str | None:
        """Since when Kubernetes calls a node ready; None if it does not, or knows no such node."""
        return self.nodes[node].ready_since if node in self.nodes else None

    def pods_on(self, node: str) -> Mapping[str, Pod]:
        """The running Pods of a node, by uid."""
        return self._on_node.get(node, {})

    def memberships(self, uid: str) -> list[Membership]:
        """Where a Pod is an endpoint whose state follows its readiness.

        That leaves out endpoints that are terminating, and Services with publishNotReadyAddresses.
        """
        return [
            each
            for each in self._memberships.get(uid, {}).values()
            if not each.endpoint.conditions.terminating and each.slice.service not in self._publishing
        ]

    def endpoints_beside(self, piece: Slice) -> Iterator[Endpoint]:
        """All endpoints of a slice's Service in the same address family."""
        for each in self._slices.get((piece.service, piece.address_type), {}).values():
            yield from each.endpoints or ()


def _remove(index: dict[K, dict[str, V]], outer: K, inner: str) -> None:
    entries = index.get(outer, {})
    entries.pop(inner, None)
    if not entries:
        index.pop(outer, None)
