"""Prometheus metrics of the relay."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from announcer.relay.messages import Counters
from speaker.relay.probing.verdicts import State
from speaker.status import ClientListStatus, RelayStatus


def relay_metrics(status: RelayStatus, counters: Counters, resets: Mapping[str, int]) -> Iterator[Metric]:
    """The metrics of one speaker's relay. `resets` counts connections by their kind of target."""
    yield GaugeMetricFamily(
        "vipring_relay_active", "1 while the relay works on this node.", value=int(status.state == "active")
    )
    yield GaugeMetricFamily(
        "vipring_relay_unavailable",
        "1 while the relay is wanted on this node and cannot work.",
        value=int(status.state == "unavailable"),
    )
    for name, text, value in (
        ("packets", "TCP packets of other nodes' connections that were relayed.", counters.relayed),
        (
            "second_choices",
            "SYNs that were relayed to avoid an endpoint, or for lack of one.",
            counters.second_choices,
        ),
        ("unknown_packets", "Relayed TCP packets whose connection no node had.", counters.unknown),
        (
            "held_packets",
            "TCP packets of unknown connections that were dropped instead of causing a reset.",
            counters.held,
        ),
        ("dropped_packets", "First packets that were dropped to avoid an endpoint.", counters.dropped),
        ("refused_packets", "SYNs to a dead node's marked Pods that got a reset.", counters.refused),
        ("spread_packets", "Packets that were handed to the node of their bucket.", counters.spread),
    ):
        yield CounterMetricFamily(f"vipring_relay_{name}", text, value=value)
    reset = CounterMetricFamily(
        "vipring_relay_reset_connections",
        "TCP connections to or through dead nodes that were ended, by a reset or by deleting their conntrack entry.",
        labels=["target"],
    )
    for target, count in resets.items():
        reset.add_metric([target], count)
    yield reset
    neighbours = GaugeMetricFamily(
        "vipring_relay_neighbours", "Probed addresses of other nodes.", labels=["state"]
    )
    states = Counter(each.state for each in status.neighbours)
    for state in State:
        neighbours.add_metric([state], states[state])
    yield neighbours
    connections = GaugeMetricFamily(
        "vipring_relay_open_connections", "TCP connections that this node still carries in maintenance."
    )
    if status.connections is not None:
        connections.add_metric([], status.connections)
    yield connections
    yield from _client_lists(status.client_lists)


def _client_lists(lists: Sequence[ClientListStatus]) -> Iterator[Metric]:
    labels = ["namespaces", "family"]
    clients = GaugeMetricFamily(
        "vipring_relay_client_list_clients", "Other nodes' connections in a client list.", labels=labels
    )
    size = GaugeMetricFamily(
        "vipring_relay_client_list_size", "The connections for which a client list has room.", labels=labels
    )
    full = GaugeMetricFamily(
        "vipring_relay_client_list_full",
        "1 while connections may be missing from a client list.",
        labels=labels,
    )
    for each in lists:
        for gauge, value in ((clients, each.clients), (size, each.size), (full, int(each.full))):
            gauge.add_metric([",".join(each.namespaces), f"IPv{each.version}"], value)
    yield from (clients, size, full)
