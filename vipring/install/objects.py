"""The objects of an installation, for any namespace and image. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from copy import deepcopy
from typing import Final

from vipring.kube.objects import Tree
from vipring.kube.ringsecret import ring_secret
from vipring.manifests import NAMESPACE

RING_KEY_NAME: Final = "memberlist"
_CREATE_ONLY: Final = "1"
"""A resourceVersion that no Secret has. kubectl drops it to create an object; the API server refuses a change that names it."""


def adapted(shipped: Iterable[Tree], namespace: str, image: str | None) -> list[Tree]:
    """The objects of the manifests in this namespace, and with this image if one is given."""
    trees = deepcopy(list(shipped))
    for tree in trees:
        for reference in filter(None, (tree["metadata"], tree.get("roleRef"), *tree.get("subjects", ()))):
            if "namespace" in reference:
                reference["namespace"] = namespace
            # The Namespace, and ClusterRoles and policies with their bindings. Two installations must not share these.
            reference["name"] = reference["name"].replace(NAMESPACE, namespace)
        spec = tree.get("spec", {})
        if "policyName" in spec:
            spec["policyName"] = spec["policyName"].replace(NAMESPACE, namespace)
        for condition in spec.get("matchConditions", ()):
            condition["expression"] = condition["expression"].replace(NAMESPACE, namespace)
        for container in containers(tree):
            container["image"] = image or container["image"]
    return trees


def containers(tree: Tree) -> list[Tree]:
    """Those of a workload; none for other objects."""
    return list(tree.get("spec", {}).get("template", {}).get("spec", {}).get("containers", ()))


def create_only_secret(namespace: str, key: str) -> Tree:
    """The ring's Secret, in a form that kubectl can create but applies over an existing one only with --force."""
    return ring_secret(key, name=RING_KEY_NAME, namespace=namespace, resourceVersion=_CREATE_ONLY)
