"""Layer 2 owners that are not on the segment of their address's subnet, such as a node at another site. Pure.

The election ignores subnets, as MetalLB's does, so that both pick the same owner in a mixed ring.
"""

import json
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from ipaddress import IPv4Interface, IPv6Interface, ip_interface
from typing import Final, NamedTuple

from cluster.address import Address, Network
from cluster.text import few
from speaker.decide.diagnosis import parse
from speaker.status import RANKED, ResponderStatus, SegmentStatus, SpeakerStatus, VipStatus
from vipring.health.catalog import Finding, finding
from vipring.health.checks.addresses import MOVE_S
from vipring.health.snapshot import Snapshot, seconds_between
from vipring.health.wording.subnets import question, subnets_of
from vipring.health.wording.words import named

LISTED: Final = 20
"""The most node names in a suggested node selector. For more nodes, the remedy suggests a label."""
_LABEL_LENGTH: Final = 63


class RemoteAddress(NamedTuple):
    """An address whose owner is outside `subnet`. `failed`: a connection of `doctor --connect` got no answer."""

    address: str
    services: tuple[str, ...]
    pool: str
    owner: str
    subnet: Network
    failed: bool


class _Segment:
    """The nodes with an address in one subnet, and the ARP or NDP sender IPs that identify their layer 2 segment."""

    def __init__(self, subnet: Network) -> None:
        self.subnet = subnet
        self.nodes: set[str] = set()
        self._senders: set[str] = set()
        self._hears = False

    def add(self, node: str, status: SpeakerStatus) -> None:
        self.nodes.add(node)
        for interface in self._interfaces(status):
            if any(own.network == self.subnet for own in _own(interface)):
                self._senders |= _senders(interface)
                self._hears |= bool(interface.heard)

    def is_heard(self, status: SpeakerStatus, on: Collection[str] = ()) -> bool | None:
        """Return whether a speaker receives frames from this segment, or None if that cannot be determined.

        If `on` is not empty, only those interfaces count.
        """
        interfaces = self._interfaces(status)
        # Speakers record each other's signed ARP/NDP frames. If the subnet has several nodes and none has recorded any,
        # as when signing is off, a lack of frames cannot show that a speaker is on another segment.
        audible = self._hears or len(self.nodes) == 1
        if not (interfaces and self._senders and audible and status.ring.enabled):
            return None
        hearing = (
            interface for interface in interfaces if interface.heard and (not on or interface.interface in on)
        )
        return any(self._senders & _senders(interface) for interface in hearing)

    def _interfaces(self, status: SpeakerStatus) -> tuple[SegmentStatus, ...]:
        return ((status.responder if self.subnet.version == 4 else status.ndp) or ResponderStatus()).segments


def _own(segment: SegmentStatus) -> Iterator[IPv4Interface | IPv6Interface]:
    for text in segment.addresses:
        with suppress(ValueError):
            yield ip_interface(text)


def _senders(segment: SegmentStatus) -> set[str]:
    return {*segment.heard, *(str(own.ip) for own in _own(segment))}


def _segments(heard: Mapping[str, SpeakerStatus]) -> dict[Network, _Segment]:
    found: dict[Network, _Segment] = {}
    for node, status in heard.items():
        for subnet in subnets_of([status]):
            found.setdefault(subnet, _Segment(subnet)).add(node, status)
    return found


def remote_addresses(snapshot: Snapshot) -> list[RemoteAddress]:
    """Return the addresses whose owner is not on their subnet's layer 2 segment, although an eligible node is."""
    heard = snapshot.heard()
    segments = _segments(heard).values()
    # Keep the subnets that some node lacks, since an address's owner cannot be outside a subnet that all nodes have.
    partial = [segment for segment in segments if len(segment.nodes) < len(heard)]
    connections = (snapshot.inspection.connections if snapshot.inspection else None) or ()
    unresolved = {connection.address for connection in connections if connection.unresolved}
    silent = {
        connection.address
        for connection in connections
        if connection.outcome == "timeout" and not (connection.opened or connection.restricted)
    }
    pools = {row.address: row.pool for row in (snapshot.table.addresses if snapshot.table else ())}
    found = []
    for node, status in heard.items() if partial else ():
        own = [segment.subnet for segment in segments if node in segment.nodes]
        for vip in status.vips:
            address = parse(vip.address)
            if address is None or not (vip.owner == node and vip.announcing and vip.services):
                continue
            if any(address in subnet for subnet in own) or not (around := _around(address, vip, partial)):
                continue
            hears = {segment.is_heard(status, vip.interfaces) for segment in around}
            # Give a new owner MOVE_S to receive ARP/NDP frames from other speakers. Just after its start or link-up it
            # has none, and would seem to be on another segment.
            settled = seconds_between(vip.claim.since if vip.claim else vip.since, status.now) >= MOVE_S
            deaf = hears == {False}
            # Decide whether a test connection failed because the owner is on the wrong segment. Failed ARP or NDP
            # resolution is evidence of that. A client behind a router may see just a timeout, which a firewall can
            # cause too. So a timeout is evidence only if the owner receives no frames from the address's segment.
            failed = True not in hears and (vip.address in unresolved or (deaf and vip.address in silent))
            if failed or (deaf and settled):
                pool = pools.get(vip.address, "")
                found.append(RemoteAddress(vip.address, vip.services, pool, node, around[0].subnet, failed))
    return found


def _around(address: Address, vip: VipStatus, segments: Collection[_Segment]) -> list[_Segment]:
    """Return the segments whose subnet contains the address, or [] if none has a node that could own it.

    `vip.ranking` lists only the first RANKED candidates for owner. If it has that many, it may have been cut off, so
    any node is assumed to be a candidate.
    """
    around = [segment for segment in segments if address in segment.subnet]
    eligible = len(vip.ranking) >= RANKED or any(
        not segment.nodes.isdisjoint(vip.ranking) for segment in around
    )
    return around if eligible else []


def check_remote_owners(snapshot: Snapshot) -> Iterator[Finding]:
    """Report addresses whose owner is outside their subnet, with one finding for each pool and subnet."""
    alike: dict[tuple[str, Network], list[RemoteAddress]] = {}
    for remote in remote_addresses(snapshot):
        alike.setdefault((remote.pool, remote.subnet), []).append(remote)
    segments = _segments(snapshot.heard()) if alike else {}
    for (pool, subnet), group in alike.items():
        owners = sorted({remote.owner for remote in group})
        failed = [remote.address for remote in group if remote.failed]
        cause = (
            f"{named('owner', owners)} {'has' if len(owners) == 1 else 'have'} no address in {subnet}, "
            f"unlike {few(sorted(segments[subnet].nodes))}"
        )
        if failed:
            cause += f", and connections to {few(failed)} get no answer"
        else:
            cause += (
                ", and no frame from a speaker on that segment arrives there, "
                f"so clients probably get no {question(subnet.version)} answer"
            )
        yield finding(
            "OwnerOutsideSubnet",
            named("address", [remote.address for remote in group]),
            cause,
            _remedy(snapshot, pool, segments[subnet], segments.values(), owners),
            nodes=owners,
            services=(key for remote in group for key in remote.services),
            severity="error" if failed else None,
        )


def _remedy(
    snapshot: Snapshot, pool: str, segment: _Segment, segments: Collection[_Segment], owners: Collection[str]
) -> str:
    """Suggest an L2Advertisement node selector that excludes `owners` and all other nodes off the segment."""
    inside = set[str]().union(*(other.nodes for other in segments if other.subnet.overlaps(segment.subnet)))
    others = {node: status for node, status in snapshot.heard().items() if node not in inside}
    outside = sorted(
        {*owners, *(node for node, status in others.items() if segment.is_heard(status) is False)}
    )
    steps = []
    if snapshot.table is not None and snapshot.table.config.source != "resources":
        steps.append(
            "a ConfigMap cannot select nodes, so apply the output of `vipring convert --live` and delete the ConfigMap"
        )
    theirs = [
        other.subnet for other in segments if other is not segment and not other.nodes.isdisjoint(outside)
    ]
    rows = snapshot.table.addresses if snapshot.table else ()
    addresses = [address for row in rows if row.elected and (address := parse(row.address))]
    if served := [str(subnet) for subnet in theirs if any(address in subnet for address in addresses)]:
        steps.append(f"give the addresses in {few(served)} a pool and an L2Advertisement of their own")
    if len(outside) <= LISTED and all(len(node) <= _LABEL_LENGTH for node in outside):
        expression = f"{{key: kubernetes.io/hostname, operator: NotIn, values: {json.dumps(outside)}}}"
    else:
        steps.append(f"give {few(outside)}, which are not on that segment, the label remote=true")
        expression = '{key: remote, operator: NotIn, values: ["true"]}'
    where = f"each L2Advertisement of {f'pool {pool}' if pool else 'the pool'}"
    steps.append(f"add to the spec of {where}: `nodeSelectors: [{{matchExpressions: [{expression}]}}]`")
    return "; then ".join(steps)
