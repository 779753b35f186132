"""The annotations that are written together with a Service's status, and the warnings of such a write. Pure."""

import dataclasses
from collections.abc import Iterator

from cluster.annotations import FORMER, FROM_POOL, OLD_FROM_POOL, RESERVED, UNANNOUNCED
from cluster.eventreasons import OnService
from cluster.objects import Service
from cluster.services.families import version_in
from cluster.services.slim import DEPRECATED_PREFIX
from cluster.text import shown
from controller.allocator import Allocator
from controller.allocator.outcome import EventFact, Outcome
from controller.allocator.reasons import listed


def annotations_for(outcome: Outcome, allocator: Allocator) -> dict[str, str | None]:
    """The annotations that are written with the status; None removes one."""
    found = {FROM_POOL: outcome.pool, OLD_FROM_POOL: None} if allocator.source == "resources" else {}
    own = {RESERVED: outcome.reserved, FORMER: outcome.former, UNANNOUNCED: outcome.unannounced}
    return found | {name: text or None for name, text in own.items() if text is not None}


def with_reservation(service: Service, outcome: Outcome, *, contested: bool) -> Outcome:
    """Return `outcome` with the value for the annotation RESERVED, a backup copy of the Service's addresses.

    The annotation is added if `contested`, which means that another controller overwrites the status. After a restart,
    this controller reads the addresses from it. It stays until the addresses change, because the other controller
    might write again at any time.
    """
    present = service.metadata.annotations.get(RESERVED)
    if present is None and not contested:
        return outcome
    text = ",".join(map(str, outcome.addresses))
    return dataclasses.replace(outcome, reserved=text if contested or present == text else "")


def change_warnings(service: Service, allocator: Allocator) -> Iterator[EventFact]:
    """Yield warnings about deprecated annotations, and about a status with several addresses of one family.

    They are posted only along with a status write, and only if the configuration comes from `metallb.io` resources.
    """
    if allocator.source != "resources":
        return
    ips = [shown(entry.ip) for entry in service.status.load_balancer.ingress if entry.ip]
    if len(ips) > len(set(map(version_in, ips))):
        text = f"Failed to retrieve LBIPs IPFamily for {listed(ips, allocator.source)}: several are of one family"
        yield EventFact("Warning", OnService.NO_LB_IPS_IP_FAMILY, text)
    for key in sorted(service.metadata.annotations):
        if key.startswith(DEPRECATED_PREFIX) and key != OLD_FROM_POOL:
            yield EventFact(
                "Warning", OnService.DEPRECATED_ANNOTATION, f"Service uses deprecated annotation {key}"
            )
