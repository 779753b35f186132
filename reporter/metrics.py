"""Prometheus metrics of a reporter, read from its core at each scrape."""

from collections.abc import Iterator
from typing import override

from prometheus_client import CollectorRegistry, PlatformCollector, ProcessCollector
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from reporter.core import ReporterCore
from reporter.status import Obstacle


class _Collector(Collector):
    def __init__(self, core: ReporterCore) -> None:
        self._core = core

    @override
    def collect(self) -> Iterator[Metric]:
        core = self._core
        marked = GaugeMetricFamily(
            "vipring_reporter_marked_pods",
            "Pods that a reporter has marked as not ready because their node is dead.",
            labels=["node"],
        )
        for node, pods in core.view.marked.items():
            marked.add_metric([node], len(pods))
        writes = CounterMetricFamily(
            "vipring_reporter_writes",
            "Writes to Pods, EndpointSlices and the ConfigMap.",
            labels=["kind", "result"],
        )
        for labels, count in core.write_counts.items():
            writes.add_metric(labels, count)
        obstacle = GaugeMetricFamily(
            "vipring_reporter_obstacle",
            "1 while the self-check with this code fails, so that the reporter could not fully handle a node failure.",
            labels=["code"],
        )
        for code in Obstacle:
            obstacle.add_metric([code.value], int(code in core.obstacles.shown))
        yield from (marked, writes, obstacle)
        yield CounterMetricFamily(
            "vipring_reporter_reports",
            "Node failures that this reporter replica has detected.",
            value=core.report_count,
        )
        yield CounterMetricFamily(
            "vipring_reporter_repeats",
            "Retries of API writes that had no response yet.",
            value=core.repeat_count,
        )


def registry(core: ReporterCore) -> CollectorRegistry:
    """All collectors of a reporter process."""
    made = CollectorRegistry()
    made.register(_Collector(core))
    ProcessCollector(registry=made)
    PlatformCollector(registry=made)
    return made
