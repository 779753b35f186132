"""Reports living nodes that cannot pass packets between the clients and the Pods. Pure."""

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from speaker.ring.memberfaults import FaultKind
from speaker.status import FaultStatus
from vipring.health.catalog import Finding
from vipring.health.catalog.kinds import Severity
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import of_nodes

_SYSCTLS: Final = frozendict({4: "net.ipv4.ip_forward", 6: "net.ipv6.conf.all.forwarding"})


class _Words(NamedTuple):
    """Format strings for a fault that is `certain`, for one that is a `doubt`, and for the remedy."""

    certain: str
    doubt: str
    remedy: str


_WORDS: Final = frozendict(
    {
        FaultKind.FORWARDING_OFF.code: _Words(
            "IPv{version} forwarding is off, so the node passes no client's packet to a Pod",
            "IPv{version} forwarding is off, unlike on other nodes; no address moves, because no kube-proxy was found",
            "run `sysctl -w {sysctl}=1` there, and look in /etc/sysctl.d for what has turned it off",
        ),
        FaultKind.NO_DEFAULT_ROUTE.code: _Words(
            "its IPv{version} default route has gone, so it cannot answer clients behind a router",
            "it has no IPv{version} default route, unlike other nodes, so clients behind a router may get no answer; "
            "no address moves, because the route has expired or was never seen",
            "compare `ip -{version} route show default` there with another node, and restore the route",
        ),
        FaultKind.PODS_UNREACHABLE.code: _Words(
            "it reaches no Pod on another node by IPv{version}, although those Pods answer other nodes",
            "no Pod on another node answers its IPv{version} probes; "
            "no address moves, because the Pods may hang, or a NetworkPolicy may drop the probes",
            "restart the network plugin's Pod there, which restores its routes and its interface, such as flannel.1",
        ),
    }
)


def check_node_faults(snapshot: Snapshot) -> Iterator[Finding]:
    """Report each fault that speakers have found on their own nodes, once for all nodes that have it alike.

    A certain fault stays a warning after the addresses have moved, because the node's own Pods are still affected.
    """
    tested = {node: status.faults for node, status in snapshot.heard().items() if status.faults is not None}
    alike: dict[FaultStatus, list[str]] = {}
    for node, faults in tested.items():
        for fault in faults:
            if fault.reason in _WORDS and not fault.recovering:
                alike.setdefault(fault, []).append(node)
    for fault, nodes in alike.items():
        words = _WORDS[fault.reason]
        names = {"version": fault.version, "sysctl": _SYSCTLS.get(fault.version, "")}
        remedy = words.remedy.format(**names)
        if fault.certain:
            effect = "other nodes have taken over what they can" if fault.yields else "it keeps its addresses"
            yield of_nodes(
                "NodeFault", nodes, f"{words.certain.format(**names)}; {effect}", remedy, _severity(fault)
            )
        elif not _is_ordinary(fault, tested):
            yield of_nodes(
                "NodeFault", nodes, words.doubt.format(**names), f"if clients fail, {remedy}", "note"
            )


def _severity(fault: FaultStatus) -> Severity:
    # Without a default route, the clients on the node's own LAN are still served.
    return "warning" if fault.yields or fault.reason == FaultKind.NO_DEFAULT_ROUTE.code else "error"


def _is_ordinary(doubt: FaultStatus, tested: Mapping[str, tuple[FaultStatus, ...]]) -> bool:
    """Whether all nodes share a setting, as on a LAN without a router, or beside an eBPF proxy."""
    return doubt.reason != FaultKind.PODS_UNREACHABLE.code and all(
        any((each.reason, each.version) == (doubt.reason, doubt.version) for each in faults)
        for faults in tested.values()
    )
