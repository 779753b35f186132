"""Prometheus metrics of the relay."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from announcer.relay.messages import Counters
from speaker.relay.probing.verdicts import State
from speaker.relaystatus import ClientListStatus, RelayStatus


def relay_metrics(status: RelayStatus, counters: Counters, resets: Mapping[str, int]) -> Iterator[Metric]:
    """Yield the relay's metrics. `resets` counts the connections reset after node failures, by kind of destination."""
    yield GaugeMetricFamily(
        "vipring_relay_active",
        "1 while the relay works on this node, at least to keep connections open.",
        value=int(status.state == "active"),
    )
    yield GaugeMetricFamily(
        "vipring_relay_unavailable",
        "1 while the relay is enabled on this node but cannot work.",
        value=int(status.state == "unavailable"),
    )
    for name, text, value in (
        ("packets", "TCP packets of other nodes' connections that were relayed.", counters.relayed),
        (
            "second_choices",
            "SYNs and UDP datagrams relayed to another node, because kube-proxy picked a Pod on an unreachable "
            "node. SYNs to a spread address that kube-proxy did not forward count too.",
            counters.second_choices,
        ),
        (
            "unknown_packets",
            "Relayed TCP packets that matched no connection on any node of the relay group.",
            counters.unknown,
        ),
        (
            "held_packets",
            "TCP packets of unknown connections that were dropped instead of causing a reset, while a silent "
            "node had its grace period.",
            counters.held,
        ),
        (
            "dropped_packets",
            "First packets of flows that were dropped because kube-proxy picked a Pod on a dead node.",
            counters.dropped,
        ),
        (
            "refused_packets",
            "SYNs answered with a reset because they were for a dead node's API server, "
            "or for a Pod that the reporter marked.",
            counters.refused,
        ),
        (
            "spread_packets",
            "Packets forwarded to another node to spread an address's connections over several nodes.",
            counters.spread,
        ),
    ):
        yield CounterMetricFamily(f"vipring_relay_{name}", text, value=value)
    reset = CounterMetricFamily(
        "vipring_relay_reset_connections",
        "TCP connections of a dead node that were ended, by a reset or by deleting their conntrack entry. "
        "They led to its `apiServer`, to a `markedPod`, or to a Pod behind a `loadBalancer`. With "
        "`throughNode`, the node itself carried them.",
        labels=["target"],
    )
    for target, count in resets.items():
        reset.add_metric([target], count)
    yield reset
    neighbours = GaugeMetricFamily(
        "vipring_relay_neighbours",
        "Addresses of other nodes that the relay probes: `probing`, `proven`, `alive` (only pings or Pods "
        "answer) or `silent`.",
        labels=["state"],
    )
    states = Counter(neighbour.state for neighbour in status.neighbours)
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
        "vipring_relay_client_list_clients",
        "Other nodes' TCP connections recorded in a client list, so that they can be reset if their node "
        "dies. The count is about 12 s old, or a minute for long lists. Beyond 64 namespaces, several share "
        "a list.",
        labels=labels,
    )
    size = GaugeMetricFamily(
        "vipring_relay_client_list_size",
        "Capacity of a client list, the nftables set that records other nodes' TCP connections.",
        labels=labels,
    )
    full = GaugeMetricFamily(
        "vipring_relay_client_list_full",
        "1 while a client list may lack some of other nodes' TCP connections, because it is or was full.",
        labels=labels,
    )
    for client_list in lists:
        for gauge, value in (
            (clients, client_list.clients),
            (size, client_list.size),
            (full, int(client_list.full)),
        ):
            gauge.add_metric([",".join(client_list.namespaces), f"IPv{client_list.version}"], value)
    yield from (clients, size, full)
