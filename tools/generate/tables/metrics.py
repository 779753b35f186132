"""The tables of metrics in docs/reference/metrics.md, from the help texts that the collectors yield."""

from collections.abc import Iterable, Iterator
from functools import cache
from typing import Final
from unittest.mock import MagicMock

from prometheus_client import CollectorRegistry
from prometheus_client.core import Metric

from announcer.relay.messages import Counters as RelayCounters
from controller.metrics import Counts, LeaderState
from controller.metrics import registry as controller_registry
from controller.reconcile import Reconciler
from gossip.counters import Counters as RingCounters
from reporter.metrics import registry as reporter_registry
from speaker.bgp.metrics import bfd_metrics, bgp_metrics
from speaker.layer2.metrics import layer2_metrics
from speaker.pages.metrics import SpeakerCollector
from speaker.relay.diagnostics.metrics import relay_metrics
from speaker.relaystatus import RelayStatus
from tools.generate.chart import SourceError
from tools.generate.tables import table
from vipring.daemon.https import SecureMetrics
from vipring.daemon.secureflags import SecureOptions
from vipring.daemon.server import add_build_info

_SPEAKER_SECTIONS: Final = frozendict(
    relay=("vipring_relay_", "vipring_kube_proxy_", "vipring_node_fault"),
    bgp=("metallb_bgp_", "metallb_bfd_"),
    ring=("vipring_ring_", "vipring_member", "vipring_node_state", "vipring_speakers_"),
    reporter=("vipring_reporter_",),
)
"""How the names in each section begin. A speaker's other metrics stand in the section `addresses`."""
TABLES: Final = ("controller", "common", "addresses", *_SPEAKER_SECTIONS)


def text(section: str) -> str:
    """Return the table of one section."""
    exporters = exported_metrics()
    rows = []
    for name in sorted({name for exported in exporters.values() for name in exported}):
        versions = {process: exported[name] for process, exported in exporters.items() if name in exported}
        if _section(name, set(versions)) == section:
            metric = next(iter(versions.values()))
            labels = ",".join(getattr(metric, "_labelnames", ()))
            rows.append((f"`{name}{{{labels}}}`" if labels else f"`{name}`", _description(versions)))
    return table(("Metric", "Description"), rows)


def _section(name: str, processes: set[str]) -> str:
    if "controller" in processes:
        return "common" if "speaker" in processes else "controller"
    if "speaker" not in processes:
        return "reporter"
    sections = (section for section, starts in _SPEAKER_SECTIONS.items() if name.startswith(starts))
    return next(sections, "addresses")


def _description(versions: dict[str, Metric]) -> str:
    """Return a metric's help text, or that of each process if they differ."""
    first = next(iter(versions.values()))
    if not all(metric.documentation for metric in versions.values()):
        raise SourceError(f"{first.name} needs a help text, which becomes its row in the manual")
    if all(metric.documentation == first.documentation for metric in versions.values()):
        return first.documentation + (" A histogram." if first.type == "histogram" else "")
    return " ".join(f"{process.title()}: {metric.documentation}" for process, metric in versions.items())


@cache
def exported_metrics() -> dict[str, dict[str, Metric]]:
    """Return the metrics of each kind of process, by the names under which they are scraped."""
    controller = controller_registry(lambda: LeaderState(Reconciler()), Counts())
    shared = [
        *add_build_info(CollectorRegistry()).collect(),
        *SecureMetrics(SecureOptions(port=9120)).collect(),
    ]
    return {
        "controller": _by_name([*controller.collect(), *shared]),
        "speaker": _by_name([*_of_speaker(), *shared]),
        "reporter": _by_name([*reporter_registry(MagicMock()).collect(), *shared]),
    }


def _of_speaker() -> Iterator[Metric]:
    # Collectors yield a metric even without samples, so a blank stands in for the state of a running speaker.
    blank = MagicMock()
    blank.ring.counters = RingCounters()
    yield from SpeakerCollector(blank).collect()
    yield from layer2_metrics(blank, blank, blank, ())
    yield from relay_metrics(RelayStatus("auto", "active"), RelayCounters(), {})
    yield from bgp_metrics({})
    yield from bfd_metrics({}, {})


def _by_name(metrics: Iterable[Metric]) -> dict[str, Metric]:
    return {
        f"{metric.name}_total" if metric.type == "counter" else metric.name: metric
        for metric in metrics
        if metric.name.startswith(("metallb_", "vipring_"))
    }
