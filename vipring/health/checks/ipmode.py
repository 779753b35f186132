"""Addresses whose status says `ipMode: Proxy`. kube-proxy has no rules for those (KEP-1860). Pure."""

from collections.abc import Iterator

from cluster.text import few
from vipring.health.catalog import Finding
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import of_services


def proxied_addresses(snapshot: Snapshot) -> set[tuple[str, str]]:
    """Return (Service, address) for each of vipring's addresses that has `ipMode: Proxy`."""
    proxied = {service.key: service.proxied for service in snapshot.services if service.proxied}
    rows = snapshot.table.addresses if snapshot.table and proxied else ()
    return {(key, row.address) for row in rows for key in row.services if row.address in proxied.get(key, ())}


def check_ip_modes(snapshot: Snapshot) -> Iterator[Finding]:
    """Report addresses with `ipMode: Proxy`: as an error, or as a warning if test connections to them work."""
    if not (pairs := proxied_addresses(snapshot)):
        return
    connections = (snapshot.inspection.connections if snapshot.inspection else None) or ()
    working = pairs <= {
        (connection.service, connection.address) for connection in connections if connection.opened
    }
    key, address = min(pairs)
    namespace, _, name = key.partition("/")
    listed = next((service.addresses for service in snapshot.services if service.key == key), ())
    path = f"/status/loadBalancer/ingress/{listed.index(address) if address in listed else 0}/ipMode"
    patch = f'[{{"op": "replace", "path": "{path}", "value": "VIP"}}]'
    effect = (
        "connections work only while the nodes' proxy ignores this field"
        if working
        else "kube-proxy does not forward it"
    )
    yield of_services(
        "IpModeProxy",
        sorted({key for key, _ in pairs}),
        f"its status has `ipMode: Proxy` for {few(sorted({address for _, address in pairs}))}, so {effect}",
        "vipring never sets this mode, so stop the controller that does, and then set ipMode to VIP with "
        f"`kubectl patch service -n {namespace} {name} --subresource=status --type=json -p '{patch}'`",
        "warning" if working else None,
    )
