"""Which Nodes get a Pod of a DaemonSet. Pure."""
# ruff: noqa: D101  (a class that is named after a Kubernetes type needs no docstring)

from collections.abc import Mapping
from typing import Final

import msgspec

from cluster.config.selectors import LabelRequirement
from cluster.objects import Node, NodeSpec, Object

TOLERATED: Final = frozenset({"node-role.kubernetes.io/master", "node-role.kubernetes.io/control-plane"})
"""Keys of the taints that the manifest's speakers tolerate."""
OF_KUBERNETES: Final = "node.kubernetes.io/"
"""The key prefix of the taints that Kubernetes sets for Node conditions."""
_DOWN: Final = (f"{OF_KUBERNETES}not-ready", f"{OF_KUBERNETES}unreachable")
"""The only Node condition taints that keep a DaemonSet from creating a Pod."""
OS_LABEL: Final = "kubernetes.io/os"


class Requirement(Object, frozen=True):
    """One entry of matchExpressions, or of matchFields, whose only key is the Node's name."""

    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Return whether the labels satisfy this requirement. Gt and Lt are unsupported, and never match."""
        if self.operator not in ("In", "NotIn", "Exists", "DoesNotExist"):
            return False
        values = frozenset(self.values)
        # mypy does not narrow a str to the four literals that were just checked.
        return LabelRequirement(self.key, self.operator, values).matches(labels)  # type: ignore[arg-type]


class NodeTerm(Object, frozen=True):
    match_expressions: tuple[Requirement, ...] = ()
    match_fields: tuple[Requirement, ...] = ()


class RequiredNodes(Object, frozen=True):
    """The nodes on which a Pod may run."""

    node_selector_terms: tuple[NodeTerm, ...] = ()


class NodeAffinity(Object, frozen=True):
    required_during_scheduling_ignored_during_execution: RequiredNodes = RequiredNodes()


class Affinity(Object, frozen=True):
    node_affinity: NodeAffinity = NodeAffinity()


class Taint(Object, frozen=True):
    key: str = ""
    effect: str = ""
    value: str = ""


class Toleration(Taint, frozen=True):
    operator: str = "Equal"
    toleration_seconds: int | None = None

    def tolerates(self, taint: Taint) -> bool:
        """Return whether this toleration matches the taint. An empty key or effect matches any."""
        alike = self.key in ("", taint.key) and self.effect in ("", taint.effect)
        return alike and (self.operator == "Exists" or self.value == taint.value)


class TaintedSpec(NodeSpec, frozen=True):
    taints: list[Taint] | None = None
    provider_id: str = msgspec.field(default="", name="providerID")


class Placement(Object, frozen=True):
    """The fields of a Pod's spec that decide where it may run."""

    node_selector: dict[str, str] = msgspec.field(default_factory=dict)
    affinity: Affinity = Affinity()
    tolerations: list[Toleration] | None = None

    def selects(self, node: Node) -> bool:
        """Return whether the Node matches the node selector and the required node affinity."""
        labels = node.metadata.labels
        fields = {"metadata.name": node.metadata.name}
        terms = self.affinity.node_affinity.required_during_scheduling_ignored_during_execution.node_selector_terms
        if not self.node_selector.items() <= labels.items():
            return False
        return not terms or any(
            all(requirement.matches(labels) for requirement in term.match_expressions)
            and all(requirement.matches(fields) for requirement in term.match_fields)
            for term in terms
        )

    def obstacles(self, node: PlacedNode) -> list[Taint]:
        """Return the taints that keep a DaemonSet's Pod off `node`, with user-set taints before Kubernetes' own."""
        found = [
            taint
            for taint in node.spec.taints or ()
            if taint.effect != "PreferNoSchedule"
            and (
                not taint.key.startswith(OF_KUBERNETES)
                or (taint.key in _DOWN and taint.effect == "NoSchedule")
            )
            and not any(toleration.tolerates(taint) for toleration in self.tolerations or ())
        ]
        return sorted(found, key=lambda taint: taint.key in _DOWN)


_MANIFEST: Final = Placement(
    tolerations=[Toleration(key, "NoSchedule", operator="Exists") for key in TOLERATED]
)


class PlacedNode(Node, frozen=True):
    """A v1 Node with its taints and providerID, which only the command line needs."""

    spec: TaintedSpec = TaintedSpec()

    @property
    def hindrance(self) -> str | None:
        """Why the default manifest never runs a speaker on this Node (its OS or a taint), or None if it does."""
        system = self.metadata.labels.get(OS_LABEL, "linux")
        if system != "linux":
            return f"runs {system}"
        return next(
            (f"has the taint {taint.key}" for taint in _MANIFEST.obstacles(self) if taint.key not in _DOWN),
            None,
        )
