"""When the ConfigMap of marked Pods (cluster/markedpods.py) is written. Sans-IO.

Each replica makes it equal to its own view. A write names the version that it replaces, so only one of two succeeds.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from http import HTTPStatus
from typing import Final

from cluster.api.backoff import MAX_RETRY_AFTER_S
from cluster.markedpods import NAME
from reporter import addresses, writes
from reporter.addresses import Entry
from reporter.delivery import Outlook
from reporter.objects import ConfigMap, Node, Pod
from reporter.throttle import STALE
from reporter.view import ClusterView
from reporter.writes import Write

GATHER_S: Final = 0.2
"""How long changes are collected for one write. With a lower value, the write competes with a node's other marks."""
APART_S: Final = 0.5
"""The shortest time between two versions, from either replica. Every speaker gets each of them."""
BYTES_PER_S: Final = 250_000
"""A large ConfigMap changes more rarely, so that a speaker gets no more than this."""
OVERRULE_S: Final = 1.0, 30.0
"""The first and the longest pause before a replica undoes another writer's change without news of its own.
With a lower value, a replica whose watch lags undoes the other's work."""
RETRY_S: Final = 0.25, 4.0
"""The first and the longest pause after an error. With a higher value, an address stays for longer after its mark."""


class Publisher:
    """Times are monotonic seconds. The `*_changed` methods are called after the view has changed."""

    def __init__(self, view: ClusterView) -> None:
        self.policy_fault: str | None = None
        """As for `ReporterCore.set_policy`; None before the first dry run."""
        self._view = view
        self._stored: ConfigMap | None = None
        self._stored_at = -math.inf
        self._entries: dict[str, list[Entry]] = {}
        """Of each node with marks."""
        self._claimed: dict[str, set[str]] = {}
        """The addresses of each node's marked Pods, also those that are left out."""
        self._outdated: set[str] = set()
        self._wanted: dict[str, str] = {}
        self._has_news = False
        """`_wanted` has changed since it was last stored."""
        self._under_way: tuple[dict[str, str], dict[str, list[Entry]]] | None = None
        """`_wanted` and `_entries` when the write was decided."""
        self._withdrawn: Write | None = None
        """The last write, if it was withdrawn."""
        self._replaced = ""
        """A version that is known to be gone, although the watch has not shown the next."""
        self._overrule_s = OVERRULE_S[0]
        self._retry_s = RETRY_S[0]
        self._not_before = -math.inf
        self._due = math.inf

    def set_stored(self, new: ConfigMap | None, now: float) -> None:
        """The ConfigMap was added, changed or deleted."""
        self._stored, self._stored_at, self._replaced = new, now, ""
        size = sum(map(len, new.data.values())) if new else 0
        self._not_before = max(self._not_before, now + max(APART_S, size / BYTES_PER_S))
        self._due = min(self._due, now)

    def node_changed(self, new: Node | None, old: Node | None, now: float) -> None:
        """Only its boot and its addresses count."""
        if new is None or old is None or (new.boot_id, new.addresses) != (old.boot_id, old.addresses):
            self._outdate(self._view.marked, now)

    def pod_changed(self, new: Pod | None, old: Pod | None, now: float) -> None:
        """Any Pod may have the address of a marked one."""
        for pod in filter(None, (new, old)):
            if pod.mark is not None or pod.node in self._view.marked:
                self._outdate([pod.node], now)
            rivals = (node for node, found in self._claimed.items() if not found.isdisjoint(pod.addresses))
            self._outdate(rivals, now)

    def slice_changed(self, namespace: str, now: float) -> None:
        """The ports of this namespace's Pods may have changed."""
        self._outdate((node for node in self._view.marked if namespace in self._view.pods_on(node)), now)

    def fault(self) -> str:
        """Why nothing can be published; empty if nothing is known against it."""
        if self._stored is None:
            return f"the ConfigMap {NAME} is missing, or the reporter may not watch it"
        return (
            f"the dry run on the ConfigMap {NAME} gets no verdict"
            if self.policy_fault is None
            else self.policy_fault
        )

    def next_deadline(self) -> float:
        """When `take_write` may have a write. It can be in the past while something else holds the write back."""
        return max(self._due, self._not_before)

    def take_write(self, now: float) -> Write | None:
        """The next write, which the caller sends at once and reports to `ended`."""
        stored = self._stored
        if stored is None or self.policy_fault != "" or self._under_way or now < self.next_deadline():
            return None
        self._due = math.inf
        if stored.metadata.resource_version == self._replaced:
            return None
        self._plan()
        if self._wanted == stored.data:
            self._has_news = False
            return None
        if not self._has_news and now < self._stored_at + self._overrule_s:
            self._due = self._stored_at + self._overrule_s
            return None
        self._under_way = self._wanted, dict(self._entries)
        return writes.publish(stored, self._wanted)

    def outlook(self, write: Write, now: float) -> Outlook:
        """Whether the write may be repeated. Further marks do not withdraw it, or a slow one would never end.

        A namespace can outdate every write by changing its own marked Pods. So two in a row are never withdrawn.
        """
        if self._stored is None or self._stored.metadata.resource_version != write.version:
            return Outlook.REPLACED
        self._plan()
        _, written = self._under_way or ({}, {})
        if not all(_targets(each) <= _targets(self._entries.get(node, ())) for node, each in written.items()):
            if self._withdrawn is not None:
                return Outlook.HELD
            self._withdrawn = write
            return Outlook.WITHDRAWN
        return Outlook.HELD if self.policy_fault or now < self._not_before else Outlook.WANTED

    def pause(self, retry_after_s: float, now: float) -> None:
        """The API server has answered 429."""
        self._not_before = max(self._not_before, now + min(retry_after_s or 1.0, MAX_RETRY_AFTER_S))

    def ended(self, write: Write, status: int, now: float) -> None:
        """The write has got this HTTP status, or NO_ANSWER."""
        written, _ = self._under_way or ({}, {})
        self._under_way, self._due = None, now
        if self._withdrawn is not write:
            self._withdrawn = None
        if status == HTTPStatus.OK or status in STALE:
            self._replaced, self._retry_s = write.version, RETRY_S[0]
        else:
            self._not_before = max(self._not_before, now + self._retry_s)
            self._retry_s = min(RETRY_S[1], 2 * self._retry_s)
        if status == HTTPStatus.OK:
            if not self._has_news:
                self._overrule_s = min(OVERRULE_S[1], 2 * self._overrule_s)
            self._has_news = self._wanted != written

    def _outdate(self, nodes: Iterable[str], now: float) -> None:
        for node in nodes:
            self._outdated.add(node)
            self._due = min(self._due, now + GATHER_S)

    def _plan(self) -> None:
        before = dict(self._entries)
        for node in self._outdated:
            if pods := self._view.marked.get(node):
                self._entries[node] = addresses.of_node(self._view, node)
                self._claimed[node] = {address for pod in pods.values() for address in pod.addresses}
            else:
                self._entries.pop(node, None)
                self._claimed.pop(node, None)
        self._outdated.clear()
        if self._entries != before and (wanted := addresses.data(self._entries)) != self._wanted:
            self._wanted, self._has_news, self._overrule_s = wanted, True, OVERRULE_S[0]


def _targets(entries: Iterable[Entry]) -> set[tuple[str, str, int]]:
    """Boot, address and port of what these entries let the speakers reset. The port is 0 where it serves only their probe."""
    return {
        (each.boot, each.address.address, port)
        for each in entries
        for port in (each.address.ports if each.address.host_network else (0,))
    }
