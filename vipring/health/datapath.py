"""Which connections `doctor --connect` opens, and what their outcomes mean. Pure.

A connection to the address passes the network, the node's firewall, kube-proxy and a Pod. One to the NodePort passes the
same kube-proxy and Pod, but not the address. Together with the other Services' outcomes, that locates a fault.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from ipaddress import ip_address
from typing import Final, NamedTuple

from cluster.text import few
from speaker.status import AddressStatus
from vipring.health.catalog import Finding, finding
from vipring.health.environment import not_checked
from vipring.health.inspection import Connection
from vipring.health.snapshot import ServiceFacts, Snapshot

_WORDS: Final = {
    "refused": "refused",
    "timeout": "timed out",
    "unreachable": "host unreachable",
    "noRoute": "not sent",
}


def wanted_connections(snapshot: Snapshot) -> list[Connection]:
    """One for each announced address of each Service, to its first TCP port. Only IP addresses are named, never hosts."""
    hosts = {node.name: node.address for node in snapshot.nodes if _is_address(node.address)}
    found = []
    for row, service in _announced(snapshot):
        if port := next((each for each in service.ports if each.protocol == "TCP"), None):
            node = row.owner or row.nodes[0]
            found.append(
                Connection(
                    service=service.key,
                    address=row.address,
                    port=port.port,
                    pool=row.pool,
                    owner=row.owner or "",
                    restricted=service.restricted,
                    node=node,
                    node_address=hosts.get(node, ""),
                    node_port=port.node_port if node in hosts else 0,
                )
            )
    return found


def _announced(snapshot: Snapshot) -> Iterator[tuple[AddressStatus, ServiceFacts]]:
    """What is not announced has a finding already."""
    services = {each.key: each for each in snapshot.services}
    withheld = {
        vip.address
        for node, status in snapshot.heard().items()
        for vip in status.vips
        if vip.owner == node and not vip.announcing
    }
    table = snapshot.table
    unserved = {each.service for each in table.unserved} if table else set()
    for row in table.addresses if table else ():
        if _is_address(row.address) and ((row.owner and row.address not in withheld) or row.nodes):
            yield from (
                (row, services[key]) for key in row.services if key in services and key not in unserved
            )


def _is_address(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


class _Fault(NamedTuple):
    """Where connections end. `cause` has {} for them. Without `certain`, the user's machine may be the cause."""

    what: str
    cause: str
    remedy: str
    node: str = ""
    certain: bool = True


class _Evidence:
    """What works, by the connections that succeeded."""

    def __init__(self, connections: Sequence[Connection]) -> None:
        good = [each for each in connections if each.outcome == "connected"]
        self.networks = {_network(each) for each in good}
        self.owners = {each.owner for each in good}
        self.node_ports = {each.node for each in connections if each.node_outcome == "connected"}
        self.owners_in: dict[tuple[str, bool], set[str]] = {}
        for each in connections:
            self.owners_in.setdefault(_network(each), set()).add(each.owner)

    def fault(self, failed: Connection) -> _Fault:
        """The likeliest place at which a connection ends."""
        node, pool, owner = failed.node, failed.pool, failed.owner
        arrives = _network(failed) in self.networks
        if failed.outcome == "noRoute":
            remedy = "run doctor where the clients are"
            return _Fault("this machine", "it has no route to {}", remedy, certain=False)
        if failed.node_outcome == "connected" and owner:
            remedy = f"look for the address in the firewall of {node}"
            if arrives:
                cause = f"{node} announces {{}}, but does not forward it; the NodePort on {node} works"
                return _Fault(f"node {node}", cause, remedy, node)
            if len(self.owners_in[_network(failed)]) == 1:
                # With one owner for the whole pool, nothing shows that packets from here arrive at all.
                cause = (
                    f"{node} announces {{}}, and its NodePort works: either {node} does not forward the address, "
                    f"or this machine does not reach pool {pool}"
                )
                remedy += f", then check the route from here to pool {pool}"
                return _Fault(f"node {node} or the way to it", cause, remedy, node, certain=False)
        answered = failed.outcome == failed.node_outcome == "refused"
        if not arrives and not answered:
            beside = "; NodePorts work" if self.node_ports else ""
            cause = f"none of its addresses answers this machine: {{}}{beside}"
            remedy = "check the routes and firewalls between here and the pool, or run doctor where the clients are"
            return _Fault(f"pool {pool}", cause, remedy, certain=False)
        if failed.node_outcome == "connected":
            cause = f"{{}} does not answer, but the NodePort on {node} works"
            return _Fault("BGP routes", cause, "check the router's table, and the firewall of each next hop")
        if owner and not answered and owner not in self.owners | self.node_ports:
            cause = f"nothing that {node} announces answers, while other nodes do: {{}}"
            return _Fault(f"node {node}", cause, f"check the firewall and kube-proxy on {node}", node)
        beside = f", nor does the NodePort on {node}" if failed.node_outcome else ""
        remedy = "check the Service's targetPort, its Pods and their network policies"
        return _Fault(f"Service {failed.service}", f"{{}} accepts no connection{beside}", remedy)


def _network(connection: Connection) -> tuple[str, bool]:
    """Addresses that the user's machine reaches alike: those of one pool and IP family."""
    return connection.pool, ":" in connection.address


def check_connections(snapshot: Snapshot) -> Iterator[Finding]:
    """One finding for each place at which connections end."""
    connections = snapshot.inspection.connections if snapshot.inspection else None
    if connections is None:
        return
    evidence = _Evidence(connections)
    failed = [each for each in connections if each.outcome != "connected"]
    faults: dict[_Fault, list[Connection]] = {}
    for each in failed:
        if not each.restricted:
            faults.setdefault(evidence.fault(each), []).append(each)
    for fault, group in faults.items():
        yield finding(
            "ConnectionFailed",
            fault.what,
            fault.cause.replace("{}", few(map(_named, group))),
            fault.remedy,
            nodes=filter(None, [fault.node]),
            services=(each.service for each in group),
            severity=None if fault.certain else "warning",
        )
    if restricted := sorted({each.service for each in failed if each.restricted}):
        why = "they fail, but loadBalancerSourceRanges may exclude this machine"
        yield not_checked(f"connections to {few(restricted)}", why, "run doctor on an allowed machine")
    if udp := sorted({each.key for _, each in _announced(snapshot)} - {each.service for each in connections}):
        yield not_checked(
            f"connections to {few(udp)}", "there is no TCP port", "try a client of that protocol"
        )


def _named(connection: Connection) -> str:
    host = f"[{connection.address}]" if ":" in connection.address else connection.address
    return f"{host}:{connection.port} ({connection.service}: {_WORDS[connection.outcome]})"
