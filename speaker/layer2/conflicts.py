"""Posts Events on Services whose address another host also uses. Sans-IO."""

from collections.abc import Callable, Collection
from typing import Final

from announcer.layer2.conflicts import ConflictResponse, Who
from announcer.layer2.messages import ForeignAnswer
from announcer.layer2.ratelimit import RateLimiter
from cluster.address import Address
from cluster.eventreasons import EventReason, OnService

FOREIGN_AGAIN_S: Final = 600.0
"""The minimum interval between Events on a Service about the same address and MAC.

It keeps an unchanged conflict from being posted repeatedly. The exact value is not critical.
"""
MAX_FOREIGN_REPORTED: Final = 16_384
"""The maximum number of (Service, address, MAC) combinations that get an Event within FOREIGN_AGAIN_S.

A limit is needed because any host on the segment can forge MACs.
"""


class ConflictEvents:
    """Posts rate-limited Kubernetes Events about address conflicts, through the callback `record` (`Loop.record`)."""

    def __init__(self, record: Callable[[str, str, EventReason, str], bool]) -> None:
        self._record = record
        self._limiter: RateLimiter[tuple[str, Address, bytes, ConflictResponse]] = RateLimiter(
            again_s=FOREIGN_AGAIN_S, most=MAX_FOREIGN_REPORTED
        )

    def post(self, event: ForeignAnswer, users: Collection[str], message: str, now: float) -> None:
        """Post a Kubernetes Event about the start or end of an address conflict on each Service in `users`.

        An Event that cannot be queued is retried when the responder reports the conflict again. Nothing is posted if
        the other host is a MetalLB speaker in this ring. `now` is monotonic seconds.
        """
        if event.who is Who.PLAIN:
            return
        over = event.response is ConflictResponse.OVER
        kind, reason = (
            ("Normal", OnService.FOREIGN_ANSWER_OVER) if over else ("Warning", OnService.FOREIGN_ANSWER)
        )
        for service in users:
            about = service, event.address, event.mac, event.response
            if self._limiter.admit(about, now) is None:
                continue
            queued = self._record(service, kind, reason, message)
            if not queued:
                self._limiter.forget(about)
