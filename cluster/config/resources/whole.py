"""Validates all resources of a namespace together, and builds the Config and each object's errors and warnings."""

import dataclasses
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from cluster.annotations import bad_values, ignored
from cluster.config import nexthops
from cluster.config.labelindex import LabelIndex
from cluster.config.model import (
    Advertisement,
    BgpAdvertisement,
    Config,
    LargeCommunity,
    Layer2Advertisement,
    Peer,
    Pool,
)
from cluster.config.reading import Refusal
from cluster.config.resources.advertisements import Attached, aliases_of, bgp_of, layer2_of, pool_labels
from cluster.config.resources.conflicts import Conflicts, Nodes, preference_claim, session_claim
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
from cluster.config.resources.lastgood import LastGood, Routed, fits, select_usable
from cluster.config.resources.peers import peer_of, profile_of
from cluster.config.resources.poolchoice import InUse, choose_pools
from cluster.config.resources.pools import WrittenPool, intended_pool, networks_in, pool_of
from cluster.config.resources.remarks import warnings_for
from cluster.errors import ConfigError
from cluster.text import few, quoted, shown

Resources = Mapping[Kind, Mapping[str, Resource]]
"""The `metallb.io` objects of a namespace, keyed by kind and then by name."""
_BGP_KINDS: Final = (PEER, BGP_ADVERTISEMENT, BFD_PROFILE, COMMUNITY)
_NOTHING: Final = LastGood()
_NO_VERSIONS: Final[Resources] = frozendict()


class Finding(NamedTuple):
    """A one-line error or warning about one resource."""

    kind: Kind
    name: str
    text: str

    @property
    def line(self) -> str:
        """The message, prefixed with the resource's kind and name."""
        return f"{self.kind.name} {shown(self.name)}: {self.text}"


class Verdict(NamedTuple):
    """The result of validating all resources. `config` is what applies, even if there are `errors`.

    `remarks` are warnings about accepted settings that have no effect. Pass `last_good` to the next `read_resources`
    call. `needs_nodes` is true if a conflict check depended on the Nodes' labels. `advertisements` has all
    advertisements in force, even those that select no pool. `in_force` has the versions of the pools and
    L2Advertisements that apply, and `effects` says for each invalid one which version that is.
    """

    config: Config
    errors: tuple[Finding, ...]
    remarks: tuple[Finding, ...]
    last_good: LastGood
    needs_nodes: bool
    advertisements: tuple[Attached[Advertisement], ...]
    in_force: Resources
    effects: tuple[Finding, ...]

    @property
    def found(self) -> Config | Refusal:
        """The configuration, within a Refusal if there are errors."""
        if not self.errors:
            return self.config
        others = len(self.errors) - 1
        more = f" (and {others} more: see ConfigurationState controller)" if others else ""
        bgp_only = all(error.kind in _BGP_KINDS for error in self.errors)
        bgp_error = next((error.line for error in self.errors if error.kind in _BGP_KINDS), "")
        return Refusal(self.errors[0].line + more, self.config, "resources", bgp_only, bgp_error)

    @property
    def holds_addresses(self) -> bool:
        """Whether a pool or an advertisement is invalid, so that addresses in use stay announced as they were."""
        return any(error.kind in (POOL, L2_ADVERTISEMENT, BGP_ADVERTISEMENT) for error in self.errors)


def read_resources(
    resources: Resources,
    secrets: Mapping[str, Secret],
    nodes: Collection[Mapping[str, str]] = (),
    last_good: LastGood = _NOTHING,
    last_versions: Resources = _NO_VERSIONS,
    in_use: InUse = tuple,
) -> Verdict:
    """Validate the resources and build their configuration, in which an invalid object affects only itself.

    `nodes` has the labels of each Node, if known. An invalid pool or L2Advertisement keeps its version from
    `last_versions`, and an invalid BGP object or annotation its value from `last_good`. Without one, it is left out.
    If two objects conflict, both get an error. Of two pools, the one with an address `in_use` then stays, and
    otherwise the older object does. Never raises.
    """
    reader = _Reader(resources, secrets, nodes, last_good, last_versions)
    config, applied = reader.read_all(in_use)
    # Errors in pools and L2Advertisements sort first, because only the first error is shown everywhere.
    errors = tuple(sorted(reader.errors, key=lambda error: error.kind in _BGP_KINDS))
    remarks = (*reader.ignored, *reader.host_bits, *reader.remarks)
    config = dataclasses.replace(
        config,
        remarks=tuple(remark.line for remark in remarks),
        ignored=tuple(remark.line for remark in reader.ignored),
        host_bits=tuple(remark.line for remark in reader.host_bits),
    )
    effects = tuple(reader.effects())
    return Verdict(
        config, errors, remarks, applied, reader.nodes.needed, reader.advertisements, reader.in_force, effects
    )


class _Reader:
    def __init__(
        self,
        resources: Resources,
        secrets: Mapping[str, Secret],
        nodes: Collection[Mapping[str, str]],
        last_good: LastGood,
        last_versions: Resources,
    ) -> None:
        self._resources = resources
        self._secrets = secrets
        self.nodes = Nodes(nodes)
        self._last = last_good
        self._last_versions = last_versions
        self.in_force: dict[Kind, dict[str, Resource]] = {POOL: {}, L2_ADVERTISEMENT: {}}
        self.errors: list[Finding] = []
        self.remarks: list[Finding] = []
        self.ignored: list[Finding] = []
        """The warnings about annotations that are ignored because their value is invalid."""
        self.host_bits: list[Finding] = []
        self._in_conflict: set[tuple[Kind, str]] = set()
        self.advertisements: tuple[Attached[Advertisement], ...] = ()

    def read_all(self, in_use: InUse) -> tuple[Config, LastGood]:
        """Build the configuration and the next fallback, and record all errors and warnings. Call it once."""
        written = self._read_pools(in_use)
        aliases = self._read_aliases()
        hops = self._read_next_hops()
        sessions = self._read_peers()
        peers = self._assign_next_hops(sessions, hops)
        labelled = pool_labels(written)
        layer2 = self._read_layer2(written, labelled)
        bgp = self._parse_all(
            BGP_ADVERTISEMENT, lambda resource: bgp_of(resource, written, aliases, labelled)
        )
        self.advertisements = (*layer2.values(), *bgp.values())
        routed = self._assign_advertisements(bgp, written, aliases)
        attached: dict[str, list[Advertisement]] = {name: [] for name in sorted(written)}
        for _, (advertisement, chosen, _) in sorted(layer2.items()):
            for name in chosen:
                attached[name].append(advertisement)
        for name, (_, found) in routed.items():
            attached[name] += [found[advertisement] for advertisement in sorted(found)]
        pools = tuple(
            dataclasses.replace(written[name].pool, advertisements=tuple(found))
            for name, found in attached.items()
        )
        self._warn_of_unknown_pools(L2_ADVERTISEMENT, layer2)
        self._warn_of_unknown_pools(BGP_ADVERTISEMENT, bgp)
        self._warn_of_unreached_peers(bgp, peers)
        self.remarks += [Finding(POOL, pool.name, text) for pool in pools for text in _idle(pool, peers)]
        plain = {name: value for name, value in aliases.items() if isinstance(value, int)}
        config = Config(
            pools,
            tuple(peers[name] for name in sorted(peers)),
            frozendict(plain),
            source="resources",
            invalid_pools=self._read_invalid_pools(aliases),
            pool_errors={error.name: error.text for error in self.errors if error.kind is POOL},
        )
        return config, LastGood(sessions, hops, aliases, routed)

    def effects(self) -> Iterator[Finding]:
        """Say for each invalid pool and L2Advertisement which of its versions applies. Call `read_all` first."""
        for kind, applied in self.in_force.items():
            for name in sorted(self._invalid(kind)):
                if name not in applied:
                    yield Finding(kind, name, "it is left out")
                elif applied[name] is self._resources[kind][name]:
                    yield Finding(kind, name, "it is in force nevertheless")
                else:
                    yield Finding(kind, name, "its last valid version stays in force")

    def _oldest_first(self, kind: Kind) -> dict[str, Resource]:
        found = sorted(self._resources.get(kind, {}).values(), key=lambda resource: resource.metadata.age)
        return {resource.metadata.name: resource for resource in found}

    def _surviving(self, kind: Kind) -> dict[str, Resource]:
        """Return the last valid versions, without those of objects that were deleted or recreated with another UID.

        A live object without a UID comes from a file, and would update the stored one of its name.
        """
        live = self._resources.get(kind, {})
        return {
            name: saved
            for name, saved in self._last_versions.get(kind, {}).items()
            if name in live and live[name].metadata.uid in ("", saved.metadata.uid)
        }

    def _invalid(self, kind: Kind) -> set[str]:
        return {error.name for error in self.errors if error.kind is kind}

    def _parse_all[T](self, kind: Kind, read: Callable[[Resource], T]) -> dict[str, T]:
        """Parse each object of a kind, and record its error or warnings.

        Returns the valid ones by name, oldest first.
        """
        found = {}
        for name, resource in self._oldest_first(kind).items():
            bad = bad_values(kind.name, resource.metadata.annotations)
            self.ignored += [Finding(kind, name, text) for text in bad]
            try:
                found[name] = read(resource)
            except ConfigError as error:
                self.errors.append(Finding(kind, name, str(error)))
            else:
                self.remarks += [
                    Finding(kind, name, text) for text in warnings_for(kind, resource, self._secrets)
                ]
        return found

    def _record_conflict(self, kind: Kind, name: str, text: str) -> None:
        """Record a conflict error for an object, unless it already has one."""
        if (kind, name) not in self._in_conflict:
            self._in_conflict.add((kind, name))
            self.errors.append(Finding(kind, name, text))

    def _blame_both(self, kind: Kind, younger: str, older: str, before: str, after: str) -> None:
        """Record a conflict error on both objects. Each message is `before`, the other's kind and name, and `after`."""
        for blamed, other in ((younger, older), (older, younger)):
            self._record_conflict(kind, blamed, f"{before} {kind.name} {shown(other)}{after}")

    def _read_pools(self, in_use: InUse) -> dict[str, WrittenPool]:
        """Return the pools in force, oldest first."""
        live = self._oldest_first(POOL)
        before = {name: routed.pool for name, routed in self._last.routed.items()}
        parsed = self._parse_all(POOL, lambda resource: pool_of(resource, before.get(resource.metadata.name)))
        for name, written in parsed.items():
            self.host_bits += [Finding(POOL, name, text) for text in written.host_bits]
        saved = self._surviving(POOL)
        choice = choose_pools(
            list(live),
            parsed,
            lambda: {name: pool_of(saved[name]) for name in saved},
            in_use,
            map(networks_in, self._last_versions.get(POOL, {}).values()),
        )
        self.errors += [Finding(POOL, name, text) for name, text in choice.errors.items()]
        for name, chosen in choice.pools.items():
            self.in_force[POOL][name] = live[name] if chosen is parsed.get(name) else saved[name]
        return choice.pools

    def _read_layer2(
        self, pools: Mapping[str, WrittenPool], labelled: LabelIndex
    ) -> dict[str, Attached[Layer2Advertisement]]:
        """Return the L2Advertisements in force."""
        found = self._parse_all(L2_ADVERTISEMENT, lambda resource: layer2_of(resource, pools, labelled))
        in_force = self.in_force[L2_ADVERTISEMENT]
        in_force.update((name, self._resources[L2_ADVERTISEMENT][name]) for name in found)
        for name, saved in self._surviving(L2_ADVERTISEMENT).items():
            if name not in found:
                found[name] = layer2_of(saved, pools, labelled)
                in_force[name] = saved
        return found

    def _read_invalid_pools(self, aliases: Mapping[str, int | LargeCommunity]) -> tuple[Pool, ...]:
        """Return the pools whose written version is not in force, with the advertisements that would select them."""
        intended = {
            name: intended_pool(resource)
            for name, resource in sorted(self._resources.get(POOL, {}).items())
            if self.in_force[POOL].get(name) is not resource
        }
        if not intended:
            return ()
        selecting: list[Attached[Advertisement]] = [
            layer2_of(resource, intended) for _, resource in sorted(self.in_force[L2_ADVERTISEMENT].items())
        ]
        for _, resource in sorted(self._resources.get(BGP_ADVERTISEMENT, {}).items()):
            with suppress(ConfigError):
                selecting.append(bgp_of(resource, intended, aliases))
        return tuple(
            dataclasses.replace(
                written.pool,
                advertisements=tuple(found.advertisement for found in selecting if name in found.pools),
            )
            for name, written in intended.items()
        )

    def _read_aliases(self) -> dict[str, int | LargeCommunity]:
        """Collect the BGP community aliases of all Community objects, including the valid entries of invalid objects.

        An alias that is defined twice keeps its last valid value.
        """
        valid = self._parse_all(COMMUNITY, aliases_of)
        aliases: dict[str, int | LargeCommunity] = {}
        homes: dict[str, str] = {}
        for name, found in valid.items():
            for alias, value in found.items():
                aliases.setdefault(alias, value)
                homes.setdefault(alias, name)
                if homes[alias] != name:
                    what = f"spec.communities: the alias {quoted(alias)} is also in"
                    self._blame_both(COMMUNITY, name, homes[alias], what, ": must be defined once")
                    aliases[alias] = self._last.aliases.get(alias, aliases[alias])
        for name, resource in self._oldest_first(COMMUNITY).items():
            for alias, value in _valid_entries(resource) if name not in valid else ():
                aliases.setdefault(alias, self._last.aliases.get(alias, value))
        return aliases

    def _read_next_hops(self) -> dict[str, str]:
        """Return the next-hops annotation of each BGPPeer, by name.

        Invalid BGPPeers are included, because one peer's annotation also applies to other peers in the same network.
        """
        hops: dict[str, str] = {}
        for name, resource in self._oldest_first(PEER).items():
            if not (text := resource.metadata.annotations.get(nexthops.ANNOTATION)):
                continue
            try:
                hops = _with_hops(hops, name, text)
            except ConfigError as error:
                self.ignored.append(Finding(PEER, name, ignored(error)))
                with suppress(ConfigError, KeyError):
                    hops = _with_hops(hops, name, self._last.next_hops[name])
        return hops

    def _read_peers(self) -> dict[str, Peer]:
        profiles = self._parse_all(BFD_PROFILE, profile_of)
        written = self._parse_all(PEER, lambda resource: peer_of(resource, profiles, self._secrets))
        known = Conflicts(session_claim, self.nodes)
        for name, peer in written.items():
            same = known.check_and_track(peer)
            if same is not None:
                cure = ": delete one, or select other nodes"
                self._blame_both(PEER, name, same, "spec: names the same router as", cure)
            else:
                known.add(name, peer)
        return select_usable(
            written, self._invalid(PEER), self._last.peers, Conflicts(session_claim, self.nodes)
        )

    def _assign_next_hops(self, peers: Mapping[str, Peer], hops: Mapping[str, str]) -> dict[str, Peer]:
        """Return the peers with `next_hops` set. All peers in one network share them, whichever has the annotation."""
        remarks: list[str] = []
        given = nexthops.given(list(peers.values()), nexthops.next_hops_of(",".join(hops.values())), remarks)
        self.remarks += [Finding(PEER, min(hops), text) for text in remarks]
        return {name: dataclasses.replace(peer, next_hops=given.get(peer)) for name, peer in peers.items()}

    def _assign_advertisements(
        self,
        valid: Mapping[str, Attached[BgpAdvertisement]],
        pools: Mapping[str, WrittenPool],
        aliases: Mapping[str, int | LargeCommunity],
    ) -> dict[str, Routed]:
        """The BGPAdvertisements of each pool. One that is invalid for a pool still applies to the others."""
        written: dict[str, dict[str, BgpAdvertisement]] = {name: {} for name in pools}
        invalid: dict[str, set[str]] = {name: set() for name in pools}
        unreadable: set[str] = set()
        # Emptying `blocks` disables the aggregation length check in `bgp_of`, where one pool's failure would reject the
        # advertisement for all pools. The loop below runs that check for each pool separately.
        lenient = {name: written_pool._replace(blocks=[]) for name, written_pool in pools.items()}
        labelled = pool_labels(pools)
        for name, resource in self._oldest_first(BGP_ADVERTISEMENT).items():
            try:
                found = valid.get(name) or bgp_of(resource, lenient, aliases, labelled)
            except ConfigError:
                unreadable.add(name)
                continue
            for pool in found.pools:
                if name in valid or fits(found.advertisement, pools[pool]):
                    written[pool][name] = found.advertisement
                else:
                    invalid[pool].add(name)
        routed = {}
        for name, written_pool in pools.items():
            claim = partial(preference_claim, {network.version for network in written_pool.pool.networks})
            conflicting = self._record_preference_conflicts(written[name], Conflicts(claim, self.nodes))
            wrong = invalid[name].union(conflicting)
            last = self._last.advertisements(written_pool) if wrong or unreadable else {}
            wrong.update(former for former in last if former in unreadable)
            usable = select_usable(written[name], wrong, last, Conflicts(claim, self.nodes))
            routed[name] = Routed(written_pool.pool, usable)
        return routed

    def _record_preference_conflicts(
        self, written: Mapping[str, BgpAdvertisement], conflicts: Conflicts[BgpAdvertisement]
    ) -> list[str]:
        """Record errors for a pool's advertisements that conflict in localPref or asPathPrepend. Return their names."""
        if len({advertisement.preference for advertisement in written.values()}) < 2:
            return []
        names = []
        for name, advertisement in written.items():
            conflicts.add(name, advertisement)
        cure = " for the same routes: must be equal, or be for other peers, nodes or aggregation lengths"
        for name, advertisement in reversed(list(written.items())):
            other = conflicts.check_and_track(advertisement)
            if other is not None:
                field = (
                    "localPref" if advertisement.localpref != written[other].localpref else "asPathPrepend"
                )
                text = f"spec.{field}: differs from that of {BGP_ADVERTISEMENT.name} {shown(other)}{cure}"
                self._record_conflict(BGP_ADVERTISEMENT, name, text)
                names.append(name)
        return names

    def _warn_of_unreached_peers(
        self, found: Mapping[str, Attached[BgpAdvertisement]], peers: Mapping[str, Peer]
    ) -> None:
        """Warn about BGPAdvertisements that name unknown peers, or that use asPathPrepend towards iBGP peers.

        An iBGP router drops such a route, because it finds its own AS in the path.
        """
        internal = [peer for _, peer in sorted(peers.items()) if peer.internal]
        for name, (advertisement, _, _) in found.items():
            if unknown := sorted(
                peer_name
                for peer_name in advertisement.peers
                if peer_name not in self._resources.get(PEER, {})
            ):
                self.remarks.append(
                    Finding(BGP_ADVERTISEMENT, name, f"spec.peers: no BGPPeer is called {few(unknown)}")
                )
            if advertisement.as_path_prepend and (
                looped := [peer.name for peer in internal if advertisement.goes_to(peer)]
            ):
                text = (
                    "spec.asPathPrepend: iBGP routers drop routes with their own AS: "
                    f"leave {few(looped)} out of spec.peers"
                )
                self.remarks.append(Finding(BGP_ADVERTISEMENT, name, text))

    def _warn_of_unknown_pools(self, kind: Kind, found: Mapping[str, Attached[Advertisement]]) -> None:
        pools = self._resources.get(POOL, {})
        for name in sorted(found):
            _, chosen, named = found[name]
            if unknown := [pool_name for pool_name in named if pool_name not in pools]:
                self.remarks.append(
                    Finding(kind, name, f"spec.ipAddressPools: no IPAddressPool is called {few(unknown)}")
                )
            elif not chosen and len(self.in_force[POOL]) == len(pools):
                self.remarks.append(Finding(kind, name, "selects no IPAddressPool"))


def _with_hops(hops: Mapping[str, str], name: str, text: str) -> dict[str, str]:
    """Return `hops` plus the next-hops annotation of peer `name`. Raises ConfigError if the combination is invalid."""
    nexthops.next_hops_of(",".join({*hops.values(), text}))
    return {**hops, name: text}


def _valid_entries(community: Resource) -> Iterable[tuple[str, int | LargeCommunity]]:
    entries = community.spec.get("communities")
    for entry in entries if isinstance(entries, list) else ():
        with suppress(ConfigError):
            yield from aliases_of(Resource(spec={"communities": [entry]})).items()


def _idle(pool: Pool, peers: Mapping[str, Peer]) -> Iterable[str]:
    """Yield warnings if the pool's addresses are not announced, reach no BGP peer, or cannot answer ping."""
    if not pool.advertisements:
        yield "no L2Advertisement or BGPAdvertisement selects it, so nobody announces its addresses"
    elif pool.ping and "layer2" not in pool.protocols:
        yield "its addresses do not answer ping: no L2Advertisement selects it"
    if not pool.bgp_advertisements:
        return
    recipients: Collection[Peer] = peers.values()
    if all(advertisement.peers for advertisement in pool.bgp_advertisements):
        recipients = [
            peers[name]
            for advertisement in pool.bgp_advertisements
            for name in advertisement.peers
            if name in peers
        ]
    if not recipients:
        yield "no BGPPeer gets its routes"
        return
    for version in sorted({network.version for network in pool.networks}):
        if not any(peer.gets(version) for peer in recipients):
            yield f"no BGPPeer gets its IPv{version} routes: add one of that family, or set dualStackAddressFamily"
