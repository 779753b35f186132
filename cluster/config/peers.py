"""Parses the BGP peers of the ConfigMap.

Error messages never quote a value: if a password's line lacks a space or a quote, YAML makes it part of another field.
"""

import dataclasses
from collections.abc import Mapping
from ipaddress import IPv4Address

from cluster.config.model import BfdProfile, Peer
from cluster.config.passwords import key_of, password_warning
from cluster.config.prefixes import PEER_ADDRESS, is_on_link, parse_address, parse_peer_address
from cluster.config.schema import RawExpression, RawPeer, RawSelector
from cluster.config.selectors import LabelRequirement, Selector
from cluster.config.values import bounded, duration, is_label_name, is_label_value
from cluster.errors import ConfigError
from cluster.text import unseen


def peer_of(raw: RawPeer, index: int, profiles: Mapping[str, BfdProfile], remarks: list[str]) -> Peer:
    """Validate entry `index` of `peers` and return its Peer. Appends warnings to `remarks`. Raises ConfigError."""
    path = f"peers[{index}]"
    try:
        peer = _checked(raw, path)
    except ConfigError as error:
        raise ConfigError(f"parsing peer #{index + 1}: {error}") from None
    if remark := password_warning(raw.password or ""):
        remarks.append(f"{path}.password: {remark}")
    if not raw.bfd_profile:
        return peer
    profile = profiles.get(raw.bfd_profile)
    if profile is None:
        # An unknown profile is only a warning, because a stored ConfigMap with any name must still load.
        remarks.append(
            f"{path}.bfd-profile: no profile of this name is in bfd-profiles, so its session runs without BFD"
        )
    return dataclasses.replace(peer, bfd=profile)


def _checked(raw: RawPeer, path: str) -> Peer:
    my_asn = bounded(raw.my_asn or None, f"{path}.my-asn", 1, 2**32 - 1)
    peer_asn = bounded(raw.peer_asn or None, f"{path}.peer-asn", 1, 2**32 - 1)
    if my_asn is None:
        raise ConfigError(f"{path}.my-asn: missing local ASN: must be 1 to 4294967295")
    if peer_asn is None:
        raise ConfigError(f"{path}.peer-asn: missing peer ASN: must be 1 to 4294967295")
    address = parse_peer_address(raw.peer_address or "")
    if address is None:
        raise ConfigError(
            f"{path}.peer-address: invalid peer IP{unseen(raw.peer_address or '')}: {PEER_ADDRESS}"
        )
    router_id = parse_address(raw.router_id or "")
    if raw.router_id and not isinstance(router_id, IPv4Address):
        raise ConfigError(
            f"{path}.router-id: invalid router ID{unseen(raw.router_id)}: must be an IPv4 address"
        )
    source = parse_address(raw.source_address or "")
    if raw.source_address and source is None:
        raise ConfigError(
            f"{path}.source-address: invalid source IP{unseen(raw.source_address)}: must be an IPv4 or IPv6 address"
        )
    keepalive_s = duration(raw.keepalive_time) if raw.keepalive_time else None
    if raw.keepalive_time and keepalive_s is None:
        raise ConfigError(
            f"{path}.keepalive-time: invalid keepalive time{unseen(raw.keepalive_time)}: must be a duration such as 30s"
        )
    selectors = tuple(
        _selector(selector, f"{path}.node-selectors[{number}]")
        for number, selector in enumerate(raw.node_selectors or ())
    )
    return Peer(
        my_asn=my_asn,
        peer_asn=peer_asn,
        peer_address=address,
        peer_port=bounded(raw.peer_port, f"{path}.peer-port", 0, 65535) or 179,
        hold_time_s=_hold_time(raw.hold_time, f"{path}.hold-time") if raw.hold_time else 90,
        router_id=router_id if isinstance(router_id, IPv4Address) else None,
        node_selectors=selectors or (Selector(),),
        password=key_of(str(raw.password or "")),
        source_address=source,
        keepalive_time_s=keepalive_s or None,
        multihop=bool(raw.ebgp_multihop) and not is_on_link(address),
    )


def _hold_time(text: str, path: str) -> int:
    """Parse a BGP hold time into whole seconds. Raises ConfigError unless RFC 4271 section 4.2 allows the value."""
    seconds = duration(text)
    if seconds is None or (seconds != 0 and not 3 <= seconds <= 65535):
        raise ConfigError(
            f"{path}: invalid hold time{unseen(text)}: must be a duration such as 90s or 1m30s, 0 or 3 to 65535 seconds"
        )
    return seconds


def _label_key(key: str, path: str) -> str:
    if not is_label_name(key):
        raise ConfigError(f"{path}: parsing node selector{unseen(key)}: must be a label name")
    return key


def _label_value(value: str, path: str) -> str:
    if not is_label_value(value):
        raise ConfigError(f"{path}: parsing node selector{unseen(value)}: must be a label value")
    return str(value)


def _selector(raw: RawSelector, path: str) -> Selector:
    labels = [
        (_label_key(key, f"{path}.match-labels"), _label_value(value, f"{path}.match-labels"))
        for key, value in (raw.match_labels or {}).items()
    ]
    expressions = [
        _requirement(expression, f"{path}.match-expressions[{number}]")
        for number, expression in enumerate(raw.match_expressions or ())
    ]
    return Selector(tuple(sorted(labels)), tuple(expressions))


def _requirement(raw: RawExpression, path: str) -> LabelRequirement:
    if not raw.key:
        raise ConfigError(f"{path}.key: parsing node selector: missing, must be a label name")
    key = _label_key(str(raw.key), f"{path}.key")
    values = frozenset(_label_value(value, f"{path}.values") for value in raw.values or ())
    match str(raw.operator or ""):
        case ("In" | "NotIn") as operator:
            if not values:
                raise ConfigError(
                    f"{path}.values: parsing node selector: operator {operator} needs at least one value"
                )
            return LabelRequirement(key, operator, values)
        case ("Exists" | "DoesNotExist") as operator:
            if values:
                raise ConfigError(
                    f"{path}.values: parsing node selector: operator {operator} takes no values"
                )
            return LabelRequirement(key, operator)
        case other:
            raise ConfigError(
                f"{path}.operator: parsing node selector{unseen(other)}: must be In, NotIn, Exists or DoesNotExist"
            )
