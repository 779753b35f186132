"""Supplies names for shell completion. API errors and timeouts silently yield no names."""

import contextlib
import os
from collections.abc import Mapping
from typing import Any, Final

import anyio

from cluster.api.client import ApiClient
from cluster.api.kubeconfig import context_names, kubeconfig_paths
from cluster.errors import ClusterError
from vipring.kube.client import SourceError, Where
from vipring.kube.objects import Ref, Tree, at
from vipring.manifests import NAMESPACE

WAIT_S: Final = 2.0

Options = Mapping[str, Any]
"""The option values typed so far, keyed by parameter name."""


def contexts(options: Options) -> list[str]:
    """Return the names of the kubeconfig's contexts."""
    with contextlib.suppress(ClusterError):
        return context_names(kubeconfig_paths(options.get("kubeconfig"), os.environ))
    return []


def namespaces(options: Options) -> list[str]:
    """Return the names of the cluster's namespaces."""
    return [namespace["metadata"]["name"] for namespace in _listed(options, "Namespace")]


def nodes(options: Options) -> list[str]:
    """Return the names of the cluster's nodes."""
    return [node["metadata"]["name"] for node in _listed(options, "Node")]


def services(options: Options) -> list[str]:
    """The LoadBalancer Services as NAMESPACE/NAME.

    Those in the namespace of -n, or else in default, also as NAME and svc/NAME.
    """
    given = options.get("namespace")
    near = given if given and given != NAMESPACE else "default"
    found = []
    for service in _listed(options, "Service"):
        if at(service, "spec").get("type") == "LoadBalancer":
            namespace = service["metadata"]["namespace"]
            name = service["metadata"]["name"]
            found += [f"{namespace}/{name}", *((name, f"svc/{name}") if namespace == near else ())]
    return found


def _listed(options: Options, kind: str) -> list[Tree]:
    async def ask(client: ApiClient) -> list[Tree]:
        with anyio.move_on_after(WAIT_S):
            return (await client.list(Ref(kind).path, Tree))[0]
        return []

    with contextlib.suppress(SourceError):
        return Where(kubeconfig=options.get("kubeconfig"), context=options.get("context")).run(ask)
    return []
