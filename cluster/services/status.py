"""Writing Service.status.loadBalancer through the /status subresource."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from cluster.api.wire import decoded
from cluster.errors import ApiError
from cluster.objects import LoadBalancerIngress, LoadBalancerStatus, Service
lazy from cluster.api.client import ApiClient

_ATTEMPTS = 5
_AFTER_PATCH = 2
"""How often StatusWriter tries GET and PUT when it cannot patch. Its caller also retries, with a backoff."""
_NONE: Mapping[str, str | None] = frozendict()


def shows(service: Service, ingress: Sequence[LoadBalancerIngress]) -> bool:
    """Whether the Service's status has exactly the IPs of `ingress`, in the same order.

    Hostnames, `ipMode` and `ports` are not compared. An empty `ingress`, however, matches only an empty status.
    """
    present = service.status.load_balancer.ingress
    if not ingress:
        return not present
    return [each.ip for each in present if each.ip] == [each.ip for each in ingress]


def displaced(service: Service, ingress: Sequence[LoadBalancerIngress]) -> tuple[str, ...]:
    """Return the IPs and hostnames that writing `ingress` would remove from the Service's status.

    Entries with only a hostname survive the write if `ingress` keeps at least one of the status's current IPs.
    """
    wanted = {each.ip for each in ingress}
    stays = _keeps_address(service, ingress)
    return tuple(
        each.ip or each.hostname
        for each in service.status.load_balancer.ingress
        if each.ip not in wanted and (each.ip or not stays)
    )


def _ips(ingress: Sequence[LoadBalancerIngress]) -> set[str]:
    return {each.ip for each in ingress if each.ip}


def _keeps_address(service: Service, ingress: Sequence[LoadBalancerIngress]) -> bool:
    return not _ips(ingress).isdisjoint(_ips(service.status.load_balancer.ingress))


class StatusWriter:
    """Writes Service statuses, with one request each unless another client writes the same Service.

    It sends a merge patch with the watched resourceVersion. It falls back to GET and PUT (`write_ingress`) after a
    conflict, or if RBAC forbids patching. It also uses them if one address stays and another changes, because a patch
    would drop the fields that other controllers have added to the remaining entry.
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
        """Write the addresses of `ingress` to the status, preserving fields that other controllers added to them.

        `service` is the version from the watch. The same request sets `annotations`, and removes those that are None.
        Returns the stored Service, or None if it was deleted or another program has since given it other addresses. The
        watch will then report that change, and the caller must decide again. Raises ClusterError.
        """
        metadata = service.metadata
        forbidden = False
        unchanged = bool(ingress) and shows(service, ingress)
        if (
            self._may_patch
            and metadata.resource_version
            and (unchanged or not _keeps_address(service, ingress))
        ):
            path = f"/api/v1/namespaces/{metadata.namespace}/services/{metadata.name}/status"
            # A merge patch replaces a list as a whole and keeps omitted fields, so an empty list must be sent
            # explicitly.
            body = {
                "metadata": {
                    "resourceVersion": metadata.resource_version,
                    **({"annotations": dict(annotations)} if annotations else {}),
                },
                **({} if unchanged else {"status": {"loadBalancer": {"ingress": list(ingress)}}}),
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
            keep_additions=True,
            seen=service,
        )
        # If PATCH got a 403 but the fallback to GET and PUT worked, assume that RBAC forbids PATCH, and stop using it.
        # The 403 alone would not show that, because an admission webhook can return it too.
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
    keep_additions: bool = False,
    seen: Service | None = None,
) -> Service | None:
    """Set status.loadBalancer.ingress of the Service `key` (`namespace/name`) to `ingress`, by GET and PUT.

    The whole object is sent back with its resourceVersion, because a PUT to /status also takes labels, finalizers and
    conditions from the body. A conflict restarts from the GET. Nothing is written if the Service is already up to
    date.

    Returns the stored Service, or None if it was deleted or its UID differs from a given `uid`. Raises ClusterError if
    a request fails, or if all `attempts` end in a conflict.

    `keep_additions` preserves what other controllers have added, provided that an address stays in the status: the
    other fields of that address's entry, and the entries with only a hostname.

    `seen` is the version on which the caller decided. If the write would remove an address that this version lacks,
    nothing is written, and the result is None.
    """
    namespace, _, name = key.partition("/")
    path = f"/api/v1/namespaces/{namespace}/services/{name}"
    for attempt in range(attempts):
        try:
            data = await client.raw("GET", path)
            service = decoded(data, Service, path)
            if uid and service.metadata.uid != uid:
                return None
            present = service.status.load_balancer.ingress
            if seen is not None and _ips(present) - _ips(ingress) - _ips(seen.status.load_balancer.ingress):
                return None
            right = shows(service, ingress) if keep_additions else present == list(ingress)
            if right and service.metadata.has_annotations(annotations):
                return service
            body = _with_ingress(
                data, ingress, annotations, merge=keep_additions and _keeps_address(service, ingress)
            )
            return await client.replace(f"{path}/status", body, Service)
        except ApiError as error:
            if error.not_found:
                return None
            if not error.conflict or attempt == attempts - 1:
                raise
    raise AssertionError("the last attempt returns or raises")


def _with_ingress(
    data: bytes, ingress: Sequence[LoadBalancerIngress], annotations: Mapping[str, str | None], *, merge: bool
) -> dict[str, msgspec.Raw]:
    """Return the Service in `data` with status.loadBalancer and `annotations` updated, and all else unchanged."""
    whole = decoded(data, dict[str, msgspec.Raw], "service")
    status = decoded(whole.get("status", msgspec.Raw(b"{}")), dict[str, msgspec.Raw], "service status")
    balancer = _merged(status["loadBalancer"], ingress) if merge else LoadBalancerStatus(list(ingress))
    status["loadBalancer"] = msgspec.Raw(msgspec.json.encode(balancer))
    whole["status"] = msgspec.Raw(msgspec.json.encode(status))
    if annotations:
        metadata = decoded(whole.get("metadata", msgspec.Raw(b"{}")), dict[str, Any], "service metadata")
        merged = {**metadata.get("annotations", {}), **annotations}
        metadata["annotations"] = {key: value for key, value in merged.items() if value is not None}
        whole["metadata"] = msgspec.Raw(msgspec.json.encode(metadata))
    return whole


def _merged(balancer: msgspec.Raw, ingress: Sequence[LoadBalancerIngress]) -> dict[str, list[object]]:
    """Build a status.loadBalancer for `ingress` that reuses existing entries, and keeps those with only a hostname."""
    present: list[dict[str, Any]] = decoded(bytes(balancer), dict[str, Any], "service status")["ingress"]
    if [each["ip"] for each in present if each.get("ip")] == [each.ip for each in ingress]:
        return {"ingress": [*present]}
    by_address = {each.get("ip"): each for each in reversed(present)}
    named = (each for each in present if not each.get("ip"))
    return {"ingress": [*(by_address.get(each.ip, each) for each in ingress), *named]}
