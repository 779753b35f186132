"""Which node a Pod goes to. Pure; a much reduced kube-scheduler and daemon set controller."""

from collections.abc import Iterable, Mapping

from chaos.lab.objects.nodes import Node, Taint
from chaos.lab.objects.pods import Pod, PodSpec, Toleration

_CORDON = Taint(key="node.kubernetes.io/unschedulable", effect="NoSchedule")


def tolerates(tolerations: Iterable[Toleration], taint: Taint) -> bool:
    """Does one of the tolerations match the taint (k8s.io/component-helpers ToleratesTaint)?"""
    for toleration in tolerations:
        if toleration.effect and toleration.effect != taint.effect:
            continue
        if toleration.key and toleration.key != taint.key:
            continue
        if toleration.operator == "Exists" or (toleration.key and toleration.value == taint.value):
            return True
    return False


def selected(spec: PodSpec, node: Node) -> bool:
    """Does the node carry every label of the Pod's nodeSelector, and meet its node affinity?"""
    terms = spec.affinity.node_affinity.required.node_selector_terms
    if terms and not any(term.selects(node.metadata.name, node.metadata.labels) for term in terms):
        return False
    return all(node.metadata.labels.get(k) == v for k, v in spec.node_selector.items())


def runs_daemon(spec: PodSpec, node: Node) -> bool:
    """Is a daemon Pod of this spec to be on the node? Daemons tolerate a node that is cordoned or unreachable."""
    hard = [t for t in node.spec.taints if t.effect in ("NoSchedule", "NoExecute")]
    built_in = [t for t in hard if not t.key.startswith("node.kubernetes.io/")]
    return selected(spec, node) and all(tolerates(spec.tolerations, t) for t in built_in)


def feasible(spec: PodSpec, node: Node) -> str:
    """Why a Pod cannot go to a node; empty when it can."""
    if node.spec.unschedulable and not tolerates(spec.tolerations, _CORDON):
        return "node(s) were unschedulable"
    if not node.ready:
        return "node(s) were not ready"
    if not selected(spec, node):
        return "node(s) didn't match Pod's node affinity/selector"
    for taint in node.spec.taints:
        if taint.effect in ("NoSchedule", "NoExecute") and not tolerates(spec.tolerations, taint):
            return f"node(s) had untolerated taint {{{taint.key}: {taint.value}}}"
    return ""


def owner_uid(pod: Pod) -> str:
    """uid of the controller that made a Pod, empty for a bare one."""
    return next((o.uid for o in pod.metadata.owner_references if o.controller), "")


def _avoids(pod: Pod, other: Pod) -> bool:
    return pod.metadata.namespace == other.metadata.namespace and any(
        term.label_selector.selects(other.metadata.name, other.metadata.labels)
        for term in pod.spec.affinity.pod_anti_affinity.required
    )


def choose(pod: Pod, nodes: Iterable[Node], pods: Iterable[Pod]) -> tuple[str | None, Mapping[str, int]]:
    """The node with the fewest Pods of the same owner and template, then the fewest of all, then the first by name.

    Without one: None and how many nodes each reason keeps out.
    """
    alive = [p for p in pods if p.spec.node_name and not p.finished]
    own = owner_uid(pod)
    reasons: dict[str, int] = {}
    candidates: list[tuple[int, int, str]] = []
    for node in nodes:
        name = node.metadata.name
        reason = feasible(pod.spec, node)
        here = [p for p in alive if p.spec.node_name == name]
        if not reason and any(_avoids(pod, p) or _avoids(p, pod) for p in here):
            reason = "node(s) didn't match pod anti-affinity rules"
        if reason:
            reasons[reason] = reasons.get(reason, 0) + 1
            continue
        siblings = [
            p for p in here if own and (owner_uid(p), p.metadata.labels) == (own, pod.metadata.labels)
        ]
        same = sum(p.metadata.deletion_timestamp is None for p in siblings)
        candidates.append((same, len(here), name))
    return (min(candidates)[2] if candidates else None), reasons
