"""Snapshots in which `doctor --connect` has tried one Service's address."""

from msgspec.structs import replace

from tests.clusters import ROUTER, snapshot
from tests.edits import edited
from vipring.health.checks.datapath import wanted_connections
from vipring.health.inspection import Inspection, Target

CLIENT = "198.18.0.2"
PEER = ROUTER.partition(":")[0]
LAYER2 = snapshot(3, 1)
PODS = Target(pod="web-0-a", port=80, declared=((80, "http"),), policies=())
OUTSIDE = edited(LAYER2, {"speakers * status responder networks": ("198.18.0.0/16",)})
NODE_PORTS_WORK = {"node_outcome": "connected", "failing": ()}
NO_ARP = {"outcome": "unreachable", "reason": "noNeighbour", **NODE_PORTS_WORK}
ALL = ("n1", "n2", "n3")


def tried(cluster, failing=ALL, **ending):
    """By default, the address and every NodePort time out for a client on the nodes' segment."""
    (wanted,) = wanted_connections(cluster)
    others = tuple(replace(trial, failures=int(trial.node in failing)) for trial in wanted.others)
    usual = {"node_outcome": "timeout", "failures": 1, "others": others, "source": CLIENT, "target": PODS}
    return replace(cluster, inspection=Inspection(connections=(replace(wanted, **usual | ending),)))


def unreachable(sender):
    return {"outcome": "unreachable", "reported_by": sender, **NODE_PORTS_WORK}
