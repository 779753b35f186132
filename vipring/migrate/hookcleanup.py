"""Removes the hook's Job and its rights after `kubectl apply`, which knows no hooks (docs/decisions/050-helm-hook.md)."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import msgspec

from cluster.api.client import ApiClient
from cluster.errors import ClusterError
from vipring.kube.client import if_allowed, if_there
from vipring.kube.objects import Ref, Tree, at
from vipring.migrate.hook import Chart


@asynccontextmanager
async def cleaning_up(client: ApiClient, chart: Chart, tell: Callable[[str], None]) -> AsyncIterator[None]:
    """After the block, delete the hook's role bindings, and after a success its Job. `tell` hears if that fails.

    It does nothing under Helm or Argo CD, which wait for the Job and then delete all of it.
    """
    succeeded = False
    try:
        yield
        succeeded = True
    finally:
        try:
            await _clean_up(client, chart, succeeded=succeeded)
        except ClusterError as error:
            tell(f"the account {chart.account} may keep its rights (docs/gitops.md): {error}")


async def _clean_up(client: ApiClient, chart: Chart, *, succeeded: bool) -> None:
    path = f"/apis/batch/v1/namespaces/{chart.namespace}/jobs/{chart.job}"
    # The Role names only the newest Job. So an earlier one is refused here, and leaves the rights to that one.
    job = await if_there(if_allowed(client.get(path, Tree))) if chart.job else None
    if not job or not _from_kubectl(job):
        return
    if succeeded:
        # The next apply restores the bindings. Only a new Job would delete them again.
        await client.patch(path, {"spec": {"ttlSecondsAfterFinished": 0}}, msgspec.Raw)
    for binding in (
        Ref("ClusterRoleBinding", "", f"{chart.namespace}:{chart.account}"),
        Ref("RoleBinding", chart.namespace, chart.account),
    ):
        await if_there(client.delete(binding.path))


def _from_kubectl(job: Tree) -> bool:
    return any(
        entry["manager"].startswith("kubectl") and at(entry, "fieldsV1", "f:spec", "f:template")
        for entry in job["metadata"].get("managedFields", ())
    )
