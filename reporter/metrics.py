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
            "Pods that either replica has marked as not ready because their node is dead.",
            labels=["node"],
        )
        for node, pods in core.view.marked.items():
            marked.add_metric([node], len(pods))
        writes = CounterMetricFamily(
            "vipring_reporter_writes",
            "Writes to a `pod`, a `slice` or the `configmap` of marked Pods. The result is `ok`, `conflict`, "
            "`throttled` (429), `failed` or `refused`. A conflict means that another writer was faster, or an "
            "earlier attempt whose answer is missing.",
            labels=["kind", "result"],
        )
        for labels, count in core.write_counts.items():
            writes.add_metric(labels, count)
        obstacle = GaugeMetricFamily(
            "vipring_reporter_obstacle",
            "1 while this obstacle keeps the replica from marking Pods. `cannotPublish` stops only the resets.",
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
            "Repeats of writes that had no answer after 0.4 s, or whose connection broke. A slow API server "
            "gets up to 2 s. A write counts once in `writes_total`, however often it is repeated.",
            value=core.repeat_count,
        )


def registry(core: ReporterCore) -> CollectorRegistry:
    """All collectors of a reporter process."""
    made = CollectorRegistry()
    made.register(_Collector(core))
    ProcessCollector(registry=made)
    PlatformCollector(registry=made)
    return made
