"""Converts a ConfigMap's configuration to `metallb.io` resources, named as by MetalLB's converter. Pure."""

import re
from collections.abc import Iterable

import msgspec

from cluster.annotations import SPREAD
from cluster.config import nexthops, ping
from cluster.config.model import BfdProfile, BgpAdvertisement, Config, Peer, Pool
from cluster.config.resources import kinds, specs
from cluster.config.resources.fields import Expression, LabelSelector, Part
from cluster.config.resources.whole import read_resources
from cluster.config.selectors import Selector
from cluster.config.values import community_text
from cluster.errors import ConfigError
from cluster.text import few, quoted
from vipring.kube.objects import Tree


def converted(config: Config, namespace: str) -> tuple[list[Tree], list[str]]:
    """Convert a configuration to metallb.io resources, and return them with notes on changes in behaviour.

    Raises ConfigError if the resources would be rejected.
    """
    writer = _Writer(config, namespace)
    for peer in dict.fromkeys(config.peers):
        writer.add_peer(peer)
    for pool in config.pools:
        writer.add_pool(pool)
    if config.communities:
        aliases = (
            specs.Alias(str(name), community_text(value))
            for name, value in sorted(config.communities.items())
        )
        writer.add(kinds.COMMUNITY, specs.CommunitySpec(tuple(aliases)), "communities")
    automatic = [_name(pool.name) for pool in config.pools if pool.auto_assign]
    if automatic != sorted(automatic):
        writer.notes.append(
            "new Services get addresses from the pools in the order of their names: "
            "set serviceAllocation.priority for another order"
        )
    if secret := [name for name, tree in writer.made[kinds.PEER].items() if "password" in tree["spec"]]:
        writer.notes.append(
            f"the output holds the password of BGPPeer {few(secret)} in plain text. "
            "Keep it out of Git, or move it into a Secret and name that in spec.passwordSecret"
        )
    resources = {
        kind: msgspec.convert(trees, dict[str, kinds.Resource]) for kind, trees in writer.made.items()
    }
    if errors := read_resources(resources, {}).errors:
        raise ConfigError(f"the converted resources would be refused: {errors[0].line}")
    return [tree for trees in writer.made.values() for tree in trees.values()], writer.notes


class _Writer:
    def __init__(self, config: Config, namespace: str) -> None:
        # Emit referenced objects first and pools last, because applying a pool may activate the new configuration.
        self.made: dict[kinds.Kind, dict[str, Tree]] = {kind: {} for kind in reversed(kinds.CONFIGURING)}
        self.notes: list[str] = []
        self._namespace = namespace
        self._profiles: dict[BfdProfile, str] = {}
        self._aliases = {value: str(name) for name, value in config.communities.items() if ":" not in name}

    def add(
        self, kind: kinds.Kind, spec: Part, name: str = "", annotations: dict[str, str] | None = None
    ) -> str:
        """Add a resource to the output and return its name. Without `name`, a numbered name is generated."""
        name = name or f"{'peer' if kind is kinds.PEER else kind.name.lower()}{len(self.made[kind]) + 1}"
        metadata = {
            "name": name,
            "namespace": self._namespace,
            **({"annotations": annotations} if annotations else {}),
        }
        plain = msgspec.json.decode(msgspec.json.encode(spec))
        defaults = {field.encode_name: field.default for field in msgspec.structs.fields(spec)}
        explicit = {key: value for key, value in plain.items() if value != defaults[key]}
        self.made[kind][name] = {
            "apiVersion": kind.api_version,
            "kind": kind.name,
            "metadata": metadata,
            "spec": explicit,
        }
        return name

    def add_peer(self, peer: Peer) -> None:
        profile_name = ""
        if peer.bfd is not None:
            profile_name = self._add_profile(peer.bfd)
        spec = specs.PeerSpec(
            my_asn=peer.my_asn,
            peer_asn=peer.peer_asn,
            peer_address=str(peer.peer_address),
            source_address=str(peer.source_address or ""),
            peer_port=peer.peer_port,
            hold_time=f"{peer.hold_time_s}s",
            keepalive_time=f"{peer.keepalive_time_s}s" if peer.keepalive_time_s else "",
            router_id=str(peer.router_id or ""),
            node_selectors=() if Selector() in peer.node_selectors else _selectors(peer.node_selectors),
            password=peer.password,
            bfd_profile=profile_name,
            ebgp_multi_hop=peer.multihop,
            dual_stack_address_family=True,
        )
        hops = peer.next_hops
        text = (
            ", ".join(f"{address}/{hops.network.prefixlen}" for address in hops.addresses)
            if hops is not None
            else ""
        )
        self.add(kinds.PEER, spec, annotations={nexthops.ANNOTATION: text} if text else None)

    def _add_profile(self, profile: BfdProfile) -> str:
        if profile not in self._profiles:
            spec = specs.BfdSpec(
                receive_interval=profile.receive_interval_ms,
                transmit_interval=profile.transmit_interval_ms,
                detect_multiplier=profile.detect_multiplier,
                echo_interval=profile.echo_interval_ms,
                echo_mode=profile.echo_mode,
                passive_mode=profile.passive_mode,
                minimum_ttl=profile.minimum_ttl,
            )
            self._profiles[profile] = self.add(kinds.BFD_PROFILE, spec)
        return self._profiles[profile]

    def add_pool(self, pool: Pool) -> None:
        name = _name(pool.name)
        if not name or name in self.made[kinds.POOL]:
            raise ConfigError(
                f"pool {quoted(pool.name)}: must differ from the other pools in letters a to z or digits: rename it"
            )
        if name != pool.name:
            self.notes.append(
                f'pool {quoted(pool.name)} becomes "{name}": '
                "Services that ask for the old name lose their address until they ask for the new one"
            )
        spec = specs.PoolSpec(
            tuple(pool.ranges()),
            pool.auto_assign,
            pool.avoid_buggy_ips,
            specs.ServiceAllocation(pool.priority) if pool.priority else None,
        )
        flags = {key: "true" for key, on in ((ping.ANNOTATION, pool.ping), (SPREAD, pool.spread)) if on}
        self.add(kinds.POOL, spec, name, flags or None)
        for advertisement in pool.advertisements:
            if isinstance(advertisement, BgpAdvertisement):
                self.add(kinds.BGP_ADVERTISEMENT, self._routed(name, advertisement))
            else:
                self.add(kinds.L2_ADVERTISEMENT, specs.L2Spec((name,)))

    def _routed(self, pool: str, advertisement: BgpAdvertisement) -> specs.BgpSpec:
        return specs.BgpSpec(
            (pool,),
            aggregation_length=advertisement.aggregation_length,
            aggregation_length_v6=advertisement.aggregation_length_v6,
            local_pref=advertisement.localpref,
            communities=tuple(
                self._aliases.get(community) or community_text(community)
                for community in sorted(advertisement.communities)
            ),
        )


def _name(text: str) -> str:
    """Convert `text` to the closest valid Kubernetes object name."""
    parts = (re.sub("[^a-z0-9-]+", "-", part).strip("-") for part in text.lower()[:253].split("."))
    return ".".join(filter(None, parts))


def _selectors(selectors: Iterable[Selector]) -> tuple[LabelSelector, ...]:
    return tuple(
        LabelSelector(
            {str(key): value for key, value in selector.match_labels},
            tuple(
                Expression(term.key, term.operator, tuple(sorted(term.values)))
                for term in selector.match_expressions
            ),
        )
        for selector in dict.fromkeys(selectors)
    )
