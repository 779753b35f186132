"""What frr-k8s says about its BGP sessions. Pure.

Its metrics need a login, which the API server's proxy does not pass on. So a move reads its BGPSessionState objects.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from speaker.decide.diagnosis import parse
from vipring.kube.objects import CRD, Ref, Tree, at
from vipring.migrate.announcements import SESSION, Baseline, Item

SESSION_STATE: Final = "BGPSessionState"
NODE_STATE: Final = "FRRNodeState"
SESSION_CRD: Final = Ref(CRD, "", Ref(SESSION_STATE).resource)
"""The frr-k8s of MetalLB 0.14 lacks it."""
NODE_LABEL: Final = "frrk8s.metallb.io/node"
ESTABLISHED: Final = "Established"
REFRESH: Final = "vipring.io/refresh"
"""An annotation of a node's FRRNodeState. frr-k8s asks FRR only every two minutes, or when that object changes."""


def sessions(baseline: Baseline, node: str) -> dict[str, Item]:
    """The sessions that a node must have, by the name that frr-k8s gives the router."""
    return {_name(item.name): item for item in baseline.of_node(node) if item.kind == SESSION}


def lacking(baseline: Baseline, node: str, states: Iterable[Tree]) -> list[Item]:
    """Those that the node's BGPSessionState objects do not show as established. Each VRF has its own object."""
    statuses = [at(state, "status") for state in states]
    up = Counter(status.get("peer") for status in statuses if status.get("bgpStatus") == ESTABLISHED)
    down = {status.get("peer") for status in statuses if status.get("bgpStatus") != ESTABLISHED}
    return [
        item
        for name, item in sessions(baseline, node).items()
        if up[name] < baseline.fewest(item) or (name in down and item not in baseline.partial)
    ]


def _name(router: str) -> str:
    """The name is also a label's value, so an IPv6 address is written in full and with hyphens."""
    address = parse(router)
    return address.exploded.replace(":", "-") if address else router
