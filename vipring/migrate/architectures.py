"""Refuses a migration if vipring has no image for a node's CPU architecture. Pure.

Unlike vipring, MetalLB has images for arm, ppc64le and s390x.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import Final

import msgspec

from cluster.text import few, shown
from vipring.kube.objects import Store, Tree, at, of_kind, without_nulls
from vipring.kube.scheduling import OF_KUBERNETES, PlacedNode, Placement
from vipring.migrate.errors import MigrateError

WITH_IMAGE: Final = ("amd64", "arm64")
LABEL: Final = "kubernetes.io/arch"


def refusals(
    cluster: Store, pods: Mapping[str, Tree], skipped: Collection[str], *, of_chart: bool = False
) -> Iterator[str]:
    """Yield a refusal for each component that could be scheduled on an architecture without an image.

    `pods` maps each component's name to its Pod spec. The `skipped` architectures are accepted. With `of_chart`, the
    advice names Helm values. Raises MigrateError for an invalid Pod spec.
    """
    nodes: dict[str, list[PlacedNode]] = {}
    for tree in of_kind(cluster, "Node").values():
        architecture = _architecture(tree)
        if architecture and architecture not in (*WITH_IMAGE, *skipped):
            nodes.setdefault(architecture, []).append(msgspec.convert(tree, PlacedNode))
    for architecture, alike in sorted(nodes.items()):
        for part, spec in pods.items():
            placement = placement_of(part, spec)
            if names := sorted(node.metadata.name for node in alike if _may_run(placement, node)):
                setting = (
                    f"set {part}.nodeSelector or {part}.affinity"
                    if of_chart
                    else "first give its Pods a nodeSelector or an affinity"
                )
                yield (
                    f"vipring has no image for {shown(architecture)}, and the {part} could run on {few(names)}: "
                    f"{setting} for {LABEL} {' or '.join(WITH_IMAGE)}, "
                    f"or pass --skip-architecture {shown(architecture)} if your own image runs there"
                )


def _architecture(node: Tree) -> str:
    """Return a Node's CPU architecture, or "" if no kubelet has registered it."""
    reported = at(node, "status", "nodeInfo").get("architecture")
    return str(reported or at(node, "metadata", "labels").get(LABEL, ""))


def _may_run(placement: Placement, node: PlacedNode) -> bool:
    """Return whether the Pods could be scheduled on `node`. A down or cordoned node counts, since it will return."""
    return placement.selects(node) and all(
        taint.key.startswith(OF_KUBERNETES) for taint in placement.obstacles(node)
    )


def placement_of(part: str, spec: Tree) -> Placement:
    """Read the scheduling constraints in the Pod spec of the component `part`. Raises MigrateError."""
    try:
        return msgspec.convert(without_nulls(spec), Placement)
    except msgspec.ValidationError as error:
        raise MigrateError(f"the {part}'s Pods are invalid: {shown(str(error), 200)}") from None
