"""Encodes and restores the copy of the pools and L2Advertisements in force that the controller stores. Pure.

An invalid object keeps the version that the copy has (docs/decisions/058-stored-pools.md).
"""

import hashlib
from collections.abc import Mapping
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.address import Address
from cluster.annotations import SPREAD
from cluster.config.held import Held, to_records
from cluster.config.model import Config, Pool
from cluster.config.ping import ANNOTATION as PING
from cluster.config.resources.kinds import L2_ADVERTISEMENT, POOL, DatedMeta, Resource
from cluster.config.resources.whole import Resources, read_resources
from cluster.errors import ConfigError
from cluster.objects import ConfigMap
from cluster.text import shown

NAME: Final = "vipring-last-valid"
"""The name of the ConfigMap with the last valid pools.

Controllers of all load balancer classes share it, because they read the same resources. But each class has its own
addresses in use, so it stores those that it holds under a key of its own.
"""
KEY: Final = "resources.json"
MAX_BYTES: Final = 1_000_000
"""The size limit of the stored JSON. The API server limits a ConfigMap to 1 MiB."""


class LastValid(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    """A snapshot of pools and L2Advertisements that were in force together, sorted by name.

    `version` is the format's version. Decoding fails for any value but 1. `held` has the addresses in use
    that have lost their pool or an advertisement. It is stored apart from the other fields: see `entries`.
    """

    version: Literal[1]
    pools: tuple[Resource, ...]
    l2_advertisements: tuple[Resource, ...]
    held: tuple[Held, ...] = ()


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


def with_former(snapshot: LastValid, former: Mapping[Address, Pool]) -> LastValid:
    """Add to a snapshot the former pool of each address that has lost its pool or an advertisement."""
    return replace(snapshot, held=to_records(former))


def _reduced(resource: Resource, flags: Mapping[str, bool]) -> Resource:
    meta = resource.metadata
    on = {key: "true" for key, value in flags.items() if value}
    return Resource(DatedMeta(meta.name, uid=meta.uid, labels=meta.labels, annotations=on), resource.spec)


def encoded(valid: LastValid) -> str:
    """Encode the snapshot as deterministic JSON, so that equal snapshots give equal texts."""
    return msgspec.json.encode(valid, order="deterministic").decode()


def class_suffix(lb_class: str) -> str:
    """Return what sets a class's key and field manager apart. A class's name is not valid in either."""
    return f"-{hashlib.sha256(lb_class.encode()).hexdigest()[:16]}" if lb_class else ""


def _held_key(lb_class: str) -> str:
    return f"held{class_suffix(lb_class)}.json"


def entries(valid: LastValid, lb_class: str) -> dict[str, str]:
    """Return the entries of the ConfigMap's data in which the controller of a class stores its snapshot."""
    held = msgspec.json.encode(valid.held, order="deterministic").decode()
    return {KEY: encoded(replace(valid, held=())), _held_key(lb_class): held}


def stored_in(config_map: ConfigMap, lb_class: str) -> LastValid:
    """Decode the snapshot of a class. Raises ConfigError if it is corrupt, or invalid for this version of vipring."""
    key = _held_key(lb_class)
    held = _parsed(key, (config_map.data or {}).get(key, "[]"), tuple[Held, ...])
    return replace(decoded(text_in(config_map)), held=held)


def _parsed[T](key: str, text: str, model: type[T]) -> T:
    try:
        return msgspec.json.decode(text, type=model)
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        raise ConfigError(f"ConfigMap {NAME}: {key}: {shown(str(error))}") from None


def text_in(config_map: ConfigMap | None) -> str:
    """Return the JSON snapshot stored in the ConfigMap, or an empty string if there is none."""
    return (config_map.data or {}).get(KEY, "") if config_map is not None else ""


def decoded(text: str) -> LastValid:
    """Decode a stored snapshot. Raises ConfigError if it is corrupt, or invalid for this version of vipring."""
    stored = _parsed(KEY, text, LastValid)
    if errors := read_resources(in_place_of({}, stored), {}).errors:
        raise ConfigError(f"ConfigMap {NAME}: {errors[0].line}")
    return stored


def in_place_of(live: Resources, stored: LastValid) -> Resources:
    """Return the live resources with their pools and L2Advertisements replaced by the stored ones."""
    return {
        **live,
        POOL: {each.metadata.name: each for each in stored.pools},
        L2_ADVERTISEMENT: {each.metadata.name: each for each in stored.l2_advertisements},
    }
