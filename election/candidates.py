"""Candidate rules: on which nodes one address may be announced, on layer 2 and by BGP alike."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Mapping, Sequence

from election.model import EndpointView, Reason, ServiceView
from election.order import Order


def usable(endpoint: EndpointView, order: Order) -> bool:
    """Whether an endpoint counts: ready, or (Order.CURRENT) still serving while it terminates."""
    return endpoint.ready or (order is Order.CURRENT and endpoint.serving)


@dataclasses.dataclass(frozen=True, slots=True)
class Rule:
    """How the nodes of one address are ranked.

    `text` goes into the hash; `nodes` are the nodes admitted by the Services, None for all of them;
    `weights` rank before the hash. `ending` are admitted nodes that rank after all others, since every endpoint there is about
    to end.
    """

    text: str
    nodes: frozenset[str] | None
    weights: Mapping[str, int]
    ending: frozenset[str] = frozenset()


def rule_of(services: Sequence[ServiceView], order: Order, *, serving_alike: bool = False) -> Rule:
    """The rule of an address used by `services` (not empty, sorted by key).

    Key text and weights are those of the first Service; its admitted nodes are those of all together.
    MetalLB hashes the first address of a Service for all of them, so a dual-stack Service has one owner.

    `serving_alike`: an endpoint that still serves while it terminates counts like a ready one, as with MetalLB since 0.13.
    Else a node that has no other ranks last.

    The two addresses of a dual-stack Service get different owners if the first one's owner cannot announce the
    second, or if another Service shares one of them.
    """
    first = services[0]
    current = order is Order.CURRENT
    text = str(first.addresses[0]) if current else first.key
    weights = first.weights if current else {}
    nodes: set[str] = set()
    ready: set[str] = set()
    for service in services:
        serving = [endpoint for endpoint in service.endpoints if usable(endpoint, order)]
        allowed = service.scope.nodes if service.scope is not None else None
        if current and not service.local and serving:
            # No copy: thousands of addresses have the same nodes.
            if allowed is None or len(services) == 1:
                return Rule(text, allowed, weights)
            nodes |= allowed
            ready |= allowed
        if service.local or not current:
            serving = [endpoint for endpoint in serving if allowed is None or endpoint.node in allowed]
            nodes.update(endpoint.node for endpoint in serving if endpoint.node is not None)
            ready.update(
                endpoint.node for endpoint in serving if endpoint.node is not None and endpoint.ready
            )
    return Rule(text, frozenset(nodes), weights, frozenset() if serving_alike else frozenset(nodes - ready))


def differing_nodes(one: Rule, other: Rule) -> frozenset[str] | None:
    """The nodes that two rules admit or rank differently. None if that may be any node."""
    if one.text != other.text or (one.nodes is None) != (other.nodes is None):
        return None
    admitted = (one.nodes or frozenset()) ^ (other.nodes or frozenset())
    weighted = (node for node, _ in one.weights.items() ^ other.weights.items())
    return admitted.union(one.ending ^ other.ending, weighted)


def address_refusal(
    node: str, homes: Collection[str] | None, rule: Rule, services: Iterable[ServiceView], order: Order
) -> Reason | None:
    """Why a node may not announce one address: the reason closest to admission. `homes` are the Nodes whose own it is."""
    if homes and node not in homes:
        return Reason.ADDRESS_OF_ANOTHER_NODE
    if rule.nodes is None or node in rule.nodes:
        return None
    found = {_refusal(service, node, order) for service in services}
    for reason in (Reason.NO_READY_ENDPOINT, Reason.NO_LOCAL_ENDPOINTS, Reason.NO_ENDPOINTS):
        if reason in found:
            return reason
    return min(found, default=Reason.NO_ENDPOINTS)


def _refusal(service: ServiceView, node: str, order: Order) -> Reason:
    if service.scope is not None and (barred := service.scope.refusal(node)) is not None:
        return barred
    if not service.endpoints:
        return Reason.NO_ENDPOINTS
    anywhere = order is Order.CURRENT and not service.local
    if anywhere or any(endpoint.node == node for endpoint in service.endpoints):
        return Reason.NO_READY_ENDPOINT
    return Reason.NO_LOCAL_ENDPOINTS
