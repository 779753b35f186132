"""Tracks each status write from the decision until the watch shows it, and detects writes that were undone. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, TypeAlias

from cluster.address import Address
from cluster.objects import Service
from cluster.services.status import displaced, shows
from controller.outcome import Outcome, ingress_of

_DOUBTS_APART: Final = 20
"""The number of calls of `overdue` between two repetitions of one write."""

_Content: TypeAlias = tuple[tuple[Address, ...], str | None]
"""The addresses and the pool, which determine everything that is written to a Service."""


@dataclass(slots=True)
class Write:
    """A status that is still to be written, or that the API server has accepted and the watch has not shown yet.

    `sent` are the addresses that the server may have stored. `echoes` are all statuses sent since the watch was last up
    to date. `written_for` is the version of the Service on which the last write was based, and `stored` is the server's
    answer. `doubts` counts the calls of `Writes.overdue` since then. A `doubted` write is sent again.
    """

    outcome: Outcome
    sent: frozenset[Address] = frozenset()
    echoes: frozenset[tuple[Address, ...]] = frozenset()
    written_for: Service | None = None
    stored: Service | None = None
    doubts: int = 0
    doubted: bool = False
    stripped: bool = False
    """The server accepted the request, but stored another status."""

    def send(self) -> None:
        """Record that a request with this status is being sent."""
        self.sent |= frozenset(self.outcome.addresses)
        self.echoes |= {self.outcome.addresses}

    def is_shown(self, service: Service) -> bool:
        """Whether the watch shows this write. After several writes, equal addresses may still be those of an older version."""
        if self.written_for is None or not shows(service, self.outcome.ingress):
            return False
        return len(self.echoes) < 2 or self.stored in (None, service)

    def is_echo(self, service: Service) -> bool:
        """Whether the watch shows a status that this controller sent."""
        return any(shows(service, ingress_of(each)) for each in self.echoes)


class Writes:
    """The open writes by key, and the results of the finished ones."""

    def __init__(self) -> None:
        self.open: dict[str, Write] = {}
        self.stood: dict[str, tuple[Address, ...]] = {}
        """The last addresses of a service that the watch has shown in its status."""
        self.last: dict[str, _Content] = {}
        """The content of the last finished write, until another decision replaces it."""

    def begin(self, key: str, outcome: Outcome) -> None:
        """Open a write for this outcome. It replaces an open one, and keeps the record of what was sent."""
        known = self.open.get(key)
        self.open[key] = Write(outcome, known.sent, known.echoes) if known else Write(outcome)

    def repeats(self, key: str, outcome: Outcome) -> bool:
        """Whether the last write had the same content, so that a further one means it was undone. Call it at each reconciliation."""
        if self.last.get(key) != (outcome.addresses, outcome.pool):
            self.last.pop(key, None)
        return key in self.last

    def confirm(self, service: Service) -> None:
        """Finish the open write, if this version of the service shows it."""
        key = service.metadata.key
        write = self.open.get(key)
        if write is not None and write.is_shown(service):
            del self.open[key]
            self.last[key] = write.outcome.addresses, write.outcome.pool

    def note_stripped(self, key: str) -> None:
        """The server's answer lacks the status, as after a mutating webhook. The write counts as undone, and is wanted again."""
        write = self.open[key]
        write.written_for, write.stripped = None, True
        self.last[key] = write.outcome.addresses, write.outcome.pool

    def overdue(self) -> list[str]:
        """Mark the writes to send again, because the watch has not shown them in time. A restore of etcd may have lost them."""
        found = []
        for key, write in self.open.items():
            if write.written_for is not None:
                write.doubts += 1
                if write.doubts % _DOUBTS_APART == 2:
                    write.doubted = True
                    found.append(key)
        return found

    def overwritten_by(self, service: Service, outcome: Outcome) -> tuple[str, ...] | None:
        """What another controller wrote in place of the service's addresses, which the watch had shown before."""
        stood = self.stood.get(service.metadata.key)
        if outcome.address is None or stood is None or shows(service, outcome.ingress):
            return None
        write = self.open.get(service.metadata.key)
        if (service.status.load_balancer.ingress and stood != outcome.addresses) or (
            write is not None and write.is_echo(service)
        ):
            return None
        return displaced(service, outcome.ingress)

    def forget(self, key: str) -> None:
        """Forget all writes to a Service."""
        for known in (self.open, self.stood, self.last):
            known.pop(key, None)
