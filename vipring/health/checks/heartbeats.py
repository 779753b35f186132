"""What the heartbeats show about the network between the nodes: packet loss, delay, and blocked pings. Pure."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from cluster.text import few
from gossip.diagnostics import PathQuality
from speaker.ringstatus import RingStatus
from vipring.health.catalog import Finding
from vipring.health.snapshot import Snapshot
from vipring.health.wording.words import of_nodes

LONG_ROUND_TRIP_MS: Final = 80.0
"""Round trips from this length on are reported.

Near the heartbeat interval, a late ping reply looks like a lost one.
"""


def packet_loss(snapshot: Snapshot) -> tuple[list[str], float]:
    """Return the nodes whose links seem to lose heartbeats, and the worst percentage."""
    return _at_fault(snapshot, lambda ring: ring.loss_percent, least=1)


def check_packet_loss(snapshot: Snapshot) -> Iterator[Finding]:
    """Report live nodes with a high loss rate of heartbeats, and those that still yield their addresses after it."""
    suspects, worst = packet_loss(snapshot)
    nodes, evidence = _by_gateway(snapshot, suspects)
    yielding = snapshot.lossy_nodes()
    if recovered := sorted(yielding.difference(nodes)):
        yield of_nodes(
            "PacketLoss",
            recovered,
            "its link has recently lost packets, so it still leaves its addresses to other nodes",
            "wait until it takes them back, usually five minutes after the loss, or delete its speaker's Pod",
            severity="note",
        )
    if not suspects:
        return
    cause = (
        f"up to {worst} % of the heartbeats to or from other nodes are lost, "
        "so requests on that network are slow or fail"
    )
    remedy = "find the interface with errors in `ip -s link`, and replace its cable or switch port"
    if moved := sorted(yielding.intersection(nodes)):
        cause += f"; the addresses of {few(moved)} are left to other nodes"
    if evidence:
        cause += f"; {evidence}"
        where = f"on the uplink of {few(nodes)}" if nodes else "on the cables and switches between the nodes"
        remedy = f"repair the link that loses packets or has a full queue {where}, and do not drain {few(suspects)}"
    elif len(nodes) > 1:
        remedy += "; only one of these nodes may be at fault"
    yield of_nodes("PacketLoss", nodes or suspects, cause, remedy)


def _by_gateway(snapshot: Snapshot, suspects: Sequence[str]) -> tuple[list[str], str]:
    """Use the pings to the gateway to find the nodes whose links are at fault.

    If they clear all `suspects`, also say why. A node that loses heartbeats to all others is not always at fault: it
    may have the only good link.
    """
    heard = snapshot.heard()
    clean = {node for node, status in heard.items() if status.ring.gateway == PathQuality.CLEAN}
    lossy = {node for node, status in heard.items() if status.ring.gateway == PathQuality.LOSSY}
    pairs = ({node, other} for node, status in heard.items() for other in status.ring.loss_percent)
    others = {node for pair in pairs if not pair.isdisjoint(suspects) for node in pair}.difference(suspects)
    if clean.issuperset(suspects):
        return sorted(others & lossy), f"the link from {few(suspects)} to the gateway works well"
    # If the API server is behind the bad uplink, the healthy node's speaker may be the one that does not answer.
    if others and others <= lossy and heard.keys().isdisjoint(suspects):
        return sorted(others), f"packets between {few(sorted(others))} and the gateway are lost too"
    return [node for node in suspects if node not in clean], ""


def check_round_trips(snapshot: Snapshot) -> Iterator[Finding]:
    """Report nodes whose heartbeats are answered late."""
    nodes, worst = _at_fault(snapshot, lambda ring: ring.round_trip_ms, least=LONG_ROUND_TRIP_MS)
    if nodes:
        yield of_nodes(
            "LongRoundTrip",
            nodes,
            f"heartbeats to or from other nodes take up to {worst:.0f} ms, "
            "so requests may be slow, and a failover takes longer",
            "Limit the rate of the traffic that fills a queue in `tc -s qdisc`, "
            "such as a backup, or reduce the node's CPU load.",
        )


def check_echoes(snapshot: Snapshot) -> Iterator[Finding]:
    """Report nodes between which ICMP echo fails. Their heartbeats then use signed UDP pings, which cost more CPU."""
    heard = snapshot.heard()
    pairs = (
        (node, other)
        for node, status in heard.items()
        for other in status.ring.without_echoes
        if other in heard
    )
    if nodes := _in_most_pairs(pairs):
        yield of_nodes(
            "PingBlocked",
            nodes,
            "pings to or from other nodes fail, so heartbeats take more CPU time, "
            "and a short stall may count as a death",
            "allow ICMP echo between the nodes without a rate limit, and keep the speakers' capability NET_RAW",
        )


def _at_fault(
    snapshot: Snapshot, measured: Callable[[RingStatus], Mapping[str, float]], *, least: float
) -> tuple[list[str], float]:
    """Return the likely culprits among the nodes between which a measurement reaches `least`, and their worst value."""
    reports = [
        (frozenset((node, other)), value)
        for node, status in snapshot.heard().items()
        for other, value in measured(status.ring).items()
        if value >= least
    ]
    nodes = _in_most_pairs({pair for pair, _ in reports})
    return nodes, max((value for pair, value in reports if not pair.isdisjoint(nodes)), default=0)


def _in_most_pairs(pairs: Iterable[Iterable[str]]) -> list[str]:
    """Return the likely culprits among pairs of nodes, since either end of a failing pair may be at fault.

    A node qualifies if it is in more than half as many pairs as the most frequent node.
    """
    counts = Counter(node for pair in pairs for node in pair)
    most = max(counts.values(), default=0)
    return sorted(node for node, count in counts.items() if 2 * count > most)
