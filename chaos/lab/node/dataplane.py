"""The data path of a node: nftables rules from Services and EndpointSlices, as kube-proxy would write them.

Pure. Each IP family has a table of its own with the same rules. Under externalTrafficPolicy Cluster every endpoint is
used and the source address is replaced; under Local only the node's own endpoints are, the source stays, and without
one the packet is dropped. Endpoints that terminate are used where no other is ready: in the cluster, or under Local
on that node (KEP-1669).

Unlike kube-proxy, these rules ignore session affinity.
"""

import functools
import hashlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

from chaos.lab.node.conntrack import Targets
from chaos.lab.objects.services import EndpointSlice, Service, ServicePort
from chaos.lab.plan import MGMT_NETWORK, MGMT_NETWORK6, NodePlan

TABLE = "vipring-lab"
KUBE_PROXY_TABLE = "kube-proxy"
"""A speaker runs its relay only where it finds this table, with rules in the chain `services`."""
_MARK = "0x4000"


@dataclass(frozen=True, slots=True)
class Family:
    """One IP family on a node: what Kubernetes and nft call it, and the node's address and networks."""

    name: str
    word: str
    address: IPv4Address | IPv6Address
    pods: IPv4Network | IPv6Network
    mgmt: IPv4Network | IPv6Network

    def serves(self, service: Service) -> bool:
        """Whether the Service has this family.

        kube-proxy sees only those, whatever addresses a Service has from elsewhere.
        """
        return self.name in (service.spec.ip_families or ["IPv4"])

    def of(self, texts: Iterable[str]) -> list[str]:
        """The addresses of this family among `texts`, as the kernel writes them."""
        found = [_address(text) for text in texts]
        return [address for address in found if address and (":" in address) == (self.name == "IPv6")]


def families(node: NodePlan, *, ipv6: bool = True) -> tuple[Family, ...]:
    """The IP families of a node."""
    four = Family("IPv4", "ip", node.address, node.pod_network, MGMT_NETWORK)
    six = Family("IPv6", "ip6", node.address6, node.pod_network6, MGMT_NETWORK6)
    return (four, six) if ipv6 else (four,)


@functools.lru_cache(maxsize=1 << 14)
def _address(text: str) -> str:
    """An address as the kernel writes it; empty for anything else."""
    try:
        return str(ip_address(text))
    except ValueError:
        return ""


@dataclass(frozen=True, slots=True)
class Backend:
    """One endpoint of a service port."""

    address: str
    port: int


def backends(port: ServicePort, slices: Iterable[EndpointSlice], *, on: str | None = None) -> list[Backend]:
    """Ready endpoints of a service port, in a stable order; terminating ones only where nothing else serves.

    With a node `on`, only those that run there count.
    """
    ready: set[Backend] = set()
    fading: set[Backend] = set()
    for found in slices:
        for endpoint_port in found.ports or ():
            if (endpoint_port.name or "") != port.name or endpoint_port.protocol != port.protocol:
                continue
            for endpoint in found.endpoints or ():
                if on is not None and endpoint.node_name != on:
                    continue
                conditions = endpoint.conditions
                where = ready if conditions.ready is not False else fading
                if where is fading and not (conditions.serving and conditions.terminating):
                    continue
                address = _address(endpoint.addresses[0]) if endpoint.addresses else ""
                if endpoint_port.port is not None and address:
                    where.add(Backend(address, endpoint_port.port))
    return sorted(ready or fading, key=lambda b: (b.address, b.port))


def _chain(prefix: str, service: Service, port: ServicePort) -> str:
    text = f"{service.metadata.key}/{port.protocol}/{port.port}"
    return f"{prefix}-{hashlib.sha256(text.encode()).hexdigest()[:12]}"


def _spread(name: str, found: Sequence[Backend], *, masquerade: bool) -> list[str]:
    """A chain that sends a connection to one of the backends."""
    choice = ", ".join(f"{i} : {b.address} . {b.port}" for i, b in enumerate(found))
    return [
        f"  chain {name} {{",
        *([f"    meta mark set meta mark | {_MARK}"] if masquerade else []),
        f"    meta l4proto {{ tcp, udp }} dnat to numgen random mod {len(found)} map {{ {choice} }}",
        "  }",
    ]


def rules(
    services: Iterable[Service],
    slices: Iterable[EndpointSlice],
    node: NodePlan,
    *,
    ipv6: bool = True,
    table: str = TABLE,
) -> str:
    """The nft script that replaces all rules of a node."""
    ordered = sorted(services, key=lambda s: s.metadata.key)
    known = list(slices)
    return "".join(_table(table, ordered, known, node.name, family) for family in families(node, ipv6=ipv6))


def _by_service(slices: Iterable[EndpointSlice], family: Family) -> dict[str, list[EndpointSlice]]:
    """The slices of one family, by the key of their Service."""
    found: dict[str, list[EndpointSlice]] = {}
    for one in slices:
        name = one.metadata.labels.get("kubernetes.io/service-name")
        if name and one.address_type == family.name:
            found.setdefault(f"{one.metadata.namespace}/{name}", []).append(one)
    return found


def _table(
    name: str, services: Iterable[Service], slices: Iterable[EndpointSlice], node: str, family: Family
) -> str:
    by_service = _by_service(slices, family)
    chains: list[str] = []
    inside: list[str] = []
    outside: list[str] = []
    for service in services:
        if service.spec.type == "ExternalName" or not family.serves(service):
            continue
        for port in service.spec.ports:
            if port.protocol in ("TCP", "UDP"):
                more = _service_port(service, port, by_service.get(service.metadata.key, []), node, family)
                chains += more[0]
                inside += more[1]
                outside += more[2]
    return _script(name, chains, inside, outside, family)


def _cluster_addresses(service: Service, family: Family) -> list[str]:
    return family.of(service.spec.cluster_ips or [service.spec.cluster_ip])


def _outer_addresses(service: Service, family: Family) -> list[str]:
    """Addresses of a Service that come from outside of the cluster: load balancer and external ones."""
    return family.of([*(i.ip for i in service.status.load_balancer.ingress), *service.spec.external_ips])


def udp_targets(
    services: Iterable[Service], slices: Iterable[EndpointSlice], node: NodePlan, *, ipv6: bool = True
) -> Targets:
    """For each UDP service address and port: the endpoints it may lead to."""
    targets: dict[tuple[str, int], frozenset[tuple[str, int]]] = {}
    known = list(slices)
    udp = [s for s in services if any(p.protocol == "UDP" for p in s.spec.ports)]
    for family in families(node, ipv6=ipv6) if udp else ():
        by_service = _by_service(known, family)
        for service in udp:
            if family.serves(service):
                own = by_service.get(service.metadata.key, [])
                targets |= _udp_targets_of(service, own, node.name, family)
    return targets


def _udp_targets_of(
    service: Service, slices: Sequence[EndpointSlice], node: str, family: Family
) -> dict[tuple[str, int], frozenset[tuple[str, int]]]:
    targets: dict[tuple[str, int], frozenset[tuple[str, int]]] = {}
    for port in service.spec.ports:
        if port.protocol != "UDP":
            continue
        found = backends(port, slices)
        if service.spec.external_traffic_policy == "Local":
            found += backends(port, slices, on=node)
        allowed = frozenset((b.address, b.port) for b in found)
        for address in (*_cluster_addresses(service, family), *_outer_addresses(service, family)):
            targets[address, port.port] = allowed
        if port.node_port:
            targets[str(family.address), port.node_port] = allowed
    return targets


def _service_port(
    service: Service, port: ServicePort, slices: Sequence[EndpointSlice], node: str, family: Family
) -> tuple[list[str], list[str], list[str]]:
    """Chains of one service port, and the map elements that lead to them from inside and outside of the cluster."""
    everyone = backends(port, slices)
    own = backends(port, slices, on=node)
    local = service.spec.external_traffic_policy == "Local"
    protocol = port.protocol.lower()
    targets = [f"{ip} . {protocol} . {port.port}" for ip in _outer_addresses(service, family)]
    if port.node_port:
        targets.append(f"{family.address} . {protocol} . {port.node_port}")
    internal = [f"{ip} . {protocol} . {port.port}" for ip in _cluster_addresses(service, family)]
    all_targets = internal + targets
    if not everyone:
        return [], [f"{t} : goto refuse" for t in all_targets], [f"{t} : goto refuse" for t in all_targets]
    inner = _chain("in", service, port)
    chains = _spread(inner, everyone, masquerade=False)
    # From the cluster itself every endpoint will do, whatever the external policy (kube-proxy, KEP-1669).
    inside = [f"{t} : goto {inner}" for t in all_targets]
    outside = [f"{t} : goto {inner}" for t in internal]
    if not targets:
        return chains, inside, outside
    outer = _chain("ext", service, port)
    if local and not own:
        outside += [f"{t} : goto lose" for t in targets]
    else:
        chains += _spread(outer, own if local else everyone, masquerade=not local)
        outside += [f"{t} : goto {outer}" for t in targets]
    return chains, inside, outside


def _map(name: str, elements: Sequence[str], family: Family) -> list[str]:
    content = [f"    elements = {{ {', '.join(sorted(set(elements)))} }}"] if elements else []
    return [
        f"  map {name} {{",
        f"    type {family.name.lower()}_addr . inet_proto . inet_service : verdict",
        *content,
        "  }",
    ]


def _script(
    name: str, chains: Sequence[str], inside: Sequence[str], outside: Sequence[str], family: Family
) -> str:
    ip = family.word
    pods = family.pods
    # A packet that must be refused or lost carries a mark through nat, which cannot do either, to the filter.
    lines = [
        f"table {ip} {name} {{}}",
        f"delete table {ip} {name}",
        f"table {ip} {name} {{",
        "  chain refuse { meta mark set meta mark | 0x1000; }",
        "  chain lose { meta mark set meta mark | 0x2000; }",
        *chains,
        *_map("inside", inside, family),
        *_map("outside", outside, family),
        "  chain services {",
        f"    {ip} saddr {pods} {ip} daddr . meta l4proto . th dport vmap @inside",
        f"    {ip} daddr . meta l4proto . th dport vmap @outside",
        "  }",
        "  chain prerouting { type nat hook prerouting priority dstnat; jump services; }",
        "  chain output {",
        "    type nat hook output priority -100",
        f"    {ip} daddr . meta l4proto . th dport vmap @inside",
        "  }",
        "  chain filter_forward { type filter hook forward priority filter; jump verdicts; }",
        "  chain filter_input { type filter hook input priority filter; jump verdicts; }",
        "  chain filter_output { type filter hook output priority filter; jump verdicts; }",
        "  chain verdicts {",
        "    meta mark & 0x2000 == 0x2000 drop",
        "    meta mark & 0x1000 == 0x1000 reject",
        "  }",
        "  chain postrouting {",
        "    type nat hook postrouting priority srcnat",
        f"    meta mark & {_MARK} == {_MARK} masquerade",
        # A pod that reaches itself through its Service would otherwise answer itself directly.
        f"    {ip} saddr {pods} ct status dnat {ip} daddr {pods} masquerade",
        f'    {ip} saddr {pods} oifname "mgmt0" {ip} daddr {family.mgmt} masquerade',
        "  }",
        "}",
    ]
    return "\n".join(lines) + "\n"
