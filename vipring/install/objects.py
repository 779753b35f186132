"""The objects of an installation, for any namespace and image. Pure."""

import hashlib
import json
from collections.abc import Iterable
from copy import deepcopy
from typing import Final

from vipring.kube.objects import Tree
from vipring.kube.ringsecret import ring_secret
from vipring.manifests import NAMESPACE

RING_KEY_NAME: Final = "memberlist"
_CREATE_ONLY: Final = "1"
"""A resourceVersion that matches no existing Secret, so that `kubectl apply` can create but not update one.

kubectl drops the field when it creates an object. On an update, the API server reports a conflict.
"""


def adapted(shipped: Iterable[Tree], namespace: str, image: str | None) -> list[Tree]:
    """The objects of the manifests in this namespace, and with this image if one is given."""
    trees = deepcopy(list(shipped))
    for tree in trees:
        for reference in filter(None, (tree["metadata"], tree.get("roleRef"), *tree.get("subjects", ()))):
            if "namespace" in reference:
                reference["namespace"] = namespace
            # Rename the Namespace, and the ClusterRoles, policies and bindings whose names contain it. Two
            # installations must not share these cluster-scoped objects.
            reference["name"] = reference["name"].replace(NAMESPACE, namespace)
        spec = tree.get("spec", {})
        if "policyName" in spec:
            spec["policyName"] = spec["policyName"].replace(NAMESPACE, namespace)
        for condition in spec.get("matchConditions", ()):
            condition["expression"] = condition["expression"].replace(NAMESPACE, namespace)
        for container in containers(tree):
            container["image"] = image or container["image"]
        if tree["kind"] == "Job":
            # A Job cannot be changed, so another image needs another name.
            tree["metadata"]["name"] += "-" + hashlib.sha256(json.dumps(spec).encode()).hexdigest()[:8]
    return trees


def containers(tree: Tree) -> list[Tree]:
    """Return the containers in a workload's Pod template, or an empty list for any other object."""
    return list(tree.get("spec", {}).get("template", {}).get("spec", {}).get("containers", ()))


def create_only_secret(namespace: str, key: str) -> Tree:
    """The ring's Secret, in a form that kubectl can create but applies over an existing one only with --force."""
    return ring_secret(key, name=RING_KEY_NAME, namespace=namespace, resourceVersion=_CREATE_ONLY)
