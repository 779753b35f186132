"""Where a Pod must run, and where it must not. Preferences are not read: the lab spreads replicas anyway."""

from collections.abc import Mapping

import msgspec

from chaos.lab.objects.base import Object

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


class Requirement(Object, frozen=True):
    """One of matchExpressions or matchFields; Gt and Lt are not offered."""

    key: str
    operator: str
    values: list[str] = []

    def holds(self, labels: Mapping[str, str]) -> bool:
        """Do the labels meet it?"""
        found = labels.get(self.key) in self.values if self.values else self.key in labels
        return found == (self.operator in ("In", "Exists"))


class Term(Object, frozen=True):
    """A label selector, or one of nodeSelectorTerms."""

    match_labels: dict[str, str] = {}
    match_expressions: list[Requirement] = []
    match_fields: list[Requirement] = []

    def selects(self, name: str, labels: Mapping[str, str]) -> bool:
        """Does it select the object with this name and these labels?"""
        return (
            self.match_labels.items() <= labels.items()
            and all(one.holds(labels) for one in self.match_expressions)
            and all(one.holds({"metadata.name": name}) for one in self.match_fields)
        )


class NodeSelector(Object, frozen=True):
    """Terms of which one must select the node."""

    node_selector_terms: list[Term] = []


class NodeAffinity(Object, frozen=True):
    """affinity.nodeAffinity."""

    required: NodeSelector = msgspec.field(default=NodeSelector(), name=_REQUIRED)


class PodTerm(Object, frozen=True):
    """Pods of the same namespace. Every node counts as a topology domain of its own."""

    label_selector: Term = Term()


class PodAntiAffinity(Object, frozen=True):
    """affinity.podAntiAffinity."""

    required: list[PodTerm] = msgspec.field(default_factory=list, name=_REQUIRED)


class Affinity(Object, frozen=True):
    """Pod.spec.affinity."""

    node_affinity: NodeAffinity = NodeAffinity()
    pod_anti_affinity: PodAntiAffinity = PodAntiAffinity()
