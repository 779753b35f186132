"""Which connections doctor plans, and whom it blames for each way in which they end.

See recorded/connection_cases.txt.
"""

import pytest

from speaker.status import ServiceDiagnosis, SpreadStatus
from tests.clusters import snapshot
from tests.edits import edited
from tests.recorded import record, record_change
from tests.unit.vipring.health.snapshots import described
from vipring.health.checks.datapath import check_connections, wanted_connections
from vipring.health.inspection import Connection, Inspection, NodeTrial
from vipring.health.snapshot import Snapshot

CLUSTER = snapshot(3, 13, routed=13)
ALL = tuple(row.address for row in CLUSTER.table.addresses)


def spread(addresses=ALL, **shares):
    found = (SpreadStatus(addresses, True), SpreadStatus(addresses, True, {"eth0": shares}))
    return {"speakers * status spread": found, "table spread": found}


PLANS = {
    "unserved": {"table unserved": (ServiceDiagnosis(CLUSTER.services[1].key, "noCandidate"),)},
    "no owners or routes": {"table addresses * owner": None, "table addresses * nodes": ()},
    "no address": {"table addresses 1 address": "a.invalid"},
    "withheld": {"speakers node=n1 status vips * announcing": False},
    "a former owner": {"speakers node=n1 status vips * announcing": False, "speakers node=n1 status vips * owner": "n2"},
    "no table": {"table": None},
    "all on one node": spread(ALL[:4], n1=1.0, n2=0.0),
    "uneven shares": spread(ALL[:2], n1=0.7, n2=0.2, n9=0.1),
    "an untested node after ten addresses": {"speakers * status spread": (SpreadStatus(ALL[:12], True, {"eth0": {"n1": 0.5, "n2": 0.5}}), SpreadStatus(ALL[12:], True, {"eth0": {"n1": 0.5, "n3": 0.5}}))},
}  # a table  # fmt: skip


def planned(known):
    return [
        f"{each.address} {each.owner!r} {each.node} {each.repeats} {[(one.node, one.tries) for one in each.shares]}"
        for each in wanted_connections(known)
    ]


def test_the_planned_connections():
    record(*(lines := planned(CLUSTER)))
    for name, changes in PLANS.items():
        record_change(f"{name}:", lines, planned(edited(CLUSTER, changes)))


def trials(*failures, tries=5):
    return tuple(
        NodeTrial(node=f"n{at}", tries=0 if each is None else tries, failures=each or 0)
        for at, each in enumerate(failures, 2)
    )


def tried(name, address="198.19.1.1", **fields):
    return Connection(
        **{"service": f"a/{name}", "address": address, "port": 80, "pool": "p", "owner": "n1", "node": "n1"}
        | fields
    )


WORKS = tried("good", "198.19.1.2", owner="n2", node="n2", outcome="connected")
BESIDE = {
    "alone": (),
    "beside another owner that works": (WORKS,),
    "beside the same owner": (edited(WORKS, {"owner": "n1", "node": "n1"}),),
    "beside another owner that fails": (edited(WORKS, {"outcome": "timeout"}),),
    "beside a blocked node": (
        edited(WORKS, {"shares": trials(5, 0, 0)}),
        edited(WORKS, {"shares": trials(0, 5, 0), "service": "a/next"}),
    ),
}
NODE_PORT = {"node_outcome": "connected"}
SOME = {"repeats": 4, "failures": 2}
ENDINGS = {
    "timeout": {},
    "timeout, but the NodePort works": NODE_PORT | {"failures": 1},
    "refused twice": {"outcome": "refused", "node_outcome": "refused"},
    "refused by the NodePort": {"node_outcome": "refused"},
    "no ARP answer": {"outcome": "unreachable", "node_outcome": "timeout", "dead_nodes": ("n3",)},
    "no NDP answer": {"address": "2001:2::1", "outcome": "unreachable", "reason": "noNeighbour"},
    "reported, and no NodePort": {"outcome": "refused", "reported_by": "198.18.0.1"},
    "by BGP": {"owner": ""},
    "by BGP, but the NodePort works": {"owner": ""} | NODE_PORT,
    "dead endpoints": {"dead_nodes": ("n3",)} | NODE_PORT,
    "dead endpoints, and all fail": {"dead_nodes": ("n3",), "repeats": 4, "failures": 5},
    "dead endpoints, and all but the NodePort fail": {"dead_nodes": ("n3",), "repeats": 4, "failures": 5} | NODE_PORT,
    "restricted, but some work": {"restricted": True} | SOME,
    "spread and refused": {"shares": trials(5, 5), "outcome": "refused", "node_outcome": "refused"},
    "spread, and some fail": {"shares": trials(0, 0)} | SOME,
    **{f"spread with NodePorts {each}": {"shares": trials(*each)} for each in ((0, 0), (5, 0), (1, 0), (None, None), (5, None), (None, 0, 5), (5, 4, 4))},
}  # a table  # fmt: skip


@pytest.mark.parametrize("ending", ENDINGS)
def test_each_ending(ending):
    for name, others in BESIDE.items():
        known = Snapshot(inspection=Inspection(connections=(tried("bad", **ENDINGS[ending]), *others)))
        record(f"{name}:", *described(check_connections(known)))
