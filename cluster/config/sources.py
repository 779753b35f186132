"""Which configuration is in force where a cluster has a ConfigMap, resources, or both (docs/decisions/032-two-sources.md). Pure.

Controller, speakers and `vipring plan` all ask here.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from cluster.address import Address
from cluster.annotations import (
    ADDRESS_ANNOTATIONS,
    FROM_POOL,
    POOL_ANNOTATIONS,
    first_annotation,
    reserved_addresses,
)
from cluster.api.aggregation import ObjectReference, reference
from cluster.config.model import Advertisement, Config, Pool, Source
from cluster.config.orphans import orphans
from cluster.config.prefixes import parse_address
from cluster.config.reading import MISSING, Refusal, applicable, read_config
from cluster.config.resources import lastvalid
from cluster.config.resources.advertisements import Attached
from cluster.config.resources.kinds import CONFIGURING, PEER, POOL, Kind, Resource, Secret
from cluster.config.resources.lastgood import LastGood
from cluster.config.resources.peers import secret_named
from cluster.config.resources.pools import networks_in
from cluster.config.resources.whole import Verdict, read_resources
from cluster.errors import ConfigError
from cluster.objects import ConfigMap, Node, Service
from cluster.text import few, shown


@dataclass(frozen=True, slots=True)
class Reading:
    """What the source in force says. `unused` is a sentence on the other one, empty where there is none.

    `about` is the object for Events on the configuration: the ConfigMap where there is one, else the first pool.
    Where `found` is MISSING, `source` is the one that the user is taken to write. `advertisements`: see `Verdict`.
    `valid` is what the controller stores, if the live pools and L2Advertisements are in force. `copy` is the stored one, if that is.
    """

    found: Config | Refusal
    source: Source = "configmap"
    unused: str = ""
    about: ObjectReference | None = None
    advertisements: tuple[Attached[Advertisement], ...] = ()
    valid: lastvalid.LastValid | None = None
    copy: lastvalid.LastValid | None = None


class Sources:
    """The objects that configure vipring in its namespace, and the addresses that Services show.

    Every input tells whether `reading` may be another one now. A Service costs one look-up, and only where there are both sources.
    Services of another class than `lb_class` do not count: another load balancer gave their addresses.
    """

    def __init__(self, lb_class: str = "") -> None:
        self._lb_class = lb_class
        self.resources: Final[dict[Kind, dict[str, Resource]]] = {kind: {} for kind in CONFIGURING}
        self._secrets: dict[str, Secret] = {}
        self._config_map: ConfigMap | None = None
        self._of_config_map: Config | Refusal = MISSING
        self._last_good = Config()
        """Of the ConfigMap: a slip of the pen there must not put the resources in force."""
        self._verdict: Verdict | None = None
        self._last_good_bgp = LastGood()
        self._nodes: dict[str, Mapping[str, str]] = {}
        self._had_config_map = False
        self.has_crds = False
        """The API server knows IPAddressPools."""
        self._all_pools: Pool | None = None
        """The networks of all IPAddressPools; None while `_needed` is out of date."""
        self._shown: dict[str, Service] = {}
        self._needed: dict[Source | None, set[str]] = {"configmap": set(), "resources": set(), None: set()}
        """The Services with an address that this source alone holds; None for those that neither does."""
        self.barred = False
        """The roles do not allow to list pools, so there may be some."""
        self._last: Source = "configmap"
        self._had_valid = False
        self.stored = lastvalid.NOTHING
        self.stored_error = ""
        """Why the stored pools cannot be read."""

    def set_stored(self, config_map: ConfigMap | None) -> bool:
        """The ConfigMap with the last valid pools came or changed; None: it is gone."""
        self.stored, self.stored_error = lastvalid.NOTHING, ""
        try:
            if config_map is not None:
                self.stored = lastvalid.decoded(lastvalid.text_in(config_map))
        except ConfigError as error:
            self.stored_error = str(error)
        return True

    def set_config_map(self, config_map: ConfigMap | None) -> bool:
        """The ConfigMap came or changed; None: it is gone."""
        self._config_map, self._of_config_map = config_map, read_config(config_map, self._last_good)
        self._had_config_map |= config_map is not None
        if isinstance(self._of_config_map, Config):
            self._last_good = self._of_config_map
        self._all_pools = None
        return True

    def set_resource(self, kind: Kind, name: str, resource: Resource | None) -> bool:
        """A resource came or changed; None: it is gone. A new status changes nothing."""
        before = self.resources[kind].pop(name, None)
        if resource is not None:
            self.resources[kind][name] = resource
        if _meaning(before) == _meaning(resource):
            return False
        self._verdict = None
        if kind is POOL:
            self._all_pools = None
        return True

    def set_secret(self, name: str, secret: Secret | None) -> bool:
        """A Secret came or changed; None: it is gone."""
        self._secrets.pop(name, None)
        if secret is not None:
            self._secrets[name] = secret
        self._verdict = None
        return True

    def set_node(self, name: str, node: Node | None) -> bool:
        """A Node came or changed; None: it is gone. Only its labels count, and only where `Verdict.needs_nodes`."""
        before = self._nodes.pop(name, None)
        if node is not None:
            self._nodes[name] = node.metadata.labels
        if before == self._nodes.get(name):
            return False
        self._verdict = None
        return True

    def set_service(self, key: str, service: Service | None) -> bool:
        """A Service came or changed; None: it is gone."""
        known = self._shown.pop(key, None)
        if (
            service is not None
            and service.status.load_balancer.ingress
            and service.is_of_class(self._lb_class)
        ):
            self._shown[key] = service
        if self._all_pools is None:
            return self.barred and known is not None and _from_other_pool(known, self._last_good)
        before = [bool(keys) for keys in self._needed.values()]
        self._count(key, self._all_pools)
        return before != [bool(keys) for keys in self._needed.values()]

    @property
    def both(self) -> bool:
        """Whether there are two sources, so that the Services decide."""
        return bool(self.resources[POOL]) and (self._config_map is not None or bool(self._last_good.pools))

    @property
    def needs_secrets(self) -> bool:
        """Whether a BGPPeer names a Secret."""
        return any(map(secret_named, self.resources[PEER].values()))

    @property
    def needs_stored(self) -> bool:
        """Whether the live pools or L2Advertisements are invalid, and no reading has had a valid configuration."""
        return (
            not self._had_valid and self.source() == "resources" and applicable(self.verdict().found) is None
        )

    @property
    def needs_nodes(self) -> bool:
        """Whether the labels of the Nodes decide about a conflict, among the live objects or with the stored pools."""
        if self.verdict().needs_nodes:
            return True
        return (
            self.needs_stored
            and self._verdict_on(lastvalid.surviving(self.stored, self.resources)).needs_nodes
        )

    def source(self) -> Source:
        """The source whose pools hold all addresses in use; the ConfigMap where both or neither do."""
        if not self.resources[POOL]:
            return self._last if self._config_map is None else "configmap"
        if not self.both:
            return "resources"
        if self._all_pools is None:
            networks = (network for each in self.resources[POOL].values() for network in networks_in(each))
            self._all_pools = Pool("", networks=tuple(networks))
            self._needed = {source: set() for source in self._needed}
            for key in self._shown:
                self._count(key, self._all_pools)
        if self._needed["configmap"]:
            return "configmap"
        empty = isinstance(self._of_config_map, Config) and not self._of_config_map.pools
        holds_all = self._needed["resources"] and not self._needed[None]
        return "resources" if holds_all or self._config_map is None or empty else "configmap"

    def verdict(self) -> Verdict:
        """What the resources say, in force or not."""
        if self._verdict is None:
            self._verdict = read_resources(
                self.resources, self._secrets, self._nodes.values(), self._last_good_bgp
            )
            self._last_good_bgp = self._verdict.last_good
        return self._verdict

    def reading(self) -> Reading:
        """What is in force from now on."""
        reading = self._reading()
        config = applicable(reading.found)
        self._had_valid |= config is not None
        if self._last != "resources":
            return reading
        reading = dataclasses.replace(reading, advertisements=self.verdict().advertisements)
        if config is not None:
            return dataclasses.replace(reading, valid=lastvalid.last_valid_of(self.resources, config))
        return reading if self._had_valid else self._with_stored(reading)

    def _verdict_on(self, stored: lastvalid.LastValid) -> Verdict:
        resources = lastvalid.in_place_of(self.resources, stored)
        return read_resources(resources, self._secrets, self._nodes.values(), self._last_good_bgp)

    def _with_stored(self, reading: Reading) -> Reading:
        """The refusal with the stored pools. If running speakers must have others, these are a fallback at most."""
        refusal, left = reading.found, lastvalid.surviving(self.stored, self.resources)
        if not left.pools or not isinstance(refusal, Refusal) or refusal.rest is None:
            return reading
        verdict = self._verdict_on(left)
        if (config := applicable(verdict.found)) is None:
            return reading
        if self._outdated(config, refusal.rest) or lastvalid.lost_advertisement(self.stored, left):
            rest = max(refusal.rest, config, key=self._advertised)
            return dataclasses.replace(reading, found=dataclasses.replace(refusal, rest=rest))
        self._last_good_bgp = verdict.last_good
        found = dataclasses.replace(refusal, rest=config, stored=True)
        return dataclasses.replace(
            reading, found=found, advertisements=verdict.advertisements, copy=self.stored
        )

    def _outdated(self, stored: Config, valid_part: Config) -> bool:
        """Whether an address in use is missing in the stored pools, or lacks an advertisement that the live objects give it.

        A stored pool that was deleted or renamed since counts as missing: running speakers still announce its addresses.
        """
        networks = (network for each in self.stored.pools for network in networks_in(each))
        before = Pool("", networks=tuple(networks))
        for service in self._shown.values():
            from_pool = service.metadata.annotations.get(FROM_POOL) in self.resources[POOL]
            for address in reserved_addresses(service) or _addresses(service):
                if (from_pool or before.contains(address)) and not stored.allows(address):
                    return True
                if _is_advertised(valid_part, address) and not _is_advertised(stored, address):
                    return True
        return False

    def _reading(self) -> Reading:
        source = self._last = self.source()
        found = self.verdict().found if source == "resources" else self._guarded(self._of_config_map)
        pools = self.resources[POOL]
        if self._config_map is not None:
            metadata = self._config_map.metadata
            unused = self._unused(source, f"ConfigMap {shown(metadata.name)}") if pools else ""
            return Reading(found, source, unused, reference("ConfigMap", metadata))
        if source == "resources":
            self._last_good, self._all_pools = Config(), None
        if not pools:
            uses_resources = not self._had_config_map and self.has_crds
            return Reading(found, "resources" if uses_resources else source)
        first = pools[min(pools)].metadata
        unused = self._unused(source, "the deleted ConfigMap") if source == "configmap" else ""
        return Reading(
            found,
            source,
            unused,
            ObjectReference(POOL.name, first.name, first.namespace, first.uid, POOL.api_version),
        )

    def _guarded(self, found: Config | Refusal) -> Config | Refusal:
        """The ConfigMap, unless it would take an address that came from an IPAddressPool. Not even a controller that starts may."""
        if isinstance(found, Refusal):
            return found
        rest = found
        if self.both and self._needed["resources"]:
            if not self._needed["configmap"]:
                others = self.verdict().found
                valid = others.rest if isinstance(others, Refusal) else others
                rest = max(found, valid or found, key=self._advertised)
            why = f"{few(sorted(self._needed['resources']))}, and the IPAddressPools have none for others: delete one of the two"
        elif self.barred and (
            lost := [key for key, each in self._shown.items() if _from_other_pool(each, found)]
        ):
            why = f"{few(sorted(lost))}, and IPAddressPools may not be listed: apply the roles of manifests/vipring.yaml"
        else:
            return found
        return Refusal(f"the ConfigMap has no pool for {why}", rest)

    def _advertised(self, config: Config) -> int:
        """How many of the addresses in use a configuration has announced."""
        return sum(_is_advertised(config, one) for each in self._shown.values() for one in _addresses(each))

    def _unused(self, source: Source, config_map: str) -> str:
        if source == "resources":
            return f"{config_map} is not in force, the metallb.io resources are: delete the ConfigMap, or it may come into force again"
        cure = "delete the ConfigMap to use them"
        if self._needed["configmap"] or self._needed[None]:
            cure = "their pools lack addresses that Services have"
        pools = few(sorted(self.resources[POOL]))
        return f"the metallb.io resources (IPAddressPool {pools}) are not in force, {config_map} is: {cure}"

    def _count(self, key: str, all_pools: Pool) -> None:
        for keys in self._needed.values():
            keys.discard(key)
        service = self._shown.get(key, Service())
        for address in _addresses(service):
            pool, new = self._last_good.pool_of(address), all_pools.contains(address)
            bound = _bound_to(service) if new else ""
            named = pool is not None and (bound == pool.name or bound not in self.resources[POOL])
            old = named and not orphans(self._last_good, [address])
            if old != new:
                self._needed["resources" if new else "configmap"].add(key)
            elif not old:
                self._needed[None].add(key)


def _addresses(service: Service) -> Iterator[Address]:
    return filter(None, (parse_address(entry.ip) for entry in service.status.load_balancer.ingress))


def _is_advertised(config: Config, address: Address) -> bool:
    return (pool := config.pool_of(address)) is not None and bool(pool.advertisements)


def _bound_to(service: Service) -> str:
    """The IPAddressPool that a Service has its address from and asks for by name, else empty. A pool of another name would not do.

    With a ConfigMap, a requested address overrules the name.
    """
    asked = first_annotation(service, POOL_ANNOTATIONS)[1]
    requests = service.spec.load_balancer_ip or first_annotation(service, ADDRESS_ANNOTATIONS)[1]
    return asked if not requests and asked == service.metadata.annotations.get(FROM_POOL) else ""


def _from_other_pool(service: Service, config: Config) -> bool:
    return FROM_POOL in service.metadata.annotations and bool(orphans(config, _addresses(service)))


def _meaning(resource: Resource | None) -> object:
    if resource is None:
        return None
    return resource.spec, resource.metadata.labels, resource.metadata.annotations
