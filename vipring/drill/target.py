"""What a drill would do, and whether it may: from the statuses of speakers, before anything happens. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.objects import Service
from cluster.text import shown
from speaker.status import SpeakerStatus, VipStatus
from vipring.drill.errors import DrillError
from vipring.drill.website import Website
from vipring.health.announcements import announcement

DNS_PORT = 53
DNS_QUESTION = b"vr\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x01"
"""For the name servers of the root: every DNS server answers, if only to refuse."""


@dataclass(frozen=True, slots=True)
class Door:
    """Where a client asks. `question` is what makes a UDP port answer; a TCP port answers a connection, or for a `website`."""

    port: int
    protocol: str
    question: bytes = b""
    website: Website | None = None


@dataclass(frozen=True, slots=True)
class Moving:
    """An address of the same owner. `heir` is None where no other node could announce it."""

    address: str
    services: tuple[str, ...]
    heir: str | None


@dataclass(frozen=True, slots=True)
class Target:
    """One drill: `heirs` may take the address over, the first of them in the ring's order should."""

    service: str
    address: str
    door: Door
    owner: str
    heirs: tuple[str, ...]
    moving: tuple[Moving, ...]


def door(service: Service, question: bytes | None, website: Website | None = None) -> Door:
    """The port to ask: the website's, else the first TCP port, else a UDP port that a question is known for. Raises DrillError."""
    ports = service.spec.ports
    if website is not None:
        tcp = [port.port for port in ports if port.protocol == "TCP"]
        if website.port not in tcp:
            raise DrillError(
                f"{service.metadata.key} has no TCP port {website.port}, which --url asks for; "
                f"its TCP ports: {', '.join(map(str, tcp)) or 'none'}"
            )
        return Door(website.port, "TCP", website=website)
    if question is None:
        for port in ports:
            if port.protocol == "TCP":
                return Door(port.port, "TCP")
    for port in ports:
        if port.protocol == "UDP" and (question or port.port == DNS_PORT):
            return Door(port.port, "UDP", question or DNS_QUESTION)
    raise DrillError(
        f"{service.metadata.key} has no UDP port"
        if question
        else f"{service.metadata.key} has no TCP port: say with --udp-question what makes its UDP port answer"
    )


def owned(key: str, seen: SpeakerStatus, preferred: str | None = None) -> VipStatus:
    """An address of the Service that has an owner, as some speaker sees it: `preferred`, else the first. Raises DrillError."""
    found = [vip for vip in seen.vips if key in vip.services and vip.owner is not None]
    if not found:
        if any(key in route.services for route in seen.routes):
            raise DrillError(
                f"{key} is announced by BGP, by every node that can: a drill practises how one owner follows another"
            )
        raise DrillError(f"nobody announces {key}: `vipring explain {key}` says why")
    return next((vip for vip in found if vip.address == preferred), found[0])


def target(
    service: Service, address: str, own: SpeakerStatus, way_in: Door, *, by_hand: bool = False
) -> Target:
    """What a drill for this address would do. `own` is the whole status of its owner's speaker.

    Raises DrillError where the owner does not announce the address, where nobody could take it over, or where the speaker
    would not come back as it was.
    """
    key, node = service.metadata.key, own.node
    vip = next((vip for vip in own.vips if vip.address == address and vip.owner == node), None)
    if vip is None or not announcement(vip, own).announcing:
        raise DrillError(f"{node} owns {address}, but does not announce it: `vipring explain {key}` says why")
    heirs = tuple(name for name in vip.ranking if name != node)
    if not heirs:
        others = ", ".join(f"{name} {reason}" for name, reason in sorted(vip.excluded.items()))
        raise DrillError(
            f"no other node could take {address} over from {node}: clients would wait until its speaker is back "
            f"({others or 'there is no other live speaker'})"
        )
    if not by_hand:
        _comes_back(own)
    moving = tuple(
        Moving(other.address, other.services, next((name for name in other.ranking if name != node), None))
        for other in own.vips
        if other.owner == node and other.address != address
    )
    return Target(key, address, way_in, node, heirs, moving)


def _comes_back(own: SpeakerStatus) -> None:
    """Whether a speaker that starts again would announce what it announces now. Raises DrillError."""
    if own.config.stale:
        raise DrillError(
            f"a speaker that starts again would have no configuration: mend the ConfigMap first "
            f"({shown(own.config.error or '', 500)})"
        )
    if not own.api.connected:
        raise DrillError(
            f"the speaker on {own.node} does not reach the API server, and could not start again "
            f"({shown(own.api.error or '', 500)})"
        )
