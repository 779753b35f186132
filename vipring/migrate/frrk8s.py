"""Reads the state of frr-k8s's BGP sessions from its BGPSessionState objects. Pure.

Its metrics cannot be used: they require credentials, which the API server's proxy does not forward.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from speaker.decide.diagnosis import parse
from vipring.kube.objects import CRD, Ref, Tree, at
from vipring.migrate.announcements import SESSION, Baseline, Item

SESSION_STATE: Final = "BGPSessionState"
NODE_STATE: Final = "FRRNodeState"
SESSION_CRD: Final = Ref(CRD, "", Ref(SESSION_STATE).resource)
"""The CRD of BGPSessionState, which the frr-k8s of MetalLB 0.14 lacks."""
NODE_LABEL: Final = "frrk8s.metallb.io/node"
ESTABLISHED: Final = "Established"
REFRESH: Final = "vipring.io/refresh"
"""The annotation that is toggled on an FRRNodeState to make frr-k8s refresh the node's session states.

frr-k8s polls FRR only every two minutes, or when that object changes.
"""


def sessions(baseline: Baseline, node: str) -> dict[str, Item]:
    """Return the BGP sessions that the migration requires on `node`, keyed by frr-k8s's name for the router."""
    return {_name(item.name): item for item in baseline.of_node(node) if item.kind == SESSION}


def lacking(baseline: Baseline, node: str, states: Iterable[Tree]) -> list[Item]:
    """Return the node's required BGP sessions that its BGPSessionState objects do not show as established.

    `states` may have several objects for one router, because the session in each VRF has its own.
    """
    statuses = [at(state, "status") for state in states]
    up = Counter(status.get("peer") for status in statuses if status.get("bgpStatus") == ESTABLISHED)
    down = {status.get("peer") for status in statuses if status.get("bgpStatus") != ESTABLISHED}
    return [
        item
        for name, item in sessions(baseline, node).items()
        if up[name] < baseline.fewest(item) or (name in down and item not in baseline.partial)
    ]


def _name(router: str) -> str:
    """Return frr-k8s's name for a router. It is a label value, so IPv6 addresses are expanded and use hyphens."""
    address = parse(router)
    return address.exploded.replace(":", "-") if address else router
