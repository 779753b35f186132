"""All resources of a namespace together: the Config, what is wrong with each object, and what has no effect."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Mapping
from itertools import combinations
from types import MappingProxyType
from typing import NamedTuple, TypeVar

from cluster.config import nexthops
from cluster.config.model import Advertisement, BgpAdvertisement, Config, LargeCommunity, Peer, Pool, Selector
from cluster.config.prefixes import MAX_PREFIXES, find_overlap
from cluster.config.reading import Refusal
from cluster.config.resources.advertisements import Attached, aliases_of, bgp_of, layer2_of
from cluster.config.resources.kinds import (
    BFD_PROFILE,
    BGP_ADVERTISEMENT,
    COMMUNITY,
    L2_ADVERTISEMENT,
    PEER,
    POOL,
    Kind,
    Resource,
    Secret,
)
from cluster.config.resources.peers import peer_of, profile_of
from cluster.config.resources.pools import WrittenPool, pool_of
from cluster.errors import ConfigError
from cluster.text import few, quoted, shown

T = TypeVar("T")
Resources = Mapping[Kind, Mapping[str, Resource]]
"""By kind and name."""


class Finding(NamedTuple):
    """One line on one object."""

    kind: Kind
    name: str
    text: str

    @property
    def line(self) -> str:
        """The text with the object before it."""
        return f"{self.kind.name} {shown(self.name)}: {self.text}"


class Verdict(NamedTuple):
    """`errors` make `found` a Refusal. `remarks` are on what is valid, and has no effect."""

    found: Config | Refusal
    errors: tuple[Finding, ...]
    remarks: tuple[Finding, ...]


def read_resources(resources: Resources, secrets: Mapping[str, Secret]) -> Verdict:
    """The configuration that the objects describe. Never raises.

    Where two objects contradict each other both have the error, and the younger one is left out of `Refusal.rest`.
    """
    reader = _Reader(resources)
    config = reader.config(secrets)
    errors, remarks = tuple(reader.errors), tuple(reader.remarks)
    if not errors:
        return Verdict(dataclasses.replace(config, remarks=tuple(each.line for each in remarks)), (), remarks)
    more = f" (and {len(errors) - 1} more: see ConfigurationState controller)" if len(errors) > 1 else ""
    return Verdict(Refusal(errors[0].line + more, config, "resources"), errors, ())


class _Reader:
    def __init__(self, resources: Resources) -> None:
        self._resources = resources
        self.errors: list[Finding] = []
        self.remarks: list[Finding] = []

    def config(self, secrets: Mapping[str, Secret]) -> Config:
        written = self._pools()
        aliases = self._aliases()
        peers = self._peers(secrets)
        layer2 = self._each(L2_ADVERTISEMENT, lambda each: layer2_of(each, written))
        bgp = self._each(BGP_ADVERTISEMENT, lambda each: bgp_of(each, written, aliases))
        self._preferences(bgp, written)
        attached: dict[str, list[Advertisement]] = {name: [] for name in sorted(written)}
        self._attach(L2_ADVERTISEMENT, layer2, attached)
        self._attach(BGP_ADVERTISEMENT, bgp, attached)
        pools = tuple(
            dataclasses.replace(written[name].pool, advertisements=tuple(found))
            for name, found in attached.items()
        )
        for name, each in bgp.items():
            if unknown := sorted(each.advertisement.peers - peers.keys()):
                self.remarks.append(
                    Finding(BGP_ADVERTISEMENT, name, f"spec.peers: no BGPPeer is called {few(unknown)}")
                )
        self.remarks += [Finding(POOL, pool.name, text) for pool in pools for text in _idle(pool, peers)]
        plain = {name: value for name, value in aliases.items() if isinstance(value, int)}
        return Config(
            pools, tuple(peers[name] for name in sorted(peers)), MappingProxyType(plain), source="resources"
        )

    def _each(self, kind: Kind, read: Callable[[Resource], T]) -> dict[str, T]:
        """What the objects of a kind say that are valid by themselves, the oldest first."""
        found = {}
        for resource in sorted(self._resources.get(kind, {}).values(), key=lambda each: each.metadata.age):
            try:
                found[resource.metadata.name] = read(resource)
            except ConfigError as error:
                self.errors.append(Finding(kind, resource.metadata.name, str(error)))
        return found

    def _both(self, kind: Kind, younger: str, older: str, before: str, after: str) -> None:
        """The same error for two objects; each names the other between `before` and `after`."""
        for one, other in ((younger, older), (older, younger)):
            self.errors.append(Finding(kind, one, f"{before} {kind.name} {shown(other)}{after}"))

    def _pools(self) -> dict[str, WrittenPool]:
        pools, count = {}, 0
        for name, each in self._each(POOL, pool_of).items():
            if count + len(each.pool.networks) > MAX_PREFIXES:
                text = f"spec.addresses: all pools together must make at most {MAX_PREFIXES} CIDRs"
                self.errors.append(Finding(POOL, name, text))
            else:
                pools[name], count = each, count + len(each.pool.networks)
        while overlap := find_overlap(prefix for each in pools.values() for prefix in each.prefixes()):
            older, younger = overlap
            for one, other in (
                [(younger, older)] if older.pool == younger.pool else [(younger, older), overlap]
            ):
                text = f"{one.network} overlaps with {other.network} of IPAddressPool {shown(other.pool)}"
                self.errors.append(
                    Finding(POOL, one.pool, f"{one.path}: {text}: an address must be listed once")
                )
            del pools[younger.pool]
        return pools

    def _aliases(self) -> dict[str, int | LargeCommunity]:
        aliases: dict[str, int | LargeCommunity] = {}
        homes: dict[str, str] = {}
        for name, found in self._each(COMMUNITY, aliases_of).items():
            for alias, value in found.items():
                aliases.setdefault(alias, value)
                if homes.setdefault(alias, name) != name:
                    what = f"spec.communities: the alias {quoted(alias)} is also in"
                    self._both(COMMUNITY, name, homes[alias], what, ": must be defined once")
        return aliases

    def _peers(self, secrets: Mapping[str, Secret]) -> dict[str, Peer]:
        profiles = self._each(BFD_PROFILE, profile_of)
        hops: dict[str, str] = {}

        def read(resource: Resource) -> Peer:
            peer = peer_of(resource, profiles, secrets)
            if text := resource.metadata.annotations.get(nexthops.ANNOTATION):
                nexthops.next_hops_of(",".join({*hops.values(), text}))
                hops[peer.name] = text
            return peer

        kept: list[Peer] = []
        routers: dict[object, list[Peer]] = {}
        for name, peer in self._each(PEER, read).items():
            known = routers.setdefault((peer.peer_address, peer.interface, peer.peer_port, peer.vrf), [])
            if same := [each for each in known if _surely_meet(each.node_selectors, peer.node_selectors)]:
                self._both(
                    PEER,
                    name,
                    same[0].name,
                    "spec: names the same router as",
                    ": delete one, or select other nodes",
                )
            else:
                known.append(peer)
                kept.append(peer)
        # Routers of one network share its next hops, whichever of them names them.
        remarks: list[str] = []
        given = nexthops.given(kept, nexthops.next_hops_of(",".join(hops.values())), remarks)
        self.remarks += [Finding(PEER, min(hops), text) for text in remarks]
        return {peer.name: dataclasses.replace(peer, next_hops=given.get(peer)) for peer in kept}

    def _preferences(
        self, bgp: dict[str, Attached[BgpAdvertisement]], pools: Mapping[str, WrittenPool]
    ) -> None:
        """Take out advertisements that contradict an older one whatever the labels are. Speakers find those that depend on labels."""
        general = [(name, each) for name, each in bgp.items() if not each.advertisement.service_selectors]
        for (older, (one, ones, _)), (younger, (other, others, _)) in combinations(general, 2):
            if older not in bgp or younger not in bgp or one.localpref == other.localpref:
                continue
            if not _surely_meet(one.node_selectors, other.node_selectors):
                continue
            versions = {network.version for name in ones & others for network in pools[name].pool.networks}
            if any(one.contradicts(other, version) for version in versions):
                after = (
                    " for the same routes: must be equal, or be for other peers, nodes or aggregation lengths"
                )
                self._both(BGP_ADVERTISEMENT, younger, older, "spec.localPref: differs from that of", after)
                del bgp[younger]

    def _attach(
        self,
        kind: Kind,
        found: Mapping[str, Attached[Advertisement]],
        pools: Mapping[str, list[Advertisement]],
    ) -> None:
        for name in sorted(found):
            advertisement, chosen, named = found[name]
            for pool in chosen:
                pools[pool].append(advertisement)
            if unknown := [each for each in named if each not in pools]:
                self.remarks.append(
                    Finding(kind, name, f"spec.ipAddressPools: no IPAddressPool is called {few(unknown)}")
                )
            elif not chosen:
                self.remarks.append(Finding(kind, name, "selects no IPAddressPool"))


def _surely_meet(ones: Iterable[Selector], others: Iterable[Selector]) -> bool:
    """Whether two lists select some of the same nodes, as far as that shows without the nodes' labels."""
    one, other = set(ones), set(others)
    return not one or not other or Selector() in one | other or bool(one & other)


def _idle(pool: Pool, peers: Mapping[str, Peer]) -> Iterable[str]:
    """Why addresses of a pool go nowhere."""
    if not pool.advertisements:
        yield "no L2Advertisement or BGPAdvertisement selects it, so nobody announces its addresses"
    elif pool.ping and "layer2" not in pool.protocols:
        yield "its addresses do not answer ping: no L2Advertisement selects it"
    if not pool.bgp_advertisements:
        return
    told = [peer for peer in peers.values() if any(each.goes_to(peer) for each in pool.bgp_advertisements)]
    if not told:
        yield "no BGPPeer gets its routes"
        return
    for version in sorted({network.version for network in pool.networks}):
        if not any(peer.gets(version) for peer in told):
            yield f"no BGPPeer gets its IPv{version} routes: add one of that family, or set dualStackAddressFamily"
