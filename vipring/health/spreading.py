"""The shares of spread addresses, and the finding for spreading that is asked for but not in force. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from vipring.health.catalog import Finding, finding
from vipring.health.obstacles import obstacles
from vipring.health.snapshot import Snapshot
from vipring.health.words import named


def shares_by_address(snapshot: Snapshot) -> dict[str, dict[str, float]]:
    """Each node's fraction of new connections, as the owner spreads them. For BGP, as the table's speaker would."""
    found: dict[str, dict[str, float]] = {}
    table = snapshot.table
    if table is None:
        return found
    heard = snapshot.heard()
    owners = {row.address: row.owner for row in table.addresses if row.elected}
    for node, status in (*heard.items(), (None, table)):
        for each in status.spread:
            # With several interfaces, that with the most nodes stands for all.
            if shares := max(each.shares.values(), key=len, default=None):
                found.update((address, shares) for address in each.addresses if owners.get(address) == node)
    return found


def check_spreading(snapshot: Snapshot) -> Iterator[Finding]:
    """One finding for each reason why announcing nodes do not spread, or leave out other nodes."""
    table = snapshot.table
    if table is None:
        return
    services = {row.address: row.services for row in table.addresses}
    announcers = {row.address: (*row.nodes, row.owner) if row.owner else row.nodes for row in table.addresses}
    for each in obstacles(snapshot.heard(), table, announcers):
        keys = sorted({key for address in each.addresses for key in services.get(address, ())})
        yield finding(
            "NotSpread",
            named("node", each.nodes),
            f"left out of spreading, because {each.why}",
            f"see the requirements in docs/spread.md, and `vipring explain {(keys or each.addresses)[0]}`",
            nodes=each.nodes,
            services=keys,
        )
