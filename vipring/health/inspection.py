"""The extra snapshot data that only `vipring doctor` collects. Every field has a default."""

from __future__ import annotations

from typing import Literal, TypeAlias

import msgspec

Outcome: TypeAlias = Literal["connected", "refused", "timeout", "unreachable", "noRoute"]
"""How a TCP connection ended. With noRoute, the user's machine has sent nothing."""
Reason: TypeAlias = Literal["", "noNeighbour", "hostUnreachable", "prohibited"]
"""Why a connection's target was unreachable, if the operating system reports it.

noNeighbour means that the user's machine got no ARP or NDP reply. The other values are ICMP errors.
"""


class KubeProxy(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """kube-proxy's settings. `source` is the object that has them."""

    source: str = ""
    ipvs: bool = False
    strict_arp: bool = False


class Balancer(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A Kubernetes object that shows an active load balancer. `lb_class` is empty if it serves classless Services."""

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


class Flapping(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The recent unplanned moves of an address: for each, the node that lost it, and the cause."""

    address: str = ""
    services: tuple[str, ...] = ()
    losses: tuple[tuple[str, str], ...] = ()


class NodeTrial(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The NodePort test of one node that shares an address's traffic: `failures` of `tries` connections failed."""

    node: str = ""
    address: str = ""
    tries: int = 0
    failures: int = 0


class Connection(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A test connection to one address of a Service, with its result.

    `owner` is empty if only BGP announces the address. After a failure, `node_port` is tried on `node`, which is the
    owner or a BGP node. `node_outcome` is null if it was not tried. `restricted` means that the Service has
    loadBalancerSourceRanges.

    `repeats` more connections are opened if the address is spread over the nodes in `shares`, or has ready endpoints
    on `dead_nodes` that no relay avoids. `failures` counts all failed connections. `outcome`, `reason` and
    `reported_by` (the sender of the ICMP error) describe the first failure.
    """

    service: str = ""
    address: str = ""
    port: int = 0
    pool: str = ""
    owner: str = ""
    restricted: bool = False
    outcome: Outcome = "timeout"
    node: str = ""
    node_address: str = ""
    node_port: int = 0
    node_outcome: Outcome | None = None
    shares: tuple[NodeTrial, ...] = ()
    repeats: int = 0
    failures: int = 0
    reason: Reason = ""
    reported_by: str = ""
    dead_nodes: tuple[str, ...] = ()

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
    """The data of doctor's slower checks.

    `before_install` stands for --pre, and `obstacles` are its unmet requirements. `cpu_limits` are the speakers', by node.
    `endpoint_nodes` has up to two nodes with ready endpoints for each Service. `connections` is null without --connect.
    `ingress_classes` are the IngressClasses and GatewayClasses, by kind and name. `ingress_backends` are the Services behind an Ingress.
    `pooled_vips` are kube-vip's own addresses inside a pool. `unchecked` says for each check that lacks its data why.
    """

    before_install: bool = False
    obstacles: tuple[str, ...] = ()
    kube_proxy: KubeProxy | None = None
    balancers: tuple[Balancer, ...] = ()
    webhooks: tuple[Webhook, ...] = ()
    cpu_limits: dict[str, str] = {}
    endpoint_nodes: dict[str, tuple[str, ...]] = {}
    flapping: tuple[Flapping, ...] = ()
    ingress_classes: tuple[str, ...] = ()
    ingress_backends: tuple[str, ...] = ()
    connections: tuple[Connection, ...] | None = None
    unchecked: dict[str, str] = {}
    pooled_vips: tuple[PooledVip, ...] = ()
    ingress_controllers: tuple[IngressController, ...] = ()
