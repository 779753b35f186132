"""Which connections `doctor --connect` opens, and what their outcomes mean. Pure.

A connection to the address passes the network, the node's firewall, kube-proxy and a Pod. One to the NodePort passes the
same kube-proxy and Pod, but not the address. Together with the other Services' outcomes, that locates a fault.
No connection to a spread address shows which node got it, so the NodePorts of all nodes with a share are compared.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.text import few
from speaker.status import AddressStatus
from vipring.health.catalog import Finding, finding
from vipring.health.environment import not_checked
from vipring.health.inspection import Connection, NodeTrial
from vipring.health.snapshot import ServiceFacts, Snapshot
from vipring.health.spreading import shares_by_address
from vipring.health.words import named

NODE_TRIES: Final = 5
"""Connections to each NodePort of a spread Service. Under Cluster, a single one may fail at a broken Pod on any node."""
MOST_TRIES: Final = 64
_MISSED: Final = 0.001
"""A spread address gets so many connections that they miss its smallest share this rarely, but MOST_TRIES at most."""
_BY_CHANCE: Final = 0.1
THOROUGH: Final = 10
"""So many spread addresses get all these connections. A further one does only if it has a node that was not tried yet."""
_WORDS: Final = {
    "connected": "connected",
    "refused": "refused",
    "timeout": "timed out",
    "unreachable": "host unreachable",
    "noRoute": "not sent",
}
_CHECK_PODS: Final = "check the Service's targetPort, its Pods and their network policies"


def wanted_connections(snapshot: Snapshot) -> list[Connection]:
    """One for each announced address of each Service, to its first TCP port. Only IP addresses are named, never hosts."""
    hosts = {node.name: node.address for node in snapshot.nodes if _is_address(node.address)}
    shares = shares_by_address(snapshot)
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
    return list(_with_shares(found, shares, hosts))


def _with_shares(
    connections: Sequence[Connection], shares: Mapping[str, Mapping[str, float]], hosts: Mapping[str, str]
) -> Iterator[Connection]:
    thorough, tried = 0, set[str]()
    for each in connections:
        parts = {node: part for node, part in sorted(shares.get(each.address, {}).items()) if part > 0}
        if parts.keys() <= {each.owner}:
            yield each
            continue
        testable = parts.keys() & hosts.keys() if each.node_port else set()
        repeats = 0
        if thorough < THOROUGH or testable - tried:
            thorough, tried = thorough + 1, tried | testable
            repeats = _tries(min(parts.values())) - 1
        else:
            testable = set()
        trials = (
            NodeTrial(node=node, address=hosts.get(node, ""), tries=NODE_TRIES * (node in testable))
            for node in parts
        )
        yield replace(each, shares=tuple(trials), repeats=repeats)


def _tries(share: float) -> int:
    return min(math.ceil(math.log(_MISSED) / math.log1p(-share)), MOST_TRIES) if share < 1 else 1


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
    nodes: tuple[str, ...] = ()
    certain: bool = True


class _Evidence:
    """What works, by the connections that succeeded."""

    def __init__(self, connections: Sequence[Connection]) -> None:
        good = [each for each in connections if _opened(each)]
        self.blocked = {node for each in connections for node in _blocked(each)}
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
        if failed.shares and (spread := self._of_spread(failed, arrives=arrives)):
            return spread
        if failed.node_outcome == "connected" and owner and not failed.shares:
            remedy = f"look for the address in the firewall of {node}"
            if arrives:
                cause = f"{node} announces {{}}, but does not forward it; the NodePort on {node} works"
                return _Fault(f"node {node}", cause, remedy, (node,))
            if len(self.owners_in[_network(failed)]) == 1:
                # With one owner for the whole pool, nothing shows that packets from here arrive at all.
                cause = (
                    f"{node} announces {{}}, and its NodePort works: either {node} does not forward the address, "
                    f"or this machine does not reach pool {pool}"
                )
                remedy += f", then check the route from here to pool {pool}"
                return _Fault(f"node {node} or the way to it", cause, remedy, (node,), certain=False)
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
            return _Fault(f"node {node}", cause, f"check the firewall and kube-proxy on {node}", (node,))
        beside = f", nor does the NodePort on {node}" if failed.node_outcome else ""
        return _Fault(f"Service {failed.service}", f"{{}} accepts no connection{beside}", _CHECK_PODS)

    def _of_spread(self, failed: Connection, *, arrives: bool) -> _Fault | None:
        """The owner is only one of the nodes that may have got the connection. None if the whole pool is silent."""
        nodes = tuple(each.node for each in failed.shares)
        compared = any(each.tries for each in failed.shares)
        if blocked := _blocked(failed) if compared else tuple(filter(self.blocked.__contains__, nodes)):
            cause = f"the NodePort fails on {few(blocked)} but works on other nodes with a share of {{}}"
            return _Fault(named("node", blocked), cause, _check_forwarding(blocked), blocked)
        service = f"Service {failed.service}"
        if any(0 < each.failures < each.tries for each in failed.shares):
            return _Fault(service, "some connections to {} fail, and some to its NodePorts", _CHECK_PODS)
        if failed.outcome == failed.node_outcome == "refused":
            return _Fault(service, "{} refuses connections, and so does its NodePort", _CHECK_PODS)
        if not arrives:
            return None
        suspects = nodes if _opened(failed) else sorted({failed.node, *nodes})
        cause = "{} is spread, and the NodePorts do not show on which node its connections end"
        return _Fault(service, cause, _check_forwarding(suspects))


def _opened(connection: Connection) -> bool:
    """Whether any connection to the address succeeded."""
    return connection.outcome == "connected" or 0 < connection.failures <= connection.repeats


def _blocked(connection: Connection) -> tuple[str, ...]:
    """The nodes whose NodePort always fails, if they are no majority and chance would hardly explain it.

    Under Cluster the others fail now and then too, at the Pods of a node that forwards nothing.
    """
    tried = [each for each in connection.shares if each.tries]
    blocked = tuple(each.node for each in tried if each.failures == each.tries)
    others = [each for each in tried if each.node not in blocked]
    if not blocked or len(blocked) > len(others):
        return ()
    rate = sum(each.failures for each in others) / sum(each.tries for each in others)
    return blocked if len(tried) * rate**NODE_TRIES < _BY_CHANCE else ()


def _check_forwarding(nodes: Sequence[str]) -> str:
    return f"check that the firewall forwards clients' packets on {few(nodes)}, then kube-proxy and the Pods there"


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
        if not each.restricted or _opened(each):
            faults.setdefault(evidence.fault(each), []).append(each)
    certain = {node for fault in faults if fault.certain for node in fault.nodes}
    for each in connections:
        # With ClientIP affinity, all connections from this machine go to one node.
        if each.outcome == "connected" and (blocked := tuple(n for n in _blocked(each) if n not in certain)):
            cause = f"{{}} is spread, and the NodePort fails on {few(blocked)}: other clients may fail there"
            fault = _Fault(named("node", blocked), cause, _check_forwarding(blocked), blocked, certain=False)
            faults.setdefault(fault, []).append(each)
    for fault, group in faults.items():
        yield finding(
            "ConnectionFailed",
            fault.what,
            fault.cause.replace("{}", few(map(_named, group))),
            fault.remedy,
            nodes=fault.nodes,
            services=(each.service for each in group),
            severity=None if fault.certain else "warning",
        )
    if restricted := sorted({each.service for each in failed if each.restricted and not _opened(each)}):
        why = "they fail, but loadBalancerSourceRanges may exclude this machine"
        yield not_checked(f"connections to {few(restricted)}", why, "run doctor on an allowed machine")
    if udp := sorted({each.key for _, each in _announced(snapshot)} - {each.service for each in connections}):
        yield not_checked(
            f"connections to {few(udp)}", "there is no TCP port", "try a client of that protocol"
        )


def _named(connection: Connection) -> str:
    host = f"[{connection.address}]" if ":" in connection.address else connection.address
    some = (
        f"{connection.failures} of {1 + connection.repeats} "
        if connection.repeats and connection.failures
        else ""
    )
    return f"{host}:{connection.port} ({connection.service}: {some}{_WORDS[connection.outcome]})"
