"""Finds the installation that a command is about: the cluster by kubeconfig and context, the namespace by the speakers' Pods."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

import anyio

from cluster.errors import ApiError, ClusterError
from cluster.text import few
from vipring.kube.client import SourceError, Where
from vipring.kube.pods import speakers
from vipring.manifests import NAMESPACE

if TYPE_CHECKING:
    from cluster.client import ApiClient


def locate(where: Where, namespace: str | None, *, assume: Callable[[str], None] | None = None) -> Where:
    """`where` with the namespace that the user gave, or else with the one in which speakers of vipring or MetalLB run.

    A command that can work without speakers passes `assume`. It then gets the default namespace where none are found, and
    `assume` hears a line if that is only a guess. Raises SourceError.
    """
    if namespace or where.url:
        return replace(where, namespace=namespace or NAMESPACE)

    async def search() -> tuple[list[str], bool, str]:
        async with where.client() as client:
            return *await _namespaces(client), client.shown

    try:
        found, complete, server = anyio.run(search)
    except ClusterError as error:
        raise SourceError(str(error)) from None
    if len(found) > 1:
        raise SourceError(f"speakers run in the namespaces {few(found)}: choose one with -n")
    if found:
        return replace(where, namespace=found[0])
    if assume is None and complete:
        raise SourceError(
            f"no namespace of {server} has a speaker: install vipring, or choose a cluster with --context"
        )
    if assume is None:
        raise SourceError("you may not list Pods in all namespaces: name that of the speakers with -n")
    if not complete:
        assume(f"you may not list Pods in all namespaces, so {NAMESPACE} is assumed: -n names another one")
    return replace(where, namespace=NAMESPACE)


async def _namespaces(client: ApiClient) -> tuple[list[str], bool]:
    """The namespaces with speakers, and whether the user's rights let the search finish.

    The default namespace wins over others. That also spares a large cluster the search through all of its Pods.
    """
    if found := await _with_speakers(client, NAMESPACE):
        return found, True
    if (found := await _with_speakers(client, "")) is not None:
        return found, True
    return await _with_speakers(client, client.namespace) or [], False


async def _with_speakers(client: ApiClient, namespace: str) -> list[str] | None:
    """None where the user may not look."""
    try:
        return sorted({pod.metadata.namespace for pod in await speakers(client, namespace)})
    except ApiError as error:
        if error.status == 403:
            return None
        raise
