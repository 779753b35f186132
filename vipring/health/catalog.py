"""Every kind of finding. Commands, page and alerts share the ids, and each id is a heading of docs/trouble.md. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal, NamedTuple, TypeAlias

import msgspec

Severity: TypeAlias = Literal["error", "warning", "note"]
"""error: clients are affected. warning: they are at risk. note: good to know, and the exit status stays 0."""

SEVERITIES: Final[tuple[Severity, ...]] = ("error", "warning", "note")
"""The worst first."""
MANUAL: Final = "docs/trouble.md"


class Kind(NamedTuple):
    """One kind of finding, with its usual severity.

    `explains` are the ids of its consequences. Such a finding is left out if the two share a node, or the cause names
    none. `passing`: it ends by itself, and `status --wait` waits for that. `blind`: the cluster, or a part of it, cannot be seen.
    """

    severity: Severity
    explains: tuple[str, ...] = ()
    passing: bool = False
    blind: bool = False


_OF_A_CUT: Final = ("TwoOwners", "AddressNotAnnounced", "AddressConflict")

CATALOG: Final[dict[str, Kind]] = {
    # A cause stands before what it may bring about: findings of one severity are shown in this order.
    "ClusterUnreachable": Kind("error", blind=True),
    "StatusUnavailable": Kind("error", blind=True),
    "NotInstalled": Kind("error", blind=True),
    "CannotInstall": Kind("error"),
    "NodeDown": Kind("warning", ("SpeakerUnreachable", "NoLeader", "AddressNotAnnounced")),
    "SpeakerAbsent": Kind("warning", ("SpeakerUnreachable", "AddressNotAnnounced")),
    "SpeakerRestarting": Kind("warning"),
    "RingOff": Kind("warning", ("SpeakerUnreachable", "RingPartitioned", "TwoOwners")),
    "RingSecretMismatch": Kind("warning", _OF_A_CUT),
    "RingPartitioned": Kind("warning", _OF_A_CUT),
    "SpeakerUnreachable": Kind("warning", _OF_A_CUT),
    "ApiServerUnreachable": Kind("warning", ("SpeakerNotReady", "ControllerNotReady", "NoLeader")),
    "ConfigRefused": Kind("warning"),
    "ConfigMissing": Kind("error"),
    "LinkCheckFailed": Kind("warning", ("AddressNotAnnounced",)),
    "SpeakerSilent": Kind("warning"),
    "StrictArpOff": Kind("error", ("AddressConflict",)),
    "OtherLoadBalancer": Kind("warning"),
    "LeftoverWebhook": Kind("warning"),
    "ControllerAbsent": Kind("warning", ("ServicePending",)),
    "NoLeader": Kind("warning", ("ServicePending",)),
    "ControllerNotReady": Kind("warning"),
    "BfdDown": Kind("warning"),
    "BgpSessionDown": Kind("warning"),
    "BootWait": Kind("note", ("SpeakerNotReady", "PodStarting"), passing=True),
    "SpeakerNotReady": Kind("warning"),
    "UnknownPool": Kind("error"),
    "PoolExhausted": Kind("error"),
    "ServicePending": Kind("error"),
    "AddressConflict": Kind("error", ("ConnectionFailed",)),
    "TwoOwners": Kind("error"),
    "NoEndpoints": Kind("error"),
    "ServiceNotAnnounced": Kind("error"),
    "AddressNotAnnounced": Kind("error"),
    "ConnectionFailed": Kind("error"),
    "AddressFlapping": Kind("warning"),
    "AnnotationIgnored": Kind("warning"),
    "NotSpread": Kind("warning"),
    "RelayUnavailable": Kind("note"),
    "RelayOff": Kind("note"),
    "CpuLimit": Kind("warning"),
    "MixedVersions": Kind("note"),
    "SingleNodeService": Kind("note"),
    "CordonedNodeAnnounces": Kind("note"),
    "PoolAlmostFull": Kind("note"),
    "Maintenance": Kind("note"),
    "PodStarting": Kind("note", passing=True),
    "ServiceStarting": Kind("note", passing=True),
    "AddressMoving": Kind("note", passing=True),
    "NotChecked": Kind("note"),
}


class Finding(msgspec.Struct, frozen=True, kw_only=True):
    """One cause. Its texts may quote users, so they are shown as text only.

    `object` is what is at fault, such as `node n3` or `pool default`. `node` is the node at fault, empty unless
    there is exactly one; `nodes` are all of them. `services` are those that it affects. `manual` is its place in the manual.
    """

    id: str
    severity: Severity
    object: str
    node: str = ""
    cause: str
    remedy: str
    manual: str
    nodes: tuple[str, ...] = ()
    services: tuple[str, ...] = ()


def manual(kind: str) -> str:
    """The place of an id in the manual."""
    return f"{MANUAL}#{kind.lower()}"


def finding(
    kind: str,
    what: str,
    cause: str,
    remedy: str,
    *,
    nodes: Iterable[str] = (),
    services: Iterable[str] = (),
    severity: Severity | None = None,
) -> Finding:
    """A finding of a kind in the catalog, about the object `what`. `severity` replaces the usual one."""
    at_fault = tuple(sorted(set(nodes)))
    return Finding(
        id=kind,
        severity=severity or CATALOG[kind].severity,
        object=what,
        node=at_fault[0] if len(at_fault) == 1 else "",
        cause=cause,
        remedy=remedy,
        manual=manual(kind),
        nodes=at_fault,
        services=tuple(sorted(set(services))),
    )
