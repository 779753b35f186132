"""Disseminates membership updates by periodic gossip and push/pull state exchanges (memberlist state.go)."""

import math
from collections.abc import Iterable, Iterator
from typing import Final

from gossip.config import PUSH_PULL_SCALE_THRESHOLD, SMALL_RING
from gossip.context import Context
from gossip.exchange import Exchanges
from gossip.member import Member, MemberState
from gossip.outputs import StreamPurpose
from gossip.partners import PartnerRounds
from gossip.queue import BroadcastQueue
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.transmit import Transmitter

_RESYNC_AFTER_JOIN: Final = 10
"""The delay between a join and an extra state exchange, in gossip intervals.

When many members join at once, gossip fails to deliver about one join in a thousand. Without the extra exchange, such
a member would stay unknown to a peer until the next regular exchange.
"""

_RESYNC_AFTER_REFUTATION_S: Final = 0.5
"""The delay between this node's refutation and an extra state exchange.

After a partition heals, this margin lets the peer first collect the refutations from its side of the partition.
"""

_RETURNED_WITHIN_S: Final = 2.0
"""A member that became alive this recently is preferred for the state exchange that follows a refutation.

It probably was on the other side of a partition. The value has a margin over the time that two sides take to merge.
"""


class Dissemination:
    """Schedules one node's gossip and state exchanges, and chooses their recipients."""

    def __init__(
        self,
        context: Context,
        queue: BroadcastQueue,
        transmitter: Transmitter,
        membership: Membership,
        exchanges: Exchanges,
        now: float,
    ) -> None:
        self._context = context
        self._queue = queue
        self._transmitter = transmitter
        self._membership = membership
        self._exchanges = exchanges
        self._phase = now + context.rng.random() * context.config.gossip_interval_s
        self._partners = PartnerRounds(membership.partners, context.rng)
        self._merging = False
        """Whether the next state exchange was triggered by a refutation, as after a partition."""

    def start(self, now: float) -> None:
        """Schedule the first state exchange, after one interval plus a random part of another."""
        interval = self._context.config.push_pull_interval_s
        if interval > 0:
            stagger = self._context.rng.random() * interval
            self._context.timers.set((TimerKind.PUSH_PULL, 0), now + stagger + interval)

    def handle_join(self, now: float) -> None:
        """Bring the next state exchange forward after this node has joined the ring, to fetch what gossip missed."""
        config = self._context.config
        if config.push_pull_interval_s > 0 and not self._merging:
            soon = now + min(_RESYNC_AFTER_JOIN * config.gossip_interval_s, config.push_pull_interval_s)
            self._context.timers.set((TimerKind.PUSH_PULL, 0), soon)

    def handle_refutation(self, now: float) -> None:
        """In a large ring, schedule a state exchange after this node has refuted a report of its own failure.

        When a partition heals, all members refute at once, each notifying only the members that it considers alive.
        Gossip needs many seconds for hundreds of refutations. A single exchange with a member from the other side of
        the partition fetches all refutations of that side.
        """
        large = len(self._membership.order) > SMALL_RING
        if large and self._context.config.push_pull_interval_s > 0 and not self._merging:
            self._merging = True
            self._context.timers.set((TimerKind.PUSH_PULL, 0), now + _RESYNC_AFTER_REFUTATION_S)

    def arm(self, now: float) -> None:
        """Set the timer for the next gossip tick, if any message is queued."""
        if not len(self._queue) or (TimerKind.GOSSIP, 0) in self._context.timers:
            return
        interval = self._context.config.gossip_interval_s
        at = self._phase + math.ceil((now - self._phase) / interval) * interval
        # The deadline must be later than `now` despite rounding, or the timer would fire in an endless loop.
        self._context.timers.set((TimerKind.GOSSIP, 0), at if at > now else at + interval)

    def gossip(self, now: float) -> None:
        """Send the queued messages to a few members."""
        for member in self._choose_recipients(now):
            if not self._transmitter.gossip(member):
                return

    def _take_partners(self) -> Iterator[Member]:
        """Yield the partners whose turn it is. Those that the caller does not ask for keep their turn."""
        for _ in range(self._context.config.gossip_nodes):
            name = self._partners.take()
            yield self._membership.members[name]

    def _choose_recipients(self, now: float) -> Iterable[Member]:
        config = self._context.config
        me = self._membership.me
        if self._membership.partners.in_use:
            return self._take_partners()
        horizon = now - config.gossip_to_the_dead_time_s

        def wanted(member: Member) -> bool:
            if member.state is MemberState.DEAD:
                return member.since >= horizon
            return member is not me and member.state.present

        return self._membership.pick(config.gossip_nodes, wanted)

    def push_pull(self, now: float) -> None:
        """Exchange state with one member."""
        config = self._context.config
        members = self._membership
        scale = push_pull_scale(len(members.order))
        self._context.timers.set((TimerKind.PUSH_PULL, 0), now + scale * config.push_pull_interval_s)
        peers = members.pick(1, lambda member: member.state is MemberState.ALIVE and member is not members.me)
        if self._merging:
            self._merging = False
            # Schedule one more state exchange, to fetch the refutations that arrive after this one.
            self.handle_join(now)
            # Pick a random one of the recently returned members. If every node picked the latest, it would be
            # overloaded.
            since = now - _RETURNED_WITHIN_S
            peers = (
                members.pick(1, lambda member: member.state.present and member.joined_at >= since) or peers
            )
        for peer in peers:
            self._exchanges.open(StreamPurpose.SYNC, peer.endpoint, now, timeout_s=config.tcp_timeout_s)


def push_pull_scale(members: int) -> int:
    """Return the multiplier of the push/pull interval for a ring of this size (memberlist util.go, pushPullScale)."""
    if members <= PUSH_PULL_SCALE_THRESHOLD:
        return 1
    return math.ceil(math.log2(members) - math.log2(PUSH_PULL_SCALE_THRESHOLD)) + 1
