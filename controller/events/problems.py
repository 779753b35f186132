"""The present problems of each Service, so that an Event is posted only when they change. Pure."""

import dataclasses
from collections.abc import Iterator
from typing import Final

from cluster.eventreasons import OnService
from cluster.objects import Service
from cluster.remedies.advice import Advice
from cluster.remedies.allocation import Allocation
from cluster.services.families import other_version
from controller.allocator import Allocator
from controller.allocator.errors import PendingCode
from controller.allocator.outcome import EventFact, Outcome, Pending
from controller.allocator.request import request_field

REMIND_S: Final = 3000.0
"""The interval at which lasting warnings are posted again. The API server deletes an Event after an hour by default."""


class Notices:
    """Tracks each Service's current problems, so that the same Event is not posted at every reconciliation.

    `pending` has the Services without an address, and `lacking` the dual-stack Services with only one. Both map keys
    to reasons. `namespace` is that of the configuration, which remedies name.
    """

    def __init__(self, allocator: Allocator) -> None:
        self._allocator = allocator
        self.pending: dict[str, Pending] = {}
        self.lacking: dict[str, str] = {}
        self.namespace = ""
        self._lack_advice: dict[str, Advice] = {}
        self._reported: dict[str, frozenset[EventFact]] = {}
        """The Events about persistent problems from each Service's last reconciliation, to suppress repeats.

        Failed allocations are tracked in `pending` instead.
        """
        self._hopeful: dict[str, None] = {}
        """The dual-stack Services with one address that may still get a second, as their pool has both families."""

    def waiting(self) -> dict[str, None]:
        """Return the keys of the Services to retry when an address becomes free."""
        return dict.fromkeys(self.pending) | self._hopeful

    def record(
        self, service: Service, outcome: Outcome, stale: str, stale_remedy: Allocation
    ) -> tuple[bool, tuple[EventFact, ...]]:
        """Record a Service's outcome. Returns whether to log it, and those of its Events that were not posted before.

        `stale` is a note about a refused configuration, which is appended to allocation errors. `stale_remedy`
        cures that refusal.
        """
        key = service.metadata.key
        events = tuple(self._completed(service, event) for event in outcome.events)
        lasting = frozenset(event for event in events if event.lasting)
        reported = self._reported.pop(key, frozenset())
        self._note_lack(service, outcome)
        if outcome.error is None:
            self.pending.pop(key, None)
            if lasting:
                self._reported[key] = lasting
            return True, tuple(_with_remedy(event) for event in events if event not in reported)
        # The refused pools may have what the Service lacks, and no other change of the pools would apply.
        waits = stale and outcome.error_code is not PendingCode.OTHER
        advice = self._about(service, Advice(stale_remedy) if waits else outcome.advice)
        pending = Pending(service, outcome.error + stale, outcome.error_code, advice)
        repeated = self._note_pending(pending)
        if repeated:
            return False, ()
        return True, tuple(
            _failed(pending) if event.reason == "AllocationFailed" else _with_remedy(event)
            for event in events
        )

    def record_no_config(self, service: Service, why: str, remedy: Allocation) -> tuple[EventFact, ...]:
        """Mark a Service as pending for lack of a configuration. Returns the Event, unless it was posted before."""
        pending = Pending(service, why, advice=self._about(service, Advice(remedy)))
        repeated = self._note_pending(pending)
        return () if repeated else (_failed(pending),)

    def remedies(self) -> dict[str, str]:
        """The remedy for each Service in `pending` or `lacking`, by its key."""
        advice = self._lack_advice | {key: pending.advice for key, pending in self.pending.items()}
        return {key: advice[key].text for key in sorted(advice)}

    def _completed(self, service: Service, event: EventFact) -> EventFact:
        if event.advice is None:
            return event
        return dataclasses.replace(event, advice=self._about(service, event.advice))

    def _about(self, service: Service, advice: Advice) -> Advice:
        """Add the names of the Service and of the configuration to a remedy."""
        return dataclasses.replace(
            advice,
            service=service.metadata.key,
            field=request_field(service),
            namespace=self.namespace,
            source=self._allocator.source,
        )

    def forget(self, key: str) -> None:
        """Drop the recorded problems of a deleted Service."""
        for known in (self.pending, self.lacking, self._lack_advice, self._hopeful, self._reported):
            known.pop(key, None)

    @property
    def warnings(self) -> dict[str, list[str]]:
        """The current warning messages by Service key, except for Services that are still waiting for an address."""
        return {
            key: warnings
            for key, reported in sorted(self._reported.items())
            if (warnings := sorted(event.message for event in reported if event.type == "Warning"))
        }

    def reminders(self) -> Iterator[tuple[str, EventFact]]:
        """The warnings that still hold, with the key of their service."""
        for key, pending in self.pending.items():
            yield key, _failed(pending)
        for key, reported in self._reported.items():
            yield from ((key, _with_remedy(event)) for event in reported if event.type == "Warning")

    def _note_pending(self, pending: Pending) -> bool:
        """Note that a service is pending. Returns whether it was so before, for the same reason."""
        key = pending.service.metadata.key
        repeated = pending.repeats(self.pending.get(key))
        self.pending[key] = pending
        return repeated

    def _note_lack(self, service: Service, outcome: Outcome) -> None:
        key = service.metadata.key
        self.lacking.pop(key, None)
        self._lack_advice.pop(key, None)
        self._hopeful.pop(key, None)
        if outcome.lacks is not None and outcome.address is not None:
            self.lacking[key] = outcome.lacks
            self._lack_advice[key] = self._about(service, outcome.advice)
            if self._allocator.offers(outcome.pool or "", other_version(outcome.address.version)):
                self._hopeful[key] = None


def _failed(pending: Pending) -> EventFact:
    cause = f'Failed to allocate IP for "{pending.service.metadata.key}": {pending.error}'
    return EventFact("Warning", OnService.ALLOCATION_FAILED, pending.advice.after(cause))


def _with_remedy(event: EventFact) -> EventFact:
    if event.advice is None:
        return event
    return EventFact(event.type, event.reason, event.advice.after(event.message))
