"""Turns a responder's reports into entries of the speaker's journal. Sans-IO."""

from collections.abc import Callable, Collection
from typing import Final

from announcer.layer2.claims.holders import EMPTY_POLLS, POLL_S
from announcer.layer2.claims.states import ANSWERING, Reason
from announcer.layer2.messages import (
    ClaimChanged,
    LeaseExpired,
    MemberEvidence,
    ResponderEvent,
    Sighted,
    Stalled,
    Withdrawn,
)
from announcer.layer2.segment.evidence import APART_S, PROBES_PER_WINDOW, Answer
from cluster.address import Address
from speaker.announcements import Announcements
from speaker.journal.journal import Journal
from speaker.layer2.claims import Claims, word_of

Write = Callable[[Journal], None]

_SILENT_S: Final = EMPTY_POLLS * POLL_S + PROBES_PER_WINDOW * APART_S
"""How long the responder takes to conclude that an address's owner has stopped answering ARP or NDP.

It covers several unanswered periodic checks and the final probes. The journal backdates the owner's failure by it.
"""
_AFTER_STALL_S: Final = 1.0
"""If a responder withdraws addresses as a precaution this soon after it was stalled, the stall counts as the cause.

The journal then dates the withdrawal to the stall's start. The exact value is not critical.
"""


class Journaling:
    """Converts responder events into journal entries. Pass each event before the announcer applies it.

    Times are monotonic seconds.
    """

    def __init__(self, claims: Claims, announced: Announcements) -> None:
        self._claims = claims
        self._announced = announced
        self._stall: Stalled | None = None

    def handle_event(self, event: ResponderEvent, now: float) -> Write | None:
        """Return a function that records a responder event in the journal, or None if there is nothing to record.

        An announcement by this node gives None, because the main loop records it. A stall is also remembered, to date a
        watchdog expiry that follows it.
        """
        match event:
            case Sighted(address, name, at):
                return lambda journal: journal.record_sighting(address, self._claims.name_of(name), at)
            case ClaimChanged():
                return lambda journal: self._record_claim_change(journal, event, now)
            # Record a withdrawal here only for an address without a claim. Otherwise a ClaimChanged event follows,
            # which records it with the exact reason.
            case Withdrawn(address) if self._claims.view(address) is None:
                return lambda journal: journal.record_withdrawal(address, "notOurs", now)
            case LeaseExpired(at):
                addresses = self._announced.addresses()
                return lambda journal: _record_expiry(journal, addresses, at, self._stalled_since(at))
            case Stalled(at, seconds):
                self._stall = event
                return lambda journal: _record_stall(journal, at, seconds)
            case MemberEvidence(name, Answer.ANSWERED):
                return lambda journal: journal.record_heard(self._claims.name_of(name), now)
            case MemberEvidence(_, Answer.SILENT, proven=False):
                return lambda journal: journal.record_deafness(now, now)
            case _:
                return None

    def _stalled_since(self, now: float) -> float | None:
        """When the responder's stall began, if one has just ended."""
        stall = self._stall
        return stall.at - stall.seconds if stall is not None and now - stall.at < _AFTER_STALL_S else None

    def _record_claim_change(self, journal: Journal, event: ClaimChanged, now: float) -> None:
        reason = word_of(event.reason)
        if event.state not in ANSWERING:
            stalled_at = self._stalled_since(now) if event.reason is Reason.FENCED else None
            journal.record_withdrawal(event.address, reason, stalled_at or now)
            journal.record_claim_wait(event.address, reason)
        # With OTHER_ASKS, the other member is only probing for the address too, so it is not a previous owner.
        holder = self._claims.name_of(event.holder) if event.reason is not Reason.OTHER_ASKS else ""
        silent = now - _SILENT_S if event.reason is Reason.HOLDER_SILENT else None
        if holder or silent is not None or event.state in ANSWERING:
            journal.record_claim(event.address, reason, holder, silent)


def _record_stall(journal: Journal, at: float, seconds: float) -> None:
    journal.record_stall(f"the responder did not run for {seconds:.2f} s", at - seconds)
    journal.record_deafness(at - seconds, at)


def _record_expiry(
    journal: Journal, addresses: Collection[Address], at: float, stalled: float | None
) -> None:
    if stalled is None:
        journal.record_stall("the speaker did not renew the responder's lease", at)
    for address in addresses:
        journal.record_withdrawal(address, "leaseExpired", stalled or at)
