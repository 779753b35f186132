"""Small topologies written by hand, for the rules that need no Kubernetes objects."""

from tests.unit.vipring.forecast.world import ALL
from vipring.forecast.installation import Installation
from vipring.forecast.outages import Outage
from vipring.health.topology import Backend, Endpoint, Owner, Topology

APP = "shop/app"
WORKLOAD = "Deployment shop/app"


def pod(node, **fields):
    return Endpoint(**{"node": node, "owner": WORKLOAD, "eviction_s": 300} | fields)


def owner(**fields):
    """A Deployment with one replica, which no tool manages."""
    names = {"kind": "Deployment", "namespace": "shop", "name": "app"}
    return Owner(
        **names | {"replicas": 1, "editable": True, "autoscaler": "", "other_nodes": ALL[1:]} | fields
    )


def backend(*pods, **fields):
    return Backend(endpoints=pods, **fields)


def topology(*pods, **fields):
    """The Service APP has these Pods, and every node runs an API server."""
    usual = {"backends": {APP: backend(*pods)}, "owners": {WORKLOAD: owner()}, "api_servers": ALL}
    return Topology(**usual | fields)


def installation(**fields):
    """vipring as the manual recommends it. Being only planned, it follows the topology and no speaker's status."""
    everywhere = dict.fromkeys(("nodes", "speakers", "avoiding", "reported"), frozenset(ALL))
    usual = {"kind": "planned", "detection": Outage.TWO_S, "has_reporter": True, "resets": True}
    return Installation(**everywhere | usual | fields)


def told(risks):
    return [f"{each.outage} {each.cause} {','.join(sorted(each.nodes))}" for each in risks]
