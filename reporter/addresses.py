"""Selects the addresses of dead nodes' Pods to publish, so that speakers can reset connections to them. Pure.

The result does not depend on the order in which objects arrived, so both reporter replicas compute the same data.

Limit: a new Pod can be refused for up to 3 s, if it takes a marked Pod's address just after the resets, and
before the reporter withdraws that address.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice, zip_longest
from typing import Final, NamedTuple

import msgspec

from cluster.markedpods import MAX_ADDRESSES, MAX_PORTS, MarkedAddress, MarkedNode
from reporter.objects import ANY_PORT, Pod
from reporter.view import ClusterView

MAX_BYTES: Final = 700_000
"""The size limit for all keys and values of the ConfigMap of marked Pods.

40 nodes with 110 dual-stack Pods each take up to 540,000 bytes. With a higher limit, the object may exceed 1 MiB once
its JSON is escaped.
"""
_NODE_BYTES: Final = 700
"""The maximum overhead of one node in the ConfigMap: its boot ID, and its name as a key and in managedFields."""
_HOST: Final = ""


class Entry(NamedTuple):
    """One address in the ConfigMap of marked Pods.

    `group` is the Pod's namespace. It is empty for a node's address, which all hostNetwork Pods share.
    """

    node: str
    boot: str
    group: str
    address: MarkedAddress


def of_node(view: ClusterView, node: str) -> list[Entry]:
    """Return the addresses to publish for the Pods of `node` that the reporter has marked as not ready.

    At most MAX_ADDRESSES are returned, taken round-robin from the namespaces so that none crowds out the others.
    """
    boot = view.nodes[node].boot_id if node in view.nodes else ""
    pods = [
        pod
        for _, pod in sorted(view.marked.get(node, {}).items())
        if boot and pod.mark is not None and pod.mark.boot_id == boot and pod.exempt is None
    ]
    entries = [Entry(node, boot, _HOST, each) for each in _of_host(view, node, pods)]
    for pod in pods:
        if not pod.host_network:
            port = min((each.ports[0] for each in view.slices_of(pod) if each.ports), default=ANY_PORT)
            entries += (
                Entry(node, boot, pod.metadata.namespace, MarkedAddress(address, (port,)))
                for address in pod.addresses
                if view.holders(address) == (1, set())
            )
    return list(islice(_interleaved((each.group, each) for each in entries), MAX_ADDRESSES))


def _of_host(view: ClusterView, node: str, marked: Sequence[Pod]) -> Iterator[MarkedAddress]:
    """Yield the node's own addresses, with the ports served only by hostNetwork Pods that are marked as not ready."""
    pods = [pod for pod in marked if pod.host_network]
    if not pods:
        return
    uids = {pod.metadata.uid for pod in pods}
    taken: set[int] = set()
    for other in chain.from_iterable(each.values() for each in view.pods_on(node).values()):
        if other.metadata.uid not in uids:
            taken.update(other.host_ports, _ports(view, other) if other.host_network else ())
    served: dict[str, set[tuple[str, int]]] = {}
    for pod in pods:
        ports = sorted(_ports(view, pod) - taken)[:MAX_PORTS]
        for address in pod.addresses:
            served.setdefault(address, set()).update((pod.metadata.namespace, port) for port in ports)
    for address, pairs in sorted(served.items()):
        if pairs and address in view.nodes[node].addresses and view.holders(address) == (0, {node}):
            chosen = islice(dict.fromkeys(_interleaved(sorted(pairs))), MAX_PORTS)
            yield MarkedAddress(address, tuple(sorted(chosen)), host_network=True)


def _ports(view: ClusterView, pod: Pod) -> set[int]:
    return set().union(*(each.ports for each in view.slices_of(pod)))


def data(entries: Mapping[str, Sequence[Entry]]) -> dict[str, str]:
    """Build the ConfigMap's data from each node's entries, truncated to MAX_BYTES."""
    everything = ((each.group, each) for node in sorted(entries) for each in entries[node])
    chosen: dict[tuple[str, str], list[MarkedAddress]] = {}
    size = 0
    for node, boot, _, address in _interleaved(everything):
        size += len(msgspec.json.encode(address)) + 1 + (0 if (node, boot) in chosen else _NODE_BYTES)
        if size > MAX_BYTES:
            break
        chosen.setdefault((node, boot), []).append(address)
    return {
        node: MarkedNode(boot, tuple(sorted(found, key=lambda each: each.address))).text()
        for (node, boot), found in chosen.items()
    }


def _interleaved[T](items: Iterable[tuple[str, T]]) -> Iterator[T]:
    """The first item of each group, then the second of each, and so on."""
    groups: dict[str, list[T]] = {}
    for group, item in items:
        groups.setdefault(group, []).append(item)
    rounds = zip_longest(*(groups[group] for group in sorted(groups)))
    return (item for item in chain.from_iterable(rounds) if item is not None)
