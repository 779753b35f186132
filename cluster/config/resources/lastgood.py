"""What stays of a BGP object or an annotation that has become invalid: its last good state, as long as the object and the process exist. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple, TypeVar

from cluster.config.lookup import Lookup
from cluster.config.model import BgpAdvertisement, LargeCommunity, Peer, Pool
from cluster.config.prefixes import check_aggregation
from cluster.config.resources.conflicts import Conflicts, for_all_nodes
from cluster.config.resources.pools import WrittenPool
from cluster.errors import ConfigError

T = TypeVar("T", Peer, BgpAdvertisement)


class Routed(NamedTuple):
    """A pool, and the BGPAdvertisements that apply to it, by name."""

    pool: Pool
    advertisements: Mapping[str, BgpAdvertisement]


@dataclass(frozen=True, slots=True)
class LastGood:
    """The BGP part and the pools of the configuration that was applied last, by name. `next_hops` are the annotations of the BGPPeers."""

    peers: Mapping[str, Peer] = field(default_factory=dict)
    next_hops: Mapping[str, str] = field(default_factory=dict)
    aliases: Mapping[str, int | LargeCommunity] = field(default_factory=dict)
    routed: Mapping[str, Routed] = field(default_factory=dict)
    _homes: Lookup[Routed] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        homes = Lookup((network, each) for each in self.routed.values() for network in each.pool.networks)
        object.__setattr__(self, "_homes", homes)

    def advertisements(self, now: WrittenPool) -> dict[str, BgpAdvertisement]:
        """Those that the addresses of a pool had, also if the pool was renamed, split or enlarged.

        An aggregate is left out where it would reach beyond a pool with new addresses.
        """
        same = self.routed.get(now.pool.name)
        before = same or next((self._homes.find(each[0]) for each in now.pool.networks), None)
        if before is not None and all(
            before.pool.contains(each[0]) and before.pool.contains(each[-1]) for each in now.pool.networks
        ):
            return dict(before.advertisements)
        return {name: each for name, each in same.advertisements.items() if fits(each, now)} if same else {}


def usable(
    written: Mapping[str, T],
    invalid: Collection[str],
    last: Mapping[str, T],
    conflicts: Conflicts[T],
) -> dict[str, T]:
    """The objects to apply, none of them in conflict with another. `written` are those that could be read, the oldest first.

    All valid ones count. Of the `invalid` ones, last good states come first, then objects for all nodes, then older ones.
    `conflicts` must be empty.
    """
    kept = {name: each for name, each in written.items() if name not in invalid}
    for name, each in kept.items() if invalid else ():
        conflicts.add(name, each)
    for versions in (last, written):
        candidates = [(name, each) for name, each in versions.items() if name in invalid]
        for name, each in sorted(candidates, key=lambda named: not for_all_nodes(named[1].node_selectors)):
            if name not in kept and conflicts.first(each) is None:
                kept[name] = each
                conflicts.add(name, each)
    return kept


def fits(advertisement: BgpAdvertisement, pool: WrittenPool) -> bool:
    """Whether the pool allows its aggregation lengths."""
    try:
        for version in (4, 6):
            check_aggregation(pool.blocks, version, advertisement.length(version), "")
    except ConfigError:
        return False
    return True
