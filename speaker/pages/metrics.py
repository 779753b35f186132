"""The speaker's Prometheus metrics, under MetalLB's names and vipring's own. Each scrape reads the current state."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from heapq import nsmallest
from itertools import accumulate
from typing import Final, override

from prometheus_client import CollectorRegistry, PlatformCollector, ProcessCollector
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector

from gossip.counters import BOUNDS_S, Counters, Histogram
from gossip.member import MemberState
from speaker.pages.nodestates import node_states
from speaker.ring.memberfaults import PATH_FAULTS
from speaker.ring.unreachable import ANOTHER_SECRET
from speaker.state import SpeakerState
from speaker.status import KUBE_PROXY_LOST

MAX_UNANNOUNCED: Final = 100
"""The maximum number of series of `vipring_service_unannounced`. One fault can affect thousands of addresses."""


def _merge_by_name(metrics: Iterable[Metric]) -> Iterable[Metric]:
    """Merge metrics of the same name by summing their samples. The ARP and NDP announcers export the same names."""
    families: dict[str, Metric] = {}
    for metric in metrics:
        known = families.setdefault(metric.name, metric)
        if known is metric:
            continue
        places = {(sample.name, *sample.labels.items()): at for at, sample in enumerate(known.samples)}
        for sample in metric.samples:
            at = places.get((sample.name, *sample.labels.items()))
            if at is None:
                known.samples.append(sample)
            else:
                known.samples[at] = sample._replace(value=known.samples[at].value + sample.value)
    return families.values()


class SpeakerCollector(Collector):
    """A Prometheus collector that reads the speaker's state at each scrape, and keeps no counters of its own."""

    def __init__(self, state: SpeakerState, ready: Callable[[], str | None] | None = None) -> None:
        self._state = state
        self._why_not_ready = ready or state.why_not_ready

    @override
    def collect(self) -> Iterator[Metric]:
        """Yield all of the speaker's metrics."""
        ready = GaugeMetricFamily("vipring_speaker_ready", "1 while /readyz answers ok.", labels=["node"])
        ready.add_metric([self._state.node], int(self._why_not_ready() is None))
        yield ready
        wait = self._state.wait
        yield GaugeMetricFamily(
            "vipring_kube_proxy_rules_lost",
            "1 while this node cannot forward, because kube-proxy's rules are missing.",
            value=int(wait is not None and wait.reason == KUBE_PROXY_LOST),
        )
        yield self._faults()
        yield from self._announcements()
        yield from self._unannounced()
        yield from self._nodes()
        yield from self._moves()
        yield from _merge_by_name(
            metric for announcer in self._state.announcers for metric in announcer.metrics()
        )
        yield from self._kubernetes()
        yield from self._ring()

    def _faults(self) -> GaugeMetricFamily:
        gauge = GaugeMetricFamily(
            "vipring_node_fault",
            "1 while this node cannot pass packets between clients and Pods. The reason is `forwardingOff`, "
            "`noDefaultRoute` or `podsUnreachable`.",
            labels=["reason"],
        )
        present = {fault.reason for fault in self._state.faults if fault.certain and not fault.recovering}
        for kind in sorted(PATH_FAULTS):
            gauge.add_metric([kind.code], int(kind.code in present))
        return gauge

    def _announcements(self) -> Iterator[Metric]:
        announced = GaugeMetricFamily(
            "metallb_speaker_announced",
            "1 for each address of a Service that this node announces.",
            labels=["service", "protocol", "node", "ip"],
        )
        for announcer in self._state.advertisers():
            for offer in announcer.announced.shown():
                announced.add_metric([offer.service, offer.protocol, self._state.node, str(offer.ip)], 1)
        yield announced
        yield CounterMetricFamily(
            "vipring_owner_changes",
            "Times that the elected owner of an address changed, as seen by this speaker.",
            value=self._state.owner_changes,
        )
        yield GaugeMetricFamily(
            "vipring_addresses_unowned",
            "Addresses that no node is eligible to announce, on layer 2 or by BGP. Every speaker reports the "
            "cluster's total.",
            value=self._state.decider.unowned,
        )
        yield GaugeMetricFamily(
            "vipring_maintenance",
            "1 while this node is in maintenance.",
            value=int(self._state.decider.in_maintenance()),
        )

    def _unannounced(self) -> Iterator[Metric]:
        """Yield the gauge of unannounced Service addresses, from the same data as the Event `notAnnounced`.

        Only one speaker exports samples, because all speakers would report the same ones.
        """
        state = self._state
        named = GaugeMetricFamily(
            "vipring_service_unannounced",
            f"Addresses of Services that no node announces. One speaker reports up to {MAX_UNANNOUNCED} of them.",
            labels=["service", "ip", "reason"],
        )
        if state.decider.speaks_for_all("unannounced"):
            # Sort, so that the truncated list is stable. Services without ready Pods come last: they may be scaled down
            # on purpose, and must not displace real faults.
            found = (
                (problem == "noReadyEndpoint", service, ip.version, ip, problem)
                for (service, ip), problem in state.unannounced.problems(state.last_iteration)
            )
            for _, service, _, ip, problem in nsmallest(MAX_UNANNOUNCED, found):
                named.add_metric([service, str(ip), problem], 1)
        yield named

    def _nodes(self) -> Iterator[Metric]:
        """Yield the state of every Node. Only one speaker exports samples, so that the series do not grow as a square.

        The label is not called `node`, because many scrape configurations give that to the target.
        """
        decider = self._state.decider
        nodes = GaugeMetricFamily(
            "vipring_node_state",
            "1 for each Node, from one speaker. It is `alive` in the ring, `dead`, or `absent` without a sign "
            "of death, as while its speaker is replaced. `maintenance` is `true` or `false`.",
            labels=["member", "state", "maintenance"],
        )
        if decider.speaks_for_all("nodes"):
            spared = decider.maintenance_nodes()
            for name, node_state in node_states(self._state).items():
                nodes.add_metric([name, node_state, "true" if name in spared else "false"], 1)
        yield nodes

    def _moves(self) -> Iterator[Metric]:
        """Yield the metrics on address takeovers.

        Only the new owner counts one, so they can be summed over speakers.
        """
        journal = self._state.journal
        moves = CounterMetricFamily("vipring_moves", "Addresses that this node took over.", labels=["cause"])
        for cause, count in journal.moves.items():
            moves.add_metric([str(cause)], count)
        yield moves
        failures = GaugeMetricFamily(
            "vipring_recent_failovers",
            "Failures of each node in the last 15 minutes after which this node announced one of its addresses.",
            labels=["member"],
        )
        for name, recent in journal.failovers.by_node().items():
            failures.add_metric([name], len(recent))
        yield failures
        yield HistogramMetricFamily(
            "vipring_takeover_seconds",
            "Failover time, from a dead owner's last known reply until this node announced the address.",
            buckets=journal.takeovers.buckets(),
            sum_value=journal.takeovers.sum,
        )

    def _kubernetes(self) -> Iterator[Metric]:
        state = self._state
        yield CounterMetricFamily(
            "metallb_k8s_client_updates", "Changes of Kubernetes objects processed.", value=state.api.updates
        )
        yield CounterMetricFamily(
            "metallb_k8s_client_update_errors",
            "Changes of Kubernetes objects that could not be processed.",
            value=state.api.update_errors,
        )
        yield GaugeMetricFamily(
            "metallb_k8s_client_config_loaded_bool",
            "1 if a configuration is active.",
            value=int(state.decider.config is not None),
        )
        yield GaugeMetricFamily(
            "metallb_k8s_client_config_stale_bool",
            "1 if the latest configuration was rejected, wholly or in part. An earlier one may still be active.",
            value=int(state.config.error is not None),
        )
        yield GaugeMetricFamily(
            "vipring_api_connected",
            "1 while no watch of the API server is failing.",
            value=int(not state.api.troubles.errors),
        )
        yield GaugeMetricFamily(
            "vipring_reporter_installed",
            "1 while the reporter's ConfigMap exists. Speakers export it, and it is always 0 without "
            "`--reset-connections`.",
            value=int(state.reporter_installed),
        )

    def _ring(self) -> Iterator[Metric]:
        state = self._state
        yield GaugeMetricFamily(
            "vipring_ring_enabled", "1 if this speaker takes part in the ring.", value=int(state.ring.enabled)
        )
        members = GaugeMetricFamily(
            "vipring_members", "Ring members known to this speaker, by state.", labels=["state"]
        )
        seen = Counter(view.state for view in state.ring.gossip.members().values())
        for kind in MemberState:
            members.add_metric([kind.word], seen[kind])
        yield members
        outsiders = state.outsiders()
        yield GaugeMetricFamily(
            "vipring_speakers_not_reached",
            "Running speakers that are unreachable: the ring's port is blocked, or their secret differs.",
            value=len(outsiders),
        )
        yield GaugeMetricFamily(
            "vipring_speakers_with_other_secret",
            "Running speakers that are unreachable because their ring secret differs from this speaker's.",
            value=sum(outsider.problem == ANOTHER_SECRET for outsider in outsiders),
        )
        events = CounterMetricFamily(
            "vipring_membership_events", "Membership changes, by log event.", labels=["event"]
        )
        for event, count in state.membership_events.items():
            events.add_metric([event], count)
        yield events
        yield CounterMetricFamily(
            "vipring_ring_refutations",
            "Times that this speaker refuted a report that it was suspect or dead.",
            value=state.refutations,
        )
        undecryptable = CounterMetricFamily(
            "vipring_ring_undecryptable",
            "Packets that could not be decrypted, because the peer uses a different secret.",
            labels=["peer"],
        )
        for peer, count in state.complaints.totals.items():
            undecryptable.add_metric([peer], count)
        yield undecryptable
        yield from self._traffic()

    def _traffic(self) -> Iterator[Metric]:
        counters = self._state.ring.counters
        if counters is None:
            return
        packets = CounterMetricFamily(
            "vipring_ring_packets",
            "UDP packets of the ring, by the type of their first message.",
            labels=["direction", "type"],
        )
        traffic = CounterMetricFamily(
            "vipring_ring_bytes", "Bytes of the ring's UDP packets.", labels=["direction", "type"]
        )
        for direction, kinds in (("in", counters.received), ("out", counters.sent)):
            for kind, seen in kinds.items():
                labels = [direction, kind[0].lower() + kind[1:]]
                packets.add_metric(labels, seen.packets)
                traffic.add_metric(labels, seen.bytes)
        yield packets
        yield traffic
        rejected = CounterMetricFamily(
            "vipring_ring_rejected", "Packets and streams from peers that were rejected.", labels=["reason"]
        )
        for reason, count in counters.rejected.items():
            rejected.add_metric([str(reason)], count)
        yield rejected
        yield from self._health(counters)

    def _health(self, counters: Counters) -> Iterator[Metric]:
        for name, text, value in (
            ("probes", "SWIM liveness probes that this speaker started.", counters.probes),
            (
                "probes_failed",
                "SWIM liveness probes that got no direct or indirect reply.",
                counters.probes_failed,
            ),
            ("suspicions", "Times a member became suspect.", counters.suspicions),
            (
                "false_alarms",
                "Suspicions that ended with the member alive.",
                self._state.membership_events["memberAlive"],
            ),
            ("deaths", "Members declared dead.", counters.deaths),
            ("doubts", "Times that a monitored member began to miss heartbeats.", counters.doubts),
            (
                "verdicts",
                "Members that this speaker declared dead after missed heartbeats.",
                counters.verdicts,
            ),
            (
                "vetoes",
                "Suspected failures that were cancelled because the node answered, or the fault may be local.",
                counters.vetoes,
            ),
            (
                "false_deaths",
                "False positives: members that were declared dead, and returned without a restart.",
                counters.false_deaths,
            ),
            ("send_errors", "UDP packets that the kernel refused to send.", counters.send_errors),
            ("events_lost", "Membership events that the speaker was too slow to read.", counters.events_lost),
        ):
            yield CounterMetricFamily(f"vipring_ring_{name}", text, value=value)
        yield _histogram(
            "vipring_ring_probe_rtt_seconds",
            "Round-trip time of directly answered SWIM probes.",
            counters.rtt,
        )
        yield _histogram("vipring_ring_loop_lag_seconds", "How late the ring's timers ran.", counters.lag)
        yield GaugeMetricFamily(
            "vipring_ring_queue_depth",
            "Messages waiting to be gossiped.",
            value=self._state.ring.gossip.queue_depth,
        )


def _histogram(name: str, text: str, durations: Histogram) -> HistogramMetricFamily:
    bounds = (*(f"{bound:g}" for bound in BOUNDS_S), "+Inf")
    counts = accumulate(durations.counts)
    return HistogramMetricFamily(
        name, text, buckets=list(zip(bounds, counts, strict=True)), sum_value=durations.sum_s
    )


def registry(state: SpeakerState, ready: Callable[[], str | None] | None = None) -> CollectorRegistry:
    """A registry with the speaker's, the process's and the interpreter's metrics. `ready` is what /readyz calls."""
    made = CollectorRegistry()
    made.register(SpeakerCollector(state, ready))
    ProcessCollector(registry=made)
    PlatformCollector(registry=made)
    return made
