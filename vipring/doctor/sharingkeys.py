"""Replaces the sharing keys in a support bundle by numbers, so that equal keys stay equal. Pure.

Whoever knows a key can put a Service on its address. A hash would not protect it, because most keys are easy to guess.
"""

from collections.abc import Collection, Sequence
from typing import Any, Final

from msgspec.structs import replace

from cluster.annotations import KEYS, SHARING_ANNOTATIONS
from vipring.health.snapshot import Snapshot
from vipring.kube.objects import Tree, at

_LABELS: Final = ("labels", "matchLabels", "matchExpressions")
"""The fields whose strings can be the values of labels."""


def objects_without_keys(objects: Sequence[Tree], shown: Collection[str]) -> list[Tree]:
    """Number the keys in objects that `reduced` has returned. `shown` are names that the bundle has in any case.

    The value of an annotation that vipring does not know counts as a key, because its name may be misspelt.
    A key is also numbered in labels and their selectors, unless it is in `shown`: the number would then give it away.
    """
    numbers: dict[str, int] = {}
    keys = {
        value
        for tree in objects
        for place in ("annotations", "labels")
        for name, value in at(tree, "metadata", place).items()
        if value and name in SHARING_ANNOTATIONS
    }
    unshown = keys.difference(shown)

    def numbered(value: str) -> str:
        return f"(hidden value {numbers.setdefault(value, len(numbers) + 1)})"

    def is_key(kind: str, name: str) -> bool:
        return name in SHARING_ANNOTATIONS or (kind == "Service" and name not in KEYS)

    def without_keys(value: Any, name: str, *, in_labels: bool) -> Any:
        if isinstance(value, dict):
            return {
                field: without_keys(inner, field, in_labels=in_labels or field in _LABELS)
                for field, inner in value.items()
            }
        if isinstance(value, list):
            return [without_keys(inner, name, in_labels=in_labels) for inner in value]
        if in_labels and value in (keys if name in SHARING_ANNOTATIONS else unshown):
            return numbered(value)
        return value

    found = []
    for tree in objects:
        metadata = tree["metadata"]
        annotations = {
            name: numbered(value) if value and is_key(tree["kind"], name) else value
            for name, value in metadata["annotations"].items()
        }
        annotated = tree | {"metadata": metadata | {"annotations": annotations}}
        # The only Pods are vipring's own, whose labels everybody knows, so a number there would give a key away.
        found.append(annotated if tree["kind"] == "Pod" else without_keys(annotated, "", in_labels=False))
    return found


def snapshot_without_keys(snapshot: Snapshot) -> Snapshot:
    """Number the hashes of the Services' keys."""
    hashes = dict.fromkeys(service.sharing for service in snapshot.services if service.sharing)
    groups = {key_hash: f"group {number}" for number, key_hash in enumerate(hashes, 1)}
    services = (
        replace(service, sharing=groups[service.sharing]) if service.sharing else service
        for service in snapshot.services
    )
    return replace(snapshot, services=tuple(services))
