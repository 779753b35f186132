"""Rebuilds the speakers' answers about one Service from a bundle's snapshot, for `vipring explain --from`. Pure.

A snapshot has the table of all addresses and each speaker's brief status. It lacks the nodes that rank below the
first three, the reasons of excluded nodes, the relay groups, and the routes that each peer gets.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from speaker.status import RouteStatus, ServiceDiagnosis, SpeakerStatus, VipStatus
from vipring.health.checks.addresses import address_rows, routing_nodes
from vipring.health.snapshot import Snapshot
from vipring.kube.installation import meanings, service_namespaces

LIMITS: Final = (
    "a bundle holds only the first three nodes of a ranking, and no relay groups or routes by peer"
)


def saved_key(snapshot: Snapshot, text: str, namespace: str | None) -> str:
    """Return the NAMESPACE/NAME that `text` means. Of several meanings, a Service of the snapshot is preferred."""
    meant = meanings(text, service_namespaces(None if namespace == snapshot.namespace else namespace))
    listed = {service.key for service in snapshot.services}
    return next((key for key in meant.keys if key in listed), meant.usual)


def saved_status(snapshot: Snapshot, table: SpeakerStatus, key: str) -> SpeakerStatus | None:
    """Return what the speaker that gave `table` would have said of a Service, or None if the table lacks it."""
    rows = [row for row in table.addresses if key in row.services]
    diagnosis = next((entry for entry in table.unserved if entry.service == key), None)
    if diagnosis is None and not rows:
        return None
    heard = snapshot.heard()
    owned = {vip.address: vip for status in heard.values() for vip in status.vips if vip.owner == status.node}
    vips = (
        replace(owned[row.address], claim=None)
        if row.address in owned
        else VipStatus(row.address, row.services, row.owner, False, row.since)
        for row in rows
        if row.elected
    )
    routes = (
        RouteStatus(
            row.address, row.services, _advertising(snapshot, routing_nodes(row, table), row.address), False
        )
        for row in rows
        if row.routed
    )
    served = ServiceDiagnosis(
        key,
        type="LoadBalancer",
        addresses=tuple(row.address for row in rows),
        pools=tuple(dict.fromkeys(row.pool for row in rows)),
    )
    return replace(table, service=diagnosis or served, vips=tuple(vips), routes=tuple(routes))


def _advertising(snapshot: Snapshot, nodes: tuple[str, ...], address: str) -> tuple[str, ...]:
    """Return those of `nodes` that have a session which carries routes of the address's IP version."""
    heard = snapshot.heard()
    version = 6 if ":" in address else 4
    return tuple(node for node in nodes if node in heard and version in (heard[node].routed_versions or ()))


def saved_errors(snapshot: Snapshot, key: str) -> Iterator[str]:
    """Yield a line for each of a Service's addresses that is not announced."""
    for row in address_rows(snapshot):
        if key in row.services and row.state == "unannounced":
            yield f"{row.address} is not announced: {row.reason}"
