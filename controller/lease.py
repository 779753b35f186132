"""Which of several controllers is at work: a Kubernetes Lease (docs/decisions/033-two-controllers.md). Pure.

Time is monotonic seconds. No controller reads another's clock: it only sees whether the Lease changes.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final

from cluster.backoff import MAX_RETRY_AFTER_S
from cluster.errors import ClusterError

LEASE_S: Final = 10
"""A Lease that was watched for so long without a change may be taken."""
WRITE_S: Final = 7.0
"""The holder may write for so long after it sent a renewal that succeeded. The rest of LEASE_S is for writes on their way."""
RENEW_S: Final = 2.0
"""Between two renewals, and between two attempts while requests keep failing."""
LOOK_S: Final = 1.0
"""Between two looks of a controller that stands by."""
RETRY_S: Final = 0.25
BARRED_S: Final = 30.0
"""Between two looks of a controller that has no right to the Lease."""


@dataclass(frozen=True, slots=True)
class Record:
    """What the Lease says. `holder` is empty where it was given up, and `version` where there is no Lease."""

    holder: str = ""
    version: str = ""


@dataclass(frozen=True, slots=True)
class Read:
    """Get the Lease; the answer goes to `receive_read` or `request_failed`."""


@dataclass(frozen=True, slots=True)
class Claim:
    """Write our identity into the Lease if it still has this version, or create it if that is empty.

    The answer goes to `receive_claimed` or `request_failed`.
    """

    version: str


class Candidate:
    """One process that wants the Lease. It has one request under way at most.

    `name` is its pod, and `nonce` tells it from an earlier process there. Unless the Lease is `required`, a process that has no
    right to it works without. `term` counts the spells of work, and is None between them. Within one term no other controller has
    written, so what the process knows stays true. It may write before `write_until`.
    """

    def __init__(self, name: str, nonce: str, *, required: bool) -> None:
        self.identity = f"{name}_{nonce}"
        self.term: int | None = None
        self.write_until = -math.inf
        self.record = Record()
        self._name = name
        self._required = required
        self._terms = 0
        self._due: float | None = -math.inf
        self._next: Read | Claim = Read()
        self._outputs: list[Read | Claim] = []
        self._sent_at = self._read_at = 0.0
        self._unchanged_s = 0.0
        self._failures = 0

    @property
    def holder(self) -> str:
        """The pod that held the Lease when it was last seen; empty if none did."""
        return self.record.holder.partition("_")[0]

    @property
    def unguarded(self) -> bool:
        """Whether it works without the Lease."""
        return self.write_until == math.inf

    @property
    def standing_by(self) -> bool:
        """Whether another process has the Lease."""
        return self.record.holder not in ("", self.identity)

    def next_deadline(self) -> float | None:
        """When the next request is due; None while one is under way."""
        return self._due

    def handle_timer(self, now: float) -> None:
        """The deadline has come; an early call does nothing."""
        if self._due is not None and now >= self._due:
            self._due, self._sent_at = None, now
            self._outputs.append(self._next)

    def take_outputs(self) -> list[Read | Claim]:
        """The request to send, if there is one."""
        outputs, self._outputs = self._outputs, []
        return outputs

    def receive_read(self, record: Record, now: float) -> None:
        """The server has this record."""
        first = self.record == Record()
        if not record.version and self.standing_by:
            # The holder of a deleted Lease still works, and creates it again.
            record = Record(self.record.holder)
        # An outage of the API server does not count: the holder could not renew then.
        watched_s = min(now - self._read_at, 2 * LOOK_S)
        self._unchanged_s = self._unchanged_s + watched_s if record == self.record else 0.0
        self.record, self._read_at = record, now
        if record.holder != self.identity and (record.version or now >= self.write_until):
            self.term, self.write_until = None, -math.inf
        if first and self.holder == self._name:
            # The kubelet starts a container again only after the last one has ended.
            self._unchanged_s = LEASE_S
        if self.standing_by and self._unchanged_s < LEASE_S:
            self._failures = 0
            self._next, self._due = Read(), now + LOOK_S
        else:
            self._next, self._due = Claim(record.version), now

    def receive_claimed(self, version: str) -> None:
        """The server took our claim, and the Lease has this version now."""
        self.record, self._failures = Record(self.identity, version), 0
        self._work(self._sent_at + WRITE_S)
        self._next, self._due = Claim(version), self._sent_at + RENEW_S

    def request_failed(self, error: ClusterError, now: float) -> None:
        """A request was refused, or got no answer."""
        status, wait_s = error.status, error.wait_s
        if status in (403, 404) and not self._required and self.record == Record():
            self._work(math.inf)
            wait_s = BARRED_S
        if status in (403, 404, 409) or self.record.holder != self.identity:
            self._next = Read()
        self._failures += 1
        self._due = now + max(min(wait_s, MAX_RETRY_AFTER_S), min(RETRY_S * self._failures, RENEW_S))

    def _work(self, until: float) -> None:
        self.write_until = until
        if self.term is None:
            self.term = self._terms = self._terms + 1
