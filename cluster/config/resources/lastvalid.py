"""Encodes and restores the copy of the last valid pools and L2Advertisements that the controller stores. Pure.

A process uses the copy if it starts while the live objects are invalid (docs/decisions/058-stored-pools.md).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.annotations import SPREAD
from cluster.config.model import Config
from cluster.config.ping import ANNOTATION as PING
from cluster.config.resources.kinds import L2_ADVERTISEMENT, POOL, DatedMeta, Resource
from cluster.config.resources.pools import networks_in
from cluster.config.resources.whole import Resources, read_resources
from cluster.errors import ConfigError
from cluster.objects import ConfigMap
from cluster.text import shown

NAME: Final = "vipring-last-valid"
"""The name of the ConfigMap with the last valid pools.

Controllers of all load balancer classes share it, because they read the same resources.
"""
KEY: Final = "resources.json"
MAX_BYTES: Final = 1_000_000
"""The size limit of the stored JSON. The API server limits a ConfigMap to 1 MiB."""


class LastValid(msgspec.Struct, frozen=True, rename="camel"):
    """A snapshot of pools and L2Advertisements that were valid together, sorted by name.

    `version` is the format's version. Decoding fails for any value but 1.
    """

    version: Literal[1]
    pools: tuple[Resource, ...]
    l2_advertisements: tuple[Resource, ...]


NOTHING: Final = LastValid(1, (), ())


def last_valid_of(resources: Resources, config: Config) -> LastValid:
    """Build a snapshot of valid pools and L2Advertisements, for the controller to store in a ConfigMap.

    The pools' annotations vipring.io/ping and vipring.io/spread are stored with the values that are active in
    `config`. Other annotations are omitted, because they can contain secrets.
    """
    flags = {pool.name: {PING: pool.ping, SPREAD: pool.spread} for pool in config.pools}
    return LastValid(
        1,
        tuple(_reduced(each, flags[name]) for name, each in sorted(resources[POOL].items())),
        tuple(_reduced(each, {}) for _, each in sorted(resources[L2_ADVERTISEMENT].items())),
    )


def _reduced(resource: Resource, flags: Mapping[str, bool]) -> Resource:
    meta = resource.metadata
    on = {key: "true" for key, value in flags.items() if value}
    return Resource(DatedMeta(meta.name, uid=meta.uid, labels=meta.labels, annotations=on), resource.spec)


def encoded(valid: LastValid) -> str:
    """Encode the snapshot as deterministic JSON, so that equal snapshots give equal texts."""
    return msgspec.json.encode(valid, order="deterministic").decode()


def text_in(config_map: ConfigMap | None) -> str:
    """Return the JSON snapshot stored in the ConfigMap, or an empty string if there is none."""
    return (config_map.data or {}).get(KEY, "") if config_map is not None else ""


def decoded(text: str) -> LastValid:
    """Decode a stored snapshot. Raises ConfigError if it is corrupt, or invalid for this version of vipring."""
    try:
        stored = msgspec.json.decode(text, type=LastValid)
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        raise ConfigError(f"ConfigMap {NAME}: {KEY}: {shown(str(error))}") from None
    if errors := read_resources(in_place_of({}, stored), {}).errors:
        raise ConfigError(f"ConfigMap {NAME}: {errors[0].line}")
    return stored


def surviving(stored: LastValid, live: Resources) -> LastValid:
    """Return the snapshot without the objects that have since been deleted or recreated with another UID."""
    pools, advertisements = (
        [
            (each, now)
            for each in objects
            if (now := live[kind].get(each.metadata.name)) and now.metadata.uid == each.metadata.uid != ""
        ]
        for kind, objects in ((POOL, stored.pools), (L2_ADVERTISEMENT, stored.l2_advertisements))
    )
    return LastValid(1, tuple(_cautious(*each) for each in pools), tuple(each for each, _ in advertisements))


def _cautious(stored: Resource, live: Resource) -> Resource:
    """Return a pool's saved version, with autoAssign turned off if allocating from it may no longer be wanted.

    That is the case if the pool's current version, `live`, has autoAssign off. It is also the case if `live` lacks
    some of the saved addresses, which may belong to other machines by now.
    """
    listed = set(networks_in(live))
    kept = all(
        network in listed or any(network[0] in each and network[-1] in each for each in listed)
        for network in networks_in(stored)
    )
    if kept and live.spec.get("autoAssign") is not False:
        return stored
    return replace(stored, spec={**stored.spec, "autoAssign": False})


def in_place_of(live: Resources, stored: LastValid) -> Resources:
    """Return the live resources with their pools and L2Advertisements replaced by the stored ones."""
    return {
        **live,
        POOL: {each.metadata.name: each for each in stored.pools},
        L2_ADVERTISEMENT: {each.metadata.name: each for each in stored.l2_advertisements},
    }


def lost_advertisement(stored: LastValid, left: LastValid) -> bool:
    """Whether a stored L2Advertisement was deleted although a pool that it selected still exists.

    `left` is the part of the snapshot `stored` that still exists. Running speakers still use the deleted
    advertisement, so a speaker that starts from `left` could elect a different node to announce an address.
    """
    if len(stored.l2_advertisements) == len(left.l2_advertisements):
        return False
    with_all = replace(left, l2_advertisements=stored.l2_advertisements)
    before, after = (
        sum(len(each.pools) for each in read_resources(in_place_of({}, one), {}).advertisements)
        for one in (with_all, left)
    )
    return before != after
