"""Works out which Pods an installation, upgrade or migration creates, and which old Pods they replace. Pure."""

import math
from collections.abc import Iterable, Iterator
from copy import deepcopy
from typing import NamedTuple

import msgspec

from vipring.kube.objects import Store, Tree, at, covers, of_kind
from vipring.kube.scheduling import PlacedNode
from vipring.migrate.architectures import placement_of
from vipring.migrate.quantities import containers, of_container
from vipring.migrate.workloads import STRATEGIES, Workload, node_of, revision_of


class Rollout(NamedTuple):
    """`replicas` new Pods of the component `part` take the place of the Pods in `old`.

    Each entry of `old` has Pods that end together. `unavailable` entries end before the first new Pod is created.
    """

    part: str
    wanted: Workload
    replicas: int
    old: list[Store]
    unavailable: int


def of_migration(cluster: Store, wanted: Iterable[Workload], frr: Iterable[Tree]) -> list[Rollout]:
    """Return the rollouts that `vipring migrate` has yet to finish.

    `frr` are frr-k8s's DaemonSets, which it removes too.
    """
    found = []
    for each in wanted:
        pods = each.pods(cluster)
        live = Workload(cluster[each.ref])
        if {live.revision} == {each.revision} == set(map(revision_of, pods.values())):
            continue
        rollout = _rollout(cluster, each.part, each)
        if each.part == "speaker":
            for daemon in frr:
                pods |= Workload(daemon).pods(cluster)
            by_node: dict[str, Store] = {}
            for ref, pod in pods.items():
                by_node.setdefault(node_of(pod), {})[ref] = pod
            rollout = rollout._replace(old=list(by_node.values()), unavailable=1)
        found.append(rollout)
    return found


def of_chart(cluster: Store, wanted: dict[str, Workload]) -> list[Rollout]:
    """Return the rollouts that begin when Helm writes these workloads, which are given by component."""
    found = []
    for part, each in wanted.items():
        rollout = _rollout(cluster, part, each)
        live = Workload(cluster.get(each.ref, {}))
        if live.tree and live.ours and at(each.tree, "spec", "updateStrategy").get("type") == "OnDelete":
            continue
        if not (live.tree and covers(_template(live), _template(each))):
            found.append(rollout)
        elif rollout.replicas > _replicas(cluster, part, live):
            found.append(rollout._replace(unavailable=rollout.replicas))
    return found


def all_at_once(speaker: Workload) -> Iterator[str]:
    """Yield a note if Kubernetes would end all speakers together. The chart's NOTES.txt has the same for its values."""
    strategy = at(speaker.tree, "spec", "updateStrategy")
    if strategy.get("type") != "OnDelete" and at(strategy, "rollingUpdate").get("maxUnavailable") == "100%":
        yield (
            f"{speaker.ref} keeps maxUnavailable: 100%. This command replaces one speaker at a time, but a restart "
            "or a Helm upgrade ends all at once, and new clients then reach no address: set it to 1 or 10%"
        )


def _template(workload: Workload) -> Tree:
    """Return the Pod template with numbers for its quantities, which the API server spells in its own way."""
    template = deepcopy(at(workload.tree, "spec", "template"))
    for container in containers(template["spec"]):
        container["resources"] = sorted(of_container(container).items())
    return template


def _rollout(cluster: Store, part: str, wanted: Workload) -> Rollout:
    replicas = _replicas(cluster, part, wanted)
    live = Workload(cluster.get(wanted.ref, wanted.tree))
    strategy = at(wanted.tree, "spec", STRATEGIES[wanted.ref.kind])
    rolling = at(strategy, "rollingUpdate")
    if part == "speaker":
        unavailable = max(1, math.ceil(_scaled(rolling.get("maxUnavailable"), replicas)))
    elif strategy.get("type") == "Recreate" or (part == "controller" and not live.requires_lease):
        unavailable = replicas
    else:
        least = 0 if _scaled(rolling.get("maxSurge"), replicas) else 1
        unavailable = max(least, math.floor(_scaled(rolling.get("maxUnavailable"), replicas)))
    old = [{ref: pod} for ref, pod in wanted.pods(cluster).items()]
    return Rollout(part, wanted, replicas, old, unavailable)


def _scaled(value: object, total: int) -> float:
    """Return a number of Pods, or a percentage of `total`. An invalid one is left for the API server to refuse."""
    number, percent, _ = str(value).partition("%")
    return (int(number) * total / 100 if percent else int(number)) if number.isdigit() else 0


def _replicas(cluster: Store, part: str, workload: Workload) -> int:
    if part != "speaker":
        return int(workload.tree["spec"].get("replicas", 1))
    placement = placement_of(part, workload.pod)
    nodes = (msgspec.convert(tree, PlacedNode) for tree in of_kind(cluster, "Node").values())
    return sum(placement.selects(node) and not placement.obstacles(node) for node in nodes)
