"""The extra snapshot data that only `vipring doctor` collects. Every field has a default."""

from typing import Literal

import msgspec

type Outcome = Literal["connected", "refused", "timeout", "unreachable", "noRoute"]
"""The result of a TCP connection attempt. noRoute means that the local machine had no route, and sent nothing."""
type Reason = Literal["", "noNeighbour", "hostUnreachable", "prohibited"]
"""Why a connection's target was unreachable, if the operating system reports it.

noNeighbour means that the user's machine got no ARP or NDP reply. The other values are ICMP errors.
"""


class KubeProxy(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """kube-proxy's settings. `source` is the object that has them."""

    source: str = ""
    ipvs: bool = False
    strict_arp: bool = False


class Balancer(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A Kubernetes object whose presence reveals that the load balancer `product` is active in the cluster.

    `lb_class` is the loadBalancerClass that the product serves, or empty if it serves Services without a class.
    """

    product: str = ""
    kind: str = ""
    namespace: str = ""
    name: str = ""
    lb_class: str = ""


class IngressController(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A Deployment of an ingress or Gateway controller.

    `key` is namespace/name, and `replicas` is the wanted number. `services` are the LoadBalancers that select its Pods.
    """

    product: str = ""
    key: str = ""
    replicas: int = 0
    services: tuple[str, ...] = ()


class PooledVip(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An address that kube-vip holds, and the pool that contains it."""

    address: str = ""
    pool: str = ""


class Webhook(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A webhook for metallb.io that is served from `namespace`.

    `name` is that of its ValidatingWebhookConfiguration, or with `conversion` that of the CRD.
    """

    name: str = ""
    namespace: str = ""
    conversion: bool = False


class MeantWorkload(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The Deployment or DaemonSet that a Service without endpoints probably means. `name` is its kind and key.

    `labels` are those of its Pods, and are empty if the Service's selector matches them. `elsewhere` means that it is
    in another namespace than the Service.
    """

    name: str = ""
    labels: dict[str, str] = {}
    elsewhere: bool = False
    scaled_to_zero: bool = False


class Flapping(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The recent unplanned moves of an address: for each, the node that lost it, and the cause."""

    address: str = ""
    services: tuple[str, ...] = ()
    losses: tuple[tuple[str, str], ...] = ()


class NodeTrial(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The test of a Service's NodePort on one node."""

    node: str = ""
    """The node."""
    address: str = ""
    """Its address."""
    tries: int = 0
    """The number of connections to its NodePort."""
    failures: int = 0
    """How many of them failed."""


class Target(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The Pods to which a tested port of a Service leads."""

    pod: str = ""
    """The name of one of them."""
    port: int = 0
    """The number that the `targetPort` stands for, or 0 if it is a name that no Pod has."""
    declared: tuple[tuple[int, str], ...] = ()
    """The Pods' TCP ports, each with its name."""
    policies: tuple[str, ...] | None = None
    """The NetworkPolicies that close `port` to clients outside the cluster, or null if none could be read."""
    admitted: tuple[str, ...] = ()
    """The CIDRs that those policies still admit."""
    excepted: tuple[str, ...] = ()
    """The CIDRs that they take out of those."""
    partly_isolated: bool = False
    """True if they leave some Pods open."""


class Connection(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A test connection to one address of a Service, with its result."""

    service: str = ""
    """The Service."""
    address: str = ""
    """The address that was tested."""
    port: int = 0
    """The TCP port that was tested."""
    pool: str = ""
    """The address's pool."""
    owner: str = ""
    """The node that announces the address on layer 2, or empty if only BGP is used."""
    restricted: bool = False
    """True if the Service has `loadBalancerSourceRanges`."""
    outcome: Outcome = "timeout"
    """`connected`, or how the first failure ended: `refused`, `timeout` (the default), `unreachable`, or `noRoute` if
    your machine had no route.
    """
    node: str = ""
    """A node that announces the address. After a failure, the NodePort is tried there."""
    node_address: str = ""
    """That node's address."""
    node_port: int = 0
    """The Service's NodePort, or 0 if it has none or the node's address is unknown."""
    node_outcome: Outcome | None = None
    """The outcome of that attempt, or null if there was none."""
    shares: tuple[NodeTrial, ...] = ()
    """The tests of the nodes over which the address is spread."""
    repeats: int = 0
    """The number of extra connections. They are opened where a single one could miss a fault: with `shares` or
    `dead_nodes`.
    """
    failures: int = 0
    """How many connections to the address failed. Those to NodePorts do not count."""
    reason: Reason = ""
    """Why the first failure was `unreachable`, if your system tells: `noNeighbour` (no ARP or NDP reply), or the ICMP
    error `hostUnreachable` or `prohibited`.
    """
    reported_by: str = ""
    """The sender of that ICMP error."""
    dead_nodes: tuple[str, ...] = ()
    """The nodes whose speakers are down, and whose ready endpoints can still get traffic."""
    others: tuple[NodeTrial, ...] = ()
    """After a failure, the tests of the NodePort on further nodes."""
    source: str = ""
    """After a failure, your machine's address towards the Service."""
    target: Target | None = None
    """After a failure, the Service's Pods, if they could be read."""

    @property
    def network(self) -> tuple[str, bool]:
        """The pool, and whether the address is IPv6.

        Addresses that agree in both share a path from the user's machine.
        """
        return self.pool, ":" in self.address

    @property
    def opened(self) -> int:
        """How many connections to the address succeeded."""
        tries = 1 + self.repeats
        return tries if self.outcome == "connected" else max(0, tries - (self.failures or tries))

    @property
    def unresolved(self) -> bool:
        """Whether the failure suggests that ARP or NDP for a layer 2 address failed, here or on a router."""
        if self.outcome != "unreachable" or self.opened or not self.owner:
            return False
        # An ICMP error from the address's owner proves that the packet arrived, so ARP or NDP worked.
        by_owner = self.reported_by in {self.address, self.node_address}
        return not self.reported_by or (self.reason == "hostUnreachable" and not by_owner)


class Inspection(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The data for the slower checks of `vipring doctor`.

    `before_install` is true with --pre, and `obstacles` then lists the installation requirements that are not met.
    `cpu_limits` maps each node to its speaker's CPU limit.
    `endpoint_nodes` has up to two nodes with ready endpoints for each Service.
    `connections` has the test connections of --connect, and is null without that flag.
    `ingress_classes` are the IngressClasses and GatewayClasses, by kind and name.
    `ingress_backends` are the Services behind an Ingress.
    `pooled_vips` are kube-vip's own addresses inside a pool.
    `api_hosts` has the API server's host in each object that control-plane nodes need to start.
    `certified` are the IP addresses in the API server's certificate. Both are read only for the API servers' address.
    `unchecked` maps each check whose data is missing to the reason.
    """

    before_install: bool = False
    obstacles: tuple[str, ...] = ()
    kube_proxy: KubeProxy | None = None
    balancers: tuple[Balancer, ...] = ()
    webhooks: tuple[Webhook, ...] = ()
    cpu_limits: dict[str, str] = {}
    endpoint_nodes: dict[str, tuple[str, ...]] = {}
    flapping: tuple[Flapping, ...] = ()
    """Only bundles up to 0.12.0 have these. They become the speakers' `failovers` as such a bundle is opened."""
    ingress_classes: tuple[str, ...] = ()
    ingress_backends: tuple[str, ...] = ()
    connections: tuple[Connection, ...] | None = None
    unchecked: dict[str, str] = {}
    pooled_vips: tuple[PooledVip, ...] = ()
    ingress_controllers: tuple[IngressController, ...] = ()
    api_hosts: dict[str, str] = {}
    certified: tuple[str, ...] | None = None
    meant: dict[str, MeantWorkload] = {}
    """The likely workload of each Service that has no endpoints, if there is one."""
    kubernetes_version: str = ""
    """The API server's gitVersion, such as v1.34.3+k3s1. It is read only for the API servers' address."""
    planned_api_address: str = ""
    """The address of --api-address. It is checked in place of the one that the API servers may have."""
    resolved: dict[str, tuple[str, ...]] = {}
    """The addresses of each DNS name in `api_hosts`, on the user's machine."""
