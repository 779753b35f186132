"""Floods failure declarations through the gossip partners of a large ring (docs/decisions/102-large-rings.md).

Sending a declaration to every member would fill the sender's neighbour table. So it goes to the sender's partners, and
each member forwards it to its own. The partners acknowledge it by sending it back. If too few do, it goes to every member
after all, because they are dead or run a release that does not forward.
"""

import math
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from gossip.context import Context
from gossip.fastlane.direct import Direct
from gossip.member import Member
from gossip.meta import is_ours
from gossip.partners import PARTNERS
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.transmit import Transmitter
from gossip.wire.address import Endpoint
from gossip.wire.messages import Dead, encode

FLOOD_ABOVE: Final = 128
"""In a ring of up to this many live members, a failure declaration goes directly to all."""
_MOST_MISSING: Final = PARTNERS // 4
"""If more partners fail to acknowledge a declaration, flooding might not reach every member."""
_ACK_WITHIN_S: Final = 0.05
"""How long the declaring member waits for acknowledgements. Without enough of them, the failover is this much later."""
_GAP_S: Final = 0.02
"""The minimum time between two rounds of forwarding. When many members die, their declarations then share packets."""
_NEAR: Final = 3 * PARTNERS
"""A member that has this node as a partner is practically always among this many of this node's best-ranked members."""


class _Declared(NamedTuple):
    """One of this node's declarations, and the addresses of the partners that have not acknowledged it."""

    incarnation: int
    deadline: float
    missing: set[str]
    send_to_all: Callable[[float], None]


class Flooding:
    """Starts, acknowledges and forwards failure declarations. Times are monotonic seconds."""

    def __init__(
        self, context: Context, transmitter: Transmitter, membership: Membership, direct: Direct
    ) -> None:
        self._context, self._transmitter, self._membership, self._direct = (
            context,
            transmitter,
            membership,
            direct,
        )
        self._declared: dict[str, _Declared] = {}
        self._queued: list[bytes] = []
        self._next_round = -math.inf

    def declare(self, declaration: Dead, send_to_all: Callable[[float], None], now: float) -> None:
        """Spread this node's own declaration, or call `send_to_all` with the time if flooding cannot do that.

        Call it after the declaration is applied to the member table.
        """
        if not self._membership.partners.in_use or self._membership.partners.ring_size < FLOOD_ABOVE:
            send_to_all(now)
            return
        partners = self._partners()
        self._direct.send([*partners, self._membership.members[declaration.node]], encode(declaration), now)
        missing = {each.endpoint.host for each in partners}
        self._declared[declaration.node] = _Declared(
            declaration.incarnation, now + _ACK_WITHIN_S, missing, send_to_all
        )
        self._set_timer()

    def received(self, message: Dead, source: Endpoint, now: float, *, accused: bool) -> None:
        """Handle a trusted declaration, before it is applied to the member table.

        `accused` says whether this node has accused the member. A first-hand message may then be a mere reply from an
        outdated table, which must not spread.
        """
        if message.node in self._declared:
            self._declared[message.node].missing.discard(source.host)
        members, partners = self._membership.members, self._membership.partners
        member, accuser = members.get(message.node), members.get(message.accuser)
        if not partners.in_use or member is None or member is self._membership.me:
            return
        if accuser is not None and accuser.endpoint.host == source.host:
            # In a smaller ring, or from a distant member, it has been sent to all and needs no forwarding.
            if partners.ring_size <= FLOOD_ABOVE or accuser.name not in partners.names(_NEAR):
                return
            self._transmitter.send_together(accuser, [encode(message)])
            if accused:
                return
        if member.state.present and message.incarnation >= member.incarnation:
            if member.name in partners.names():
                # The member is about to stop being a partner, but must be able to refute a false positive.
                self._transmitter.send_together(member, [encode(message)])
            self._queued.append(encode(message))
            self._forward(now)
            self._set_timer()

    def due(self, now: float) -> None:
        """Forward the queued declarations, and send this node's own to all members if too few partners confirmed them."""
        self._forward(now)
        for name in [name for name, each in self._declared.items() if each.deadline <= now]:
            declared = self._declared.pop(name)
            member = self._membership.members.get(name)
            refuted = member is not None and member.incarnation > declared.incarnation
            if len(declared.missing) > _MOST_MISSING and not refuted:
                declared.send_to_all(now)
        self._set_timer()

    def _forward(self, now: float) -> None:
        if self._queued and now >= self._next_round:
            queued, self._queued, self._next_round = self._queued, [], now + _GAP_S
            self._direct.forward(self._partners(), queued, now)

    def _set_timer(self) -> None:
        deadlines = [each.deadline for each in self._declared.values()]
        if self._queued:
            deadlines.append(self._next_round)
        if deadlines:
            self._context.timers.set((TimerKind.FLOOD, 0), min(deadlines))

    def _partners(self) -> Sequence[Member]:
        """This node's partners, except a MetalLB member that has just joined (decision 013)."""
        found = (self._membership.members[name] for name in self._membership.partners.names())
        return [each for each in found if is_ours(each.meta)]
