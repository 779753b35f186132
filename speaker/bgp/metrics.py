"""Prometheus metrics of BGP and BFD, under MetalLB's names."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Final

from prometheus_client.core import Metric

from speaker.bgp.names import ESTABLISHED

if TYPE_CHECKING:
    from announcer.bfd.table import SessionReport
    from announcer.bgp.wire.framing import Kind
    from speaker.bgp.peer import PeerSession


def _count(messages: Mapping[Kind, int], name: str) -> int:
    """Return the count of one BGP message type.

    It is looked up by name, because a speaker without peers never imports `Kind`.
    """
    return sum(count for kind, count in messages.items() if kind.name == name)


_GAUGES: Final[tuple[tuple[str, str, Callable[[PeerSession], float]], ...]] = (
    ("session_up", "1 while the BGP session is established.", lambda one: one.state == ESTABLISHED),
    (
        "announced_prefixes_total",
        "Prefixes currently advertised to the peer.",
        lambda one: len(one.advertised),
    ),
    (
        "pending_prefixes_total",
        "Prefixes that should be advertised to the peer, including those already sent.",
        lambda one: len(one.wanted) - len(one.not_advertised),
    ),
)
_COUNTERS: Final[tuple[tuple[str, str, Callable[[PeerSession], float]], ...]] = (
    ("updates_total", "UPDATE messages sent.", lambda one: _count(one.sent, "UPDATE")),
    ("updates_total_received", "UPDATE messages received.", lambda one: _count(one.received, "UPDATE")),
    ("opens_sent", "OPEN messages sent.", lambda one: _count(one.sent, "OPEN")),
    ("opens_received", "OPEN messages received.", lambda one: _count(one.received, "OPEN")),
    ("notifications_sent", "NOTIFICATION messages sent.", lambda one: _count(one.sent, "NOTIFICATION")),
    ("keepalives_sent", "KEEPALIVE messages sent.", lambda one: _count(one.sent, "KEEPALIVE")),
    ("keepalives_received", "KEEPALIVE messages received.", lambda one: _count(one.received, "KEEPALIVE")),
    ("total_sent", "Messages sent.", lambda one: one.sent.total()),
    ("total_received", "Messages received.", lambda one: one.received.total()),
)


_BFD: Final[tuple[tuple[str, str, Callable[[SessionReport], float]], ...]] = (
    ("control_packet_input", "Control packets received.", lambda one: one.received),
    ("control_packet_output", "Control packets sent.", lambda one: one.sent),
    ("session_up_events", "Times the BFD session came up.", lambda one: one.ups),
    ("session_down_events", "Times the BFD session went down.", lambda one: one.downs),
)


def bgp_metrics(routers: Mapping[str, PeerSession]) -> Iterator[Metric]:
    """Yield the BGP session metrics, labelled by peer."""
    for name, text, value in _GAUGES:
        yield _metric(f"bgp_{name}", text, "gauge", {one: value(one) for one in routers.values()})
    for name, text, value in _COUNTERS:
        yield _metric(f"bgp_{name}", text, "unknown", {one: value(one) for one in routers.values()})


def bfd_metrics(routers: Mapping[str, PeerSession], reports: Mapping[str, SessionReport]) -> Iterator[Metric]:
    """Yield the BFD session metrics, labelled by peer."""
    up = {routers[peer]: one.path == "up" for peer, one in reports.items()}
    yield _metric("bfd_session_up", "1 while the BFD session is up.", "gauge", up)
    for name, text, value in _BFD:
        yield _metric(
            f"bfd_{name}", text, "unknown", {routers[peer]: value(one) for peer, one in reports.items()}
        )


def _metric(name: str, text: str, kind: str, values: Mapping[PeerSession, float]) -> Metric:
    """Build a `metallb_*` metric with one sample per session.

    Counters use the kind "unknown", because MetalLB's names lack the suffix `_total` that prometheus_client enforces.
    """
    metric = Metric(f"metallb_{name}", text, kind)
    for router, value in values.items():
        vrf = {"vrf": router.config.vrf} if router.config.vrf else {}
        metric.add_sample(f"metallb_{name}", {"peer": router.place, **vrf}, value)
    return metric
