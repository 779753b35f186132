"""Endpoint warm-up: a node waits until its kube-proxy accepts a Service's traffic, before it takes over the address. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable
from itertools import chain
from typing import Final

from election.model import ServiceView

LAG_S: Final = 15.0
"""The longest warm-up while this node's kube-proxy lags. It also answers so when it is only unhealthy, and its rules work."""


class EndpointWarmup:
    """Tracks the nodes on which a Service has just got a ready endpoint.

    Their kube-proxy drops the Service's traffic until it has seen the endpoint. For `settle_s` seconds (0: never)
    they therefore rank like nodes with terminating endpoints, and announce only if no other node can. If all of a
    Service's nodes are new, the earliest ones count at once.

    The own `node` also asks its kube-proxy, and waits for up to LAG_S while that lags. The other speakers elect it
    earlier, but the owner answers until its successor takes over. In layer 2, that also holds for an owner whose Pod is
    terminating but still serves, as in a rollout of one replica.

    A Service whose policy changes to Cluster counts as Local for the same time. Until kube-proxy has seen that change,
    it drops the traffic on nodes without an endpoint.

    `newly_spread` has the Services that were announced before they became spread and Local, for the same time. The
    holders of their next hops may not have the relay's rules yet.
    """

    def __init__(self, settle_s: float, node: str = "") -> None:
        self._settle_s = settle_s
        self._node = node
        self._lags: dict[str, bool] = {}
        """The Services about which kube-proxy is asked, and whether it has been found to lag."""
        self._since: dict[str, dict[str, float]] = {}
        self._outgoing: set[str] = set()
        """The Services whose terminating endpoints count as ready, until kube-proxy no longer lags."""
        self._newly_cluster: dict[str, float] = {}
        self.newly_spread: Final[dict[str, float]] = {}

    def apply(
        self, view: ServiceView, before: ServiceView | None, now: float, *, routed: bool = False
    ) -> ServiceView:
        """The view to elect with. `before` is the previous result, or None if the Service had no address.

        `routed`: BGP announces it. The old node then withdraws its route at once, so the new one must not wait.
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
            # In a rolling update, the previous node's kube-proxy has seen its endpoint by now.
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

    def questions(self) -> list[str]:
        """The Services about which to ask this node's kube-proxy. Those without an answer come first."""
        return sorted(self._lags, key=self._lags.__getitem__)

    def answered(self, key: str, *, lags: bool) -> None:
        """This node's kube-proxy has been asked whether it uses the Service's new endpoint."""
        if self._lags.pop(key, None) is not None and lags:
            self._lags[key] = True

    @property
    def has_new_question(self) -> bool:
        """Whether one has had no answer yet."""
        return not all(self._lags.values())

    def keeps_outgoing(self, key: str) -> bool:
        """Whether a terminating Pod has the Service's address, so that it must move as soon as kube-proxy is ready."""
        return key in self._outgoing

    def stop_waiting(self, keys: Iterable[str]) -> list[str]:
        """The owners of these Services may no longer answer. Returns those that have waited for kube-proxy."""
        return [key for key in keys if self._lags.get(key) and self._lags.pop(key)] if self._lags else []

    def forget(self, key: str) -> None:
        """The Service has no address any more."""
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
        """Other new nodes wait as long, so that the owner in this node's view changes only if it can no longer serve."""
        return LAG_S if lags else self._settle_s


def _ready(view: ServiceView) -> set[str]:
    return {each.node for each in view.endpoints if each.ready and each.node is not None}
