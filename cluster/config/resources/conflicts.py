"""Which BGPPeers or BGPAdvertisements contradict each other, without trying every pair. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping
from functools import reduce
from operator import or_
from typing import Generic, NamedTuple, TypeVar

from cluster.config.labelindex import LabelIndex
from cluster.config.model import BgpAdvertisement, Peer, Selector

T = TypeVar("T", Peer, BgpAdvertisement)
K = TypeVar("K", bound=Hashable)


class Claim(NamedTuple):
    """Two objects conflict if they give one of the `subjects` another `value`, for a common peer. No `peers` means all."""

    subjects: Collection[Hashable]
    value: Hashable
    peers: Collection[str] = ()


def session_claim(peer: Peer) -> Claim:
    """A session belongs to one BGPPeer."""
    return Claim(
        [(peer.peer_address, peer.interface, peer.peer_port, peer.vrf, peer.source_address)], peer.name
    )


def preference_claim(versions: Iterable[int], advertisement: BgpAdvertisement) -> Claim:
    """A route has one preference, as in `BgpAdvertisement.contradicts`. Speakers find what depends on a Service's labels."""
    lengths = [(version, advertisement.length(version)) for version in versions]
    return Claim(
        () if advertisement.service_selectors else lengths, advertisement.preference, advertisement.peers
    )


def for_all_nodes(selectors: Iterable[Selector]) -> bool:
    """Whether a list of selectors matches whatever the labels are."""
    return Selector() in (tuple(selectors) or (Selector(),))


class Nodes:
    """The labels of the Nodes. `needed`: they have decided whether two objects conflict."""

    def __init__(self, labels: Iterable[Mapping[str, str]]) -> None:
        self._index = LabelIndex((str(number), each) for number, each in enumerate(labels))
        self._matched: dict[Selector, bool] = {}
        self.needed = False

    def match(self, selector: Selector) -> bool:
        """Whether there is such a Node. While none is known, there may be."""
        if selector not in self._matched:
            self._matched[selector] = not self._index or any(self._index.matching(selector))
        return self._matched[selector]


class Conflicts(Generic[T]):
    """Objects of one kind, looked up by an object that contradicts them. Each set of them is an integer, with one bit for each.

    Only objects that are written for the same nodes conflict: they share a selector, or one is for all nodes. A single Node
    that matches two different selectors is its speaker's concern, so that a label cannot invalidate an object.
    """

    def __init__(self, claim: Callable[[T], Claim], nodes: Nodes) -> None:
        self._claim: Callable[[T], Claim] = claim
        self._nodes = nodes
        self._names: list[str] = []
        self._by_subject: dict[Hashable, int] = defaultdict(int)
        self._by_value: dict[Hashable, int] = defaultdict(int)
        self._by_peer: dict[Hashable, int] = defaultdict(int)
        self._by_selector: dict[Selector, int] = defaultdict(int)
        self._for_all_peers = self._for_all_nodes = self._on_a_node = 0

    def add(self, name: str, item: T) -> None:
        """One more object."""
        claim, bit = self._claim(item), 1 << len(self._names)
        self._names.append(name)
        self._by_value[claim.value] |= bit
        for subject in claim.subjects:
            self._by_subject[subject] |= bit
        for peer in claim.peers:
            self._by_peer[peer] |= bit
        if not claim.peers:
            self._for_all_peers |= bit
        if for_all_nodes(item.node_selectors):
            self._for_all_nodes |= bit
            return
        for selector in item.node_selectors:
            self._by_selector[selector] |= bit
            if self._nodes.match(selector):
                self._on_a_node |= bit

    def first(self, item: T) -> str | None:
        """The name of the first object that conflicts with this one."""
        claim = self._claim(item)
        found = _union(self._by_subject, claim.subjects) & ~self._by_value[claim.value]
        if claim.peers:
            found &= self._for_all_peers | _union(self._by_peer, claim.peers)
        if for_all_nodes(item.node_selectors):
            self._nodes.needed |= bool(found & ~self._for_all_nodes)
            found &= self._for_all_nodes | self._on_a_node
        else:
            found &= self._for_all_nodes | _union(self._by_selector, item.node_selectors)
            self._nodes.needed |= bool(found)
            matched = [each for each in item.node_selectors if self._nodes.match(each)]
            found &= self._for_all_nodes | _union(self._by_selector, matched) if matched else 0
        return self._names[(found & -found).bit_length() - 1] if found else None


def _union(sets: Mapping[K, int], keys: Iterable[K]) -> int:
    return reduce(or_, (sets.get(key, 0) for key in keys), 0)
