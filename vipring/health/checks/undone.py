"""Reports the objects in which another program keeps undoing vipring's writes. Pure."""

from collections.abc import Iterator
from typing import Final

from cluster.config.resources.kinds import L2_STATUS
from cluster.text import few, shown
from vipring.health.catalog import Finding, finding
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import grouped

_REMEDY: Final = "find that program in the objects' managedFields, and have it leave them alone"
_REMEDIES: Final = {
    L2_STATUS.name: (
        "MetalLB deletes these objects whatever its class; "
        "ignore this while it runs, since no traffic is affected"
    )
}


def check_undone_writes(snapshot: Snapshot) -> Iterator[Finding]:
    """Report each kind of object in which vipring's writes keep being undone. `check_environment` covers Services."""
    writers = [(node, status.undone) for node, status in snapshot.heard().items()]
    writers += [("", reporter.status.undone) for reporter in snapshot.reporters if reporter.status]
    if (leader := snapshot.leader()) is not None:
        writers.append(("", leader.undone))
    keys = sorted({(kind, key) for _, undone in writers for kind in undone for key in undone[kind]})
    for kind, names in grouped(keys):
        yield finding(
            "WritesUndone",
            shown(kind),
            f"another program keeps undoing vipring's writes for {few(names)}, so vipring repeats them only rarely",
            _REMEDIES.get(kind, _REMEDY),
            nodes=(node for node, undone in writers if node and kind in undone),
        )
