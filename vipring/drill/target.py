"""Determines from the speakers' statuses what a drill would affect, and whether it is safe to run. Pure."""

from dataclasses import dataclass

from cluster.objects import Service
from cluster.text import shown
from speaker.status import SpeakerStatus, VipStatus
from vipring.drill.errors import DrillError
from vipring.drill.website import Website
from vipring.health.announcements import announcement

DNS_PORT = 53
DNS_QUERY = b"vr\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x01"
"""A DNS query for the root's NS records. Every DNS server replies to it, if only with a refusal."""


@dataclass(frozen=True, slots=True)
class DrillPort:
    """The Service port that the drill's client tests, and the request that it sends.

    `question` is the UDP payload. For TCP, the client requests `website` if that is set, and otherwise only connects.
    """

    port: int
    protocol: str
    question: bytes = b""
    website: Website | None = None


@dataclass(frozen=True, slots=True)
class Moving:
    """Another address of the node under test, which fails over too. `heir` is its successor node, if any."""

    address: str
    services: tuple[str, ...]
    heir: str | None


@dataclass(frozen=True, slots=True)
class Target:
    """The address that a drill tests, with its owner. `successors` lists the possible successors in election order."""

    service: str
    address: str
    drill_port: DrillPort
    owner: str
    successors: tuple[str, ...]
    moving: tuple[Moving, ...]


def drill_port(service: Service, question: bytes | None, website: Website | None = None) -> DrillPort:
    """Choose the Service port to test. Raises DrillError if none is suitable.

    It is the website's port if one is given, or the first UDP port if the payload `question` is given. Otherwise it is
    the first TCP port, or else UDP port 53.
    """
    ports = service.spec.ports
    if website is not None:
        tcp = [port.port for port in ports if port.protocol == "TCP"]
        if website.port not in tcp:
            raise DrillError(
                f"{service.metadata.key} has no TCP port {website.port}, which --url asks for; "
                f"its TCP ports: {', '.join(map(str, tcp)) or 'none'}"
            )
        return DrillPort(website.port, "TCP", website=website)
    if question is None:
        for port in ports:
            if port.protocol == "TCP":
                return DrillPort(port.port, "TCP")
    for port in ports:
        if port.protocol == "UDP" and (question or port.port == DNS_PORT):
            return DrillPort(port.port, "UDP", question or DNS_QUERY)
    raise DrillError(
        f"{service.metadata.key} has no UDP port"
        if question
        else f"{service.metadata.key} has no TCP port: give --udp-question a payload that its UDP port answers"
    )


def owned(key: str, seen: SpeakerStatus, preferred: str | None = None) -> VipStatus:
    """Return an address of the Service `key` for which the speaker's status `seen` shows a layer 2 owner.

    The address `preferred` is chosen if it qualifies, else the first that does. Raises DrillError if none does.
    """
    found = [vip for vip in seen.vips if key in vip.services and vip.owner is not None]
    if not found:
        if any(key in route.services for route in seen.routes):
            raise DrillError(
                f"{key} is announced by BGP, by every node that can: "
                "a drill only tests a layer 2 address, which moves from one owner to the next"
            )
        raise DrillError(f"nobody announces {key}: `vipring explain {key}` says why")
    return next((vip for vip in found if vip.address == preferred), found[0])


def target(
    service: Service, address: str, own: SpeakerStatus, way_in: DrillPort, *, by_hand: bool = False
) -> Target:
    """Return what a drill of `address` would affect. `own` is the full status of the owner's speaker.

    Raises DrillError if the owner does not announce the address, if no other node could take it over, or if the
    speaker could not resume after a restart.
    """
    key = service.metadata.key
    node = own.node
    vip = next((vip for vip in own.vips if vip.address == address and vip.owner == node), None)
    if vip is None or not announcement(vip, own).announcing:
        raise DrillError(f"{node} owns {address}, but does not announce it: `vipring explain {key}` says why")
    successors = tuple(name for name in vip.ranking if name != node)
    if not successors:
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
    return Target(key, address, way_in, node, successors, moving)


def _comes_back(own: SpeakerStatus) -> None:
    """Raise DrillError if the speaker could not resume its announcements after a restart."""
    if own.config.stale:
        raise DrillError(
            f"a speaker that starts again may lack the last good configuration: correct the error first "
            f"({shown(own.config.error or '', 500)})"
        )
    if not own.api.connected:
        raise DrillError(
            f"the speaker on {own.node} does not reach the API server, and could not start again "
            f"({shown(own.api.error or '', 500)})"
        )
