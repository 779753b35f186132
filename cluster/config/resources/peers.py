"""One BGPPeer or BFDProfile. All raise ConfigError, and no message shows a password."""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv4Address
from typing import Final, Literal

from cluster.address import Address
from cluster.config.model import BfdProfile, Peer, Selector
from cluster.config.prefixes import PEER_ADDRESS, parse_address, parse_peer_address
from cluster.config.resources import specs
from cluster.config.resources.checks import selectors, spec_of
from cluster.config.resources.kinds import BASIC_AUTH, Resource, Secret
from cluster.config.values import duration, exact_duration
from cluster.errors import ConfigError
from cluster.text import quoted

_HOLD_S: Final = 90
_PASSWORD_BYTES: Final = 80
"""The longest key that Linux takes for TCP MD5."""


def profile_of(resource: Resource) -> BfdProfile:
    """What a BFDProfile says."""
    spec = spec_of(resource, specs.BfdSpec)
    return BfdProfile(
        receive_interval_ms=spec.receive_interval,
        transmit_interval_ms=spec.transmit_interval,
        detect_multiplier=spec.detect_multiplier,
        echo_interval_ms=spec.echo_interval,
        echo_mode=spec.echo_mode,
        passive_mode=spec.passive_mode,
        minimum_ttl=spec.minimum_ttl,
    )


def secret_named(resource: Resource) -> str:
    """The name of the Secret that a BGPPeer needs, empty for none. Never raises."""
    reference = resource.spec.get("passwordSecret")
    return str(reference.get("name", "")) if isinstance(reference, dict) else ""


def peer_of(resource: Resource, profiles: Mapping[str, BfdProfile], secrets: Mapping[str, Secret]) -> Peer:
    """What a BGPPeer says, but for its next hops."""
    spec, secret = spec_of(resource, specs.PeerSpec), secret_named(resource)
    for broken, rule in (
        (bool(spec.peer_asn) == bool(spec.dynamic_asn), specs.ONE_ASN),
        (bool(spec.peer_address) == bool(spec.interface), specs.ONE_ADDRESS),
        (bool(spec.password and secret), specs.ONE_PASSWORD),
        (spec.ebgp_multi_hop and spec.peer_asn == spec.my_asn, specs.MULTIHOP),
        (bool(spec.interface and (spec.source_address or spec.ebgp_multi_hop)), specs.DIRECT),
        (
            spec.local_asn is not None and (spec.peer_asn == spec.my_asn or spec.dynamic_asn == "internal"),
            specs.EXTERNAL,
        ),
    ):
        if broken:
            raise ConfigError(f"spec: {rule}")
    address = parse_peer_address(spec.peer_address)
    if spec.peer_address and address is None:
        raise ConfigError(f"spec.peerAddress: {PEER_ADDRESS}")
    router_id = parse_address(spec.router_id)
    if spec.router_id and not isinstance(router_id, IPv4Address):
        raise ConfigError("spec.routerID: must be an IPv4 address")
    if spec.bfd_profile and spec.bfd_profile not in profiles:
        raise ConfigError(
            f"spec.bfdProfile: there is no valid BFDProfile {quoted(spec.bfd_profile)}: create it, or leave the field out"
        )
    hold_s, keepalive_s = _timers(spec)
    return Peer(
        name=resource.metadata.name,
        my_asn=spec.my_asn,
        peer_asn=spec.peer_asn,
        dynamic_asn=_dynamic(spec.dynamic_asn),
        local_asn=spec.local_asn,
        peer_address=address,
        interface=spec.interface,
        source_address=_address(spec.source_address, "spec.sourceAddress"),
        peer_port=spec.peer_port or 179,
        hold_time_s=hold_s,
        keepalive_time_s=keepalive_s,
        connect_time_s=_connect_time(spec.connect_time) if spec.connect_time else None,
        router_id=router_id if isinstance(router_id, IPv4Address) else None,
        node_selectors=selectors(spec.node_selectors, "spec.nodeSelectors") or (Selector(),),
        password=_password(secret, secrets.get(secret)) if secret else spec.password,
        bfd=profiles.get(spec.bfd_profile),
        graceful_restart=spec.enable_graceful_restart,
        multihop=spec.ebgp_multi_hop,
        vrf=spec.vrf,
        both_families=spec.dual_stack_address_family,
    )


def _dynamic(text: str) -> Literal["", "internal", "external"]:
    match text:
        case ("" | "internal" | "external") as known:
            return known
        case _:
            raise ConfigError("spec.dynamicASN: must be internal or external")


def _address(text: str, path: str) -> Address | None:
    address = parse_address(text)
    if text and address is None:
        raise ConfigError(f"{path}: must be an IPv4 or IPv6 address")
    return address


def _timers(spec: specs.PeerSpec) -> tuple[int, int | None]:
    """Hold time and keepalive time in seconds."""
    hold, keepalive = duration(spec.hold_time), duration(spec.keepalive_time)
    if spec.hold_time and (hold is None or (hold != 0 and not 3 <= hold <= 65535)):
        raise ConfigError(f"spec.holdTime: {specs.HOLD_TIME}")
    if spec.keepalive_time and (keepalive is None or 3 * keepalive > 65535):
        raise ConfigError(f"spec.keepaliveTime: {specs.KEEPALIVE_TIME}")
    # MetalLB stored 0s for both where a peer of v1beta1 named neither.
    if hold is None or hold == keepalive == 0:
        hold = 3 * keepalive if keepalive else _HOLD_S
    if keepalive and keepalive > hold:
        raise ConfigError(f"spec: {specs.KEEPALIVE_ABOVE}")
    return hold, keepalive or None


def _connect_time(text: str) -> int:
    seconds = exact_duration(text)
    if seconds is None or not 1 <= seconds <= 65535 or seconds % 1:
        raise ConfigError(f"spec.connectTime: {specs.CONNECT_TIME}")
    return int(seconds)


def _password(name: str, secret: Secret | None) -> str:
    path, named = "spec.passwordSecret", f"Secret {quoted(name)}"
    if secret is None or secret.type != BASIC_AUTH:
        raise ConfigError(
            f"{path}: there is no {named} of type {BASIC_AUTH}: create it in the BGPPeer's namespace"
        )
    stored = {key: value.decode(errors="replace") for key, value in (secret.data or {}).items()}
    password = (stored | (secret.string_data or {})).get("password")
    if password is None or "\ufffd" in password or len(password.encode(errors="replace")) > _PASSWORD_BYTES:
        raise ConfigError(
            f"{path}: {named} must have the key password, with text of at most {_PASSWORD_BYTES} bytes"
        )
    return password
