"""Prometheus metrics of a controller, read from the reconciler at each scrape, under MetalLB's names."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import override

import msgspec
from prometheus_client import CollectorRegistry, PlatformCollector, ProcessCollector
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from cluster.remedies.allocation import Allocation
from controller.allocator.usage import FamilyUsage, PoolUsage
from controller.reconcile import Reconciler


@dataclass(slots=True)
class Counts:
    """The controller's counters for metrics: processed changes, failed updates and written statuses."""

    updates: int = 0
    update_errors: int = 0
    status_writes: int = 0


@dataclass(frozen=True, slots=True)
class LeaderState:
    """The process's reconciler (`core`) and its role in the leader election, for metrics and /status.

    `at_work` is true for the leader. A standby's reconciler is empty. `holder` is the Pod that holds the Lease.
    """

    core: Reconciler
    at_work: bool = True
    standing_by: bool = False
    holder: str = ""


class EventCounts(msgspec.Struct, frozen=True):
    """The numbers of Kubernetes Events that this process has posted, still has queued, and has dropped."""

    posted: int = 0
    """The Events that were posted."""
    pending: int = 0
    """The Events that are queued."""
    lost: int = 0
    """The Events that were dropped."""


class ControllerCollector(Collector):
    """Turns the reconciler's state into samples; keeps nothing itself, so a vanished pool leaves no series."""

    def __init__(
        self, leader_state: Callable[[], LeaderState], counts: Counts, events: Callable[[], EventCounts]
    ) -> None:
        self._leader_state = leader_state
        self._events = events
        self._counts = counts

    @override
    def collect(self) -> Iterator[Metric]:
        leader_state = self._leader_state()
        yield GaugeMetricFamily(
            "vipring_controller_at_work",
            "1 while this controller is the leader and may assign addresses.",
            value=int(leader_state.at_work),
        )
        yield from self._counted()
        # A standby omits the pool and configuration metrics. It loads no configuration, and zeros would fire alerts.
        if not leader_state.standing_by:
            yield from self._decided(leader_state.core)

    def _decided(self, core: Reconciler) -> Iterator[Metric]:
        total = GaugeMetricFamily(
            "metallb_allocator_addresses_total", "Addresses that a pool can hand out.", labels=["pool"]
        )
        used = GaugeMetricFamily(
            "metallb_allocator_addresses_in_use_total", "Addresses of a pool in use.", labels=["pool"]
        )
        services = GaugeMetricFamily(
            "metallb_allocator_services_allocated_total",
            "Services with an address of a pool.",
            labels=["pool"],
        )
        sizes = GaugeMetricFamily(
            "vipring_pool_addresses",
            "Addresses of one family, IPv4 or IPv6, that a pool can hand out.",
            labels=["pool", "family"],
        )
        taken = GaugeMetricFamily(
            "vipring_pool_addresses_in_use",
            "Addresses in use, by pool and IP family.",
            labels=["pool", "family"],
        )
        usages = core.allocator.usage()
        yield from _by_family(usages if core.allocator.source == "resources" else [])
        for usage in usages:
            for family, of_family in usage.families.items():
                sizes.add_metric([usage.pool, family], of_family.capacity)
                taken.add_metric([usage.pool, family], of_family.addresses)
            total.add_metric([usage.pool], usage.capacity)
            used.add_metric([usage.pool], usage.addresses)
            services.add_metric([usage.pool], usage.services)
        yield from (total, used, services, sizes, taken)
        yield from _demand(core, [usage.pool for usage in usages])
        yield GaugeMetricFamily(
            "vipring_services_pending",
            "Services that want an address and have none.",
            value=len(core.pending),
        )
        yield GaugeMetricFamily(
            "vipring_services_one_family",
            "Dual-stack Services that have an address of only one IP family.",
            value=len(core.lacking),
        )
        yield GaugeMetricFamily(
            "metallb_k8s_client_config_loaded_bool",
            "1 if a configuration is active.",
            value=int(core.config is not None),
        )
        yield GaugeMetricFamily(
            "metallb_k8s_client_config_stale_bool",
            "1 if the latest configuration was refused, in whole or in part, or was deleted.",
            value=int(core.config_error is not None),
        )

    def _counted(self) -> Iterator[Metric]:
        yield CounterMetricFamily(
            "metallb_k8s_client_updates",
            "Changes of Kubernetes objects processed.",
            value=self._counts.updates,
        )
        yield CounterMetricFamily(
            "metallb_k8s_client_update_errors",
            "Failed Service status writes, which are retried, and unreadable objects, which are skipped.",
            value=self._counts.update_errors,
        )
        yield CounterMetricFamily(
            "vipring_status_writes", "Service statuses written.", value=self._counts.status_writes
        )
        events = self._events()
        yield GaugeMetricFamily(
            "vipring_events_pending", "Kubernetes Events that wait to be posted.", value=events.pending
        )
        yield CounterMetricFamily(
            "vipring_events_lost", "Kubernetes Events that were never posted.", value=events.lost
        )


def _demand(core: Reconciler, pools: Sequence[str]) -> Iterator[Metric]:
    """The metrics that tell whether a full pool is a fault."""
    fixed = GaugeMetricFamily(
        "vipring_pool_fixed",
        "1 if the pool has no automatic assignment, and each of its Services requests its own address.",
        labels=["pool"],
    )
    waiting = GaugeMetricFamily(
        "vipring_pool_services_waiting",
        "Services that lack an address because the pool is full.",
        labels=["pool"],
    )
    fixed_pools = core.fixed_pools()
    waiting_for = Counter(
        pool
        for pending in core.pending.values()
        if pending.advice.remedy is Allocation.POOL_EXHAUSTED
        for pool in pending.advice.pools
    )
    for pool in pools:
        fixed.add_metric([pool], int(pool in fixed_pools))
        waiting.add_metric([pool], waiting_for[pool])
    yield from (fixed, waiting)


def _by_family(usages: Sequence[PoolUsage]) -> Iterator[Metric]:
    """The metrics of MetalLB 0.13 and later for each family. A family that a pool lacks has the value 0."""
    for family in ("IPv4", "IPv6"):
        name = f"metallb_allocator_{family.lower()}_addresses"
        total = GaugeMetricFamily(
            f"{name}_total", f"{family} addresses that an IPAddressPool can hand out.", labels=["pool"]
        )
        used = GaugeMetricFamily(
            f"{name}_in_use_total", f"{family} addresses of an IPAddressPool in use.", labels=["pool"]
        )
        for usage in usages:
            found = usage.families.get(family, FamilyUsage(0, 0))
            total.add_metric([usage.pool], found.capacity)
            used.add_metric([usage.pool], found.addresses)
        yield from (total, used)


def registry(
    leader_state: Callable[[], LeaderState], counts: Counts, events: Callable[[], EventCounts] = EventCounts
) -> CollectorRegistry:
    """All collectors of a controller process."""
    made = CollectorRegistry()
    made.register(ControllerCollector(leader_state, counts, events))
    ProcessCollector(registry=made)
    PlatformCollector(registry=made)
    return made
