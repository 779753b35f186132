"""Reports Services that exceed one of vipring's size limits. Pure."""

from collections.abc import Iterator

from cluster.limits import past
from vipring.health.catalog import Finding
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import grouped, of_services


def check_limits(snapshot: Snapshot) -> Iterator[Finding]:
    """Report the Services that a speaker lists as too large, with one finding for each exceeded limit."""
    found = snapshot.table.past_limits if snapshot.table is not None else {}
    for limit, keys in grouped((limit, key) for key, limits in sorted(found.items()) for limit in limits):
        yield of_services(
            "ServiceTooLarge",
            keys,
            f"it has {past(limit)}",
            "make it smaller, or split it into several Services",
        )
