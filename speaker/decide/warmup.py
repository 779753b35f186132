"""Endpoint warm-up: a node waits until its kube-proxy accepts a Service's traffic, before it takes over the address. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable
from itertools import chain
from typing import Final

from election.model import ServiceView

LAG_S: Final = 15.0
"""The longest wait for this node's kube-proxy to report that it has programmed a new endpoint.

A limit is needed because an unhealthy kube-proxy fails the same health check, even if its rules work.
"""


class EndpointWarmup:
    """Delays the move of an address to a node on which its Service has only just got a ready endpoint.

    That node's kube-proxy drops the Service's traffic until it has seen the endpoint. So for `settle_s` seconds (0
    disables this), the node ranks like one with terminating endpoints, and announces only if no other node can. If all
    of a Service's nodes are new, the earliest ones count at once.

    The local `node` also polls its kube-proxy, and waits for up to LAG_S while kube-proxy lags. The other speakers
    elect it earlier, but the old owner answers until its successor takes over. In layer 2, this includes an owner
    whose Pod is terminating but still serving, as in a rollout of one replica.

    A Service whose externalTrafficPolicy changes to Cluster counts as Local for another `settle_s`. Until kube-proxy
    has seen the change, it drops the traffic on nodes without an endpoint.

    An announced Service that becomes both spread and Local is listed in `newly_spread` for `settle_s`, because the
    owners of its floating next hops may not have the relay's rules yet.
    """

    def __init__(self, settle_s: float, node: str = "") -> None:
        self._settle_s = settle_s
        self._node = node
        self._lags: dict[str, bool] = {}
        """The Services whose kube-proxy health check is polled. True once a check has shown that kube-proxy lags."""
        self._since: dict[str, dict[str, float]] = {}
        self._outgoing: set[str] = set()
        """The Services whose terminating endpoints count as ready while the local kube-proxy programs a new endpoint."""
        self._newly_cluster: dict[str, float] = {}
        self.newly_spread: Final[dict[str, float]] = {}

    def apply(
        self, view: ServiceView, before: ServiceView | None, now: float, *, routed: bool = False
    ) -> ServiceView:
        """Return the Service's view for the election, in which endpoints that are still warming up are not ready.

        `before` is the previous result, or None if the Service had no address. `routed`: BGP announces the Service.
        The old node then withdraws its route at once, so the new one must not wait.
        """
        since = self._since.pop(view.key, {})
        lags = self._lags.pop(view.key, None if self._node in since else False)
        spread_at = self.newly_spread.pop(view.key, None)
        cluster_at = self._newly_cluster.pop(view.key, now)
        self._outgoing.discard(view.key)
        if not self._settle_s or before is None:
            return view
        if not view.local:
            if not before.local or now - cluster_at >= self._settle_s:
                return view
            self._newly_cluster[view.key] = cluster_at
            view = dataclasses.replace(view, local=True)
        if not (before.spread and before.local):
            spread_at = now
        if view.spread and spread_at is not None and now - spread_at < self._settle_s:
            self.newly_spread[view.key] = spread_at
        ready = _ready(view)
        fresh = {node: since.get(node, now) for node in ready - _ready(before)}
        fresh = {node: at for node, at in fresh.items() if now - at < self._wait_s(lags=lags)}
        outgoing: set[str | None] = set()
        if fresh.keys() == ready and self._node in fresh and lags is not None and not routed:
            outgoing.update({each.node for each in view.endpoints if each.serving} & _ready(before))
        if outgoing:
            self._outgoing.add(view.key)
        elif fresh.keys() == ready:
            # All nodes with a ready endpoint are still warming up, but one must announce, so end the earliest one's
            # warm-up. In a rolling update, its kube-proxy has seen the endpoint by now.
            first = min(fresh.values(), default=now)
            fresh = {node: at for node, at in fresh.items() if at > first}
        if not fresh:
            return view
        self._since[view.key] = fresh
        if self._node in fresh and lags is not None:
            self._lags[view.key] = lags
        endpoints = tuple(
            dataclasses.replace(each, ready=False, serving=True)
            if each.ready and each.node in fresh
            else dataclasses.replace(each, ready=True)
            if each.serving and each.node in outgoing
            else each
            for each in view.endpoints
        )
        return dataclasses.replace(view, endpoints=endpoints)

    def pending_checks(self) -> list[str]:
        """Return the keys of the Services that need a kube-proxy health check, with the unchecked ones first."""
        return sorted(self._lags, key=self._lags.__getitem__)

    def answered(self, key: str, *, lags: bool) -> None:
        """Record a health check's result. `lags`: kube-proxy has not programmed the Service's new endpoint yet."""
        if self._lags.pop(key, None) is not None and lags:
            self._lags[key] = True

    @property
    def has_unchecked(self) -> bool:
        """Whether any Service is waiting for the result of its first kube-proxy health check."""
        return not all(self._lags.values())

    def keeps_outgoing(self, key: str) -> bool:
        """Whether the election counts the Service's terminating endpoints as ready, to delay a move to this node.

        The old Pod's node then keeps the address while this node's kube-proxy programs the new Pod's endpoint.
        """
        return key in self._outgoing

    def stop_waiting(self, keys: Iterable[str]) -> list[str]:
        """Stop waiting for kube-proxy for these Services, because their current owners may have stopped answering.

        Return the keys of those that were waiting.
        """
        return [key for key in keys if self._lags.get(key) and self._lags.pop(key)] if self._lags else []

    def forget(self, key: str) -> None:
        """Drop the warm-up state of a Service that no longer has an address."""
        self._since.pop(key, None)
        self._lags.pop(key, None)
        self._outgoing.discard(key)
        self._newly_cluster.pop(key, None)
        self.newly_spread.pop(key, None)

    def due(self, now: float) -> list[str]:
        """The Services for which a warm-up has ended."""
        warm = [
            key
            for key, since in self._since.items()
            if now - min(since.values()) >= self._wait_s(lags=self._lags.get(key))
        ]
        edits = chain(self._newly_cluster.items(), self.newly_spread.items())
        return warm + [key for key, at in edits if now - at >= self._settle_s]

    def _wait_s(self, *, lags: bool | None) -> float:
        """Return how long a node with a newly ready endpoint ranks last. It is longer if the local kube-proxy `lags`.

        The longer time applies to other nodes' new endpoints too. Otherwise this node would elect one of them in the
        meantime, and mistake that owner change for a failure of the current owner.
        """
        return LAG_S if lags else self._settle_s


def _ready(view: ServiceView) -> set[str]:
    return {each.node for each in view.endpoints if each.ready and each.node is not None}
