"""Describes planned work on nodes: what a node in maintenance still carries, and which faults are expected. Pure."""

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.annotations import MAINTENANCE_LABEL
from cluster.text import few
from speaker.status import SpeakerStatus
from vipring.health.catalog import Finding
from vipring.health.checks.addresses import routing_nodes
from vipring.health.checks.speakers import conditions
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import counted, of_nodes

_OF_THE_WORK: Final = frozenset(
    {
        "SpeakerAbsent",
        "SpeakerSilent",
        "SpeakerNotReady",
        "StartedWithoutApi",
        "ApiServerUnreachable",
        "ApiServerNotReady",
        "KubeProxyRulesLost",
        "LinkCheckFailed",
        "BgpSessionDown",
        "BfdDown",
    }
)
"""The warnings that a reboot or a repair causes, and that concern only the clients of the node itself."""


class Stage(Enum):
    """How far a node in maintenance has come in giving up its traffic."""

    ANNOUNCING = auto()
    UNCOUNTED = auto()
    CARRYING = auto()
    DRAINED = auto()


class Load(NamedTuple):
    """The `addresses` that nodes in maintenance still announce, and the open TCP `connections` that they carry.

    `connections` is None until a relay has counted them. Without a relay it is 0, because a move then breaks them.
    """

    addresses: tuple[str, ...]
    connections: int | None

    @property
    def stage(self) -> Stage:
        """The first thing that keeps the nodes from being switched off, if any."""
        if self.addresses:
            return Stage.ANNOUNCING
        if self.connections is None:
            return Stage.UNCOUNTED
        return Stage.CARRYING if self.connections else Stage.DRAINED

    @property
    def text(self) -> str:
        """What the node does, as the predicate of a sentence."""
        carried = f"carries {counted(self.connections or 0, 'open connection')}"
        return {
            Stage.ANNOUNCING: f"still announces {few(self.addresses)}",
            Stage.UNCOUNTED: "has not counted its connections yet",
            Stage.CARRYING: f"still {carried}",
            Stage.DRAINED: "has no address and no connection left",
        }[self.stage]


def load_of(snapshot: Snapshot, status: SpeakerStatus) -> Load:
    """Return what the speaker of a node in maintenance still announces and carries."""
    addresses = [vip.address for vip in status.vips if vip.announcing]
    if (table := snapshot.table) is not None:
        spared = {node for node, other in snapshot.heard().items() if other.maintenance}
        for row in table.addresses:
            nodes = routing_nodes(row, table)
            # A cordoned node keeps backup routes, which routers do not use while another node has a better one.
            is_backup = status.cordoned and not spared.issuperset(nodes)
            if status.node in nodes and not is_backup:
                addresses.append(row.address)
    relay = status.relay
    connections = relay.connections if relay is not None and relay.state in {"active", "starting"} else 0
    return Load(tuple(dict.fromkeys(addresses)), connections)


def check_maintenance(snapshot: Snapshot) -> Iterator[Finding]:
    """Report the nodes that are in maintenance, switched off for it, or deleted."""
    known = conditions(snapshot)
    heard = snapshot.heard()
    stages: dict[tuple[Stage, bool], dict[str, Load]] = {}
    for node in (node for node, condition in known.items() if condition.state == "maintenance"):
        load = load_of(snapshot, heard[node])
        stages.setdefault((load.stage, heard[node].cordoned), {})[node] = load
    for (_, only_cordoned), loads in stages.items():
        yield _running(snapshot, loads, only_cordoned=only_cordoned)
    if off := sorted(
        node for node in snapshot.in_maintenance() if node in known and known[node].state == "down"
    ):
        labelled = any(node.maintenance for node in snapshot.nodes if node.name == off[0])
        found = of_nodes(
            "Maintenance",
            off,
            "it is in maintenance, and is switched off or rebooting",
            f"Nothing needs repair. When it has started again, {_ending(snapshot, off[0], labelled=labelled)}. "
            f"If it will never return, run `kubectl delete node {off[0]}`.",
        )
        yield replace(found, passing=True)
    if deleted := sorted(snapshot.deleted_nodes()):
        yield of_nodes(
            "Maintenance",
            deleted,
            "its Node was deleted, but its Pods are still listed",
            "Nothing needs repair. Kubernetes removes these Pods in about a minute.",
        )


def _running(snapshot: Snapshot, loads: dict[str, Load], *, only_cordoned: bool) -> Finding:
    """Report nodes in maintenance that are at the same stage."""
    node = next(iter(loads))
    counts = [load.connections for load in loads.values() if load.connections is not None]
    total = Load(
        tuple(dict.fromkeys(address for load in loads.values() for address in load.addresses)),
        sum(counts) if counts else None,
    )
    wait = f"wait with `vipring status --wait-drained {node}`"
    before = {
        Stage.ANNOUNCING: (
            "It keeps what no other node can announce, such as the address of a Service with externalTrafficPolicy "
            f"Local whose Pods all run there. Before you switch it off, drain it, and {wait}."
        ),
        Stage.DRAINED: "Once kubectl has drained it, you can switch it off.",
    }.get(total.stage, f"Before you switch it off, {wait}.")
    return of_nodes(
        "Maintenance",
        [*loads],
        f"it is in maintenance, and {total.text}",
        f"{before} When the work is done, {_ending(snapshot, node, labelled=not only_cordoned)}.",
    )


def _ending(snapshot: Snapshot, node: str, *, labelled: bool) -> str:
    """Return the advice that ends a node's maintenance."""
    commands = []
    if not labelled or any(facts.cordoned for facts in snapshot.nodes if facts.name == node):
        commands.append(f"`kubectl uncordon {node}`")
    if labelled:
        commands.append(f"`kubectl label node {node} {MAINTENANCE_LABEL}-`")
    return f"run {' and '.join(commands)}"


def as_planned(snapshot: Snapshot, found: Sequence[Finding]) -> Iterator[Finding]:
    """Yield the findings, but turn the expected warnings about nodes in maintenance into notes.

    `status --wait` still waits for these, so that a script does not end the maintenance of a broken node.
    A node that still announces an address has clients, so its warnings stay.
    """
    heard = snapshot.heard()
    planned = {
        node
        for node in snapshot.in_maintenance()
        if node not in heard or not load_of(snapshot, heard[node]).addresses
    }
    for finding in found:
        expected = finding.id in _OF_THE_WORK and finding.severity == "warning"
        if expected and finding.nodes and planned.issuperset(finding.nodes):
            yield replace(
                finding,
                severity="note",
                passing=True,
                remedy=f"The node is in maintenance. If this outlasts your work on it: {finding.remedy}",
            )
        else:
            yield finding
