"""Checks with forbidden dry runs that the admission policies confine the reporter's account."""

from __future__ import annotations

import msgspec

from cluster.client import ApiClient
from cluster.errors import ApiError
from reporter.marks import POLICY_PREFIX
from reporter.writes import FORBIDDEN, config_map_path, pod_path, slice_path


async def policy_fault(client: ApiClient, namespace: str, pod: str) -> str:
    """Empty if the policies refuse the dry runs on a Pod and on a slice, else what happened.

    Raises ClusterError if the API server gives no verdict.
    """
    of_pod = await _fault(client, pod_path(namespace, pod))
    return of_pod or await _fault(client, slice_path("default", "kubernetes"))


async def publication_fault(client: ApiClient, namespace: str) -> str:
    """The same for the ConfigMap. Marks do not wait for it, because the manifests of another release may lack it."""
    return await _fault(client, config_map_path(namespace))


async def _fault(client: ApiClient, path: str) -> str:
    try:
        await client.patch(path, FORBIDDEN, msgspec.Raw, dryRun="All")
    except ApiError as error:
        if error.transient:
            raise
        if POLICY_PREFIX in error.message:
            return ""
        return f"a forbidden dry run on {path} was refused, but not by the admission policy: {error}"
    return f"a forbidden dry run on {path} was allowed, so no admission policy confines this account"
