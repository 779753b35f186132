"""The writes that the Pods of one node and namespace need now, the most urgent first. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator

from reporter import writes
from reporter.objects import Pod, Slice
from reporter.selection import Selection, removable
from reporter.view import ClusterView
from reporter.writes import Write


def for_dead(
    view: ClusterView,
    pods: Collection[Pod],
    mark: Callable[[Pod], Write],
    selection: Selection,
    *,
    two_nodes: bool,
) -> Iterator[Write]:
    """Mark those of a dead node's `pods` that qualify, and then take their endpoints out.

    With `two_nodes`, the other node may hold the opposite verdict. So the endpoints go first: both replicas write the same
    slice, only one succeeds, and the other then finds that it would take the last endpoints.
    """
    leaving = []
    for pod in pods:
        memberships = view.memberships(pod)
        if not pod.ready:
            leaving += [pod] if pod.mark is not None else []
        elif memberships and selection.spared(pod) is None:
            if two_nodes and any(each.ready for each in memberships):
                leaving.append(pod)
            else:
                yield mark(pod)
    for piece, node, uids in _slices(view, leaving, ready=False):
        if selection.has_other_endpoint(piece):
            yield writes.set_endpoints(piece, node, uids, ready=False)


def for_returned(view: ClusterView, pods: Iterable[Pod], boot: str) -> Iterator[Write]:
    """Undo both. A Pod's endpoints go first, because only its mark tells another replica what is left to do.

    The mark must follow within a second, or the EndpointSlice controller takes the endpoints out again.
    """
    returning = [pod for pod in pods if removable(view, pod, boot)]
    for pod in returning:
        if all(each.ready for each in view.memberships(pod)):
            yield writes.unmark(pod)
    for piece, node, uids in _slices(view, returning, ready=True):
        yield writes.set_endpoints(piece, node, uids, ready=True)


def is_current(view: ClusterView, write: Write) -> bool:
    """Whether the view still has the version that a write to a Pod or a slice names."""
    pod = view.pods.get(min(write.pods))
    if pod is None:
        return False
    if write.kind == "pod":
        return pod.metadata.resource_version == write.version
    found = (each.metadata for each in view.slices_of(pod))
    return any(
        (writes.slice_path(each.namespace, each.name), each.resource_version) == (write.path, write.version)
        for each in found
    )


def _slices(view: ClusterView, pods: Iterable[Pod], *, ready: bool) -> Iterator[tuple[Slice, str, set[str]]]:
    """The slices in which some of one node's Pods are not in this state, each with the node and those Pods."""
    found: dict[str, tuple[Slice, str, set[str]]] = {}
    for pod in pods:
        for piece, is_ready in view.memberships(pod):
            if is_ready != ready:
                found.setdefault(piece.metadata.name, (piece, pod.node, set()))[2].add(pod.metadata.uid)
    for each in found.values():
        view.count_scan(each[0])
        yield each
