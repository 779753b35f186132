"""Nodes and the Leases that they renew."""

import msgspec

from chaos.lab.objects.base import Condition, Meta, Object
from cluster.objects import ObjectMeta


class Taint(Object, frozen=True):
    """One entry of Node.spec.taints."""

    key: str
    effect: str
    value: str = ""
    time_added: str = ""


class NodeSpec(Object, frozen=True):
    """Node.spec."""

    unschedulable: bool = False
    taints: list[Taint] = []
    pod_cidr: str = msgspec.field(default="", name="podCIDR")


class NodeStatus(Object, frozen=True):
    """Node.status."""

    conditions: list[Condition] = []


class Node(Object, frozen=True):
    """A v1 Node."""

    metadata: Meta = Meta()
    spec: NodeSpec = NodeSpec()
    status: NodeStatus = NodeStatus()

    @property
    def ready(self) -> bool:
        """Is its Ready condition True?"""
        return any(c.type == "Ready" and c.status == "True" for c in self.status.conditions)


class LeaseSpec(Object, frozen=True):
    """Lease.spec."""

    renew_time: str = ""


class Lease(Object, frozen=True):
    """A coordination.k8s.io/v1 Lease."""

    metadata: ObjectMeta = ObjectMeta()
    spec: LeaseSpec = LeaseSpec()
