"""The Kubernetes objects from which the topology is derived."""

from dataclasses import dataclass, field
from typing import Final

from cluster.config.resources.kinds import Kind, Resource
from cluster.objects import ConfigMap
from reporter import wire
from vipring.health.inspection import KubeProxy
from vipring.kube.apitypes import (
    Autoscaler,
    DetailedService,
    Gateway,
    HttpRoute,
    Ingress,
    PlacedPod,
    PodSlice,
    TraefikObject,
    Workload,
)
from vipring.kube.objects import Tree
from vipring.kube.pods import RunningPod
from vipring.kube.scheduling import PlacedNode

CILIUM: Final = "cilium"
"""The program's name in the labels of Cilium's agents."""


@dataclass(slots=True)
class Listed:
    """The listed objects by kind.

    Pods, Services and slices are pairs, decoded as the commands' and the reporter's types.
    """

    speakers: list[RunningPod] = field(default_factory=list)
    nodes: list[PlacedNode] = field(default_factory=list)
    pods: list[tuple[PlacedPod, wire.Pod]] = field(default_factory=list)
    services: list[tuple[DetailedService, wire.Service]] = field(default_factory=list)
    slices: list[tuple[PodSlice, wire.Slice]] = field(default_factory=list)
    deployments: list[Workload] = field(default_factory=list)
    daemon_sets: list[Workload] = field(default_factory=list)
    autoscalers: list[Autoscaler] | None = None
    ingresses: list[Ingress] = field(default_factory=list)
    routes: list[HttpRoute] = field(default_factory=list)
    gateways: list[Gateway] = field(default_factory=list)
    traefik: dict[str, list[TraefikObject]] = field(default_factory=dict)
    other_routes: set[str] = field(default_factory=set)
    resources: list[tuple[Kind, Resource]] = field(default_factory=list)
    config_map: ConfigMap | None = None
    last_valid: ConfigMap | None = None
    kube_proxy: KubeProxy | None = None
    cilium: ConfigMap | None = None
    version: Tree = field(default_factory=dict)
    unread: dict[str, str] = field(default_factory=dict)

    def has(self, *kinds: str) -> bool:
        """Whether all these kinds could be read."""
        return self.unread.keys().isdisjoint(kinds)

    def programs(self) -> dict[str, str]:
        """Map the names that system Pods carry in their labels, such as kube-proxy, to a namespace with such a Pod."""
        return {
            name: pod.metadata.namespace
            for pod, _ in self.pods
            for key in ("k8s-app", "component", "app")
            if (name := pod.metadata.labels.get(key))
        }

    def node_addresses(self) -> dict[str, str]:
        """Map each address of a Node to its name."""
        return {each.address: node.metadata.name for node in self.nodes for each in node.status.addresses}
