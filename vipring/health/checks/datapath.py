"""Chooses the connections that `doctor --connect` opens, and interprets their outcomes. Pure.

A connection to the load balancer address passes the network, the node's firewall, kube-proxy and a Pod. One to the
NodePort tests kube-proxy and the Pod without the address. Comparing both, and other Services, locates a fault. If an
address is spread over several nodes, a connection does not show which node got it, so the NodePorts of all those nodes
are compared.

A finding's cause states only observations. Likely explanations go into its remedy.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.address import parsed
from cluster.text import few
from speaker.status import AddressStatus
from vipring.health.catalog import Finding, finding
from vipring.health.checks.deadendpoints import check_dead_endpoints
from vipring.health.checks.environment import not_checked
from vipring.health.checks.ipmode import proxied_addresses
from vipring.health.checks.remoteowners import remote_addresses
from vipring.health.checks.spreading import shares_by_address
from vipring.health.inspection import Connection, NodeTrial
from vipring.health.snapshot import ServiceFacts, Snapshot
from vipring.health.wording.subnets import question
from vipring.health.wording.words import named

NODE_TRIES: Final = 5
"""The number of test connections to each node's NodePort, for a Service that is spread over several nodes.

One is not enough: with externalTrafficPolicy Cluster, it may hit a broken Pod on any node.
"""
MOST_TRIES: Final = 64
_MISSED: Final = 0.001
"""The accepted probability that no test connection reaches the node with the smallest traffic share.

It determines the number of connections, up to MOST_TRIES.
"""
_BY_CHANCE: Final = 0.1
THOROUGH: Final = 10
"""How many of the addresses whose traffic is spread over several nodes get repeated test connections.

Beyond this number, an address gets them only if one of its nodes is still untested. A separate limit of the same size
applies to addresses with endpoints on a dead node.
"""
_WORDS: Final = {
    "connected": "connected",
    "refused": "refused",
    "timeout": "timed out",
    "unreachable": "host unreachable",
    "noRoute": "not sent",
}
_CHECK_PODS: Final = "check the Service's targetPort, its Pods and their network policies"
_UNHEARD: Final = "Wi-Fi on {node} (use a cable, or promiscuous mode), a wrong VLAN, or anti-spoofing in the switch or hypervisor"
"""The usual causes of a missing ARP or NDP answer from a node that announces."""


def wanted_connections(snapshot: Snapshot) -> list[Connection]:
    """Plan a test connection to the first TCP port of each Service, for each of its announced addresses.

    The targets are always IP addresses, never host names.
    """
    hosts = {node.name: node.address for node in snapshot.nodes if parsed(node.address)}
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
    return list(_with_dead_endpoints(_with_shares(found, shares, hosts), snapshot))


def _with_dead_endpoints(connections: Iterable[Connection], snapshot: Snapshot) -> Iterator[Connection]:
    """Yield the planned test connections, with more attempts for Services that have endpoints on a dead node.

    A single attempt would probably reach a live Pod and miss the fault.
    """
    dead = {key: set(each.nodes) for each in check_dead_endpoints(snapshot) for key in each.services}
    endpoints, thorough = {each.service: each for each in snapshot.endpoints}, 0
    for each in connections:
        ready = endpoints.get(each.service)
        nodes = [node for node, _ in ready.suspect if node in dead.get(each.service, ())] if ready else []
        if ready is None or not nodes:
            yield each
            continue
        thorough += 1
        tries = max(_tries(len(nodes) / (len(ready.suspect) + ready.others)), NODE_TRIES)
        repeats = max(each.repeats, tries - 1) if thorough <= THOROUGH else each.repeats
        yield replace(each, dead_nodes=tuple(sorted(set(nodes))), repeats=repeats)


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
    """Yield each announced address with each of its Services. Other checks report unannounced addresses."""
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
        if parsed(row.address) and ((row.owner and row.address not in withheld) or row.nodes):
            yield from (
                (row, services[key]) for key in row.services if key in services and key not in unserved
            )


class _Fault(NamedTuple):
    """A suspected location of connection failures.

    `cause` is a format string, whose placeholder stands for the failed connections. Unless `certain` is true, the
    user's machine may be at fault.
    """

    what: str
    cause: str
    remedy: str
    nodes: tuple[str, ...] = ()
    certain: bool = True


class _Evidence:
    """Records which pools, owner nodes and NodePorts were reachable, to locate the cause of failed test connections."""

    def __init__(self, connections: Sequence[Connection]) -> None:
        good = [each for each in connections if each.opened]
        self.blocked = {node for each in connections for node in _blocked(each)}
        self.networks = {_network(each) for each in good}
        self.owners = {each.owner for each in good}
        self.node_ports = {each.node for each in connections if each.node_outcome == "connected"}
        self.owners_in: dict[tuple[str, bool], set[str]] = {}
        for each in connections:
            self.owners_in.setdefault(_network(each), set()).add(each.owner)

    def fault(self, failed: Connection) -> _Fault:
        node, pool, owner = failed.node, failed.pool, failed.owner
        arrives = _network(failed) in self.networks
        if failed.outcome == "noRoute":
            remedy = "run doctor where the clients are"
            return _Fault(
                "this machine", "it has no route to {}, or forbids the connection", remedy, certain=False
            )
        # Endpoints on a dead node are not the cause if every repeated connection fails while the NodePort works.
        by_chance = failed.opened or not failed.repeats or failed.node_outcome != "connected"
        if failed.dead_nodes and arrives and by_chance and not failed.unresolved:
            cause = f"connections to {{}} fail while it has ready endpoints on {few(failed.dead_nodes)}, where the speaker is down"
            remedy = "try again when Kubernetes or the reporter has removed those endpoints"
            return _Fault(named("node", failed.dead_nodes), cause, remedy, failed.dead_nodes)
        # An ARP failure points to the owner: only it answers ARP, even if connections are spread over several nodes.
        alone = bool(owner) and len(self.owners_in[_network(failed)]) == 1
        by_owner = failed.unresolved or (failed.node_outcome == "connected" and not failed.shares)
        if owner and by_owner and (arrives or alone):
            return _of_owner(failed, arrives=arrives)
        if failed.shares and (spread := self._of_spread(failed, arrives=arrives)):
            return spread
        answered = failed.outcome == failed.node_outcome == "refused"
        if not arrives and not answered:
            beside = "; NodePorts work" if self.node_ports else ""
            cause = f"none of its addresses answers this machine: {{}}{beside}"
            remedy = "check the routes and firewalls between here and the pool, or run doctor where the clients are"
            if failed.unresolved:
                remedy += f"; without any {_question(failed)} answer, suspect a wrong VLAN, or nodes on Wi-Fi"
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
        """Locate the cause of a failed connection to an address whose traffic is spread over several nodes.

        `arrives` is whether any test connection to the same pool and IP version succeeded. Returns None if none did
        and the tests of the NodePorts show no cause either.
        """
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
        suspects = nodes if failed.opened else sorted({failed.node, *nodes})
        cause = "{} is spread, and the NodePorts do not show on which node its connections end"
        return _Fault(service, cause, _check_forwarding(suspects))


def _of_owner(failed: Connection, *, arrives: bool) -> _Fault:
    """Describe a connection failure at the node that owns the address.

    `arrives` is false if no connection to the pool succeeded. The path from this machine is then suspected too.
    """
    node, pool, asked = failed.node, failed.pool, _question(failed)
    cause, unheard = f"{node} announces {{}}", _UNHEARD.format(node=node)
    if failed.node_outcome:
        cause += f"; the NodePort on {node} {'works' if failed.node_outcome == 'connected' else 'fails too'}"
    firewall = f"look for the address in the firewall of {node}"
    if failed.reason == "noNeighbour":
        remedy = f"the usual causes are {unheard}"
    elif failed.unresolved:
        who = "a router" if failed.reported_by else "a router or this machine"
        remedy = f"{who} says that when it gets no {asked} answer, whose usual causes are {unheard}"
    elif failed.outcome == "refused":
        remedy = f"{firewall}; or another machine has the address, which `arping` on its segment shows"
    elif failed.outcome == "timeout":
        remedy = (
            f"{firewall}; an old {asked} entry looks the same, and behind a router so does a missing {asked} answer, "
            "as from a node on Wi-Fi"
        )
    else:
        remedy = (
            firewall
            if failed.reported_by == failed.address
            else f"check the firewall and routes of {failed.reported_by or node}"
        )
    if arrives:
        return _Fault(f"node {node}", cause, remedy, (node,))
    cause += f"; no other owner shows whether this machine reaches pool {pool}"
    remedy += f"; then check the route from here to pool {pool}"
    return _Fault(f"node {node} or the way to it", cause, remedy, (node,), certain=False)


def _question(connection: Connection) -> str:
    return question(6 if ":" in connection.address else 4)


def _blocked(connection: Connection) -> tuple[str, ...]:
    """Return the nodes on which every test connection to the Service's NodePort failed.

    The result is empty if that applies to most tested nodes. It is also empty if the other nodes fail so often that
    this could be chance: with externalTrafficPolicy Cluster, a healthy node sometimes picks a Pod on a broken one.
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
    """Return (pool, is IPv6), the key for addresses that share a network path from the user's machine."""
    return connection.pool, ":" in connection.address


def check_connections(snapshot: Snapshot) -> Iterator[Finding]:
    """Report the failed test connections, with one finding for each suspected location."""
    connections = snapshot.inspection.connections if snapshot.inspection else None
    if connections is None:
        return
    evidence, tried = _Evidence(connections), {each.service for each in connections}
    # Skip addresses with ipMode Proxy or an owner outside their subnet, which have more specific findings.
    proxied = proxied_addresses(snapshot)
    remote = {each.address for each in remote_addresses(snapshot) if each.failed}
    connections = tuple(
        each
        for each in connections
        if (each.service, each.address) not in proxied and each.address not in remote
    )
    failed = [each for each in connections if each.outcome != "connected"]
    faults: dict[_Fault, list[Connection]] = {}
    for each in failed:
        if not each.restricted or each.opened:
            faults.setdefault(evidence.fault(each), []).append(each)
    certain = {node for fault in faults if fault.certain for node in fault.nodes}
    for each in connections:
        # Report failing NodePorts even if the address worked: ClientIP affinity sends this machine to one node only.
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
    if restricted := sorted({each.service for each in failed if each.restricted and not each.opened}):
        why = "they fail, but loadBalancerSourceRanges may exclude this machine"
        yield not_checked(f"connections to {few(restricted)}", why, "run doctor on an allowed machine")
    if udp := sorted({each.key for _, each in _announced(snapshot)} - tried):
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
    return f"{host}:{connection.port} ({connection.service}: {some}{_ending(connection)})"


def _ending(connection: Connection) -> str:
    """Describe a connection's outcome in a few words, such as "timed out"."""
    if connection.reason == "noNeighbour":
        return f"no {_question(connection)} answer"
    sender = connection.reported_by
    if connection.reason == "prohibited":
        return f"rejected by the firewall of {sender}"
    of_network = sender and connection.outcome == "unreachable" and not connection.reason
    words = "unreachable" if of_network else _WORDS[connection.outcome]
    return f"{words}, says {sender}" if sender and sender != connection.address else words
