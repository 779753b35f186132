"""Polls the members that hold addresses which this node should own, until they release them or stop replying. Sans-IO.

Each poll covers only a few of a member's addresses, in rotation, however many it holds. With --arp-limit, a poll covers
a single address, and only one member is polled at a time.
"""

from collections.abc import Callable, Iterable
from typing import Final

from announcer.layer2.segment.arplimit import Use
from announcer.layer2.segment.evidence import APART_S, PROBES_PER_WINDOW
from announcer.layer2.segment.membertable import MemberTable
from announcer.layer2.segment.selection import InterfaceSelection
from announcer.layer2.segment.sender import Sender
from announcer.layer2.wire.signed import NONCE_BYTES

POLL_S: Final = 0.25
"""The interval between polls of a member that still owns addresses for which this node is elected."""
POLL_ADDRESSES: Final = 16
"""The most addresses that are probed for in one periodic check of whether their current owner still answers."""
POLLED_AT_ONCE: Final = 8
"""The most members that are checked within POLL_S for whether they still answer for their addresses.

Without a limit, a node that is partitioned from a large ring would probe all other members at once.
"""
EMPTY_POLLS: Final = 3
"""After this many unanswered checks in a row, an owner is presumed gone and this node tries to take its addresses."""


class _Holder:
    """A member that still owns `addresses` for which this node is elected. They are probed for in their order."""

    __slots__ = ("addresses", "answered", "due", "empty", "nonce", "polling", "probed")

    def __init__(self, due: float) -> None:
        self.addresses: dict[bytes, None] = {}
        self.probed: list[bytes] = []
        self.answered: set[bytes] = set()
        self.nonce = b""
        self.polling = False
        self.empty = 0
        self.due = due


class Holders:
    """Polls the current owners of addresses for which this node is elected.

    Times are monotonic seconds, addresses are packed, and names are hashed.
    """

    def __init__(
        self,
        selection: InterfaceSelection,
        members: MemberTable,
        sender: Sender,
        entropy: Callable[[int], bytes],
    ) -> None:
        self._selection = selection
        self._members = members
        self._sender = sender
        self._entropy = entropy
        self._holders: dict[bytes, _Holder] = {}
        """The members that still own addresses for which this node is elected, by name, least recently probed first."""
        self._period_polls = 0
        """How many address owners were probed in the current rate limit period, which lasts POLL_S."""
        self._period_start = float("-inf")
        """When the current rate limit period of POLL_S started."""

    def hold(self, name: bytes, address: bytes, now: float) -> None:
        """Start polling the member that currently owns the address."""
        self._holders.setdefault(name, _Holder(now + POLL_S)).addresses[address] = None

    def release(self, name: bytes, address: bytes) -> None:
        """Stop checking whether the member `name` still answers for the address."""
        holder = self._holders.get(name)
        if holder is not None:
            holder.addresses.pop(address, None)
            if not holder.addresses:
                del self._holders[name]

    def holds(self, name: bytes, address: bytes) -> bool:
        """Whether the member `name` is recorded as the address's current owner, and so is probed periodically."""
        holder = self._holders.get(name)
        return holder is not None and address in holder.addresses

    def clear(self) -> None:
        """Forget the current owners of all addresses, and stop probing them."""
        self._holders.clear()

    def nonces(self, address: bytes, name: bytes) -> Iterable[bytes]:
        """Yield the nonce with which to verify the member's reply, if it is being polled for the address right now."""
        holder = self._holders.get(name)
        if holder is not None and holder.polling and address in holder.probed:
            yield holder.nonce

    def record_answer(self, address: bytes, name: bytes) -> None:
        """Record the member's verified reply for the address."""
        holder = self._holders.get(name)
        if holder is not None:
            holder.answered.add(address)

    def next_deadline(self) -> float | None:
        """When `handle_timer` has something to do."""
        return min((holder.due for holder in self._holders.values()), default=None)

    def handle_timer(self, now: float) -> list[bytes]:
        """Send the due probes to current owners, and evaluate earlier ones.

        Return the addresses that seem ownerless.
        """
        missing: list[bytes] = []
        waiting: list[bytes] = []
        for name, holder in self._holders.items():
            if holder.due > now:
                continue
            if holder.polling:
                missing += self._end_poll(holder, now)
            else:
                waiting.append(name)
        limit = self._sender.limit
        period_s = limit.slowed(POLL_S)
        at_once = 1 if limit.frames_per_s else POLLED_AT_ONCE
        if now >= self._period_start + period_s:
            self._period_start = now
            self._period_polls = 0
        # Start with owners that left their last probes unanswered. They may be dead, and then nobody answers for their
        # addresses.
        waiting.sort(key=lambda name: not self._holders[name].empty)
        for name in waiting:
            if self._period_polls >= at_once:
                self._holders[name].due = self._period_start + period_s
                continue
            if (free_at := limit.free_at(Use.ROUTINE)) > now:
                self._holders[name].due = free_at
                continue
            self._period_polls += 1
            holder = self._holders.pop(name)
            self._holders[name] = holder
            self._start_poll(name, holder, now)
        return missing

    def _start_poll(self, name: bytes, holder: _Holder, now: float) -> None:
        holder.polling = True
        holder.nonce = self._entropy(NONCE_BYTES)
        holder.answered.clear()
        holder.probed = list(holder.addresses)[: 1 if self._sender.limit.frames_per_s else POLL_ADDRESSES]
        for address in holder.probed:
            # Move the address to the end, so that the next poll begins with other addresses.
            del holder.addresses[address]
            holder.addresses[address] = None
        for index, neighbour in self._members.find(name):
            for address in holder.probed:
                if index in self._selection.home(address):
                    self._sender.probe(index, address, holder.nonce, to=neighbour.mac, anonymous=True)
        holder.due = now + PROBES_PER_WINDOW * APART_S

    def _end_poll(self, holder: _Holder, now: float) -> list[bytes]:
        """Evaluate an owner's replies to the last probes for its addresses, and schedule the next probes.

        Returns the addresses that it no longer seems to answer for, which this node should try to take over.
        """
        holder.polling = False
        holder.due = now + POLL_S - PROBES_PER_WINDOW * APART_S
        holder.empty = 0 if holder.answered else holder.empty + 1
        if holder.empty >= EMPTY_POLLS:
            return list(holder.addresses)
        if not holder.answered and not self._sender.limit.frames_per_s:
            return []
        # Return the polled addresses for which the owner did not reply. Probing for them again shows whether it has
        # released them, or frames were lost.
        return [a for a in holder.probed if a in holder.addresses and a not in holder.answered]
