"""Spreading: chooses the node for each new connection, and the nodes to search for an existing one. Pure.

A hash of the client selects one of BUCKETS buckets. Each node has a fixed pseudo-random value for each bucket, and the
lowest weighted value wins (weighted rendezvous hashing). So a change of one node moves buckets only from or to that
node.
"""

import hashlib
import struct
from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from itertools import repeat
from math import log1p
from typing import Final, NamedTuple

from election.model import ServiceView
from election.relay import LARGE, next_hop

BUCKETS: Final = 4096
PARTS: Final = 32
"""The number of chunks in which the hash buckets are computed, so that a caller can yield in between."""

_DRAWS: Final = struct.Struct(f">{BUCKETS // PARTS}I")
_MINUS_UNIT: Final = -(2.0**-32)


class Pods(NamedTuple):
    """The endpoints on one node: how many are ready, how many answer (ready or terminating), and how many there are."""

    node: str
    ready: int
    serving: int
    listed: int


class SpreadRule(NamedTuple):
    """The Service-dependent inputs for mapping an address's hash buckets to nodes. Equal rules share one map.

    `allowed` are the nodes that advertisements select (None: all). `pods` is None under externalTrafficPolicy Cluster.
    """

    allowed: frozenset[str] | None = None
    pods: tuple[Pods, ...] | None = None

    def among(self, nodes: AbstractSet[str]) -> list[Pods]:
        """Return the endpoint counts of each node in `nodes` that can have connections, sorted by name.

        Under externalTrafficPolicy Cluster, every allowed node counts as having one Pod.
        """
        if self.allowed is not None:
            nodes = nodes & self.allowed
        if self.pods is None:
            return [Pods(node, 1, 1, 1) for node in sorted(nodes)]
        return [pod for pod in self.pods if pod.node in nodes]

    def serves(self, node: str) -> bool:
        """Whether the node's kube-proxy accepts a new connection."""
        return self.pods is None or any(pod.node == node and pod.serving for pod in self.pods)


class Spread(NamedTuple):
    """How an address's new connections are spread over nodes.

    Only the ports of `services` are spread. `by_client`: the hash omits the client's port, for session affinity.
    """

    rule: SpreadRule
    services: frozenset[str]
    by_client: bool


class Bucket(NamedTuple):
    """Where the packets of the clients in one hash bucket go.

    The node `target` gets new connections. The nodes of `group` are tried in order to find an existing connection.
    """

    target: str
    group: tuple[str, ...]


def spread_of(elected: Sequence[ServiceView], routed: Sequence[ServiceView]) -> Spread | None:
    """Return how an address's new connections are spread over nodes, or None if none of its Services enables that.

    `elected` are its layer 2 Services, and `routed` its BGP Services. They share one mapping from clients to nodes, so
    a target node must be able to serve every Service that is spread. Services are added one by one. One with
    externalTrafficPolicy Local is left out if no node could serve both it and those already added.
    """
    asking = [(view, view.scope.nodes if view.scope else None) for view in elected if view.spread]
    asking += [(view, view.routed) for view in routed if view.spread]
    if not asking:
        return None
    pods: tuple[Pods, ...] | None = None
    taken: list[tuple[ServiceView, frozenset[str] | None]] = []
    if len(asking) > 1:
        asking.sort(
            key=lambda offer: not any(endpoint.ready or endpoint.serving for endpoint in offer[0].endpoints)
        )
    for service, nodes in asking:
        if service.local:
            common = _pods(service) if pods is None else _common(pods, _pods(service))
            if taken and not any(pod.serving for pod in common):
                continue
            pods = common
        taken.append((service, nodes))
    limited = [nodes for _, nodes in taken if nodes is not None]
    allowed = None
    if len(limited) == len(taken):
        # If there is just one node set, reuse it instead of copying it, because thousands of addresses share it.
        allowed = limited[0] if len(limited) == 1 else frozenset[str]().union(*limited)
    keys = frozenset(service.key for service, _ in taken)
    return Spread(SpreadRule(allowed, pods), keys, any(service.affinity for service, _ in taken))


def _pods(service: ServiceView) -> tuple[Pods, ...]:
    ready = Counter[str]()
    serving = Counter[str]()
    listed = Counter[str]()
    for endpoint in service.endpoints:
        if endpoint.node is not None:
            ready[endpoint.node] += endpoint.count * endpoint.ready
            serving[endpoint.node] += endpoint.count * (endpoint.ready or endpoint.serving)
            listed[endpoint.node] += endpoint.count
    return tuple(Pods(node, ready[node], serving[node], listed[node]) for node in sorted(listed))


def _common(first: Iterable[Pods], second: Iterable[Pods]) -> tuple[Pods, ...]:
    """Combine the per-node endpoint counts of two Services that share an address.

    New connections need a node with endpoints of both Services. Open connections may be on a node of either.
    """
    one, other = ({pod.node: pod for pod in pods} for pods in (first, second))
    return tuple(
        Pods(node, min(a.ready, b.ready), min(a.serving, b.serving), max(a.listed, b.listed))
        for node in sorted(one.keys() | other.keys())
        for a, b in [(one.get(node, Pods(node, 0, 0, 0)), other.get(node, Pods(node, 0, 0, 0)))]
    )


def weights(
    rule: SpreadRule,
    nodes: AbstractSet[str],
    eligible: Container[str],
    maintenance: Container[str],
    cordoned: Container[str] = (),
    last_resorts: Container[str] = (),
) -> dict[str, int]:
    """Choose which of `nodes` get new connections, and return the weight (number of endpoints) of each.

    Of the nodes with a serving endpoint, those in the best state are chosen. The criteria, most important first: the
    node is `eligible` to announce addresses (unlike one that has just booted), it has a ready endpoint, and it is not
    in `maintenance`. Among nodes in maintenance, those that are merely `cordoned` are preferred. Among otherwise equal
    nodes, the `last_resorts` come last.
    """
    ranks = {
        pod: (
            pod.node not in eligible,
            not pod.ready,
            pod.node in maintenance,
            pod.node not in cordoned,
            pod.node in last_resorts,
        )
        for pod in rule.among(nodes)
        if pod.serving
    }
    best = min(ranks.values(), default=None)
    return {pod.node: pod.ready or pod.serving for pod, rank in ranks.items() if rank == best}


def holders(rule: SpreadRule, nodes: AbstractSet[str]) -> dict[str, int]:
    """Return the weight of each node that may have open connections, regardless of its health or maintenance."""
    return {pod.node: pod.listed for pod in rule.among(nodes)}


def shares(weights: Mapping[str, int]) -> dict[str, float]:
    """The fraction of new connections that each node can expect."""
    total = sum(weights.values())
    return {node: weight / total for node, weight in weights.items()}


def buckets(weights: Mapping[str, int], holders: Mapping[str, int], part: int, node: str) -> list[Bucket]:
    """Compute the target node and relay group of each hash bucket in chunk `part`, for use on `node`.

    `holders` has the weights of the nodes that might have open connections. `weights` has those of the non-empty
    subset that gets new connections. A group consists of the bucket's top-ranked `holders`, at most LARGE. `node` is
    added, because other nodes might relay to it as a member.

    A group is sorted by hash alone, so that nodes that disagree about weights pass packets in the same direction.
    """
    names = sorted(holders)
    counted = sorted(weights)
    everyone = names if node in holders else [*names, node]
    draws = {
        name: _DRAWS.unpack(hashlib.shake_128(f"{name}#{part}".encode()).digest(_DRAWS.size))
        for name in everyone
    }
    scores = _scores(draws, counted, weights)
    targets = [counted[row.index(min(row))] for row in scores]
    members: Iterable[Iterable[int]] = repeat(range(len(everyone)))
    if len(names) > LARGE:
        scores = scores if weights == holders else _scores(draws, names, holders)
        places = range(len(names))
        own = everyone.index(node)
        members = ({own, *sorted(places, key=row.__getitem__)[:LARGE]} for row in scores)
    return [
        Bucket(target, tuple([everyone[place] for place in sorted(chosen, key=row.__getitem__)]))
        for target, chosen, row in zip(targets, members, zip(*draws.values(), strict=True), strict=False)
    ]


def _scores(
    draws: Mapping[str, Sequence[int]], names: Sequence[str], weights: Mapping[str, int]
) -> list[tuple[float, ...]]:
    """Return the rendezvous hashing scores of the nodes in `names`, as one tuple per bucket. The lowest wins.

    `draws` has each node's random value per bucket. If the weights differ, the values are converted to an exponential
    distribution with the node's weight as the rate.
    """
    if len(set(weights.values())) == 1:
        return list(zip(*[draws[name] for name in names], strict=True))  # Equal weights need no logarithms.
    columns = (
        [log1p(draw * _MINUS_UNIT) / rate for draw in draws[name]]
        for name in names
        for rate in [-float(weights[name])]
    )
    return list(zip(*columns, strict=True))


def hops(bucket: Bucket, node: str) -> tuple[str | None, str | None, str | None]:
    """Return where `node` relays a packet of an unknown connection on its first, second and later hops.

    None means that the hop does not apply to `node`. The first hop leads to the bucket's target. The second leads from
    the target to the group's first member, which is the most likely former target. Later hops cycle through the group.
    """
    target, group = bucket
    if node != target:
        return target, None, next_hop(group, node)
    return None, group[0] if group[0] != node else None, next_hop(group, node)
