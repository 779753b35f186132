"""Plans which endpoints each Service address avoids, from the probe results of its own namespace. Pure."""

import sys
import zlib
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache, reduce
from operator import or_
from typing import Final

import msgspec

from announcer.relay.messages import Command
from election.model import ServiceView
from speaker.decide.readonly import DecisionView
from speaker.relay.planning.avoidance import Avoidance, User
from speaker.relay.probing.endpoints import Listed, pods_to_try, trusted_slices
from speaker.relay.probing.verdicts import ResultsByNamespace

MAX_AN_ADDRESS: Final = 10_000
"""A Service address with more endpoints than this gets no rules that avoid the Pods on unreachable nodes.

An address is planned without yielding, so a larger one would block the event loop for too long.
"""
_AVOID_WORK: Final = 5
_COPIES_A_UNIT: Final = 20


class _Address(msgspec.Struct, eq=False, gc=False):
    packed: bytes
    users: tuple[User, ...]
    work: int
    hosts: int
    """A Bloom filter (`_bits`) of the nodes on which kube-proxy may pick an endpoint."""


class Namespaces:
    """Plans Pod avoidance for all Service addresses. New probe results queue work, which `step` performs.

    Namespaces are served round-robin, so that a large one does not delay the others.
    """

    def __init__(self, view: DecisionView) -> None:
        self._view = view
        self.results = ResultsByNamespace()
        self.avoidance: Final = Avoidance()
        self._addresses: dict[bytes, _Address] = {}
        self._by_namespace: dict[str, dict[_Address, None]] = {}
        self._queued: dict[str, dict[_Address, None]] = {}
        self._touched: dict[str, int] = {}
        """For each namespace, a Bloom filter of the nodes on which its endpoints may have changed."""
        self._hosts: int | None = 0
        """A cached Bloom filter of all nodes that have endpoints. None if it must be recomputed."""

    @property
    def pending(self) -> bool:
        """Whether `step` has work to do."""
        return bool(self._queued)

    def set_address(
        self, packed: bytes, views: Sequence[ServiceView], commands: list[Command], now: float
    ) -> int:
        """Set the Services with externalTrafficPolicy Cluster that use an address, and replan which Pods it avoids.

        Append the rule changes to `commands`. Return the estimated CPU cost, in units of about a microsecond.
        """
        old = self._addresses.pop(packed, None)
        planned = old is not None and not any(
            old in self._queued.get(each.namespace, ()) for each in old.users
        )
        if old is not None:
            for namespace in {each.namespace for each in old.users}:
                self._touched[namespace] = self._touched.get(namespace, 0) | old.hosts
                for index in (self._by_namespace, self._queued):
                    index.get(namespace, {}).pop(old, None)
                    if not index.get(namespace):
                        index.pop(namespace, None)
        hosts = {each.node for view in views for each in view.endpoints if each.node is not None}
        users, count = self._users(views)
        new = _Address(packed, users, _AVOID_WORK + count, _interned(_bits(hosts)))
        if (old.hosts if old else 0) != (new.hosts if users else 0):
            self._hosts = None
        for user in new.users:
            self._addresses[packed] = new
            self._by_namespace.setdefault(user.namespace, {})[new] = None
            self._touched[user.namespace] = self._touched.get(user.namespace, 0) | new.hosts
        if packed in self.avoidance or not hosts.isdisjoint(self.results.default.avoided):
            self.avoidance.update(packed, users, self.results, commands, now, same_results=planned)
            return len(hosts) + new.work
        return len(hosts) + count // _COPIES_A_UNIT

    def set_probe_results(self, results: ResultsByNamespace) -> None:
        """Store new probe results, and queue the addresses with endpoints on nodes whose result has changed."""
        before = self.results
        self.results = results
        if results is before:
            return
        for namespace, addresses in self._by_namespace.items():
            old, new = before.of(namespace), results.of(namespace)
            if old != new:
                nodes = (node for one, other in zip(old[:-1], new[:-1], strict=True) for node in one ^ other)
                changed = _bits(nodes) | _bits(new.returning if old.serving != new.serving else ())
                # An address may avoid a rebooted node's old Pods although `hosts` no longer has that node. Replan it
                # too.
                stale = self.avoidance if old.returning else ()
                if queued := {one: None for one in addresses if one.hosts & changed or one.packed in stale}:
                    self._queued.setdefault(namespace, {}).update(queued)

    def step(self, limit: int, commands: list[Command], now: float) -> int:
        """Replan queued addresses until their estimated CPU cost reaches `limit`, and return that cost.

        The unit is about a microsecond. The rule changes are appended to `commands`.
        """
        work = 0
        while self._queued and work < limit:
            namespace = next(iter(self._queued))
            queued = self._queued.pop(namespace)
            until = min(limit, work + 1 + limit // (1 + len(self._queued)))
            while queued and work < until:
                address = queued.popitem()[0]
                self.avoidance.update(address.packed, address.users, self.results, commands, now)
                work += address.work
            if queued:
                self._queued[namespace] = queued
        return work

    def take_touched(self, nodes: Iterable[str]) -> list[tuple[str, str]]:
        """Return the (node, namespace) pairs, among `nodes`, whose endpoints may have changed since the last call."""
        touched = self._touched
        self._touched = {}
        bits = ((node, _bits([node])) for node in (nodes if touched else ()))
        return [
            (node, namespace) for node, bit in bits for namespace, hosts in touched.items() if hosts & bit
        ]

    @property
    def host_bits(self) -> int:
        """A Bloom filter of all nodes that have endpoints, cached.

        It changes whenever the result of `hosts_among` may change.
        """
        if self._hosts is None:
            self._hosts = reduce(or_, (each.hosts for each in self._addresses.values()), 0)
        return self._hosts

    def hosts_among(self, nodes: Iterable[str]) -> frozenset[str]:
        """Return the subset of `nodes` that may have an endpoint. False positives are possible."""
        bits = self.host_bits
        return frozenset(node for node in nodes if bits & _bits([node]))

    def has_endpoint_on(self, node: str) -> bool:
        """Whether any Service with policy Cluster lists an endpoint on this node."""
        bit = _bits([node])
        users = (user for each in self._addresses.values() if each.hosts & bit for user in each.users)
        return any(endpoint.node_name == node for user in users for endpoint in user.endpoints)

    def on(self, node: str) -> Iterator[str]:
        """The namespaces that may have an endpoint on this node."""
        bit = _bits([node])
        return (name for name, found in self._by_namespace.items() if any(each.hosts & bit for each in found))

    def endpoints_on(self, node: str, namespace: str, skip: set[bytes]) -> list[Listed] | None:
        """Return the namespace's endpoints to probe on a node, or None if the namespace certainly has none there."""
        bit = _bits([node])
        addresses = self._by_namespace.get(namespace, ())
        if not any(each.hosts & bit for each in addresses):
            return None
        users = (user for each in addresses if each.hosts & bit for user in each.users)
        keys = (user.key for user in users if user.namespace == namespace)
        return pods_to_try(node, trusted_slices(self._view, keys), skip)

    def _users(self, views: Sequence[ServiceView]) -> tuple[tuple[User, ...], int]:
        """An address's Services, and the number of their endpoints."""
        users = []
        count = 0
        for view in views:
            service = self._view.services.get(view.key)
            endpoints = self._view.endpoints(view.key)
            if (count := count + len(endpoints)) > MAX_AN_ADDRESS:
                return (), 0
            only_tcp = service is not None and all(each.protocol == "TCP" for each in service.spec.ports)
            users.append(User(view.key, sys.intern(view.key.partition("/")[0]), only_tcp, tuple(endpoints)))
        return tuple(users), count


@lru_cache(maxsize=1024)
def _interned(bits: int) -> int:
    """Intern a Bloom filter, so that addresses with the same nodes share one integer of up to 96 bytes."""
    return bits


def _bits(nodes: Iterable[str]) -> int:
    """A Bloom filter of node names.

    It finds the addresses with endpoints on a node, in far less memory than an index.
    """
    bits = 0
    for node in nodes:
        bits |= 1 << zlib.crc32(node.encode()) % 512
    return bits
