"""The last valid pools and L2Advertisements as the controller stores them, and what a starting process takes of them. Pure.

docs/decisions/058-stored-pools.md has the reasons.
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
"""Of the ConfigMap. Controllers of all classes read the same resources, so they share it."""
KEY: Final = "resources.json"
MAX_BYTES: Final = 1_000_000
"""The API server allows a ConfigMap 1 MiB."""


class LastValid(msgspec.Struct, frozen=True, rename="camel"):
    """Objects that were valid together, in the order of their names. A reader refuses every other `version`."""

    version: Literal[1]
    pools: tuple[Resource, ...]
    l2_advertisements: tuple[Resource, ...]


NOTHING: Final = LastValid(1, (), ())


def last_valid_of(resources: Resources, config: Config) -> LastValid:
    """What is stored of valid resources, with the annotations that are in force in their `config`.

    Annotations of other programs stay out, because they can hold secrets.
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
    """The text under KEY. Equal objects give equal texts."""
    return msgspec.json.encode(valid, order="deterministic").decode()


def text_in(config_map: ConfigMap | None) -> str:
    """The text under KEY; empty if there is none."""
    return (config_map.data or {}).get(KEY, "") if config_map is not None else ""


def decoded(text: str) -> LastValid:
    """What a text holds. Raises ConfigError if it is damaged, or its objects are invalid for this version of vipring."""
    try:
        stored = msgspec.json.decode(text, type=LastValid)
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        raise ConfigError(f"ConfigMap {NAME}: {KEY}: {shown(str(error))}") from None
    if errors := read_resources(in_place_of({}, stored), {}).errors:
        raise ConfigError(f"ConfigMap {NAME}: {errors[0].line}")
    return stored


def surviving(stored: LastValid, live: Resources) -> LastValid:
    """The stored objects whose UID still exists."""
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
    """A pool assigns no address by itself once its live version withdraws any: another machine may have it by now."""
    listed = set(networks_in(live))
    kept = all(
        network in listed or any(network[0] in each and network[-1] in each for each in listed)
        for network in networks_in(stored)
    )
    if kept and live.spec.get("autoAssign") is not False:
        return stored
    return replace(stored, spec={**stored.spec, "autoAssign": False})


def in_place_of(live: Resources, stored: LastValid) -> Resources:
    """The stored pools and L2Advertisements with the live BGP objects."""
    return {
        **live,
        POOL: {each.metadata.name: each for each in stored.pools},
        L2_ADVERTISEMENT: {each.metadata.name: each for each in stored.l2_advertisements},
    }


def lost_advertisement(stored: LastValid, left: LastValid) -> bool:
    """Whether an L2Advertisement that is not `left` selected a pool that is. Running speakers still elect owners by it."""
    if len(stored.l2_advertisements) == len(left.l2_advertisements):
        return False
    with_all = replace(left, l2_advertisements=stored.l2_advertisements)
    before, after = (
        sum(len(each.pools) for each in read_resources(in_place_of({}, one), {}).advertisements)
        for one in (with_all, left)
    )
    return before != after
