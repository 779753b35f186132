"""Falls back to the last valid version of a BGP object or annotation that has become invalid. Pure.

That version is kept in memory, until the object is deleted or the process ends.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple

from cluster.config.lookup import Lookup
from cluster.config.model import BgpAdvertisement, LargeCommunity, Peer, Pool
from cluster.config.prefixes import check_aggregation
from cluster.config.resources.conflicts import Conflicts, for_all_nodes
from cluster.config.resources.kinds import BGP_ADVERTISEMENT, PEER, Kind
from cluster.config.resources.pools import WrittenPool
from cluster.errors import ConfigError


class Routed(NamedTuple):
    """A pool, and the BGPAdvertisements that apply to it, by name."""

    pool: Pool
    advertisements: Mapping[str, BgpAdvertisement]


@dataclass(frozen=True)
class LastGood:
    """The BGP settings and pools of the last applied configuration, as a fallback for objects that become invalid.

    All mappings are keyed by name. `next_hops` has each BGPPeer's next-hops annotation.
    """

    peers: Mapping[str, Peer] = field(default_factory=dict)
    next_hops: Mapping[str, str] = field(default_factory=dict)
    aliases: Mapping[str, int | LargeCommunity] = field(default_factory=dict)
    routed: Mapping[str, Routed] = field(default_factory=dict)

    @cached_property
    def _homes(self) -> Lookup[Routed]:
        return Lookup(
            (network, routed) for routed in self.routed.values() for network in routed.pool.networks
        )

    def without(self, kind: Kind, name: str) -> LastGood:
        """Forget a deleted BGPPeer or BGPAdvertisement, so that a new object of its name inherits nothing."""
        if kind is PEER:
            return replace(self, peers=_except(self.peers, name), next_hops=_except(self.next_hops, name))
        if kind is BGP_ADVERTISEMENT:
            routed = {key: Routed(pool, _except(found, name)) for key, (pool, found) in self.routed.items()}
            return replace(self, routed=routed)
        return self

    def advertisements(self, now: WrittenPool) -> dict[str, BgpAdvertisement]:
        """Return the BGPAdvertisements that the last applied configuration had for the pool `now`.

        A renamed or split pool is recognised by its addresses. If a pool has kept its name and gained addresses,
        advertisements whose aggregate route would extend beyond the pool are omitted.
        """
        same = self.routed.get(now.pool.name)
        before = same or next((self._homes.find(network[0]) for network in now.pool.networks), None)
        if before is not None and all(
            before.pool.contains(network[0]) and before.pool.contains(network[-1])
            for network in now.pool.networks
        ):
            return dict(before.advertisements)
        return {name: item for name, item in same.advertisements.items() if fits(item, now)} if same else {}


def _except[V](named: Mapping[str, V], name: str) -> dict[str, V]:
    return {key: item for key, item in named.items() if key != name}


def select_usable[T: (Peer, BgpAdvertisement)](
    written: Mapping[str, T],
    invalid: Collection[str],
    last: Mapping[str, T],
    conflicts: Conflicts[T],
) -> dict[str, T]:
    """Select a conflict-free set of BGPPeers or BGPAdvertisements to apply.

    `written` has the current objects that could be parsed, oldest first. `last` has the last valid version of each
    object, and `invalid` names the objects that now have an error. Pass an empty `conflicts`, which this function
    fills to detect conflicts.

    Every valid object is selected. Invalid objects are then added if they cause no conflict, first from `last` and
    then from `written`. In both passes, objects that select all nodes are tried first.
    """
    kept = {name: item for name, item in written.items() if name not in invalid}
    for name, item in kept.items() if invalid else ():
        conflicts.add(name, item)
    for versions in (last, written):
        candidates = [(name, item) for name, item in versions.items() if name in invalid]
        for name, item in sorted(candidates, key=lambda named: not for_all_nodes(named[1].node_selectors)):
            if name in kept:
                continue
            rival = conflicts.check_and_track(item)
            if rival is None:
                kept[name] = item
                conflicts.add(name, item)
    return kept


def fits(advertisement: BgpAdvertisement, pool: WrittenPool) -> bool:
    """Whether the advertisement's aggregation lengths are valid for the pool's networks."""
    try:
        for version in (4, 6):
            check_aggregation(pool.blocks, version, advertisement.length(version), "")
    except ConfigError:
        return False
    return True
