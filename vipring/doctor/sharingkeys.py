"""Replaces the sharing keys in a support bundle by numbers, so that equal keys stay equal. Pure.

Whoever knows a key can put a Service on its address. A hash would not protect it, because most keys are easy to guess.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from cluster.annotations import KEYS, SHARING_ANNOTATIONS
from vipring.health.snapshot import Snapshot
from vipring.kube.objects import Tree


def objects_without_keys(objects: Iterable[Tree]) -> list[Tree]:
    """Number the keys in objects that `reduced` has returned.

    The value of an annotation that vipring does not know counts as a key, because its name may be misspelt.
    """
    numbers: dict[str, int] = {}

    def hidden(name: str, value: str) -> str:
        if not value or (name in KEYS and name not in SHARING_ANNOTATIONS):
            return value
        return f"(hidden value {numbers.setdefault(value, len(numbers) + 1)})"

    found = []
    for tree in objects:
        metadata = tree["metadata"]
        annotations = {
            name: hidden(name, value) if tree["kind"] == "Service" or name in SHARING_ANNOTATIONS else value
            for name, value in metadata["annotations"].items()
        }
        found.append(tree | {"metadata": metadata | {"annotations": annotations}})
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
