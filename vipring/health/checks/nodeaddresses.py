"""Reports speakers that still use their Node's former IP address, or whose address another node has. Pure."""

from collections.abc import Iterable, Iterator

from cluster.text import shown
from speaker.decide.diagnosis import parse
from vipring.health.catalog import Finding
from vipring.health.snapshot import UNNAMED_NODE, Snapshot
from vipring.health.wording.words import of_nodes


def changed_addresses(snapshot: Snapshot, unheard: Iterable[str]) -> Iterator[Finding]:
    """Report each `unheard` (unresponsive) node whose IP address has changed since its speaker started."""
    current = {each.name: each.address for each in snapshot.nodes if each.ready != "Unknown"}
    pods = {each.node: each.pod for each in snapshot.speakers if each.pod is not None}
    in_ring = _ring_addresses(snapshot, current)
    for node in unheard:
        if node not in pods or (new := parse(current.get(node, ""))) is None:
            continue
        # Check the address in the ring too, because the kubelet may already have updated the Pod's IP.
        former = (parse(each) for each in (pods[node].address, in_ring.get(node, "")))
        if old := next(
            (each for each in former if each and each.version == new.version and each != new), None
        ):
            yield of_nodes(
                "NodeAddressChanged",
                [node],
                f"the Node's address is now {new}, but its speaker started with {old} and does not answer",
                f"restart the speaker with `kubectl delete pod -n {snapshot.namespace} {pods[node].name}`, "
                "and give the node a fixed address",
            )


def taken_addresses(snapshot: Snapshot, unheard: Iterable[str]) -> Iterator[Finding]:
    """Report each `unheard` node at whose IP address the speaker of another node answers."""
    strangers = {each.node: each.stranger for each in snapshot.speakers if each.stranger}
    ours = {each.name for each in snapshot.nodes}
    for node in filter(strangers.__contains__, unheard):
        stranger = shown(strangers[node])
        foreign = bool(ours) and strangers[node] not in ours
        remedy = (
            f"If the machine of {node} has become {stranger} for good, run `kubectl delete node {node}`. "
            "Otherwise, give the two machines different addresses."
        )
        if foreign:
            remedy += " Give each cluster its own Secret memberlist, so that their rings cannot merge."
        whose = (
            f"{stranger}, which is no Node of this cluster,"
            if foreign and stranger != UNNAMED_NODE
            else stranger
        )
        yield of_nodes("NodeDown", [node], f"the speaker of {whose} answers at its IP address", remedy)


def _ring_addresses(snapshot: Snapshot, current: dict[str, str]) -> dict[str, str]:
    """Return the ring members' IPs by node.

    Empty if the ring does not use the Nodes' IPs, as on a secondary network.
    """
    members = [each for status in snapshot.heard().values() for each in status.ring.members]
    if any(each.is_self and each.address != current.get(each.name, each.address) for each in members):
        return {}
    table = snapshot.table.ring.members if snapshot.table is not None else ()
    return {each.name: each.address for each in (*table, *members)}
