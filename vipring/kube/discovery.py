"""Tells a custom kind that the cluster lacks from one that the user may not list.

The API server checks the right first, so it answers 403 in both cases. Its discovery documents need no right.
"""

from collections.abc import Awaitable
from http import HTTPStatus

import msgspec

from cluster.api.client import ApiClient
from cluster.errors import ApiError, ClusterError
from cluster.objects import Object
from vipring.kube.client import if_there


class _Group(Object, frozen=True):
    preferred_version: dict[str, str] = msgspec.field(default_factory=dict)
    versions: tuple[dict[str, str], ...] = ()


class _Resource(msgspec.Struct, frozen=True):
    name: str = ""


class _ResourceList(msgspec.Struct, frozen=True):
    resources: tuple[_Resource, ...] | None = None


async def served_versions(client: ApiClient, group: str) -> list[str]:
    """Return the versions of an API group, the preferred one first. Raises ClusterError."""
    found = await if_there(client.get(f"/apis/{group}", _Group))
    entries = (found.preferred_version, *found.versions) if found else ()
    return list(dict.fromkeys(entry["version"] for entry in entries if entry.get("version")))


async def if_served[T](client: ApiClient, path: str, answer: Awaitable[T]) -> T | None:
    """Await the list of the custom kind at `path`, and return None if the cluster lacks it. Raises ClusterError."""
    try:
        return await if_there(answer)
    except ApiError as error:
        if error.status == HTTPStatus.FORBIDDEN and await _is_absent(client, path):
            return None
        raise


async def _is_absent(client: ApiClient, path: str) -> bool:
    """Whether discovery proves that the kind is not served. If it fails, the refusal is the more useful error."""
    _, _, group, version, *_, plural = path.split("/")
    try:
        if version not in await served_versions(client, group):
            return True
        found = await client.get(f"/apis/{group}/{version}", _ResourceList)
    except ClusterError:
        return False
    return found.resources is not None and all(resource.name != plural for resource in found.resources)
