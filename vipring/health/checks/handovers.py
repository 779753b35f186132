"""Reports stuck handovers, in which an address's next owner is reachable but does not take it over. Pure."""

from collections.abc import Iterator
from typing import Final

from cluster.remedies.advice import Advice
from cluster.remedies.announcement import Announcement, Owner
from cluster.text import few
from speaker.status import SpeakerStatus, VipStatus
from vipring.health.announcements import INTERFACE_MISSING, by_owner, missing_interfaces
from vipring.health.catalog import Finding, finding
from vipring.health.snapshot import Snapshot, seconds_between
from vipring.health.wording.words import named

PENDING_S: Final = 10.0
"""How long an address handover may take before it is reported as stuck.

A lower value would report a next owner whose API watches merely lag a little.
"""


def check_handovers(snapshot: Snapshot) -> Iterator[Finding]:
    """Report stuck address handovers, grouped by successor and cause. TwoOwners covers those where both announce."""
    heard = snapshot.heard()
    views: dict[str, dict[str, VipStatus]] = {}
    pending: dict[tuple[str, str, str], list[tuple[str, VipStatus]]] = {}
    for node, status in sorted(heard.items()):
        for vip in status.vips:
            claim = vip.claim
            if not (vip.announcing and claim and claim.state == "handingOver" and claim.holder):
                continue
            successor = heard.get(claim.holder)
            if claim.holder not in views:
                views[claim.holder] = {vip.address: vip for vip in (successor.vips if successor else ())}
            view = views[claim.holder].get(vip.address)
            if seconds_between(claim.since, status.now) >= PENDING_S and not (view and view.announcing):
                alike = claim.holder, *_why(claim.holder, view, successor)
                pending.setdefault(alike, []).append((node, vip))
    for (name, why, remedy), group in pending.items():
        former = sorted({node for node, _ in group})
        yield finding(
            "HandoverPending",
            named("address", [vip.address for _, vip in group]),
            f"it is still announced by {few(former)}, because the successor {name} does not take over: {why}",
            remedy or Advice(Owner.NOT_YET, nodes=(name,)).text,
            nodes=(*former, name),
            services=(key for _, vip in group for key in vip.services),
        )


def _why(name: str, view: VipStatus | None, status: SpeakerStatus | None) -> tuple[str, str]:
    """Return why an address's next owner, the node `name`, does not announce it, and a remedy or ""."""
    if status is None:
        return "its speaker did not answer", ""
    if view is None or view.owner != name:
        if not status.api.connected:
            return "it has lost the API server", f"restore the connection from {name} to the API server"
        return "it does not consider itself the owner", ""
    known = by_owner(name, view, status)
    if known.reason == INTERFACE_MISSING:
        return missing_interfaces(known), Advice(Announcement.INTERFACE_MISSING, nodes=(name,)).text
    return f"it is elected, but does not announce ({known.reason})", ""
