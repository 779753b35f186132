"""Plans the API writes for one namespace's Pods on a dead or recovered node, the most urgent first. Pure."""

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
    """Yield the writes that mark a dead node's eligible `pods` as not ready, and then their endpoints.

    In a two-node cluster (`two_nodes`), each node's reporter may consider the other node dead, so the endpoints are
    written first. Both reporters then patch the same version of an EndpointSlice, and only one patch succeeds. The
    losing reporter stops, because it would now remove the Service's last ready endpoints.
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
    """Yield the writes that make a recovered node's endpoints and Pods ready again. `boot` is the node's boot ID.

    A Pod is patched after its endpoints: if this replica dies in between, the Pod's `Ready` condition still shows the
    other replica that work remains. The Pod's patch must follow within a second, or the EndpointSlice controller makes
    the endpoints unready again.
    """
    returning = [pod for pod in pods if removable(view, pod, boot)]
    for pod in returning:
        if all(each.ready for each in view.memberships(pod)):
            yield writes.unmark(pod)
    for piece, node, uids in _slices(view, returning, ready=True):
        yield writes.set_endpoints(piece, node, uids, ready=True)


def is_current(view: ClusterView, write: Write) -> bool:
    """Whether the cached Pod or EndpointSlice still has the resourceVersion on which the write is based."""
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
    """Yield (slice, node, Pod UIDs) for each slice in which the readiness of some of `pods` differs from `ready`."""
    found: dict[str, tuple[Slice, str, set[str]]] = {}
    for pod in pods:
        for piece, is_ready in view.memberships(pod):
            if is_ready != ready:
                found.setdefault(piece.metadata.name, (piece, pod.node, set()))[2].add(pod.metadata.uid)
    for each in found.values():
        view.count_scan(each[0])
        yield each
