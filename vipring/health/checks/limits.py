"""The finding for Services that are past a limit. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.limits import past
from vipring.health.catalog import Finding
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import grouped, of_services


def check_limits(snapshot: Snapshot) -> Iterator[Finding]:
    """One finding for each limit, as a speaker reports them."""
    found = snapshot.table.past_limits if snapshot.table is not None else {}
    for limit, keys in grouped((limit, key) for key, limits in sorted(found.items()) for limit in limits):
        yield of_services(
            "ServiceTooLarge", keys, past(limit), "make it smaller, or split it into several Services"
        )
