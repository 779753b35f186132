"""Relay groups: the nodes that a packet visits in sequence, until one of them has its connection. Pure.

A group consists of the top-ranked nodes in an address's election. The ranking ignores what changes in a planned move:
ring membership, maintenance and endpoint readiness. So the group contains both the old and the new owner. Under
externalTrafficPolicy Local, nodes without an endpoint pad the group to SMALL members, so that editing a Service never
changes a small cluster's groups.
"""

from bisect import bisect
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import filterfalse
from typing import Final

import msgspec

from election.model import ServiceView
from election.order import Order, digest, digests

SMALL: Final = 4
LARGE: Final = 16
"""The size of a relay group is SMALL for a layer 2 address, and LARGE for BGP. LARGE is also the upper limit."""

_SPARE: Final = 3
"""How many spare nodes a `Shortlist` keeps beyond the relay group, to replace members without rehashing."""
_NO_WEIGHTS: Final[Mapping[str, int]] = frozendict()


class GroupRule(msgspec.Struct, frozen=True, gc=False):
    """The inputs for choosing an address's relay group.

    `text` is hashed with each node's name. `nodes` are the possible members, or None for all nodes. `weights` take
    precedence over the hash.
    """

    text: str
    size: int
    nodes: frozenset[str] | None = None
    weights: Mapping[str, int] = _NO_WEIGHTS
    candidates: frozenset[str] | None = None
    """The subset of `nodes` that may announce the address (None: all). It ranks first, regardless of weights."""

    def candidates_among(self, nodes: frozenset[str]) -> frozenset[str]:
        """Return the subset of `nodes` that may announce the address."""
        allowed = self.nodes if self.candidates is None else self.candidates
        return nodes if allowed is None else nodes & allowed

    def is_candidate(self, node: str) -> bool:
        """Whether a node may announce the address."""
        return bool(self.candidates_among(frozenset({node})))

    def preference(self, node: str) -> tuple[bool, int]:
        """Return the sort key that takes precedence over a node's hash: candidates first, then higher weights."""
        return self.candidates is not None and node not in self.candidates, -self.weights.get(node, 0)


def group_rule(elected: Sequence[ServiceView], routed: Sequence[ServiceView], order: Order) -> GroupRule:
    """Build the rule that chooses an address's relay group.

    `elected` are the address's layer 2 Services, and `routed` its BGP Services. Each list is sorted by key, and one of
    the two may be empty.
    """
    services = [(view, view.scope.nodes if view.scope else None, order) for view in elected]
    services += [(view, view.routed, Order.CURRENT) for view in routed]
    nodes = _union([allowed for _, allowed, _ in services])
    candidates = _union([_candidates(*offer) for offer in services])
    first = (elected or routed)[0]
    text = str(first.addresses[0])
    weights = first.weights
    if elected and order is Order.V09:
        text = first.key
        weights = _NO_WEIGHTS
    size = LARGE if routed else SMALL
    return GroupRule(text, size, nodes, weights or _NO_WEIGHTS, None if candidates is nodes else candidates)


def _union(sets: Sequence[frozenset[str] | None]) -> frozenset[str] | None:
    """Return the union of node sets. In the arguments and the result, None means all nodes."""
    limited = [nodes for nodes in sets if nodes is not None]
    if len(limited) < len(sets):
        return None
    # Return a single set without copying it, because thousands of addresses share it.
    return limited[0] if len(limited) == 1 else frozenset[str]().union(*limited)


def _candidates(service: ServiceView, allowed: frozenset[str] | None, order: Order) -> frozenset[str] | None:
    """Return the nodes to which a Service's address could move, for example in a drain, or None for all nodes.

    The result is limited to `allowed`, unless that is None. If the announcing node needs a local endpoint, nodes are
    included whether their endpoint is ready or not.
    """
    if order is Order.CURRENT and not service.local:
        return allowed
    hosts = frozenset(endpoint.node for endpoint in service.endpoints if endpoint.node is not None)
    return hosts if allowed is None else hosts & allowed


def next_hop(group: Sequence[str], node: str) -> str | None:
    """Return the group member to which `node` relays packets, or None if there is no other member.

    A member relays to the next one, cyclically. A node outside the group relays to the first member.
    """
    if node not in group:
        return group[0] if group else None
    successor = group[0] if group[-1] == node else group[group.index(node) + 1]
    return None if successor == node else successor


class Shortlist:
    """Caches the top-ranked nodes of one network segment for an address: its relay group and a few spares.

    Nodes are ranked by hash, and the cache avoids hashing all of them at each change. Removing a node usually computes
    no hash, and adding a node computes two, or none if it returns to a small cluster.
    The `former` owners of the address are added to the group in the given order, up to LARGE members in total.
    """

    __slots__ = (
        "_by_digest_alone",
        "_exhaustive",
        "_former",
        "_hashed",
        "_nodes",
        "_ranked",
        "_rule",
        "_uncounted",
        "_visits",
    )

    def __init__(self, rule: GroupRule, former: tuple[str, ...] = ()) -> None:
        self._rule = rule
        self._former = former
        self._by_digest_alone = not (rule.weights or former) and rule.candidates is None
        self._visits: tuple[str, ...] = ()
        """A cache of the shortlist's nodes sorted by hash, so that `group` need not hash them again."""
        self._nodes = frozenset[str]()
        self._uncounted = frozenset[str]()
        self._ranked: tuple[str, ...] = ()
        self._hashed: tuple[str, ...] = ()
        """The node ranking as of the last sort, kept so that a removed node can be reinserted without hashing."""
        self._exhaustive = True
        """Whether the cached ranking (`_ranked`) has all possible group members, rather than just the top ones."""

    def update(self, nodes: frozenset[str], uncounted: frozenset[str]) -> int:
        """Update the cached ranking for a new set of `nodes`. Return the approximate number of hashes computed.

        `uncounted` are nodes that announce nothing, for example because a label excludes them from load balancing.
        They might still have older connections, so they can be in the relay group, in addition to its normal size.
        """
        removed, added = _difference(self._nodes, nodes)
        self._nodes = nodes
        self._uncounted = uncounted
        if removed:
            self._ranked = _without(self._ranked, removed)
        hashes = 0
        if added:
            hashes += self._insert(added)
        if not self._exhaustive and self._length() > len(self._ranked):
            self._ranked = ()
            self._exhaustive = True
            hashes += self._insert(nodes)
        return hashes

    def try_removal(self, nodes: frozenset[str], uncounted: frozenset[str]) -> bool:
        """Try the fast path of `update`, for a change that only removes nodes outside the shortlist.

        Return whether the change was applied. After a node failure, most shortlists take this path.
        """
        removed, added = _difference(self._nodes, nodes)
        if added or uncounted is not self._uncounted or not removed.isdisjoint(self._ranked + self._former):
            return False
        self._nodes = nodes
        return True

    def group(self) -> tuple[str, ...]:
        """Return the relay group's members, in the order in which a relayed packet visits them.

        The order depends on hashes alone, although node weights affect who is a member. So nodes that disagree about
        the weights still pass packets around the group in the same direction. That order is cached.
        """
        members = self._ranked[: self._length() if self._uncounted else self._rule.size]
        if self._by_digest_alone:
            return members
        if (candidates := self._rule.candidates) is not None:
            # Keep nodes that are not allowed to announce the address only to pad the relay group to SMALL members.
            # All speakers of a ring must compute the same group, also beside those of the latest release.
            ranked = sorted(members, key=lambda node: node not in candidates and node in self._uncounted)
            members = tuple(ranked[: max(SMALL, len(candidates.intersection(members)))])
        former = (node for node in self._former if node in self._nodes and node not in members)
        members = (*members, *former)[:LARGE]
        if not set(members).issubset(self._visits):
            hashed = digests((*self._ranked, *self._former), self._rule.text)
            self._visits = tuple(sorted(hashed, key=hashed.__getitem__))
        return tuple(filter(members.__contains__, self._visits))

    def next_hop(self, group: Sequence[str], node: str) -> str | None:
        """Return the member of `group` to which `node` relays packets, or None if there is none.

        If `node` is outside the group, it relays to the member that follows it in hash order, just as a member would.
        Nodes with a different view of the cluster might be relaying to it as a member.
        """
        rule = self._rule
        if node in group or (self._by_digest_alone and (rule.nodes is None or node in rule.nodes)):
            # No hash is needed: `node` is either a group member, or follows the last member in hash order.
            return next_hop(group, node)
        place = bisect(group, digest(node, rule.text), key=lambda member: digest(member, rule.text))
        return group[place % len(group)] if group else None

    @property
    def listed(self) -> tuple[str, ...]:
        """All nodes on the shortlist: the relay group's members, the spares and the address's former owners."""
        return self._ranked + self._former

    def would_list(self, node: str) -> bool:
        """Whether `update` would put `node` on the shortlist if that node were added."""
        rule = self._rule
        if rule.nodes is not None and node not in rule.nodes:
            return False
        return self._exhaustive or _ranked(rule, (*self._ranked[-1:], node))[0] == node

    def leaving(self, nodes: frozenset[str]) -> frozenset[str]:
        """Return the nodes that may have connections, and that an `update` to the set `nodes` would remove.

        Those are the nodes that may announce the address, even outside the relay group, and its former owners.
        """
        removed, _ = _difference(self._nodes, nodes)
        candidates = self._rule.candidates_among(removed)
        return candidates | removed.intersection(self._former) if self._former else candidates

    def _length(self) -> int:
        """Return how many top-ranked nodes form the relay group, at most LARGE.

        It is the rule's group size, plus one for each member that announces nothing (`_uncounted`). The result exceeds
        `len(_ranked)` if too few nodes are ranked.
        """
        length = self._rule.size
        if self._uncounted:
            for place, node in enumerate(self._ranked):
                if place < length < LARGE and node in self._uncounted:
                    length += 1
        return length

    def _insert(self, added: frozenset[str]) -> int:
        rule = self._rule
        if rule.nodes is not None:
            added &= rule.nodes
        if self._exhaustive and (ranked := _restored(self._hashed, self._ranked, added)):
            self._keep(ranked)
            return 0
        hashes = len(added)
        if not self._exhaustive:
            if not self._ranked:
                return 0
            # The list is truncated, so accept only nodes that outrank its last entry. Any other might rank behind a
            # node that was cut off.
            last = self._ranked[-1]
            limit = rule.preference(last), digest(last, rule.text)
            hashed = digests(added, rule.text)
            added = frozenset(
                node for node, value in hashed.items() if (rule.preference(node), value) < limit
            )
            hashes += 1
        if not added:
            return hashes
        hashes += len(self._ranked)
        self._keep(_ranked(rule, (*self._ranked, *added)))
        self._hashed = self._ranked
        return hashes

    def _keep(self, ranked: tuple[str, ...]) -> None:
        self._ranked = ranked
        if len(ranked) > (kept := self._length() + _SPARE):
            self._ranked = ranked[:kept]
            self._exhaustive = False


def _ranked(rule: GroupRule, nodes: Iterable[str]) -> tuple[str, ...]:
    hashed = digests(nodes, rule.text)
    ranked = sorted(hashed, key=hashed.__getitem__)
    if rule.weights or rule.candidates is not None:
        ranked.sort(key=rule.preference)
    return tuple(ranked)


@lru_cache(maxsize=256)
def _without(ranked: tuple[str, ...], removed: frozenset[str]) -> tuple[str, ...]:
    """Return `ranked` without the `removed` nodes.

    It is cached, because a node failure in a small cluster changes every shortlist, and few of them differ.
    """
    return tuple(filterfalse(removed.__contains__, ranked))


@lru_cache(maxsize=256)
def _restored(hashed: tuple[str, ...], ranked: tuple[str, ...], added: frozenset[str]) -> tuple[str, ...]:
    """Insert the `added` nodes into the ranking `ranked`, at their places in the earlier ranking `hashed`.

    Return () if `hashed` lacks an added node.
    """
    return tuple(filter(added.union(ranked).__contains__, hashed)) if added.issubset(hashed) else ()


@lru_cache(maxsize=16)
def _difference(before: frozenset[str], after: frozenset[str]) -> tuple[frozenset[str], frozenset[str]]:
    """Return the removed and the added nodes. It is cached, because all addresses of a segment pass equal sets."""
    return before - after, after - before
