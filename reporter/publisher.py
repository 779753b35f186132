"""Decides when to write the ConfigMap of marked Pods (cluster/markedpods.py). Sans-IO.

Each replica reconciles it with its own cache. Writes carry a resourceVersion, so only one of two concurrent ones
succeeds.
"""

import math
from collections.abc import Iterable
from http import HTTPStatus
from typing import Final

from cluster.api.backoff import MAX_RETRY_AFTER_S
from cluster.api.corrections import SETTLED_S
from cluster.markedpods import NAME
from reporter import addresses, writes
from reporter.addresses import Entry
from reporter.delivery import RetryDecision
from reporter.objects import ConfigMap, Node, Pod
from reporter.throttle import STALE
from reporter.view import ClusterView
from reporter.writes import Write

GATHER_S: Final = 0.2
"""How long changes are batched for one ConfigMap write.

With a lower value, ConfigMap writes compete with the more urgent writes that mark Pods as not ready.
"""
APART_S: Final = 0.5
"""The minimum interval between ConfigMap updates by either replica, because every speaker receives each update."""
BYTES_PER_S: Final = 250_000
"""The limit for the ConfigMap's watch traffic to each speaker. A large ConfigMap is updated less often."""
OVERRULE_S: Final = 1.0, 30.0
"""The initial and maximum backoff before a reporter replica overwrites someone else's update of the ConfigMap.

The backoff is skipped if this replica has new data to publish, and starts anew after SETTLED_S without an update. With
a lower value, a replica with a stale cache would undo the other replica's correct update.
"""
RETRY_S: Final = 0.25, 4.0
"""The first and the longest retry delay after a failed ConfigMap write.

With a higher value, a recovered Pod's address stays published for longer.
"""


class Publisher:
    """Keeps the ConfigMap of marked Pods in sync with the reporter's cached objects.

    Call the `*_changed` methods after updating the `ClusterView`. Times are monotonic seconds.
    """

    def __init__(self, view: ClusterView) -> None:
        self.policy_fault: str | None = None
        """Why the test of the ConfigMap's admission policy failed: "" after a success, None before any result."""
        self._view = view
        self._stored: ConfigMap | None = None
        self._stored_at = -math.inf
        self._entries: dict[str, list[Entry]] = {}
        """The addresses to publish, for each node that has marked Pods."""
        self._claimed: dict[str, set[str]] = {}
        """All addresses of each node's marked Pods, including those that are not published."""
        self._outdated: set[str] = set()
        self._wanted: dict[str, str] = {}
        self._has_news = False
        """Whether this replica's desired ConfigMap data has changed since it was last stored."""
        self._under_way: tuple[dict[str, str], dict[str, list[Entry]]] | None = None
        """A snapshot of `_wanted` and `_entries` for the write in flight, or None if there is no such write."""
        self._withdrawn: Write | None = None
        """The last ConfigMap write, if it was abandoned because its data had become outdated."""
        self._replaced = ""
        """A resourceVersion of the ConfigMap that is known to be outdated, until the watch delivers the next."""
        self._overrule_s = OVERRULE_S[0]
        self._retry_s = RETRY_S[0]
        self._not_before = -math.inf
        self._due = math.inf

    def set_stored(self, new: ConfigMap | None, now: float) -> None:
        """The ConfigMap was added, changed or deleted."""
        if now - self._stored_at >= SETTLED_S:
            self._overrule_s = OVERRULE_S[0]
        self._stored = new
        self._stored_at = now
        self._replaced = ""
        size = sum(map(len, new.data.values())) if new else 0
        self._not_before = max(self._not_before, now + max(APART_S, size / BYTES_PER_S))
        self._due = min(self._due, now)

    def node_changed(self, new: Node | None, old: Node | None, now: float) -> None:
        """Schedule an update of the ConfigMap if a Node was added or deleted, or its boot ID or addresses changed."""
        if new is None or old is None or (new.boot_id, new.addresses) != (old.boot_id, old.addresses):
            self._outdate(self._view.marked, now)

    def pod_changed(self, new: Pod | None, old: Pod | None, now: float) -> None:
        """Schedule an update of the entries that a Pod affects. Any Pod may have reused a marked Pod's address."""
        for pod in filter(None, (new, old)):
            if pod.mark is not None or pod.node in self._view.marked:
                self._outdate([pod.node], now)
            rivals = (node for node, found in self._claimed.items() if not found.isdisjoint(pod.addresses))
            self._outdate(rivals, now)

    def slice_changed(self, namespace: str, now: float) -> None:
        """Schedule an update after an EndpointSlice change.

        The change may alter the ports of the namespace's marked Pods.
        """
        self._outdate((node for node in self._view.marked if namespace in self._view.pods_on(node)), now)

    def fault(self) -> str:
        """Return why the ConfigMap cannot be written, or "" if no problem is known."""
        if self._stored is None:
            return f"the ConfigMap {NAME} is missing, or the reporter may not watch it"
        return (
            f"the dry run on the ConfigMap {NAME} gets no verdict"
            if self.policy_fault is None
            else self.policy_fault
        )

    def undone(self, now: float) -> dict[str, list[str]]:
        """Return {"ConfigMap": [NAME]} if its writes were undone so often that their backoff is at its maximum.

        Otherwise return {}.
        """
        lasts = self._overrule_s == OVERRULE_S[1] and now - self._stored_at < SETTLED_S
        return {"ConfigMap": [NAME]} if lasts else {}

    def next_deadline(self) -> float:
        """When `take_write` may have a write. It can be in the past while something else holds the write back."""
        return max(self._due, self._not_before)

    def take_write(self, now: float) -> Write | None:
        """The next write, which the caller sends at once and reports to `record_end`."""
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

    def decide_retry(self, write: Write, now: float) -> RetryDecision:
        """Decide whether an unanswered ConfigMap write may be retried.

        The write is cancelled if it contains an address that must no longer be published. It is not cancelled for
        lacking newer addresses, or a slow write might never finish. It is also not cancelled if the previous write
        was, because a tenant could otherwise block all writes by continually changing its Pods.
        """
        if self._stored is None or self._stored.metadata.resource_version != write.version:
            return RetryDecision.REPLACED
        self._plan()
        _, written = self._under_way or ({}, {})
        if not all(
            _targets(entries) <= _targets(self._entries.get(node, ())) for node, entries in written.items()
        ):
            if self._withdrawn is not None:
                return RetryDecision.HELD
            self._withdrawn = write
            return RetryDecision.WITHDRAWN
        return RetryDecision.HELD if self.policy_fault or now < self._not_before else RetryDecision.WANTED

    def pause(self, retry_after_s: float, now: float) -> None:
        """Delay the next ConfigMap write after a 429 from the API server."""
        self._not_before = max(self._not_before, now + min(retry_after_s or 1.0, MAX_RETRY_AFTER_S))

    def record_end(self, write: Write, status: int, now: float) -> None:
        """Record a ConfigMap write's final HTTP status or NO_ANSWER, and back off after an error."""
        written, _ = self._under_way or ({}, {})
        self._under_way = None
        self._due = now
        if self._withdrawn is not write:
            self._withdrawn = None
        if status == HTTPStatus.OK or status in STALE:
            self._replaced = write.version
            self._retry_s = RETRY_S[0]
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
            self._wanted = wanted
            self._has_news = True
            self._overrule_s = OVERRULE_S[0]


def _targets(entries: Iterable[Entry]) -> set[tuple[str, str, int]]:
    """Return the (boot ID, address, port) targets to which these entries let speakers reset connections.

    The port is 0 for a Pod without hostNetwork, whose published port is used only for probes.
    """
    return {
        (entry.boot, entry.address.address, port)
        for entry in entries
        for port in (entry.address.ports if entry.address.host_network else (0,))
    }
