"""Checks with forbidden dry runs that the admission policies confine the reporter's account."""

import secrets
from typing import Final

import msgspec

from cluster.api.client import ApiClient
from cluster.errors import ApiError
from cluster.objects import SERVICE_NAME
from reporter import wire
from reporter.marks import POLICY_PREFIX
from reporter.writes import config_map_path, forbidden, pod_path, slice_path

_SLICES: Final = (
    ("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", f"{SERVICE_NAME}=kubernetes"),
    ("/apis/discovery.k8s.io/v1/endpointslices", ""),
)
"""The paths and label selectors for finding an EndpointSlice on which to test the admission policy.

The slice of the Service `kubernetes` comes first, because no tenant controls it.
"""


async def policy_fault(client: ApiClient, namespace: str, pod: str) -> str:
    """Test that the admission policies reject forbidden dry-run patches of a Pod and an EndpointSlice.

    Returns "" if they do, and otherwise the problem. In a cluster without slices, only the Pod is tested. Raises
    ClusterError if the test is inconclusive.
    """
    fault = await _fault(client, pod_path(namespace, pod))
    if fault:
        return fault
    for path, labels in _SLICES:
        page = await client.list_page(path, wire.Slice, label_selector=labels, limit=1)
        for piece in page.items:
            return await _fault(client, slice_path(piece.metadata.namespace, piece.metadata.name))
    return ""


async def publication_fault(client: ApiClient, namespace: str) -> str:
    """Test that the admission policy rejects a forbidden patch of the ConfigMap that lists dead nodes' Pod addresses.

    Returns "" if it does, and otherwise the problem. A failure does not keep the reporter from marking Pods as not
    ready, because only the resets of connections need this ConfigMap.
    """
    return await _fault(client, config_map_path(namespace))


async def _fault(client: ApiClient, path: str) -> str:
    try:
        await client.patch(path, forbidden(secrets.token_hex(8)), msgspec.Raw, dryRun="All")
    except ApiError as error:
        if error.transient or error.not_found:
            raise
        if POLICY_PREFIX in error.message:
            return ""
        return f"a forbidden dry run on {path} was refused, but not by the admission policy: {error}"
    return f"a forbidden dry run on {path} was allowed, so no admission policy confines this account"
