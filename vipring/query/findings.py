"""Produces the errors and warnings of `explain` for each address. `vipring.health` has causes and remedies. Pure."""

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from cluster.text import few
from speaker.decide.diagnosis import parse, why_nobody
from speaker.status import ESTABLISHED, ServiceDiagnosis, SpeakerStatus
from vipring.health.announcements import Announcement, Routing, metallb_nodes
from vipring.health.wording.sentences import missing


class Findings(NamedTuple):
    """The messages of `explain`. `remarks` are warnings about things that are not known to affect clients."""

    errors: list[str]
    remarks: list[str]

    def add(self, line: str, *, error: bool) -> None:
        """Append `line` to the errors if `error` is true, and else to the warnings."""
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
    remedy: str = "",
) -> Findings:
    """Return errors and warnings on whether clients can reach the Service `key`.

    `status` is from the first queried speaker, and `heard` has all statuses by node. `all_asked` means that announcing
    speakers missing from `heard` were queried but did not respond. `remedy` is that of the Service's problem.
    """
    diagnosis = status.service or ServiceDiagnosis(key)
    found = Findings([], [f"{key}: {note}" for note in diagnosis.notes])
    if diagnosis.problem is not None:
        cause = f"{key}: {missing(diagnosis, status, namespace)}"
        found.errors.append(f"{cause}. {remedy}" if remedy else cause)
    else:
        answered = {vip.address for vip in status.vips if vip.announcing}
        for address, owner in layer2.items():
            dead = all_asked and not status.ring.enabled and address not in answered
            _add_layer2_messages(found, address, owner, presumed_dead=dead)
        for address, known in bgp.items():
            _add_bgp_messages(
                found, address, known, heard, metallb_nodes(status), alone=address not in layer2
            )
        found.errors.extend(_unserved(diagnosis, status, [*layer2, *bgp]))
    return found


def _add_layer2_messages(found: Findings, address: str, known: Announcement, *, presumed_dead: bool) -> None:
    """Add a message to `found` unless the owner confirms that it announces a layer 2 address.

    An owner that does not respond normally causes a warning: it is probably alive, or memberlist would have detected
    its failure and the address would have moved. `presumed_dead`, for speakers without memberlist, makes it an error.
    """
    if known.owner is None:
        found.errors.append(f"{address} has no owner on layer 2")
    elif known.announcing is False:
        found.errors.append(f"{address} is not announced by its owner {known.owner} ({known.reason})")
    elif known.announcing is None:
        found.add(
            f"{address}: its owner {known.owner} has not confirmed that it announces", error=presumed_dead
        )


def _add_bgp_messages(
    found: Findings,
    address: str,
    known: Routing,
    heard: Mapping[str, SpeakerStatus],
    foreign: Collection[str],
    *,
    alone: bool,
) -> None:
    """Add messages on an address's missing BGP routes to `found`. They are only warnings if any node advertises it.

    `alone` means that the address is not announced on layer 2 too. `foreign` nodes run MetalLB's speaker, which cannot
    be queried, and are assumed to advertise.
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
        # For an address that is also announced on layer 2, a missing route is an error only if a BGP session is down.
        # Otherwise it is a warning, because many clusters have a BGPAdvertisement without any peer.
        down = any(peer.state != ESTABLISHED for node in known.failing for peer in heard[node].peers)
        unheard = f" from {few(known.failing)}; the other nodes did not answer" if known.unknown else ""
        found.add(f"no router has a route to {address}{unheard}", error=alone or down)


def _unserved(
    diagnosis: ServiceDiagnosis, status: SpeakerStatus, announced: Collection[str]
) -> Iterator[str]:
    """Yield errors for a partly served Service: an unannounced address, or a shared one without ready endpoints."""
    key = diagnosis.service
    known = set(map(parse, announced))
    if others := [text for text in diagnosis.addresses if parse(text) not in known]:
        yield f"{key}: its status shows {few(others)}, which no speaker announces"
    users = (*(vip.services for vip in status.vips), *(route.services for route in status.routes))
    if not diagnosis.ready_endpoints and any(key in user and len(user) > 1 for user in users):
        yield f"{key}: {why_nobody('noReadyEndpoint', diagnosis.endpoints)}"
