"""Names for the shell's completion. A cluster that refuses or is slow gives none, and no message."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping
from typing import Any, Final

import anyio

from cluster.errors import ClusterError
from cluster.kubeconfig import context_names, kubeconfig_paths
from vipring.kube.client import Where
from vipring.kube.objects import Tree, at
from vipring.manifests import NAMESPACE

WAIT_S: Final = 2.0

Options = Mapping[str, Any]
"""What was typed so far, by the names of a command's parameters."""


def contexts(options: Options) -> list[str]:
    """Those of the kubeconfig."""
    with contextlib.suppress(ClusterError):
        return context_names(kubeconfig_paths(options.get("kubeconfig"), os.environ))
    return []


def namespaces(options: Options) -> list[str]:
    """Those of the cluster."""
    return [each["metadata"]["name"] for each in _listed(options, "namespaces")]


def nodes(options: Options) -> list[str]:
    """Those of the cluster."""
    return [each["metadata"]["name"] for each in _listed(options, "nodes")]


def services(options: Options) -> list[str]:
    """The LoadBalancer Services as NAMESPACE/NAME. Those in the namespace of -n, or else in default, also as NAME and svc/NAME."""
    given = options.get("namespace")
    near = given if given and given != NAMESPACE else "default"
    found = []
    for each in _listed(options, "services"):
        if at(each, "spec").get("type") == "LoadBalancer":
            namespace, name = each["metadata"]["namespace"], each["metadata"]["name"]
            found += [f"{namespace}/{name}", *((name, f"svc/{name}") if namespace == near else ())]
    return found


def _listed(options: Options, plural: str) -> list[Tree]:
    where = Where(kubeconfig=options.get("kubeconfig"), context=options.get("context"))

    async def ask() -> list[Tree]:
        with contextlib.suppress(ClusterError), anyio.move_on_after(WAIT_S):
            async with where.client() as client:
                return (await client.list(f"/api/v1/{plural}", Tree))[0]
        return []

    return anyio.run(ask)
