"""Which Pods of a dead node get a mark, and which marks may be removed. Pure."""

from __future__ import annotations

from collections.abc import Collection

from reporter.objects import Pod, Slice
from reporter.status import Spared
from reporter.view import ClusterView


def spared(view: ClusterView, pod: Pod, doubted: Collection[str]) -> Spared | None:
    """Why a Pod that is an endpoint must not be marked; None if it may be. Endpoints on `doubted` nodes do not count."""
    if (reason := spared_by_kind(pod)) is not None:
        return reason
    slices = (each.slice for each in view.memberships(pod.metadata.uid))
    safe = all(has_other_endpoint(view, piece, pod.spec.node_name, doubted) for piece in slices)
    return None if safe else Spared.LAST_ENDPOINT


def spared_by_kind(pod: Pod) -> Spared | None:
    """Why a Pod is spared whatever its Services are.

    Operators of databases and storage act on readiness, and a DaemonSet's rollout deletes unready Pods first.
    """
    choice = pod.metadata.labels.choice
    if choice in ("true", "false"):
        return Spared.OPTED_OUT if choice == "false" else None
    spec = pod.spec
    host_paths = {volume.name for volume in spec.volumes if volume.host_path is not None}
    mounts = (mount for each in (*spec.containers, *spec.init_containers) for mount in each.volume_mounts)
    writes = any(mount.name in host_paths and not mount.read_only for mount in mounts)
    claims = any((each.persistent_volume_claim or each.ephemeral) is not None for each in spec.volumes)
    if writes or claims:
        return Spared.VOLUME
    owners = ((each.api_version, each.kind) for each in pod.metadata.owner_references if each.controller)
    return None if ("apps/v1", "ReplicaSet") in owners else Spared.NO_REPLICA_SET


def has_other_endpoint(view: ClusterView, piece: Slice, node: str, doubted: Collection[str]) -> bool:
    """Whether a slice's Service has a ready endpoint on another node. Its Pod must be ready too, since slices lag."""
    return any(
        endpoint.ready
        and endpoint.node_name != node
        and endpoint.node_name not in doubted
        and (pod := view.pods.get(endpoint.target_ref.uid)) is not None
        and pod.ready
        for endpoint in view.endpoints_beside(piece)
    )


def removable(view: ClusterView, pod: Pod, boot: str) -> bool:
    """Whether a Pod's mark may be removed, now that its node answers from this `boot`.

    After a reboot another Pod may have its address. If Kubernetes has called the Node not ready meanwhile, the Pod would be
    unready without the mark too. In both cases the kubelet decides.
    """
    mark = pod.mark
    return (
        mark is not None
        and bool(boot)
        and (mark.boot, mark.node_since) == (boot, view.ready_since(pod.spec.node_name))
        and pod.status.condition("ContainersReady").status == "True"
    )
