"""Which sources the NetworkPolicies of a namespace admit to a Pod's TCP port. Pure.

The rules are those of Kubernetes' networking.k8s.io/v1. The network plugins' own kinds of policies are not known.
"""
# ruff: noqa: D101  (a class that is named after a Kubernetes type needs no docstring)

from collections.abc import Iterable, Mapping
from typing import NamedTuple

import msgspec

from cluster.objects import Object, ObjectMeta
from vipring.kube.scheduling import Requirement


class _Selector(Object, frozen=True):
    match_labels: dict[str, str] = msgspec.field(default_factory=dict)
    match_expressions: tuple[Requirement, ...] = ()

    def matches(self, labels: Mapping[str, str]) -> bool:
        has_labels = self.match_labels.items() <= labels.items()
        return has_labels and all(expression.matches(labels) for expression in self.match_expressions)


class _Port(Object, frozen=True):
    protocol: str = "TCP"
    port: int | str | None = None
    end_port: int = 0

    def covers(self, number: int, names: Mapping[str, int]) -> bool:
        if self.protocol != "TCP":
            return False
        if isinstance(self.port, str):
            return names.get(self.port) == number
        return self.port is None or self.port <= number <= max(self.port, self.end_port)


class _IpBlock(Object, frozen=True):
    cidr: str = ""
    excepted: tuple[str, ...] = msgspec.field(name="except", default=())


class _Peer(Object, frozen=True):
    ip_block: _IpBlock | None = None


class _Rule(Object, frozen=True):
    ports: tuple[_Port, ...] = ()
    sources: tuple[_Peer, ...] = msgspec.field(name="from", default=())


class _Spec(Object, frozen=True):
    pod_selector: _Selector = _Selector()
    policy_types: tuple[str, ...] = ("Ingress",)
    ingress: tuple[_Rule, ...] = ()


class NetworkPolicy(Object, frozen=True):
    metadata: ObjectMeta = ObjectMeta()
    spec: _Spec = _Spec()


class Isolation(NamedTuple):
    """The `policies` that close a Pod's port, by name. They still admit the CIDRs `admitted`, without `excepted`."""

    policies: tuple[str, ...] = ()
    admitted: tuple[str, ...] = ()
    excepted: tuple[str, ...] = ()


def isolation(
    policies: Iterable[NetworkPolicy], labels: Mapping[str, str], port: int, names: Mapping[str, int]
) -> Isolation:
    """Return how a Pod's TCP port is closed to clients outside the cluster. It is empty if the port is open to all.

    `names` are the Pod's named ports. Selectors of Pods or namespaces in a rule admit no such client.
    """
    selecting = [
        policy
        for policy in policies
        if "Ingress" in policy.spec.policy_types and policy.spec.pod_selector.matches(labels)
    ]
    rules = [
        rule
        for policy in selecting
        for rule in policy.spec.ingress
        if not rule.ports or any(allowed.covers(port, names) for allowed in rule.ports)
    ]
    if any(not rule.sources for rule in rules):
        return Isolation()
    blocks = [peer.ip_block for rule in rules for peer in rule.sources if peer.ip_block is not None]
    return Isolation(
        policies=tuple(sorted(policy.metadata.name for policy in selecting)),
        admitted=tuple(dict.fromkeys(block.cidr for block in blocks)),
        excepted=tuple(dict.fromkeys(cidr for block in blocks for cidr in block.excepted)),
    )
