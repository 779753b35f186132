"""Writing Service.status.loadBalancer through the /status subresource."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any

import msgspec

from cluster.client import ApiClient
from cluster.errors import ApiError
from cluster.objects import LoadBalancerIngress, LoadBalancerStatus, Service
from cluster.wire import decoded

_ATTEMPTS = 5
_AFTER_PATCH = 2
"""Attempts of a StatusWriter. Its caller tries again too, and pauses in between."""
_NONE: Mapping[str, str | None] = MappingProxyType({})


class StatusWriter:
    """Writes addresses with one request each, as long as nobody else writes the same Services.

    A merge patch carries the resourceVersion of the watch, so it fails where the object is another by now. Only then, or
    where the right to patch is missing, the object is read first (`write_ingress`).
    """

    def __init__(self, client: ApiClient) -> None:
        self._client = client
        self._may_patch = True

    async def write(
        self,
        service: Service,
        ingress: Sequence[LoadBalancerIngress],
        annotations: Mapping[str, str | None] = _NONE,
    ) -> Service | None:
        """Make status.loadBalancer.ingress of `service`, as the watch showed it, equal to `ingress`.

        The same request sets `annotations`, and removes those that are None. Returns and raises what `write_ingress` does.
        """
        metadata = service.metadata
        forbidden = False
        if self._may_patch and metadata.resource_version:
            path = f"/api/v1/namespaces/{metadata.namespace}/services/{metadata.name}/status"
            # A merge patch replaces lists as a whole, and an empty one must be said: what is left out stays.
            body = {
                "metadata": {
                    "resourceVersion": metadata.resource_version,
                    **({"annotations": dict(annotations)} if annotations else {}),
                },
                "status": {"loadBalancer": {"ingress": list(ingress)}},
            }
            try:
                return await self._client.patch(path, body, Service)
            except ApiError as error:
                if error.not_found:
                    return None
                forbidden = error.status == 403
                if not (forbidden or error.conflict):
                    raise
        written = await write_ingress(
            self._client,
            metadata.key,
            ingress,
            uid=metadata.uid,
            annotations=annotations,
            attempts=_AFTER_PATCH,
        )
        # A webhook may forbid a single write: the right is missing only where the same by PUT is allowed.
        self._may_patch = self._may_patch and not forbidden
        return written


async def write_ingress(
    client: ApiClient,
    key: str,
    ingress: Sequence[LoadBalancerIngress],
    *,
    uid: str = "",
    attempts: int = _ATTEMPTS,
    annotations: Mapping[str, str | None] = _NONE,
) -> Service | None:
    """Make status.loadBalancer.ingress of the Service `namespace/name` equal to `ingress`.

    The object is read whole and sent back whole with its resourceVersion, so that nothing else in it changes
    (a PUT to /status takes labels, finalizers and conditions from the body too); on a conflict it is read
    again. Returns the Service as it is on the server then, or None when it is gone, or is another object than
    the one of `uid`. Writes nothing when the status is right already. Raises ClusterError: of the client, or
    the last conflict after `attempts`.
    """
    namespace, _, name = key.partition("/")
    path = f"/api/v1/namespaces/{namespace}/services/{name}"
    for attempt in range(attempts):
        try:
            data = await client.raw("GET", path)
            service = decoded(data, Service, path)
            if uid and service.metadata.uid != uid:
                return None
            if list(service.status.load_balancer.ingress) == list(
                ingress
            ) and service.metadata.has_annotations(annotations):
                return service
            return await client.replace(f"{path}/status", _with_ingress(data, ingress, annotations), Service)
        except ApiError as error:
            if error.not_found:
                return None
            if not error.conflict or attempt == attempts - 1:
                raise
    raise AssertionError("the last attempt returns or raises")


def _with_ingress(
    data: bytes, ingress: Sequence[LoadBalancerIngress], annotations: Mapping[str, str | None]
) -> dict[str, msgspec.Raw]:
    """The whole object with another status.loadBalancer, these annotations, and every other byte kept."""
    whole = decoded(data, dict[str, msgspec.Raw], "service")
    status = decoded(whole.get("status", msgspec.Raw(b"{}")), dict[str, msgspec.Raw], "service status")
    status["loadBalancer"] = msgspec.Raw(msgspec.json.encode(LoadBalancerStatus(list(ingress))))
    whole["status"] = msgspec.Raw(msgspec.json.encode(status))
    if annotations:
        metadata = decoded(whole.get("metadata", msgspec.Raw(b"{}")), dict[str, Any], "service metadata")
        merged = {**metadata.get("annotations", {}), **annotations}
        metadata["annotations"] = {key: value for key, value in merged.items() if value is not None}
        whole["metadata"] = msgspec.Raw(msgspec.json.encode(metadata))
    return whole
