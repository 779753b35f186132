"""Gives a generated `Cluster` the addresses of its Kubernetes objects.

The real election chooses their nodes.
"""

from speaker.status import AddressStatus, ClaimStatus, VipStatus
from tests.clusters import Cluster
from vipring.health.topology import Topology


def announce(cluster: Cluster, topology: Topology, users: dict[str, tuple[str, ...]]) -> None:
    """Replace the addresses that the cluster's speakers report. `users` has the Services of each address."""
    since = cluster.ago(3600)
    cluster.rows = []
    cluster.owned = {node: [] for node in cluster.nodes}
    for address, plan in topology.announcements.items():
        owner = next(iter(plan.candidates), None)
        cluster.rows.append(
            AddressStatus(
                address,
                users[address],
                "default",
                elected=owner is not None,
                owner=owner,
                since=since,
                routed=bool(plan.routers),
                nodes=plan.routing_nodes,
                node_count=len(plan.routing_nodes),
            )
        )
        if owner is not None:
            claim = ClaimStatus("announcing", "silence", since=since)
            cluster.owned[owner].append(
                VipStatus(
                    address,
                    users[address],
                    owner,
                    True,
                    since,
                    plan.candidates,
                    interfaces=("eth0",),
                    claim=claim,
                )
            )
