"""Candidate rules: on which nodes one address may be announced, on layer 2 and by BGP alike."""

import dataclasses
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import lru_cache

from election.model import EndpointView, Reason, ServiceView
from election.order import Order


def usable(endpoint: EndpointView, order: Order) -> bool:
    """Whether an endpoint can take traffic for the purposes of the election.

    A ready endpoint can. The algorithm Order.CURRENT also accepts a terminating endpoint that is still serving.
    """
    return endpoint.ready or (order is Order.CURRENT and endpoint.serving)


@dataclasses.dataclass(frozen=True, slots=True)
class Rule:
    """The inputs for ranking the candidate nodes of one address.

    Nodes are sorted by their `weights`, highest first, and then by the hash of their name and `text` (an address or a
    Service key). `nodes` are the nodes that the Services allow, or None for all. `ending` are the allowed nodes that
    rank last, because all their endpoints are terminating.
    """

    text: str
    nodes: frozenset[str] | None
    weights: Mapping[str, int]
    ending: frozenset[str] = frozenset()


def rule_of(services: Sequence[ServiceView], order: Order, *, serving_alike: bool = False) -> Rule:
    """Build the ranking rule for an address shared by `services`, which must be non-empty and sorted by key.

    The first Service provides the hash input and the weights. A node is allowed if any Service allows it. MetalLB
    hashes a Service's first address for all its addresses, so a dual-stack Service has one owner.

    With `serving_alike`, a terminating endpoint that still serves counts as ready, as in MetalLB since 0.13. Otherwise
    a node with only terminating endpoints ranks last.

    The two addresses of a dual-stack Service get different owners if the first one's owner cannot announce the second,
    or if another Service shares one of them.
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
            # Reuse the node set instead of copying it, because thousands of addresses share it.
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
    """Return the nodes that two rules allow or rank differently, or None if every node could be affected."""
    if one.text != other.text or (one.nodes is None) != (other.nodes is None):
        return None
    admitted = (one.nodes or frozenset()) ^ (other.nodes or frozenset())
    weighted = (node for node, _ in one.weights.items() ^ other.weights.items())
    return admitted.union(one.ending ^ other.ending, weighted)


def address_refusal(
    node: str, homes: Collection[str] | None, rule: Rule, services: Iterable[ServiceView], order: Order
) -> Reason | None:
    """Return why a node may not announce an address, or None if it may.

    If the address's Services give different reasons, an unready endpoint is reported in preference to a missing
    endpoint, and both in preference to other reasons. `homes` are the Nodes whose own node IP is this address.
    """
    if homes and node not in homes:
        return Reason.ADDRESS_OF_ANOTHER_NODE
    if rule.nodes is None or node in rule.nodes:
        return None
    found = {_refusal(service, node, order) for service in services}
    for reason in (Reason.NO_READY_ENDPOINT, Reason.NO_LOCAL_ENDPOINTS, Reason.NO_ENDPOINTS):
        if reason in found:
            return reason
    return min(found, default=Reason.NO_ENDPOINTS)


def refused_alike(
    nodes: frozenset[str], homes: Collection[str] | None, rule: Rule, services: Sequence[ServiceView]
) -> Sequence[frozenset[str]]:
    """Group the nodes that must have the same `address_refusal`, so that it is computed once for each group."""
    scopes = [service.scope for service in services if service.scope is not None]
    named = frozenset(homes or ()).union(
        (endpoint.node or "" for service in services for endpoint in service.endpoints),
        *(scope.reasons for scope in scopes),
    )
    return _split(nodes, named & nodes, rule.nodes or frozenset(), *(scope.nodes for scope in scopes))


@lru_cache(maxsize=1)
def _split(nodes: frozenset[str], single: frozenset[str], *sets: frozenset[str]) -> Sequence[frozenset[str]]:
    """Split `nodes` into groups that none of `sets` divides. Each `single` node is a group of its own."""
    groups = [nodes - single]
    for each in sets:
        groups = [part for group in groups for part in (group & each, group - each) if part]
    return (*(frozenset({node}) for node in single), *groups)


def _refusal(service: ServiceView, node: str, order: Order) -> Reason:
    if service.scope is not None and (barred := service.scope.refusal(node)) is not None:
        return barred
    if not service.endpoints:
        return Reason.NO_ENDPOINTS
    anywhere = order is Order.CURRENT and not service.local
    if anywhere or any(endpoint.node == node for endpoint in service.endpoints):
        return Reason.NO_READY_ENDPOINT
    return Reason.NO_LOCAL_ENDPOINTS
