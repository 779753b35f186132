"""Names and addresses of a lab: which node has which address, MAC and pod network. Pure.

Everything lies in 198.18.0.0/15 and 2001:2::/48, the benchmarking prefixes (RFC 2544, RFC 5180), and inside namespaces
of the lab's own. An IPv6 address ends with the number that the IPv4 address beside it has within its network.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Literal, get_args

from chaos.lab.errors import LabError

DATA_NETWORK = IPv4Network("198.18.0.0/16")
DATA_NETWORK6 = IPv6Network("2001:2:0:1::/64")
MGMT_NETWORK = IPv4Network("198.19.0.0/24")
MGMT_NETWORK6 = IPv6Network("2001:2:0:2::/64")
ROUTER = IPv4Address("198.18.0.1")
ROUTER6 = DATA_NETWORK6[1]
API_ADDRESS = IPv4Address("198.19.0.1")
API_PORT = 6443
API_VIP = IPv4Address("198.18.0.100")
"""The address that keepalived moves between the API servers of a stacked control plane."""
MAX_NODES = 60
MTU = 1500
VXLAN_MTU = 1450
"""What a packet may have where another one carries it."""
FAR_NETWORK = IPv4Network("198.19.1.0/24")
"""The network behind the BGP routers, where the far client is."""
FAR_NETWORK6 = IPv6Network("2001:2:0:3::/64")
"""The same network's IPv6 prefix."""
ROUTED_POOL = IPv4Network("198.19.200.0/22")
"""Addresses for Services that are on no network: who wants to get there needs a router that knows the way."""
ROUTED_POOL6 = IPv6Network("2001:2:0:200::/64")
"""The same for IPv6."""
ROUTER_ASN = 64500
NODE_ASN = 64512

Network = Literal["data", "mgmt"]
"""The two networks of every node."""
PodNetwork = Literal["routed", "vxlan"]
"""How Pods of other nodes are reached: by routes, or through a VXLAN as flannel makes it."""
RouterKind = Literal["frr", "bird"]
"""Programs that a BGP router of the lab can be."""

NETWORKS: Mapping[IPv4Network, IPv6Network] = {
    DATA_NETWORK: DATA_NETWORK6,
    MGMT_NETWORK: MGMT_NETWORK6,
    FAR_NETWORK: FAR_NETWORK6,
}
"""The networks with interfaces, each with its IPv6 prefix."""


def twin(address: IPv4Address) -> IPv6Address:
    """The IPv6 address of the interface that has this IPv4 address."""
    for network, network6 in NETWORKS.items():
        if address in network:
            return network6[int(address) - int(network.network_address)]
    raise LabError(f"{address}: is in no network of the lab")


def link_local(mac: str) -> IPv6Address:
    """The link-local address that the kernel makes from an interface's MAC address (EUI-64, RFC 4291 appendix A)."""
    octets = bytes.fromhex(mac.replace(":", ""))
    return IPv6Address(
        b"\xfe\x80" + bytes(6) + bytes([octets[0] ^ 2]) + octets[1:3] + b"\xff\xfe" + octets[3:]
    )


@dataclass(frozen=True, slots=True)
class HostPlan:
    """One host that is no node: the client, the observer, the stranger, a router or the far client."""

    name: str
    address: IPv4Address
    mac: str

    @property
    def address6(self) -> IPv6Address:
        """Its IPv6 address on the same network."""
        return twin(self.address)

    @property
    def data_port(self) -> str:
        """Name of the port on the data bridge."""
        return f"d-{self.name}"


@dataclass(frozen=True, slots=True)
class RouterPlan(HostPlan):
    """A BGP router: a host of the data network that is in the far network too."""

    kind: RouterKind
    far_address: IPv4Address
    far_mac: str

    @property
    def far_port(self) -> str:
        """Name of the port on the far network's bridge."""
        return f"f-{self.name}"


@dataclass(frozen=True, slots=True)
class NodePlan:
    """One node.

    `address` is on the data network, and by `mgmt_address` it reaches the API server. `internal_ip` is the one of the
    two that Kubernetes knows it by, and so the one that its speaker has in the ring.
    """

    index: int
    name: str
    address: IPv4Address
    mac: str
    mgmt_address: IPv4Address
    mgmt_mac: str
    internal_ip: IPv4Address
    pod_network: IPv4Network

    @property
    def address6(self) -> IPv6Address:
        """Its IPv6 address on the data network."""
        return twin(self.address)

    @property
    def mgmt_address6(self) -> IPv6Address:
        """Its IPv6 address on the management network."""
        return twin(self.mgmt_address)

    @property
    def internal_ip6(self) -> IPv6Address:
        """The IPv6 address that Kubernetes knows it by beside `internal_ip`."""
        return twin(self.internal_ip)

    @property
    def pod_network6(self) -> IPv6Network:
        """IPv6 network of its pods."""
        return IPv6Network((int(IPv6Address("2001:2:0:1000::")) + (self.index << 64), 64))

    def pod_address6(self, address: IPv4Address) -> IPv6Address:
        """The IPv6 address of the pod that has this IPv4 address."""
        return self.pod_network6[int(address) - int(self.pod_network.network_address)]

    @property
    def data_port(self) -> str:
        """Name of the node's port on the data bridge."""
        return f"d-{self.name}"

    @property
    def mgmt_port(self) -> str:
        """Name of the node's port on the management bridge."""
        return f"m-{self.name}"


CLIENT = HostPlan("client", IPv4Address("198.18.0.2"), "02:00:00:00:01:02")
OBSERVER = HostPlan("observer", IPv4Address("198.18.0.3"), "02:00:00:00:01:03")
STRANGER = HostPlan("stranger", IPv4Address("198.18.0.8"), "02:00:00:00:01:08")
"""A host that has nothing to do with the cluster, and is silent unless a scenario makes it misbehave."""
HOSTS = (CLIENT, OBSERVER, STRANGER)
ROUTERS: Mapping[RouterKind, RouterPlan] = {
    kind: RouterPlan(
        name=kind,
        kind=kind,
        address=DATA_NETWORK.network_address + number,
        mac=f"02:00:00:00:01:{number:02x}",
        far_address=FAR_NETWORK.network_address + number,
        far_mac=f"02:00:00:00:03:{number:02x}",
    )
    for number, kind in enumerate(get_args(RouterKind), 101)
}
FAR_CLIENT = HostPlan("far-client", FAR_NETWORK.network_address + 10, "02:00:00:00:03:0a")
"""A client in the far network, in a lab with routers."""


def node_plan(index: int, internal: Network = "data") -> NodePlan:
    """The node number `index`, counted from 1, with its InternalIP on the network `internal`."""
    address = DATA_NETWORK.network_address + 10 + index
    mgmt_address = MGMT_NETWORK.network_address + 10 + index
    return NodePlan(
        index=index,
        name=f"n{index}",
        address=address,
        mac=f"02:00:00:00:00:{0x10 + index:02x}",
        mgmt_address=mgmt_address,
        mgmt_mac=f"02:00:00:00:02:{0x10 + index:02x}",
        internal_ip=mgmt_address if internal == "mgmt" else address,
        pod_network=IPv4Network((int(IPv4Address("198.19.64.0")) + 256 * index, 24)),
    )


@dataclass(frozen=True, slots=True)
class LabPlan:
    """All nodes and routers of a lab, and whether its networks have IPv6 beside IPv4."""

    nodes: tuple[NodePlan, ...]
    routers: tuple[RouterPlan, ...] = ()
    ipv6: bool = True
    data_addresses: bool = True
    """Without them, the nodes send everything by the management network."""

    @classmethod
    def of(
        cls,
        count: int,
        internal: Network = "data",
        routers: Iterable[RouterKind] = (),
        *,
        ipv6: bool = True,
        data_addresses: bool = True,
    ) -> LabPlan:
        """A plan of `count` nodes n1, n2 … Raises LabError."""
        if not 1 <= count <= MAX_NODES:
            raise LabError(f"nodes: must be between 1 and {MAX_NODES}, is {count}")
        nodes = tuple(node_plan(i, internal) for i in range(1, count + 1))
        return cls(nodes, tuple(ROUTERS[kind] for kind in routers), ipv6, data_addresses)

    def node(self, name: str) -> NodePlan:
        """The node with this name. Raises LabError naming those there are."""
        for node in self.nodes:
            if node.name == name:
                return node
        raise LabError(f"node {name!r}: there is no such node; the nodes are {', '.join(self.names)}")

    @property
    def hosts(self) -> tuple[HostPlan, ...]:
        """The hosts of the data network that are no nodes."""
        return (*HOSTS, *self.routers)

    @property
    def names(self) -> tuple[str, ...]:
        """Names of the nodes in their order."""
        return tuple(node.name for node in self.nodes)
