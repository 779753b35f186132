"""Writes the result of validating the resources: each object's status, its Events, and ConfigurationState."""

import random
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager
from typing import Final, NamedTuple, Never

import anyio

from cluster.api.batches import Batches
from cluster.api.client import ApiClient
from cluster.api.events import EventRecorder, reference
from cluster.config.resources.findings import Finding, Resources
from cluster.config.resources.kinds import POOL, STATE, Kind, Resource
from cluster.config.resources.statuses import Checked, Condition, PoolStatus, state_of
from cluster.config.resources.whole import Verdict
from cluster.configwatch import ConfigWatch
from cluster.errors import ApiError, ClusterError
from cluster.eventreasons import OnConfig
from cluster.statusobjects import Failures, Repairs, Report, StatusObjects, status_patch
from controller.allocator.usage import FamilyUsage, PoolUsage

BATCH_S: Final = 0.25
"""The interval at which changes are batched before the resources' statuses are updated."""
COUNT_S: Final = 2.0
"""The minimum time between writes of the pools' usage, because each write sends every speaker a watch event."""
_MOST: Final = 2**63 - 1


def statuses(
    resources: Resources, verdict: Verdict, unused: str, usage: Mapping[str, PoolUsage]
) -> Iterator[tuple[Kind, Resource, Checked]]:
    """The desired status of each resource.

    `unused` says why the resources are not the active configuration, or is empty.
    """
    errors = _by_object((*verdict.errors, *verdict.effects))
    remarks = _by_object(verdict.remarks)
    for kind, objects in resources.items():
        for name, resource in objects.items():
            messages = {
                "ConfigurationError": errors.get((kind, name)),
                "NotInForce": unused,
                "NoEffect": remarks.get((kind, name)),
            }
            reason, message = next(
                ((word, text) for word, text in messages.items() if text), ("Reconciled", "")
            )
            valid = Condition(
                "Valid",
                str((kind, name) not in errors),
                reason,
                message,
                observed_generation=resource.metadata.generation,
            )
            # Only active IPAddressPools have usage figures, because the allocator knows no others.
            counted = usage.get(name) if kind is POOL and not unused else None
            yield kind, resource, Checked((valid,)) if counted is None else _pool_status(valid, counted)


def _by_object(findings: Iterable[Finding]) -> dict[tuple[Kind, str], str]:
    texts: dict[tuple[Kind, str], list[str]] = {}
    for finding in findings:
        texts.setdefault((finding.kind, finding.name), []).append(finding.text)
    return {key: "; ".join(found[:3]) for key, found in texts.items()}


def _pool_status(valid: Condition, usage: PoolUsage) -> PoolStatus:
    four, six = (usage.families.get(name, FamilyUsage(0, 0)) for name in ("IPv4", "IPv6"))
    return PoolStatus(
        (valid,),
        assigned_ipv4=four.addresses,
        assigned_ipv6=six.addresses,
        available_ipv4=four.capacity - four.addresses,
        available_ipv6=min(six.capacity - six.addresses, _MOST),
    )


def _key(kind: Kind, resource: Resource) -> str:
    return f"{kind.name} {resource.metadata.name}"


class _Written(NamedTuple):
    """The status last written to a resource, and what the API server stored. MetalLB's CRDs drop the conditions."""

    status: Checked
    stored: Mapping[str, object]


class ResourceStatusWriter:
    """Writes the changed statuses of the `metallb.io` resources, while `may_write` returns True.

    It sends no request in a cluster without resources. `refusal` returns why the controller has refused the active
    source of configuration, or None. `guard` cancels a write when the Lease expires, so that it does not overwrite
    the next leader's status. A status that someone else has overwritten is repaired, with the backoff of `Repairs`.

    `may_write` can renew the Lease, so it is called only before a write. While `leading` returns False, the writer
    forgets what it has written.
    """

    def __init__(
        self,
        client: ApiClient,
        watch: ConfigWatch,
        events: EventRecorder,
        *,
        usage: Callable[[], Iterable[PoolUsage]],
        refusal: Callable[[], str | None],
        may_write: Callable[[], bool],
        rng: random.Random,
        leading: Callable[[], bool] | None = None,
        guard: Callable[[], AbstractContextManager[anyio.CancelScope]] = anyio.CancelScope,
    ) -> None:
        self._client = client
        self._watch = watch
        self._events = events
        self._usage = usage
        self._refusal = refusal
        self._request_write = may_write
        self._leading = leading or may_write
        self._guard = guard
        self._failures = Failures(rng)
        labels = {"metallb.io/component-type": "controller"}
        self._state = StatusObjects(
            client, STATE, namespace=watch.namespace, labels=labels, rng=rng, may_write=may_write
        )
        self._written: dict[str, _Written] = {}
        """The last write to each resource, by the resource's UID."""
        self._overwritten: set[str] = set()
        """The keys of the resources whose status another program has overwritten, and that are due for correction."""
        self._repairs = Repairs("resource status", rng)

    def undone(self) -> dict[str, list[str]]:
        """Return the resources whose status another program keeps overwriting, by kind, for /status."""
        return self._repairs.undone() | self._state.repairs.undone()

    async def run(self, batches: Batches) -> Never:
        """Keep the resources' statuses up to date until cancelled.

        Call `batches.changed` whenever the resources, the pool usage, the configuration error or `leading` change.
        """
        watch = self._watch
        last = None
        count_at = 0.0
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._state.run)
            tasks.start_soon(self._repair, batches)
            while True:
                await batches.next()
                if not self._leading():
                    self._written.clear()
                    batches.changed()
                    continue
                watch.validate_unless_nodes_listed()
                reading = watch.reading
                if (
                    not watch.complete
                    or reading is None
                    or not (last or any(watch.sources.resources.values()))
                ):
                    continue
                verdict = watch.sources.validate_resources()
                if (verdict, reading) != last or time.monotonic() >= count_at:
                    last = verdict, reading
                    count_at = time.monotonic() + COUNT_S
                    unused = reading.unused if reading.source == "configmap" else ""
                    all_written = await self._write_all(verdict, unused)
                    if all_written:
                        continue
                batches.changed()
        raise AssertionError("the loop ends by cancellation alone")

    async def _repair(self, batches: Batches) -> Never:
        self._watch.on_resource = self._repairs.changed
        while True:
            due = await self._repairs.take_due(self._recheck_overwritten)
            if due:
                self._overwritten.update(due)
                batches.changed()

    def _recheck_overwritten(self) -> set[str]:
        """Forget the overwritten statuses that are right again, and return the newly overwritten ones."""
        found = {
            _key(kind, resource)
            for kind, objects in self._watch.sources.resources.items()
            for resource in objects.values()
            if (written := self._written.get(resource.metadata.uid)) and written.stored != resource.status
        }
        self._overwritten &= found
        return found - self._overwritten

    async def _write_all(self, verdict: Verdict, unused: str) -> bool:
        """Write every resource status that has changed. Returns False if some remain, so that the caller must retry."""
        refusal = self._refusal()
        errors = [error.line for error in verdict.errors] or ([refusal] if refusal else [])
        state = state_of("poolReconcilerValid", errors)
        self._state.want({"controller": Report(state)})
        usage = {of_pool.pool: of_pool for of_pool in self._usage()}
        wanted = list(statuses(self._watch.sources.resources, verdict, unused, usage))
        for uid in self._written.keys() - {resource.metadata.uid for _, resource, _ in wanted}:
            del self._written[uid]
        for kind, resource, status in wanted:
            written = self._written.get(resource.metadata.uid)
            if written is None or written.status != status or _key(kind, resource) in self._overwritten:
                allowed = self._request_write()
                if not allowed:
                    return False
                try:
                    with self._guard() as scope:
                        await self._write(kind, resource, status)
                except ClusterError as error:
                    retry_s = self._failures.record_failure(kind, error)
                    await anyio.sleep(retry_s)
                    return False
                if scope.cancelled_caught:
                    return False
        return True

    async def _write(self, kind: Kind, resource: Resource, status: Checked) -> None:
        metadata = resource.metadata
        stored = resource.status
        if (patch := status_patch(status, stored)) is not None:
            path = f"{kind.path(metadata.namespace)}/{metadata.name}/status"
            try:
                stored = (await self._client.patch(path, patch, Resource)).status
            except ApiError as error:
                # Ignore a deleted object (404), and one that breaks a rule of its CRD (422): before Kubernetes 1.30,
                # its status cannot be written. An Event still reports its error.
                if error.status not in (404, 422):
                    raise
            self._failures.reset()
        before = self._written.get(metadata.uid)
        (valid,) = status.conditions
        self._written[metadata.uid] = _Written(status, stored)
        self._overwritten.discard(_key(kind, resource))
        # Check again: the watch may have reported another program's write while this request was in flight.
        self._repairs.changed()
        if valid.reason in ("ConfigurationError", "NoEffect") and (
            before is None or before.status.conditions != (valid,)
        ):
            about = reference(kind.name, metadata, kind.api_version)
            if valid.status == "False":
                self._events.event(about, "Warning", OnConfig.CONFIGURATION_ERROR, valid.message)
            else:
                self._events.event(about, "Warning", OnConfig.NO_EFFECT, valid.message)
