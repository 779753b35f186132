"""Relay groups: the nodes that a packet visits, one after the other, until one of them has its connection. Pure.

A group is the start of the election's order for an address. It ignores what changes in a planned move: ring
membership, maintenance and the readiness of endpoints. So it contains the owners before and after the move.
Under policy Local, nodes without an endpoint fill a group up to SMALL. So no edit of a Service changes a small cluster's groups.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import filterfalse
from types import MappingProxyType
from typing import Final

import msgspec

from election.model import ServiceView
from election.order import Order, digest, digests

SMALL: Final = 4
LARGE: Final = 16
"""The size of a group for layer 2, and for BGP. No group is larger than LARGE."""

_SPARE: Final = 3
"""How many nodes a `Shortlist` keeps beyond the group."""
_NO_WEIGHTS: Final[Mapping[str, int]] = MappingProxyType({})


class GroupRule(msgspec.Struct, frozen=True, gc=False):
    """How an address's group is chosen. `text` is hashed; `nodes` may be members (None: all); `weights` rank first."""

    text: str
    size: int
    nodes: frozenset[str] | None = None
    weights: Mapping[str, int] = _NO_WEIGHTS
    candidates: frozenset[str] | None = None
    """Those of `nodes` that may announce the address (None: all). They rank before the others, whatever their weights."""

    def candidates_among(self, nodes: frozenset[str]) -> frozenset[str]:
        """Those of these nodes that may announce the address."""
        allowed = self.nodes if self.candidates is None else self.candidates
        return nodes if allowed is None else nodes & allowed

    def is_candidate(self, node: str) -> bool:
        """Whether a node may announce the address."""
        return bool(self.candidates_among(frozenset({node})))

    def preference(self, node: str) -> tuple[bool, int]:
        """What ranks a node before its digest does. The lowest comes first."""
        return self.candidates is not None and node not in self.candidates, -self.weights.get(node, 0)


def group_rule(elected: Sequence[ServiceView], routed: Sequence[ServiceView], order: Order) -> GroupRule:
    """The rule of an address, from its Services as layer 2 and BGP see them. Each list is sorted by key; one may be empty."""
    services = [(each, each.scope.nodes if each.scope else None, order) for each in elected]
    services += [(each, each.routed, Order.CURRENT) for each in routed]
    nodes = _union([allowed for _, allowed, _ in services])
    candidates = _union([_candidates(*each) for each in services])
    first = (elected or routed)[0]
    text, weights = str(first.addresses[0]), first.weights
    if elected and order is Order.V09:
        text, weights = first.key, _NO_WEIGHTS
    size = LARGE if routed else SMALL
    return GroupRule(text, size, nodes, weights or _NO_WEIGHTS, None if candidates is nodes else candidates)


def _union(sets: Sequence[frozenset[str] | None]) -> frozenset[str] | None:
    """None stands for all nodes."""
    limited = [nodes for nodes in sets if nodes is not None]
    if len(limited) < len(sets):
        return None
    # No copy of a single set: thousands of addresses share it.
    return limited[0] if len(limited) == 1 else frozenset[str]().union(*limited)


def _candidates(service: ServiceView, allowed: frozenset[str] | None, order: Order) -> frozenset[str] | None:
    """The nodes that a planned move can give a Service's connections. An endpoint that is not ready counts too."""
    if order is Order.CURRENT and not service.local:
        return allowed
    hosts = frozenset(each.node for each in service.endpoints if each.node is not None)
    return hosts if allowed is None else hosts & allowed


def next_hop(group: Sequence[str], node: str) -> str | None:
    """The node to which `node` relays: a member's successor, or the first member. None if there is no other member."""
    if node not in group:
        return group[0] if group else None
    successor = group[0] if group[-1] == node else group[group.index(node) + 1]
    return None if successor == node else successor


class Shortlist:
    """The first nodes of one segment in an address's order: the group and a few spares.

    A node that leaves usually costs no hash, and one that joins costs two. In a small cluster, one that returns costs none.
    `former` owners are members besides those of the rule, as far as a LARGE group has room. The first ones are preferred.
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
        self._rule, self._former = rule, former
        self._by_digest_alone = not (rule.weights or former) and rule.candidates is None
        self._visits: tuple[str, ...] = ()
        """Some nodes in the order of their digests, so that `group` need not hash them again."""
        self._nodes = self._uncounted = frozenset[str]()
        self._ranked: tuple[str, ...] = ()
        self._hashed: tuple[str, ...] = ()
        """The list as it was last sorted. It still has the nodes that have left since."""
        self._exhaustive = True
        """Whether `_ranked` has every node that the rule admits."""

    def update(self, nodes: frozenset[str], uncounted: frozenset[str]) -> int:
        """Choose among `nodes`. Returns about how many hashes that took.

        `uncounted` nodes announce nothing, such as those with the exclude label. They are members, since they may have
        connections from earlier, but they do not count towards the size.
        """
        removed, added = _difference(self._nodes, nodes)
        self._nodes, self._uncounted = nodes, uncounted
        if removed:
            self._ranked = _without(self._ranked, removed)
        hashes = self._insert(added) if added else 0
        if not self._exhaustive and self._length() > len(self._ranked):
            self._ranked, self._exhaustive = (), True
            hashes += self._insert(nodes)
        return hashes

    def loses_only_others(self, nodes: frozenset[str], uncounted: frozenset[str]) -> bool:
        """If `update` would only lose nodes beyond the list, do that and return True. After a death, that holds for most lists."""
        removed, added = _difference(self._nodes, nodes)
        if added or uncounted is not self._uncounted or not removed.isdisjoint(self._ranked + self._former):
            return False
        self._nodes = nodes
        return True

    def group(self) -> tuple[str, ...]:
        """The members, in the order in which a packet visits them.

        Weights choose the members, but never their order. So nodes that see different weights still relay in one direction.
        """
        members = self._ranked[: self._length() if self._uncounted else self._rule.size]
        if self._by_digest_alone:
            return members
        if (candidates := self._rule.candidates) is not None:
            # Earlier releases have only the candidates, and allow a SMALL group no more hops than that.
            ranked = sorted(members, key=lambda node: node not in candidates and node in self._uncounted)
            members = tuple(ranked[: max(SMALL, len(candidates.intersection(members)))])
        former = (node for node in self._former if node in self._nodes and node not in members)
        members = (*members, *former)[:LARGE]
        if not set(members).issubset(self._visits):
            hashed = digests((*self._ranked, *self._former), self._rule.text)
            self._visits = tuple(sorted(hashed, key=hashed.__getitem__))
        return tuple(filter(members.__contains__, self._visits))

    def next_hop(self, group: Sequence[str], node: str) -> str | None:
        """The member of `group()` to which `node` relays. Others may count it as one, so it relays from its own place in the order."""
        rule = self._rule
        if node in group or (self._by_digest_alone and (rule.nodes is None or node in rule.nodes)):
            # Any other node ranks after the last member.
            return next_hop(group, node)
        place = bisect(group, digest(node, rule.text), key=lambda each: digest(each, rule.text))
        return group[place % len(group)] if group else None

    @property
    def listed(self) -> tuple[str, ...]:
        """The members, the spares and the former owners."""
        return self._ranked + self._former

    def would_list(self, node: str) -> bool:
        """Whether `update` would put this further node on the list."""
        rule = self._rule
        if rule.nodes is not None and node not in rule.nodes:
            return False
        return self._exhaustive or _ranked(rule, (*self._ranked[-1:], node))[0] == node

    def leaving(self, nodes: frozenset[str]) -> frozenset[str]:
        """The candidates that `update` would lose with these `nodes`, whether they are members or not."""
        return self._rule.candidates_among(_difference(self._nodes, nodes)[0])

    def _length(self) -> int:
        """The length of the full group. It is more than that of `_ranked` if that has too few nodes."""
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
            # Unknown nodes may rank between the last one and a node after it.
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
            self._ranked, self._exhaustive = ranked[:kept], False


def _ranked(rule: GroupRule, nodes: Iterable[str]) -> tuple[str, ...]:
    hashed = digests(nodes, rule.text)
    ranked = sorted(hashed, key=hashed.__getitem__)
    if rule.weights or rule.candidates is not None:
        ranked.sort(key=rule.preference)
    return tuple(ranked)


@lru_cache(maxsize=256)
def _without(ranked: tuple[str, ...], removed: frozenset[str]) -> tuple[str, ...]:
    """A small cluster has few different orders, and there a death changes every list."""
    return tuple(filterfalse(removed.__contains__, ranked))


@lru_cache(maxsize=256)
def _restored(hashed: tuple[str, ...], ranked: tuple[str, ...], added: frozenset[str]) -> tuple[str, ...]:
    """`ranked` with the `added` nodes, in the order of `hashed`. Empty if that lacks one of them."""
    return tuple(filter(added.union(ranked).__contains__, hashed)) if added.issubset(hashed) else ()


@lru_cache(maxsize=16)
def _difference(before: frozenset[str], after: frozenset[str]) -> tuple[frozenset[str], frozenset[str]]:
    """The removed and the added nodes. All addresses of a segment ask the same."""
    return before - after, after - before
