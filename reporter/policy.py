"""Checks with two forbidden dry runs that the admission policy confines the reporter's account."""

from __future__ import annotations

import msgspec

from cluster.client import ApiClient
from cluster.errors import ApiError
from reporter.marks import POLICY_PREFIX
from reporter.writes import FORBIDDEN, pod_path, slice_path


async def policy_fault(client: ApiClient, namespace: str, pod: str) -> str:
    """Empty if the policy refuses both, else what happened. Raises ClusterError if the API server gives no verdict."""
    for path in (pod_path(namespace, pod), slice_path("default", "kubernetes")):
        try:
            await client.patch(path, FORBIDDEN, msgspec.Raw, dryRun="All")
        except ApiError as error:
            if error.transient:
                raise
            if POLICY_PREFIX not in error.message:
                return f"a forbidden dry run on {path} was refused, but not by the admission policy: {error}"
        else:
            return f"a forbidden dry run on {path} was allowed, so no admission policy confines this account"
    return ""
