"""Prometheus metrics of BGP and BFD, under MetalLB's names."""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from prometheus_client.core import GaugeMetricFamily, Metric, UnknownMetricFamily

from speaker.bgp.names import ESTABLISHED
lazy from announcer.bfd.table import SessionReport
lazy from announcer.bgp.wire.framing import Kind
lazy from speaker.bgp.peer import PeerSession


def _count(messages: Mapping[Kind, int], name: str) -> int:
    """Return the count of one BGP message type.

    It is looked up by name, because a speaker without peers never imports `Kind`.
    """
    return sum(count for kind, count in messages.items() if kind.name == name)


_GAUGES: Final[tuple[tuple[str, str, Callable[[PeerSession], float]], ...]] = (
    ("session_up", "1 while the BGP session is established.", lambda report: report.state == ESTABLISHED),
    (
        "announced_prefixes_total",
        "Prefixes currently advertised to the peer.",
        lambda report: len(report.advertised),
    ),
    (
        "pending_prefixes_total",
        "Prefixes that should be advertised to the peer, including those already sent.",
        lambda report: len(report.wanted) - len(report.not_advertised),
    ),
)
_COUNTERS: Final[tuple[tuple[str, str, Callable[[PeerSession], float]], ...]] = (
    ("updates_total", "UPDATE messages sent.", lambda report: _count(report.sent, "UPDATE")),
    (
        "updates_total_received",
        "UPDATE messages received. Their routes are ignored.",
        lambda report: _count(report.received, "UPDATE"),
    ),
    ("opens_sent", "OPEN messages sent.", lambda report: _count(report.sent, "OPEN")),
    ("opens_received", "OPEN messages received.", lambda report: _count(report.received, "OPEN")),
    ("notifications_sent", "NOTIFICATION messages sent.", lambda report: _count(report.sent, "NOTIFICATION")),
    ("keepalives_sent", "KEEPALIVE messages sent.", lambda report: _count(report.sent, "KEEPALIVE")),
    (
        "keepalives_received",
        "KEEPALIVE messages received.",
        lambda report: _count(report.received, "KEEPALIVE"),
    ),
    ("total_sent", "Messages sent.", lambda report: report.sent.total()),
    ("total_received", "Messages received.", lambda report: report.received.total()),
)


_BFD: Final[tuple[tuple[str, str, Callable[[SessionReport], float]], ...]] = (
    ("control_packet_input", "Control packets received.", lambda report: report.received),
    ("control_packet_output", "Control packets sent.", lambda report: report.sent),
    ("session_up_events", "Times the BFD session came up.", lambda report: report.ups),
    ("session_down_events", "Times the BFD session went down.", lambda report: report.downs),
)


def bgp_metrics(routers: Mapping[str, PeerSession]) -> Iterator[Metric]:
    """Yield the BGP session metrics, labelled by peer."""
    for name, text, value in _GAUGES:
        yield _metric(
            f"bgp_{name}", text, GaugeMetricFamily, {router: value(router) for router in routers.values()}
        )
    for name, text, value in _COUNTERS:
        yield _metric(
            f"bgp_{name}", text, UnknownMetricFamily, {router: value(router) for router in routers.values()}
        )


def bfd_metrics(routers: Mapping[str, PeerSession], reports: Mapping[str, SessionReport]) -> Iterator[Metric]:
    """Yield the BFD session metrics, labelled by peer."""
    up = {routers[peer]: report.path == "up" for peer, report in reports.items()}
    yield _metric(
        "bfd_session_up", "1 while BFD is up, for peers with a `bfdProfile`.", GaugeMetricFamily, up
    )
    for name, text, value in _BFD:
        yield _metric(
            f"bfd_{name}",
            text,
            UnknownMetricFamily,
            {routers[peer]: value(report) for peer, report in reports.items()},
        )


def _metric(
    name: str,
    text: str,
    kind: type[GaugeMetricFamily | UnknownMetricFamily],
    values: Mapping[PeerSession, float],
) -> Metric:
    """Build a `metallb_*` metric with one sample per session.

    Counters use the kind "unknown", because MetalLB's names lack the suffix `_total` that prometheus_client enforces.
    """
    metric = kind(f"metallb_{name}", text, labels=["peer"])
    for router, value in values.items():
        vrf = {"vrf": router.config.vrf} if router.config.vrf else {}
        metric.add_sample(f"metallb_{name}", {"peer": router.place, **vrf}, value)
    return metric
