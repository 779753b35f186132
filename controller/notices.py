"""The present problems of each Service, so that an Event is posted only when they change. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

from cluster.objects import Service
from cluster.services.families import other_version
from controller.allocator import Allocator
from controller.outcome import EventFact, Outcome, Pending


class Notices:
    """Tracks each Service's current problems, so that the same Event is not posted at every reconciliation.

    `pending` has the Services without an address, and `lacking` the dual-stack Services with only one. Both map keys
    to reasons.
    """

    def __init__(self, allocator: Allocator) -> None:
        self._allocator = allocator
        self.pending: dict[str, Pending] = {}
        self.lacking: dict[str, str] = {}
        self._reported: dict[str, frozenset[EventFact]] = {}
        """The Events about persistent problems from each Service's last reconciliation, to suppress repeats.

        Failed allocations are tracked in `pending` instead.
        """
        self._hopeful: dict[str, None] = {}
        """The dual-stack Services with one address that may still get a second, because their pool has both families."""

    def waiting(self) -> dict[str, None]:
        """Return the keys of the Services to retry when an address becomes free."""
        return dict.fromkeys(self.pending) | self._hopeful

    def news(self, service: Service, outcome: Outcome, stale: str) -> tuple[bool, tuple[EventFact, ...]]:
        """Record a Service's outcome. Returns whether to log it, and those of its Events that were not posted before.

        `stale` is a note about a refused configuration, which is appended to allocation errors.
        """
        key = service.metadata.key
        lasting = frozenset(event for event in outcome.events if event.lasting)
        reported = self._reported.pop(key, frozenset())
        self._note_lack(key, outcome)
        if outcome.error is None:
            self.pending.pop(key, None)
            if lasting:
                self._reported[key] = lasting
            return True, tuple(event for event in outcome.events if event not in reported)
        if self._repeats(Pending(service, outcome.error + stale, outcome.error_code)):
            return False, ()
        return True, tuple(
            dataclasses.replace(event, message=event.message + stale)
            if event.reason == "AllocationFailed"
            else event
            for event in outcome.events
        )

    def without_config(self, service: Service, why: str) -> tuple[EventFact, ...]:
        """Mark a Service as pending for lack of a configuration. Returns the Event, unless it was posted before."""
        return () if self._repeats(Pending(service, why)) else (_failed(service.metadata.key, why),)

    def forget(self, key: str) -> None:
        """Drop the recorded problems of a deleted Service."""
        for known in (self.pending, self.lacking, self._hopeful, self._reported):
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
            yield key, _failed(key, pending.error)
        for key, reported in self._reported.items():
            yield from ((key, event) for event in reported if event.type == "Warning")

    def _repeats(self, pending: Pending) -> bool:
        """Note that a service is pending. Returns whether it was so before, for the same reason."""
        key = pending.service.metadata.key
        repeated = pending.repeats(self.pending.get(key))
        self.pending[key] = pending
        return repeated

    def _note_lack(self, key: str, outcome: Outcome) -> None:
        self.lacking.pop(key, None)
        self._hopeful.pop(key, None)
        if outcome.lacks is not None and outcome.address is not None:
            self.lacking[key] = outcome.lacks
            if self._allocator.offers(outcome.pool or "", other_version(outcome.address.version)):
                self._hopeful[key] = None


def _failed(key: str, why: str) -> EventFact:
    return EventFact("Warning", "AllocationFailed", f'Failed to allocate IP for "{key}": {why}')
