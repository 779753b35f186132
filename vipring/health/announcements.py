"""Whether the nodes that should announce an address really do, from their own speakers' statuses. Pure."""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping
from typing import Final

import msgspec

from cluster.text import few
from speaker.status import ClaimStatus, ResponderStatus, RouteStatus, SpeakerStatus, VipStatus

INTERFACE_MISSING: Final = "interfaceMissing"


class Announcement(msgspec.Struct, frozen=True):
    """What the owner of one address does. `announcing` is null where its own speaker was not heard.

    `reason` says why it does not announce: the state of its claim (docs/internals/claims.md), or noOwner, otherOwner,
    ipv6NotAnnounced, leaseExpired, noInterface, interfaceMissing, notYet; empty while it does, or nobody knows.
    `other` is the node that the owner's own speaker takes for the owner, where that is another one. With interfaceMissing,
    the L2Advertisements name `wanted_interfaces`, and the owner can announce only on `own_interfaces`.
    """

    owner: str | None
    announcing: bool | None
    reason: str = ""
    interfaces: tuple[str, ...] = ()
    claim: ClaimStatus | None = None
    other: str | None = None
    wanted_interfaces: tuple[str, ...] = ()
    own_interfaces: tuple[str, ...] = ()


class Routing(msgspec.Struct, frozen=True):
    """What the nodes do that should announce one address by BGP. Each of them is in one of the first three fields.

    `announcing` have sent the route to a peer. `failing` have not, each with its reason. The speakers of `unknown` were not
    heard. `peers` has, for each peer of the nodes that were heard, the nodes from which it has the route.
    """

    announcing: tuple[str, ...]
    failing: dict[str, str]
    unknown: tuple[str, ...]
    peers: dict[str, list[str]]


def routing(route: RouteStatus, heard: Mapping[str, SpeakerStatus]) -> Routing:
    """What is known of the address `route`; `heard` are the statuses by node. Only a node's own speaker knows its sessions."""
    announcing, failing, unknown = [], {}, []
    peers: dict[str, list[str]] = {}
    for node in route.nodes:
        if node not in heard:
            unknown.append(node)
            continue
        own = next((each for each in heard[node].routes if each.address == route.address), None)
        sent = own.routes if own is not None else ()
        reached = {each.peer for each in sent if each.next_hop is not None}
        for peer in dict.fromkeys(each.peer for each in sent):
            peers.setdefault(peer, []).extend([node] if peer in reached else [])
        if reached:
            announcing.append(node)
        elif sent:
            failing[node] = "; ".join(dict.fromkeys(f"{each.peer}: {each.why}" for each in sent))
        elif own is None or node not in own.nodes or heard[node].peers:
            failing[node] = "its own speaker has no route for the address"
        else:
            failing[node] = "no BGP peer selects this node"
    return Routing(tuple(announcing), failing, tuple(unknown), peers)


def metallb_nodes(status: SpeakerStatus) -> list[str]:
    """The nodes that run MetalLB's speaker, as during a migration: live members of the ring that name no version."""
    return [
        each.name
        for each in status.ring.members
        if each.state == "alive" and not (each.version or each.is_self)
    ]


def announcement(vip: VipStatus, own: SpeakerStatus | None) -> Announcement:
    """What is known of the address `vip`; `own` is the status of its owner's speaker, None where it was not heard."""
    if vip.owner is None:
        return Announcement(None, False, "noOwner")
    if own is None:
        return Announcement(vip.owner, None)
    return by_owner(vip.owner, next((known for known in own.vips if known.address == vip.address), None), own)


def by_owner(owner: str, view: VipStatus | None, own: SpeakerStatus) -> Announcement:
    """What an owner does with an address. `own` is its speaker's status, and `view` the address in there."""
    if view is None:
        return Announcement(owner, False, "notYet")
    if view.announcing:
        return Announcement(owner, True, interfaces=view.interfaces, claim=view.claim)
    responder = _responder(view, own)
    # Without any interface, the links are at fault, and not their names.
    if responder and responder.interfaces and (wanted := responder.missing_interfaces.get(view.address)):
        return Announcement(
            owner,
            False,
            INTERFACE_MISSING,
            claim=view.claim,
            wanted_interfaces=wanted,
            own_interfaces=responder.interfaces,
        )
    other = view.owner if view.owner != owner else None
    return Announcement(owner, False, _reason(view, own), claim=view.claim, other=other)


def missing_interfaces(known: Announcement) -> str:
    """The sentence for the reason interfaceMissing."""
    wanted, own = few(known.wanted_interfaces), few(known.own_interfaces)
    return f"the L2Advertisement's `interfaces` names {wanted}, but the owner {known.owner} can announce only on {own}"


def _responder(view: VipStatus, own: SpeakerStatus) -> ResponderStatus | None:
    return own.responder if ipaddress.ip_address(view.address).version == 4 else own.ndp


def _reason(view: VipStatus, own: SpeakerStatus) -> str:
    if view.claim is not None and view.claim.state != "announcing":
        return view.claim.state
    if view.owner != own.node:
        return "otherOwner"
    responder = _responder(view, own)
    if responder is None:
        return "ipv6NotAnnounced"
    if responder.lease == "expired":
        return "leaseExpired"
    return "notYet" if responder.interfaces else "noInterface"
