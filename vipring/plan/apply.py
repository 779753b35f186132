"""Simulates `kubectl apply` on an existing object, so that `vipring plan` can evaluate the result. Pure."""

import contextlib
import json
from collections.abc import Mapping, Sequence

from vipring.kube.objects import LAST_APPLIED

Tree = Mapping[str, object]


def part(tree: Tree, key: str) -> Tree:
    """Return `tree[key]` if it is a mapping, and an empty mapping otherwise."""
    return found if isinstance(found := tree.get(key), dict) else {}


def from_cluster(tree: Tree) -> bool:
    """Return whether an object was read from an API server: it has a uid, a resourceVersion or a status.

    A status is enough, because the user may have trimmed the metadata.
    """
    known = not {"uid", "resourceVersion"}.isdisjoint(part(tree, "metadata"))
    return known or any(part(tree, "status").values())


def applied(present: Tree, manifest: Tree) -> Tree:
    """Return the object `present` as it would be after `kubectl apply` of `manifest`.

    Fields that the manifest omits are kept, unless the previous client-side or server-side apply set them. The status
    is always kept.
    """
    before: object = None
    with contextlib.suppress(ValueError, RecursionError):
        before = json.loads(str(part(part(present, "metadata"), "annotations").get(LAST_APPLIED)))
    wanted = {key: value for key, value in manifest.items() if key != "status"}
    named = wanted.get("metadata")
    if isinstance(named, dict):
        # Default to an empty map of annotations, so that the merge never drops the whole map. kubectl behaves the same,
        # because it always sends its last-applied-configuration annotation.
        wanted["metadata"] = {"annotations": {}, **named}
    return _merged(_released(present, manifest), wanted, before if isinstance(before, dict) else {})


def _released(present: Tree, manifest: Tree) -> Tree:
    """Return `present` without the fields that a server-side apply of `manifest` would replace or remove.

    These are the fields that only the manifest's field manager owns. That manager is assumed to be the one that owns
    most fields of the manifest.
    """
    entries = part(present, "metadata").get("managedFields")
    managers = [
        (fields, entry.get("operation") == "Apply")
        for entry in (entries if isinstance(entries, list) else ())
        if isinstance(entry, dict)
        and not entry.get("subresource")
        and isinstance(fields := entry.get("fieldsV1"), dict)
    ]
    managers.sort(key=lambda manager: (_owned(manifest, manager[0]), manager[1]))
    if not managers:
        return present
    *others, (own, server_side) = managers
    return _without(present, own, [fields for fields, _ in others]) if server_side else present


def _owned(tree: Tree, fields: Tree) -> int:
    """Count the values in `tree` that a field manager owns, given its `fieldsV1` set."""
    return sum(
        _owned(value, below) if isinstance(value, dict) and below else 1
        for key, value in tree.items()
        if isinstance(below := fields.get(f"f:{key}"), dict)
    )


def _without(tree: Tree, own: Tree, others: Sequence[Tree]) -> Tree:
    """Return `tree` without the fields that are in the `fieldsV1` set `own` and in none of `others`.

    A list is removed or kept as a whole.
    """
    kept = dict(tree)
    for key, value in tree.items():
        if not isinstance(below := own.get(f"f:{key}"), dict):
            continue
        shared = [found for other in others if isinstance(found := other.get(f"f:{key}"), dict)]
        rest = _without(value, below, shared) if isinstance(value, dict) and below else None
        if not (rest or shared):
            del kept[key]
        elif rest is not None:
            kept[key] = rest
    return kept


def _merged(present: Tree, wanted: Tree, before: Tree) -> Tree:
    """Merge `wanted` into `present`, and drop the fields of the last apply (`before`) that `wanted` omits.

    Mappings are merged recursively, and all other values are replaced whole.
    """
    kept = {key: value for key, value in present.items() if key in wanted or key not in before}
    for key, value in wanted.items():
        old = kept.get(key)
        last = before.get(key)
        if isinstance(value, dict) and isinstance(old, dict):
            kept[key] = _merged(old, value, last if isinstance(last, dict) else {})
        else:
            kept[key] = value
    return kept
