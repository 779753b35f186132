"""What makes `explain` exit with 1, and what it says of each address. Causes and remedies are in `vipring.health`. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from cluster.text import few
from speaker.decide.diagnosis import parse, why_nobody
from speaker.status import ESTABLISHED, ServiceDiagnosis, SpeakerStatus
from vipring.health.announcements import Announcement, Routing, metallb_nodes
from vipring.health.wording.sentences import missing


class Findings(NamedTuple):
    """Lines for the user. `remarks` are good to know, but no client is known to be affected."""

    errors: list[str]
    remarks: list[str]

    def add(self, line: str, *, error: bool) -> None:
        """Add a line of either kind."""
        (self.errors if error else self.remarks).append(line)


def of_service(
    key: str,
    namespace: str,
    status: SpeakerStatus,
    heard: Mapping[str, SpeakerStatus],
    layer2: Mapping[str, Announcement],
    bgp: Mapping[str, Routing],
    *,
    all_asked: bool,
) -> Findings:
    """Whether clients reach a Service. `status` is that of the speaker asked first, `heard` has all by node.

    `all_asked`: the speakers that are not in `heard` did not answer.
    """
    diagnosis = status.service or ServiceDiagnosis(key)
    found = Findings([], [f"{key}: {note}" for note in diagnosis.notes])
    if diagnosis.problem is not None:
        found.errors.append(f"{key}: {missing(diagnosis, status, namespace)}")
    else:
        answered = {vip.address for vip in status.vips if vip.announcing}
        for address, owner in layer2.items():
            dead = all_asked and not status.ring.enabled and address not in answered
            _by_layer2(found, address, owner, presumed_dead=dead)
        for address, known in bgp.items():
            _by_bgp(found, address, known, heard, metallb_nodes(status), alone=address not in layer2)
        found.errors.extend(_unserved(diagnosis, status, [*layer2, *bgp]))
    return found


def _by_layer2(found: Findings, address: str, known: Announcement, *, presumed_dead: bool) -> None:
    """An owner that is not heard counts as announcing while a ring would replace it if it died."""
    if known.owner is None:
        found.errors.append(f"{address} has no owner on layer 2")
    elif known.announcing is False:
        found.errors.append(f"{address} is not announced by its owner {known.owner} ({known.reason})")
    elif known.announcing is None:
        found.add(
            f"{address}: its owner {known.owner} has not confirmed that it announces", error=presumed_dead
        )


def _by_bgp(
    found: Findings,
    address: str,
    known: Routing,
    heard: Mapping[str, SpeakerStatus],
    foreign: Collection[str],
    *,
    alone: bool,
) -> None:
    """One node is enough for clients. `alone`: layer 2 does not announce the address too.

    `foreign` nodes run MetalLB's speaker, which cannot be asked. They count as announcing.
    """
    if unasked := [node for node in known.unknown if node in foreign]:
        found.remarks.append(
            f"{address}: MetalLB's speaker on {few(unasked)} should announce it, and cannot be asked"
        )
    if known.announcing or unasked:
        if broken := [node for node in known.failing if heard[node].peers]:
            found.remarks.append(f"{address}: no router has its route from {few(broken)}")
        if without := [peer for peer, nodes in known.peers.items() if not nodes and not known.unknown]:
            found.remarks.append(f"{address}: no node sends its route to {few(without)}")
    elif known.unknown and not known.peers:
        found.remarks.append(f"{address}: whether a router has its route is unknown")
    else:
        # Beside layer 2, BGP counts only where it is meant to work: many clusters have an advertisement and no peer.
        down = any(peer.state != ESTABLISHED for node in known.failing for peer in heard[node].peers)
        unheard = f" from {few(known.failing)}; the other nodes were not heard" if known.unknown else ""
        found.add(f"no router has a route to {address}{unheard}", error=alone or down)


def _unserved(
    diagnosis: ServiceDiagnosis, status: SpeakerStatus, announced: Collection[str]
) -> Iterator[str]:
    """What affects clients of a Service though one of its addresses may be announced."""
    key, known = diagnosis.service, set(map(parse, announced))
    if others := [text for text in diagnosis.addresses if parse(text) not in known]:
        yield f"{key}: its status shows {few(others)}, which no speaker announces"
    users = (*(vip.services for vip in status.vips), *(route.services for route in status.routes))
    if not diagnosis.ready_endpoints and any(key in each and len(each) > 1 for each in users):
        yield f"{key}: {why_nobody('noReadyEndpoint', diagnosis.endpoints)}"
