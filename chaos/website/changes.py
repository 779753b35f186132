"""What happens to Pods and endpoints during a case, seen by watches. A poll could miss a mark."""

import contextlib
import time
from collections.abc import AsyncIterator, Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, Final, Literal, NamedTuple

import anyio
import msgspec
from anyio.abc import TaskStatus

from chaos.errors import ChaosError
from chaos.website.objects import Object
from cluster.api.client import ApiClient
from cluster.errors import UnreachableError

MARK: Final = "NodeDeclaredDead"
"""The reason that the reporter gives to a Pod's condition Ready."""
_SLICES: Final = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
_ATTEMPTS: Final = 5

State = Literal["ready", "unready", "marked", "deleted"]


class Change(NamedTuple):
    """A Pod, or its endpoint in the EndpointSlice `slice`, was first seen in a new state `at`, in monotonic seconds."""

    at: float
    namespace: str
    pod: str
    node: str
    state: State
    slice: str = ""
    restarts: int = 0


@dataclass
class Changes:
    """`first` and `last` have the state of each Pod and endpoint, and `log` has what came after `first`. Pure."""

    first: dict[tuple[str, str], Change] = field(default_factory=dict)
    last: dict[tuple[str, str], Change] = field(default_factory=dict)
    log: list[Change] = field(default_factory=list)

    def see_pod(self, pod: Object, at: float) -> None:
        """Take a Pod from a list or an event."""
        meta = pod["metadata"]
        status = pod["status"]
        ready: Object = next((one for one in status.get("conditions", ()) if one["type"] == "Ready"), {})
        state: State = "ready" if ready.get("status") == "True" else "unready"
        if state == "unready" and ready.get("reason") == MARK:
            state = "marked"
        elif "deletionTimestamp" in meta:
            state = "deleted"
        restarts = sum(one["restartCount"] for one in status.get("containerStatuses", ()))
        self._see(
            Change(at, meta["namespace"], meta["name"], pod["spec"].get("nodeName", ""), state, "", restarts)
        )

    def see_slice(self, piece: Object, at: float) -> None:
        """Take an EndpointSlice from a list or an event."""
        meta = piece["metadata"]
        for endpoint in piece.get("endpoints") or ():
            if pod := endpoint.get("targetRef", {}).get("name"):
                conditions = endpoint["conditions"]
                state: State = "ready" if conditions.get("ready") else "unready"
                state = "deleted" if conditions.get("terminating") else state
                self._see(Change(at, meta["namespace"], pod, endpoint["nodeName"], state, meta["name"]))

    def _see(self, change: Change) -> None:
        key = change.pod, change.slice
        before = self.last.get(key)
        if before is None:
            self.first[key] = change
            self.last[key] = change
        elif before._replace(at=change.at) != change:
            self.log.append(change)
            self.last[key] = change

    def marks(self) -> list[Change]:
        """Each time that a Pod got a mark."""
        return [one for one in self.log if one.state == "marked"]

    def unmarked(self) -> set[str]:
        """The Pods that were ready again after a mark."""
        marked = {one.pod: one.at for one in reversed(self.marks())}
        return {one.pod for one in self.log if one.state == "ready" and one.at > marked.get(one.pod, one.at)}

    def withdrawals(self) -> list[Change]:
        """Each time that an endpoint stopped being ready, except for its Pod's deletion."""
        return [one for one in self.log if one.slice and one.state == "unready"]

    def wronged(self, dead: str = "") -> set[str]:
        """The Pods that were marked or withdrawn, except those of the node `dead`."""
        return {one.pod for one in (*self.marks(), *self.withdrawals()) if one.node != dead}

    def restarted(self) -> set[str]:
        """The Pods that were deleted, or of which a container was restarted."""
        pods = (one for one in self.log if not one.slice)
        return {
            one.pod
            for one in pods
            if one.state == "deleted" or one.restarts > self.first[one.pod, ""].restarts
        }

    def ready_since(self) -> float | None:
        """Since when the website's Pods and endpoints, and all Pods that had a mark, are ready. None if one is not."""
        marked = {one.pod for one in self.marks()}
        counted = [one for one in self.last.values() if one.namespace == "default" or one.pod in marked]
        return max(one.at for one in counted) if all(one.state == "ready" for one in counted) else None


def first_times(changes: Iterable[Change], node: str) -> list[float]:
    """When each Pod or endpoint of a node first had one of these changes, in ascending order."""
    return sorted(
        {(one.pod, one.slice): one.at for one in sorted(changes, reverse=True) if one.node == node}.values()
    )


async def _follow(
    api: ApiClient, path: str, see: Callable[[Object, float], None], *, task_status: TaskStatus[None]
) -> None:
    listed = await api.get(path, dict[str, Any])
    for item in listed["items"]:
        see(item, time.monotonic())
    version = listed["metadata"]["resourceVersion"]
    task_status.started()
    # The API server may die with its node. Another one then goes on where it stopped.
    for _attempt in range(_ATTEMPTS):
        with contextlib.suppress(UnreachableError):
            async with api.watch(path, {"resourceVersion": version}) as chunks:
                rest = b""
                async for chunk in chunks:
                    lines, _, rest = (rest + chunk).rpartition(b"\n")
                    for event in msgspec.json.Decoder().decode_lines(lines):
                        if event["type"] == "ERROR":
                            raise ChaosError(f"the watch of {path} has failed: {event['object']['message']}")
                        if event["type"] == "DELETED":
                            event["object"]["metadata"].setdefault("deletionTimestamp", "")
                        see(event["object"], time.monotonic())
                        version = event["object"]["metadata"]["resourceVersion"]
    raise ChaosError(f"the watch of {path} has ended {_ATTEMPTS} times")


@contextlib.asynccontextmanager
async def watching(api: ApiClient) -> AsyncIterator[Changes]:
    """Follow all Pods, and the endpoints in `default`. Errors come in an exception group."""
    changes = Changes()
    async with anyio.create_task_group() as tasks:
        await tasks.start(_follow, api, "/api/v1/pods", changes.see_pod)
        await tasks.start(_follow, api, _SLICES, changes.see_slice)
        yield changes
        tasks.cancel_scope.cancel()
