"""Count the writes of vipring to the API, at the lab's API server."""

import time
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass

import anyio
import msgspec

from chaos.install import NAMESPACE
from cluster.api.client import ApiClient

_VERBS = frozenset({"create", "update", "patch", "delete", "deletecollection"})
_LEASES = "leases.coordination.k8s.io"
_USERS = f"system:serviceaccount:{NAMESPACE}:"


class _Line(msgspec.Struct, frozen=True):
    user: str
    verb: str
    resource: str
    count: int


class _Requests(msgspec.Struct, frozen=True):
    requests: tuple[_Line, ...]


Writes = Mapping[str, int]
"""The number of writes for each account, verb and resource, with keys such as `speaker create events`."""


def read(document: bytes) -> Writes:
    """The writes of vipring's service accounts in an answer of GET /lab/requests, Leases left out."""
    found: Counter[str] = Counter()
    for line in msgspec.json.decode(document, type=_Requests).requests:
        if line.user.startswith(_USERS) and line.verb in _VERBS and line.resource != _LEASES:
            found[f"{line.user.removeprefix(_USERS)} {line.verb} {line.resource}"] += line.count
    return found


async def count(api: ApiClient) -> Writes:
    """All writes since the start of the lab. Raises ClusterError."""
    return read(await api.raw("GET", "/lab/requests"))


def between(before: Writes, after: Writes) -> dict[str, int]:
    """Return the writes that were made between two counts."""
    return {what: n - before.get(what, 0) for what, n in sorted(after.items()) if n > before.get(what, 0)}


@dataclass(frozen=True, slots=True)
class Calm:
    """A period in which nothing changes, so vipring should write nothing."""

    api: ApiClient
    before: Writes
    began: float

    @classmethod
    async def begin(cls, api: ApiClient) -> Calm:
        """Start the period now. Raises ClusterError."""
        return cls(api, await count(api), time.monotonic())

    async def end(self, seconds: float) -> int:
        """Wait until the period has lasted `seconds`, and return its number of writes. Raises ClusterError."""
        await anyio.sleep(max(0.0, self.began + seconds - time.monotonic()))
        return sum(between(self.before, await count(self.api)).values())
