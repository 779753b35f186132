"""Endpoint warm-up: a node waits until its kube-proxy accepts a Service's traffic, before it takes over the address.

Pure.
"""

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
    disables this), the node announces only if no other node can. If all nodes with ready endpoints are in this delay,
    it ends at once for those whose endpoint was ready first.

    The speaker on the new endpoint's node also polls kube-proxy's health check, and extends its own delay up to LAG_S
    while the check fails. The old owner keeps answering ARP or NDP until that speaker takes over. It does so even if
    its Pod is terminating but still serving, as in a rollout of one replica. `node` is this node's name.

    A Service whose externalTrafficPolicy changes to Cluster counts as Local for another `settle_s`. Until kube-proxy
    has seen the change, it drops the traffic on nodes without an endpoint.

    An announced Service that starts to combine spreading with the policy Local is listed in `newly_spread` for
    `settle_s`. That gives the owners of floating BGP next hops time to install the rules that relay its packets.
    """

    def __init__(self, settle_s: float, node: str = "") -> None:
        self._settle_s = settle_s
        self._node = node
        self._lags: dict[str, bool] = {}
        """The Services whose kube-proxy health check is polled. True once a check has shown that kube-proxy lags."""
        self._since: dict[str, dict[str, float]] = {}
        self._outgoing: set[str] = set()
        """The Services whose terminating endpoints count as ready while the local kube-proxy programs a new one."""
        self._newly_cluster: dict[str, float] = {}
        self.newly_spread: Final[dict[str, float]] = {}

    def apply(
        self, view: ServiceView, before: ServiceView | None, now: float, *, routed: bool = False
    ) -> ServiceView:
        """Return `view` with new endpoints marked as not ready, until kube-proxy has had time to program them.

        `before` is the previous result, or None if the Service had no address. `routed` is true if BGP announces the
        Service. A node whose last Pod terminates then withdraws its route at once, so it cannot keep the traffic while
        the node with the replacement Pod waits for kube-proxy.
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
            outgoing.update(
                {endpoint.node for endpoint in view.endpoints if endpoint.serving} & _ready(before)
            )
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
            dataclasses.replace(endpoint, ready=False, serving=True)
            if endpoint.ready and endpoint.node in fresh
            else dataclasses.replace(endpoint, ready=True)
            if endpoint.serving and endpoint.node in outgoing
            else endpoint
            for endpoint in view.endpoints
        )
        return dataclasses.replace(view, endpoints=endpoints)

    def pending_checks(self) -> list[str]:
        """Return the keys of the Services that need a kube-proxy health check, with the unchecked ones first."""
        return sorted(self._lags, key=self._lags.__getitem__)

    def record_answer(self, key: str, *, lags: bool) -> None:
        """Record a health check's result. `lags`: kube-proxy has not programmed the Service's new endpoint yet."""
        asked = self._lags.pop(key, None)
        if asked is not None and lags:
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
        """Stop waiting for the local kube-proxy to program these Services' new endpoints.

        Call it when the nodes that announce their addresses in the meantime may have failed. Return the keys of the
        Services that were waiting.
        """
        if not self._lags:
            return []
        stopped = []
        for key in keys:
            if self._lags.get(key):
                del self._lags[key]
                stopped.append(key)
        return stopped

    def forget(self, key: str) -> None:
        """Drop the warm-up state of a Service that no longer has an address."""
        self._since.pop(key, None)
        self._lags.pop(key, None)
        self._outgoing.discard(key)
        self._newly_cluster.pop(key, None)
        self.newly_spread.pop(key, None)

    def due(self, now: float) -> list[str]:
        """Return the keys of the Services whose wait for kube-proxy or the relay to apply a change has ended."""
        warm = [
            key
            for key, since in self._since.items()
            if now - min(since.values()) >= self._wait_s(lags=self._lags.get(key))
        ]
        edits = chain(self._newly_cluster.items(), self.newly_spread.items())
        return warm + [key for key, at in edits if now - at >= self._settle_s]

    def _wait_s(self, *, lags: bool | None) -> float:
        """Return how long a new endpoint counts as not ready. `lags`: the local kube-proxy has yet to program one.

        With `lags`, the longer LAG_S applies to the Service's new endpoints on all nodes. Otherwise this speaker would
        elect one of the other nodes in the meantime, and mistake that change for a failure of the current owner.
        """
        return LAG_S if lags else self._settle_s


def _ready(view: ServiceView) -> set[str]:
    return {endpoint.node for endpoint in view.endpoints if endpoint.ready and endpoint.node is not None}
