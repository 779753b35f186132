"""Records the addresses that an edit takes from Services, for their Events and for /status. Pure.

See docs/internals/controller.md#lost-addresses. Times are monotonic seconds.
"""

import dataclasses
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import msgspec

from cluster.address import Address
from cluster.annotations import FROM_POOL, POOL_ANNOTATIONS, first_annotation
from cluster.config.model import Config
from cluster.eventreasons import OnService
from cluster.objects import Service
from controller.allocator import Allocator
from controller.allocator.errors import AllocationError
from controller.allocator.outcome import EventFact, Outcome, taken_event
from controller.allocator.service import awaited_pool, terms_of
from controller.events.edits import (
    Edit,
    EditCode,
    edit_against,
    edit_in_words,
    requesting,
    undoing,
    valid_requests,
)

OPEN_S: Final = 3600.0
"""How long `vipring status` shows a loss. Its Event lives as long by default."""
KEPT_S: Final = 86400.0
"""How long /status lists a loss for the timeline."""
MOST_OF_SERVICE: Final = 8
"""How many losses are kept for one Service, so that a tenant's edits cost a bounded amount."""


class LostAddress(msgspec.Struct, frozen=True, kw_only=True):
    """An address that an edit has taken from a Service, or will take at the end of its grace period."""

    service: str
    """The Service's namespace and name."""
    address: str
    """The IP address."""
    edit: str
    """{codes controller.events.edits.EditCode}."""
    pool: str
    """The IPAddressPool that the edit concerns."""
    edited_ago_s: float
    """The seconds since the edit."""
    lost_ago_s: float | None = None
    """The seconds since the loss, or null during the grace period."""
    replacement: str = ""
    """The address that the Service got instead, if any."""
    remedy: str = ""
    """The way back. Empty once the Service has the address again or requests another, or after an hour."""


@dataclasses.dataclass(slots=True)
class _Loss:
    address: Address
    edit: Edit
    edited_at: float
    lost_at: float | None = None
    replacement: Address | None = None
    settled: bool = False


class Losses:
    """Follows each address from the edit that takes it away until its Service has it again.

    The caller keeps `now` current, and sets `previous` to each configuration that a new one replaces.
    """

    def __init__(self, allocator: Allocator) -> None:
        self.now = 0.0
        self.previous = Config()
        self._allocator = allocator
        self._by_service: dict[str, list[_Loss]] = {}

    def apply(self, service: Service, endangered: Sequence[Address], outcome: Outcome) -> Outcome:
        """Record a Service's outcome, and return it with the edit and the way back in its Events.

        `endangered` are the addresses that the Service had from a pool, if the pools no longer allow one of them.
        """
        key = service.metadata.key
        if not endangered and key not in self._by_service:
            return outcome
        known = self._by_service.pop(key, [])
        past = [loss for loss in known if loss.lost_at is not None]
        in_grace = {loss.address: loss for loss in known if loss.lost_at is None}
        present = [
            loss
            for address in endangered
            if (loss := self._loss_of(service, address, in_grace.get(address))) is not None
        ]
        for loss in present:
            if loss.address not in outcome.addresses:
                loss.lost_at = self.now
        for loss in (*past, *present):
            _follow(loss, service, outcome)
        if past or present:
            self._by_service[key] = [*past, *present][-MOST_OF_SERVICE:]
        return _explained(service, outcome, present) if present else outcome

    def forget(self, key: str) -> None:
        """Drop the losses of a Service that was deleted, or now belongs to another load balancer."""
        self._by_service.pop(key, None)

    def listed(self, services: Mapping[str, Service], now: float) -> Iterator[LostAddress]:
        """Yield the losses of the last KEPT_S, each with the remedy that fits the present pools."""
        for key, losses in sorted(self._by_service.items()):
            ages_s = [0.0 if loss.lost_at is None else now - loss.lost_at for loss in losses]
            unsettled = [
                loss
                for loss, age_s in zip(losses, ages_s, strict=True)
                if age_s < OPEN_S and not loss.settled
            ]
            for loss, age_s in zip(losses, ages_s, strict=True):
                if age_s >= KEPT_S:
                    continue
                together = [other for other in unsettled if other.lost_at == loss.lost_at]
                yield LostAddress(
                    service=key,
                    address=str(loss.address),
                    edit=loss.edit.code,
                    pool=loss.edit.pool,
                    edited_ago_s=round(now - loss.edited_at, 3),
                    lost_ago_s=None if loss.lost_at is None else round(age_s, 3),
                    replacement=str(loss.replacement or ""),
                    remedy=self._present_remedy(services[key], together) if loss in together else "",
                )

    def _loss_of(self, service: Service, address: Address, known: _Loss | None) -> _Loss | None:
        """Return the loss that threatens an address, if any. `known` is the one that has threatened it so far."""
        if not awaited_pool(service, (address,), self._allocator):
            return None
        pool = known.edit.pool if known is not None else self._former_pool(service, address)
        edit = edit_against(service, address, pool, self._allocator)
        if edit is None:
            return None
        asked = first_annotation(service, POOL_ANNOTATIONS)[1]
        if edit.code is EditCode.OTHER_POOL_REQUESTED and asked in self._allocator.invalid:
            # The Service wants to move, and only waits for that pool to be corrected.
            return None
        return _Loss(address, edit, self.now if known is None else known.edited_at)

    def _former_pool(self, service: Service, address: Address) -> str:
        # The annotation names only the first address's pool, but is all that a new controller has.
        pool = self.previous.pool_of(address)
        return pool.name if pool is not None else service.metadata.annotations.get(FROM_POOL, "")

    def _present_remedy(self, service: Service, losses: Sequence[_Loss]) -> str:
        """Return what is left to do. A request for an address that cannot be had would leave the Service with none."""
        edits = {
            loss.address: edit
            for loss in losses
            if (edit := edit_against(service, loss.address, loss.edit.pool, self._allocator)) is not None
        }
        for loss in losses:
            if loss.address not in edits:
                try:
                    self._allocator.check(service.metadata.key, loss.address, terms_of(service))
                except AllocationError as error:
                    return f"Another Service has {loss.address} now, so do not request it: {error}."
        return _remedy(service, losses, edits)


def _follow(loss: _Loss, service: Service, outcome: Outcome) -> None:
    """Note what a Service has got in place of a lost address, and whether that settles the loss."""
    if loss.lost_at is None or loss.settled:
        return
    version = loss.address.version
    held = next((address for address in outcome.addresses if address.version == version), None)
    wants_another = any(
        address.version == version and address != loss.address for address in valid_requests(service)
    )
    loss.settled = held == loss.address or wants_another or outcome.obstacle is not None
    if held != loss.address and loss.replacement is None:
        loss.replacement = held


def _explained(service: Service, outcome: Outcome, losses: Sequence[_Loss]) -> Outcome:
    """Return the outcome with a Warning that names the edit and the way back."""
    edits = {loss.address: loss.edit for loss in losses}
    cause = ", and ".join(
        edit_in_words(edit.code, edit.pool, " and ".join(map(str, addresses)))
        for edit, addresses in _by_edit(edits).items()
    )
    explanation = f"{cause[0].upper()}{cause[1:]}. {_remedy(service, losses, edits)}"
    events = list(outcome.events)
    if not any(map(_tells_of_loss, events)):
        events.insert(0, taken_event(service.metadata.key, outcome.lost or ""))
    explained = (
        dataclasses.replace(event, message=f"{event.message}. {explanation}")
        if _tells_of_loss(event)
        else event
        for event in events
    )
    return dataclasses.replace(outcome, events=tuple(explained), lost=outcome.lost and cause)


def _tells_of_loss(event: EventFact) -> bool:
    return event.type == "Warning" and event.reason in (
        OnService.WAITING_FOR_POOL,
        OnService.CLEAR_ASSIGNMENT,
    )


def _remedy(service: Service, losses: Sequence[_Loss], edits: Mapping[Address, Edit]) -> str:
    """Word the way back to the addresses that a Service lost together. `edits` are those still to be undone."""
    addresses = [loss.address for loss in losses]
    noun = "the addresses" if len(addresses) > 1 else "the address"
    undo = " and ".join(undoing(service, edit, removed) for edit, removed in _by_edit(edits).items())
    request = requesting(service, addresses)
    if losses[0].lost_at is None:
        afterwards = f" If that comes too late, then also {request}." if request else ""
        return f"To keep {noun}, {undo}.{afterwards}"
    if undo and request:
        return f"To get {noun} back, first {undo}, and only then {request}."
    return f"To get {noun} back, {undo or request or 'follow the Event AllocationFailed'}."


def _by_edit(edits: Mapping[Address, Edit]) -> dict[Edit, list[Address]]:
    grouped: dict[Edit, list[Address]] = {}
    for address, edit in edits.items():
        grouped.setdefault(edit, []).append(address)
    return grouped
