"""Repeats the gratuitous announcement of every owned address at a fixed interval (--gratuitous-arp-interval).

Sans-IO.
"""

from collections.abc import Callable, Collection, Iterator
from typing import Final

from announcer.layer2.gratuitous import Due, GratuitousSchedule

INTERVAL_S_ALLOWED: Final = 0, 2**31 - 1
"""The lowest and highest --gratuitous-arp-interval, as in MetalLB. 0 turns the repeats off."""


class PeriodicAnnouncements:
    """Periodically announces each address on each interface, once in each of the `forms` (request, reply).

    The frames share the rate limit of `schedule`, whose own frames go first. `addresses` is a live view of the
    announced addresses. `may_send(address, interface)` is called just before each frame, so that an address is skipped
    even if its handover began during the current pass. Times are monotonic seconds.
    """

    def __init__(
        self,
        schedule: GratuitousSchedule,
        *,
        forms: tuple[int, ...],
        addresses: Collection[bytes],
        interfaces: Callable[[], Collection[int]],
        may_send: Callable[[bytes, int], bool],
    ) -> None:
        self._schedule = schedule
        self._forms = forms
        self._addresses = addresses
        self._interfaces = interfaces
        self._may_send = may_send
        self._interval_s = 0
        self._next_at = 0.0
        self._rounds = 0
        self._round: Iterator[Due] | None = None

    def set_interval(self, interval_s: int, now: float) -> None:
        """Announce all addresses again every `interval_s` seconds from now on. 0 turns that off."""
        self._interval_s = interval_s
        self._next_at = now + interval_s

    def next_deadline(self) -> float | None:
        """When `take` has something to do."""
        if self._round is not None:
            return self._schedule.allowed_at
        return self._next_at if self._interval_s and self._addresses else None

    def take(self, now: float) -> list[Due]:
        """Return the periodic announcements to send now.

        Call it after `GratuitousSchedule.take`, whose frames go first under the shared rate limit. A pass through all
        addresses that takes longer than the interval delays the next pass.
        """
        if self._round is None and self._interval_s and now >= self._next_at:
            self._next_at = now + self._interval_s
            self._rounds += 1
            self._round = self._frames(tuple(self._addresses), tuple(self._interfaces()))
        frames = []
        while self._round is not None and self._schedule.allowed_at <= now:
            due = next(self._round, None)
            if due is None:
                self._round = None
            else:
                self._schedule.count_frame(due.interface)
                frames.append(due)
        return frames

    def _frames(self, addresses: tuple[bytes, ...], interfaces: tuple[int, ...]) -> Iterator[Due]:
        # A frame's `step` selects its signing key. Offset it by the number of passes through the addresses so far, so
        # that successive passes rotate through the keys.
        return (
            Due(address, interface, form, step, periodic=True)
            for address in addresses
            for interface in interfaces
            for step, form in enumerate(self._forms, self._rounds)
            if self._may_send(address, interface)
        )
