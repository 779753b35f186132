"""Builds the reporter's PATCH requests. Each carries a resourceVersion, so that a stale one fails. Pure."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final, Literal

from cluster.markedpods import NAME
from reporter.marks import DEAD, RETURNED, Mark
from reporter.objects import ConfigMap, Meta, Pod, Slice

STRATEGIC_PATCH: Final = "application/strategic-merge-patch+json"
MERGE_PATCH: Final = "application/merge-patch+json"
JSON_PATCH: Final = "application/json-patch+json"


@dataclass(frozen=True, slots=True)
class Write:
    """One PATCH request, which sets the readiness of `pods` (UIDs) on `node` to `ready`.

    A write to the ConfigMap leaves `pods`, `node` and `ready` at their defaults.
    """

    kind: Literal["pod", "slice", "configmap"]
    path: str
    content_type: str
    body: object
    version: str
    namespace: str
    node: str = ""
    pods: frozenset[str] = frozenset()
    ready: bool = False

    @property
    def is_removal(self) -> bool:
        """Whether this write makes a Pod ready again that the reporter had marked as not ready."""
        return self.kind == "pod" and self.ready

    def includes(self, other: Write) -> bool:
        """Whether this write makes all the changes of `other`, to the same version of the same object."""
        same = (self.path, self.version, self.ready) == (other.path, other.version, other.ready)
        return same and self.pods >= other.pods


def pod_path(namespace: str, name: str) -> str:
    """The path of a Pod's status."""
    return f"/api/v1/namespaces/{namespace}/pods/{name}/status"


def slice_path(namespace: str, name: str) -> str:
    """The path of an EndpointSlice."""
    return f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices/{name}"


def config_map_path(namespace: str) -> str:
    """The path of the ConfigMap of marked Pods."""
    return f"/api/v1/namespaces/{namespace}/configmaps/{NAME}"


def forbidden(value: str) -> dict[str, object]:
    """Build a label patch that the admission policy must reject, for testing the policy with a dry run.

    Without the policy, the reporter's account could move Pods between Services. `value` must be unpredictable, because
    a patch that changes nothing is allowed.
    """
    return {"metadata": {"labels": {"vipring.io/dry-run": value}}}


def publish(stored: ConfigMap, data: Mapping[str, str]) -> Write:
    """Replace the ConfigMap's data."""
    meta = stored.metadata
    keys = sorted(key for key in {*stored.data, *data} if stored.data.get(key) != data.get(key))
    body = {
        "metadata": {"resourceVersion": meta.resource_version},
        "data": {key: data.get(key) for key in keys},
    }
    path = config_map_path(meta.namespace)
    return Write("configmap", path, MERGE_PATCH, body, meta.resource_version, meta.namespace)


def mark(pod: Pod, *, boot: str, node_since: str, wall: str, boot_id: str = "") -> Write:
    """Build the patch that sets a Pod's condition `Ready` to False. `wall` is the current time in RFC 3339.

    The other keywords are stored in the condition's message: the node's boot ID from its speaker (`boot`) and from its
    Node object (`boot_id`), and the time at which the Node became Ready (`node_since`).
    """
    message = Mark(boot, pod.since, node_since, boot_id).message()
    return _pod(pod, {"status": "False", "reason": DEAD, "message": message, "lastTransitionTime": wall})


def unmark(pod: Pod) -> Write:
    """Build the patch that makes a marked Pod ready again.

    It restores the original lastTransitionTime, so that minReadySeconds does not start again.
    """
    since = (pod.mark or Mark()).pod_since or None
    return _pod(pod, {"status": "True", "reason": RETURNED, "message": None, "lastTransitionTime": since})


def _pod(pod: Pod, ready: dict[str, str | None]) -> Write:
    meta: Meta = pod.metadata
    body = {
        "metadata": {"resourceVersion": meta.resource_version},
        "status": {"conditions": [{"type": "Ready", **ready}]},
    }
    path = pod_path(meta.namespace, meta.name)
    pods = frozenset({meta.uid})
    node = pod.node
    up = ready["status"] == "True"
    return Write("pod", path, STRATEGIC_PATCH, body, meta.resource_version, meta.namespace, node, pods, up)


def set_endpoints(piece: Slice, node: str, pods: Collection[str], *, ready: bool) -> Write:
    """Build the patch that sets `ready` and `serving` for `pods` (UIDs), as the EndpointSlice controller would."""
    meta = piece.metadata
    steps: list[dict[str, object]] = [
        {"op": "replace", "path": "/metadata/resourceVersion", "value": meta.resource_version}
    ]
    steps += (
        {"op": "add", "path": f"/endpoints/{index}/conditions/{name}", "value": ready}
        for index, (uid, _) in enumerate(piece.endpoints())
        if uid in pods
        for name in ("ready", "serving")
    )
    path = slice_path(meta.namespace, meta.name)
    return Write(
        "slice", path, JSON_PATCH, steps, meta.resource_version, meta.namespace, node, frozenset(pods), ready
    )
