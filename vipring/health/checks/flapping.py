"""Reports nodes that keep failing, so that their addresses keep moving. Pure."""

from collections.abc import Iterator
from typing import Final

from cluster.annotations import MAINTENANCE_LABEL
from speaker.journal.causes import Cause
from speaker.journal.failovers import FLAPPING, WINDOW_S
from speaker.ringstatus import FailoverStatus
from vipring.health.catalog import Finding, finding
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import named

_CAUSES: Final[frozendict[str, str]] = frozendict(
    {
        Cause.NODE_DEAD: "it stopped answering",
        Cause.LINK_LOST: "it lost a link or its service proxy",
        Cause.STALLED: "its speaker stalled",
    }
)


def flapping_nodes(snapshot: Snapshot) -> dict[str, FailoverStatus]:
    """Return the nodes that flap, each with the report of the speaker that has counted the most failures.

    The reports are not added up, because one failure moves addresses to several speakers.
    """
    reports = (report for status in snapshot.heard().values() for report in status.ring.failovers)
    often = (report for report in reports if report.times >= FLAPPING)
    return {report.node: report for report in sorted(often, key=lambda report: report.times)}


def check_flapping(snapshot: Snapshot) -> Iterator[Finding]:
    """Report each node that flaps."""
    rows = snapshot.table.addresses if snapshot.table is not None else ()
    for node, report in sorted(flapping_nodes(snapshot).items()):
        causes = ", or ".join(_CAUSES.get(cause, cause) for cause in report.causes)
        moved = (row for row in rows if row.owner == node or row.address == report.address)
        yield finding(
            "AddressFlapping",
            named("node", [node]),
            f"it has failed {report.times} times in {WINDOW_S / 60:g} minutes, "
            f"and each time interrupted addresses such as {report.address}: {causes}",
            f"Keep addresses off it with `kubectl label node {node} {MAINTENANCE_LABEL}=true`. "
            "Then repair its network or reduce its load, and remove the label. "
            f"`vipring timeline {report.address}` shows each move.",
            nodes=[node],
            services=(key for row in moved for key in row.services),
        )
