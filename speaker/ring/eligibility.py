"""Which addresses this node's links allow it to own, with flap damping. Sans-IO."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from cluster.address import Network

STABLE_S: Final = 60.0
"""A link that fails again within this time after its recovery is flapping."""
LONGEST_S: Final = 60.0
"""The longest hold-down time."""


class FlapDamper:
    """A lost link counts at once, but a recovered link only after a hold-down time, so that flapping moves no addresses.

    The hold-down starts at `again_s`, and doubles up to LONGEST_S while the link flaps. It is skipped if no other
    node may own addresses. Times are monotonic seconds.

    A node that has declared all others dead while its only link was down therefore gets no hold-down. A
    flapping link then moves its addresses repeatedly. Waiting would leave them without an owner if the others
    were really gone.
    """

    def __init__(self, again_s: float) -> None:
        self._first_s = again_s
        self._stable_at = 0.0
        self.able = True
        """Whether the link counts as usable after flap damping. This is the state advertised to the ring."""
        self.again_at: float | None = None
        """When the hold-down ends; None if there is none."""
        self._again_s = again_s

    def update(self, able: bool, now: float, *, others: bool) -> bool:
        """Take the link's current state, which may be unchanged. Returns whether the attribute `able` has changed.

        `others`: whether another node may own addresses.
        """
        if not able:
            if self.able:
                flapping = now < self._stable_at
                self._again_s = min(2 * self._again_s, LONGEST_S) if flapping else self._first_s
            changed, self.able, self.again_at = self.able, False, None
            return changed
        if not self.able and self.again_at is None:
            self.again_at = now + self._again_s
        return self.tick(now, others=others)

    def settled(self, now: float) -> bool:
        """Whether the link has been up for long enough to forget its history."""
        return self.able and now >= self._stable_at

    def tick(self, now: float, *, others: bool) -> bool:
        """End the hold-down if it is due. Returns whether `able` has changed."""
        if self.again_at is None or (others and now < self.again_at):
            return False
        self.able, self.again_at = True, None
        self._stable_at = now + STABLE_S
        return True


class Eligibility:
    """Applies flap damping to this node's eligibility, both as a whole and for each prefix whose link has failed.

    `others` returns whether another node may own addresses, optionally within one prefix.
    """

    def __init__(self, again_s: float, others: Callable[[Network | None], bool]) -> None:
        self._again_s = again_s
        self._others = others
        self._whole = FlapDamper(again_s)
        self._prefixes: dict[Network, FlapDamper] = {}

    @property
    def able(self) -> bool:
        """Whether this node may own addresses at all."""
        return self._whole.able

    @property
    def lost(self) -> frozenset[Network]:
        """The prefixes in which this node may own no address, because their link is down or in hold-down."""
        return frozenset(prefix for prefix, ability in self._prefixes.items() if not ability.able)

    def update(self, able: bool, lost: Collection[Network], now: float) -> bool:
        """Take the current state of the links. Returns whether `able` or `lost` has changed."""
        for prefix in lost:
            self._prefixes.setdefault(prefix, FlapDamper(self._again_s))
        changed = [self._whole.update(able, now, others=self._others(None))]
        for prefix, ability in self._prefixes.items():
            changed.append(ability.update(prefix not in lost, now, others=self._others(prefix)))
        return any(changed)

    def tick(self, now: float) -> bool:
        """End the hold-downs that are due. Returns whether `able` or `lost` has changed."""
        changed = [self._whole.again_at is not None and self._whole.tick(now, others=self._others(None))]
        for prefix, ability in list(self._prefixes.items()):
            if ability.again_at is not None:
                changed.append(ability.tick(now, others=self._others(prefix)))
            elif ability.settled(now):
                del self._prefixes[prefix]
        return any(changed)
