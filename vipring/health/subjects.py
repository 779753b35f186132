"""Which findings a command shows, if it is about one part of the cluster. Pure."""

from collections.abc import Collection, Iterable

from vipring.health.catalog import CATALOG, Finding
from vipring.health.catalog.kinds import Subject
from vipring.health.findings import findings
from vipring.health.snapshot import Snapshot


def about(snapshot: Snapshot, subject: Subject, node: str | None = None) -> list[Finding]:
    """Return the findings on one topic, such as BGP. With `node`, findings about other nodes are omitted."""
    found = (each for each in findings(snapshot) if subject & CATALOG[each.id].subject)
    return [each for each in found if node is None or not each.nodes or node in each.nodes]


def about_configuration(snapshot: Snapshot) -> list[Finding]:
    """The findings about the configuration, or about any Service."""
    return [each for each in findings(snapshot) if each.services or Subject.CONFIG & CATALOG[each.id].subject]


def about_services(
    found: Iterable[Finding], keys: Collection[str], *, by_bgp: bool, pending: bool = False
) -> list[Finding]:
    """Return the findings that name a Service in `keys`, and general ones on the ring or the configuration.

    `by_bgp` adds general findings on BGP. `pending`, for a Service without an address, adds those on allocation.
    """
    shared = Subject.RING | Subject.CONFIG | (Subject.BGP if by_bgp else Subject.NONE)
    shared |= Subject.ALLOCATION if pending else Subject.NONE
    # Without a leading controller no Service gets an address, so show these two findings for any pending Service, even
    # one that they do not name.
    stopping = ("ControllerAbsent", "NoLeader") if pending else ()
    return [
        each
        for each in found
        if each.id in stopping
        or any(key in keys for key in each.services)
        or (CATALOG[each.id].subject & shared and (each.nodes or not each.services))
    ]
