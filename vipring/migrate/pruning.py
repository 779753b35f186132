"""Keeps Argo CD and Flux from pruning objects that vipring needs when MetalLB is removed from Git. Pure.

See docs/reference/migration.md.
"""

import json
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from vipring.kube.objects import Ref, Tree, at
from vipring.migrate.workloads import Workload

ARGO: Final = "Argo CD"
FLUX: Final = "Flux"
BEFORE: Final = "vipring.io/annotations-before-migration"
"""The annotation that stores, as JSON for a rollback, the old values of the annotations that a migration set."""

_OPTIONS: Final[dict[str, dict[str, tuple[str, ...]]]] = {
    ARGO: {
        "argocd.argoproj.io/sync-options": ("Prune=false", "Delete=false"),
        "argocd.argoproj.io/compare-options": ("IgnoreExtraneous",),
    },
    FLUX: {"kustomize.toolkit.fluxcd.io/prune": ("disabled",)},
}
_KEYS: Final = {ARGO: "argocd.argoproj.io/", FLUX: "toolkit.fluxcd.io/"}
_MANAGERS: Final = {ARGO: ("argocd",), FLUX: ("kustomize-controller", "helm-controller")}
_ARGO_LABEL: Final = "app.kubernetes.io/instance"
"""The label by which Argo CD before 3.0 marks its objects. Helm charts also set it, even without Argo CD."""


def managers(trees: Iterable[Tree]) -> list[str]:
    """The GitOps tools that manage one of these objects."""
    found = set()
    for metadata in (tree["metadata"] for tree in trees):
        keys = [*at(metadata, "labels"), *at(metadata, "annotations")]
        writers = [each.get("manager", "") for each in metadata.get("managedFields", ())]
        found |= {tool for tool, mark in _KEYS.items() if any(mark in key for key in keys)}
        found |= {
            tool for tool, names in _MANAGERS.items() if any(each.startswith(names) for each in writers)
        }
        if _ARGO_LABEL in keys and not any("helm.sh/" in key for key in at(metadata, "annotations")):
            found.add(ARGO)
    return sorted(found)


def protection(tree: Tree, tools: Collection[str]) -> Tree:
    """Return the annotation changes that keep the GitOps `tools` from pruning an object.

    Argo CD's annotations hold comma-separated options; unrelated options in them are preserved.
    """
    present = at(tree, "metadata", "annotations")
    changes = {}
    for key, options in (each for tool in tools for each in _OPTIONS[tool].items()):
        given = [each.strip() for each in present.get(key, "").split(",") if each.strip()]
        if not set(options) <= set(given):
            names = {each.partition("=")[0] for each in options}
            others = [
                each for each in given if each.partition("=")[0] not in names and key not in _OPTIONS[FLUX]
            ]
            changes[key] = ",".join([*others, *options])
    if changes:
        changes[BEFORE] = json.dumps(
            {key: present.get(key) for key in changes} | _before(tree), sort_keys=True
        )
    return changes


def restoration(tree: Tree) -> Tree:
    """Return the annotation changes that undo the protection from pruning. A value of None removes the annotation."""
    return _before(tree) | {BEFORE: None} if BEFORE in at(tree, "metadata", "annotations") else {}


def annotated(tree: Tree, changes: Tree) -> Tree:
    """Return the object with `changes` merged into its annotations. A value of None removes the annotation."""
    if not changes:
        return tree
    merged = at(tree, "metadata", "annotations") | changes
    annotations = {key: value for key, value in merged.items() if value is not None}
    return tree | {"metadata": tree["metadata"] | {"annotations": annotations}}


def needed_by(workload: Workload) -> Iterator[Ref]:
    """A workload, its namespace and service account, and the Secrets and ConfigMaps that its Pods name."""
    space = workload.ref.namespace
    yield from (workload.ref, Ref("Namespace", "", space), Ref("ServiceAccount", space, workload.account))
    yield from (Ref("Secret", space, each["name"]) for each in workload.pod.get("imagePullSecrets") or ())
    yield from _sources(workload.pod, space)


def _sources(value: object, space: str) -> Iterator[Ref]:
    if isinstance(value, list):
        for each in value:
            yield from _sources(each, space)
    elif isinstance(value, dict):
        for key, inner in value.items():
            kind = {"secret": "Secret", "configMap": "ConfigMap"}.get(
                key.removesuffix("Ref").removesuffix("Key")
            )
            if kind and isinstance(inner, dict):
                yield Ref(kind, space, inner.get("secretName") or inner.get("name", ""))
            else:
                yield from _sources(inner, space)


def _before(tree: Tree) -> Tree:
    try:
        before = json.loads(at(tree, "metadata", "annotations").get(BEFORE, "{}"))
    except ValueError:
        return {}
    return before if isinstance(before, dict) else {}
