"""Tracks the nodes that this node's packet handling depends on, to limit probing in a large cluster. Pure.

Every node has relay rules for every Service address. But an address is tracked here only if its packets can arrive at
this node: because the node announces it, is in its relay group, or gets a share of its spread connections.
"""

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

from cluster.address import Address
from election.relay import LARGE, GroupRule, Shortlist
from election.spread import SpreadRule
from speaker.decide.readonly import DecisionView


class _Entry(NamedTuple):
    """One address whose packets may arrive at this node."""

    shortlists: tuple[Shortlist, ...]
    peers: frozenset[str]
    """The nodes with which this node exchanges relayed packets for the address."""
    hosts: frozenset[str]
    """The nodes with endpoints that this node's kube-proxy may pick."""


class Dependencies:
    """Tracks the nodes with which this node exchanges relayed packets (peers), or whose Pods it may pick (hosts).

    The planner fills it only once `enabled` is set.
    """

    def __init__(self, view: DecisionView) -> None:
        self._view = view
        self.enabled = False
        self._entries: dict[Address, _Entry] = {}
        self._peers = Counter[str]()
        self._hosts = Counter[str]()
        self._routed: set[Address] = set()
        self._spread_to_all: set[Address] = set()
        self.added: set[str] = set()
        """The nodes that have newly become dependencies, and may need probing. `RelayCore` reads and clears the set."""

    def set_address(
        self,
        address: Address,
        rule: GroupRule | None,
        next_hops: Mapping[Shortlist, str | None],
        spread: SpreadRule | None,
    ) -> None:
        """Recompute which other nodes this node needs to handle a Service address's packets.

        `rule` selects the address's relay group, and None removes the address. `next_hops` has one item per link: the
        key lists the top candidates for the group, and the value is the node to which this node relays.
        """
        old = self._entries.pop(address, None)
        had_all = bool(self._spread_to_all)
        self._routed.discard(address)
        self._spread_to_all.discard(address)
        if rule is not None:
            self._add(address, rule, next_hops, spread)
        if self._spread_to_all and not had_all:
            self.added.update(self._view.node_names())
        if old is not None:
            _subtract(self._peers, old.peers)
            _subtract(self._hosts, old.hosts)

    def is_peer(self, node: str) -> bool:
        """Whether this node exchanges relayed packets with `node`, or would after a few other nodes fail."""
        return bool(self._spread_to_all) or node in self._peers

    def may_become_peer(self, node: str) -> bool:
        """Whether `node`, once verified, would be a top candidate for a relay group that this node uses."""
        return any(each.would_list(node) for entry in self._entries.values() for each in entry.shortlists)

    def is_host(self, node: str) -> bool:
        """Whether this node's kube-proxy may send clients to a Pod on `node`."""
        return node in self._hosts

    @property
    def any_routed(self) -> bool:
        """Whether packets of a BGP address arrive here. Its connections may then be on any node."""
        return bool(self._routed)

    def _add(
        self,
        address: Address,
        rule: GroupRule,
        next_hops: Mapping[Shortlist, str | None],
        spread: SpreadRule | None,
    ) -> None:
        node = self._view.node
        routed = rule.size == LARGE
        listed = {name for each in next_hops if len(each.listed) > 1 for name in each.listed}
        if (owner := self._view.owner(address)) is not None:
            listed.add(owner)
        targets = _targets(spread)
        if node in listed:
            peers = listed
        elif targets is None or node in targets or (routed and (spread or rule.is_candidate(node))):
            peers = set(filter(None, next_hops.values()))
        else:
            return
        if routed:
            self._routed.add(address)
        if targets is None:
            self._spread_to_all.add(address)
        hosts = (each.node for view in self._view.cluster_views(address) for each in view.endpoints)
        entry = _Entry(
            tuple(next_hops), frozenset(peers).union(targets or ()), frozenset(filter(None, hosts))
        )
        self._entries[address] = entry
        for counts, names in ((self._peers, entry.peers), (self._hosts, entry.hosts)):
            self.added.update(name for name in names if name not in counts)
            counts.update(names)


def _targets(spread: SpreadRule | None) -> frozenset[str] | None:
    """Return the nodes to which an address's connections may be spread. None means all nodes."""
    if spread is None:
        return frozenset()
    return spread.allowed if spread.pods is None else frozenset(each.node for each in spread.pods)


def _subtract(counts: Counter[str], names: frozenset[str]) -> None:
    for name in names:
        counts[name] -= 1
        if not counts[name]:
            del counts[name]
