"""The writes that one node needs now, the most urgent first. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator

from reporter import writes
from reporter.objects import Pod, Slice
from reporter.selection import has_other_endpoint, removable, spared
from reporter.view import ClusterView
from reporter.writes import Write


def for_dead(
    view: ClusterView,
    pods: Collection[Pod],
    mark: Callable[[Pod], Write],
    doubted: Collection[str],
    *,
    two_nodes: bool,
) -> Iterator[Write]:
    """Mark those of a dead node's `pods` that qualify, and then take their endpoints out.

    With `two_nodes`, the other node may hold the opposite verdict. So the endpoints go first: both replicas write the same
    slice, only one succeeds, and the other then finds that it would take the last endpoints.
    """
    leaving = []
    for pod in pods:
        memberships = view.memberships(pod.metadata.uid)
        if not pod.ready:
            leaving += [pod] if pod.mark is not None else []
        elif memberships and spared(view, pod, doubted) is None:
            if two_nodes and any(each.endpoint.ready for each in memberships):
                leaving.append(pod)
            else:
                yield mark(pod)
    for piece, node, uids in _slices(view, leaving, ready=False):
        if has_other_endpoint(view, piece, node, doubted):
            yield writes.set_endpoints(piece, node, uids, ready=False)


def for_returned(view: ClusterView, pods: Iterable[Pod], boot: str) -> Iterator[Write]:
    """Undo both. A Pod's endpoints go first, because only its mark tells another replica what is left to do.

    The mark must follow within a second, or the EndpointSlice controller takes the endpoints out again.
    """
    returning = [pod for pod in pods if removable(view, pod, boot)]
    for pod in returning:
        if all(each.endpoint.ready for each in view.memberships(pod.metadata.uid)):
            yield writes.unmark(pod)
    for piece, node, uids in _slices(view, returning, ready=True):
        yield writes.set_endpoints(piece, node, uids, ready=True)


def _slices(view: ClusterView, pods: Iterable[Pod], *, ready: bool) -> Iterable[tuple[Slice, str, set[str]]]:
    """The slices in which some of one node's Pods are not in this state, each with the node and those Pods."""
    found: dict[str, tuple[Slice, str, set[str]]] = {}
    for pod in pods:
        for piece, endpoint in view.memberships(pod.metadata.uid):
            if endpoint.ready != ready:
                found.setdefault(piece.metadata.key, (piece, pod.spec.node_name, set()))[2].add(
                    pod.metadata.uid
                )
    return found.values()
