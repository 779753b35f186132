"""What `kubectl apply` makes of an object that the cluster has: the plan of a change is that of the result. Pure."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Mapping, Sequence

from vipring.kube.objects import LAST_APPLIED

Tree = Mapping[str, object]


def part(tree: Tree, key: str) -> Tree:
    """The mapping under a key; empty where a file has anything else there."""
    return found if isinstance(found := tree.get(key), dict) else {}


def from_cluster(tree: Tree) -> bool:
    """Whether an object was read from an API server: only that gives a uid. A status alone may have been cut out of such an object."""
    known = not {"uid", "resourceVersion"}.isdisjoint(part(tree, "metadata"))
    return known or any(part(tree, "status").values())


def applied(present: Tree, manifest: Tree) -> Tree:
    """The object `present` after `kubectl apply` of `manifest`.

    Fields that the manifest does not name stay, unless it named them when it was applied last, on the client's or the server's
    side. The status always stays.
    """
    before: object = None
    with contextlib.suppress(ValueError, RecursionError):
        before = json.loads(str(part(part(present, "metadata"), "annotations").get(LAST_APPLIED)))
    wanted = {key: value for key, value in manifest.items() if key != "status"}
    named = wanted.get("metadata")
    if isinstance(named, dict):
        # kubectl adds its own annotation, so that the others go one by one.
        wanted["metadata"] = {"annotations": {}, **named}
    return _merged(_released(present, manifest), wanted, before if isinstance(before, dict) else {})


def _released(present: Tree, manifest: Tree) -> Tree:
    """The object without the fields that server-side apply replaces or removes: those that only the manifest's manager owns.

    That manager is taken to be the one that owns most fields of the manifest.
    """
    entries = part(present, "metadata").get("managedFields")
    managers = [
        (fields, each.get("operation") == "Apply")
        for each in (entries if isinstance(entries, list) else ())
        if isinstance(each, dict)
        and not each.get("subresource")
        and isinstance(fields := each.get("fieldsV1"), dict)
    ]
    managers.sort(key=lambda each: (_owned(manifest, each[0]), each[1]))
    own, server_side = managers.pop() if managers else ({}, False)
    return _without(present, own, [fields for fields, _ in managers]) if server_side else present


def _owned(tree: Tree, fields: Tree) -> int:
    """How many values of a tree are among a manager's `fieldsV1`."""
    return sum(
        _owned(value, below) if isinstance(value, dict) and below else 1
        for key, value in tree.items()
        if isinstance(below := fields.get(f"f:{key}"), dict)
    )


def _without(tree: Tree, own: Tree, others: Sequence[Tree]) -> Tree:
    """A tree without the fields that are in `own` and in none of `others`. A list goes as a whole."""
    kept = dict(tree)
    for key, value in tree.items():
        if not isinstance(below := own.get(f"f:{key}"), dict):
            continue
        shared = [found for each in others if isinstance(found := each.get(f"f:{key}"), dict)]
        rest = _without(value, below, shared) if isinstance(value, dict) and below else None
        if not (rest or shared):
            del kept[key]
        elif rest is not None:
            kept[key] = rest
    return kept


def _merged(present: Tree, wanted: Tree, before: Tree) -> Tree:
    """Mappings field by field, everything else as a whole."""
    kept = {key: value for key, value in present.items() if key in wanted or key not in before}
    for key, value in wanted.items():
        old, last = kept.get(key), before.get(key)
        if isinstance(value, dict) and isinstance(old, dict):
            kept[key] = _merged(old, value, last if isinstance(last, dict) else {})
        else:
            kept[key] = value
    return kept
