"""The member table and its state transitions (memberlist state.go; SWIM; Lifeguard).

An Alive message overrides only a lower incarnation. Suspect and Dead messages override an equal or lower one. Only the
member itself raises its incarnation.
"""

from collections import OrderedDict
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from gossip.awareness import Awareness
from gossip.config import META_MAX_SIZE
from gossip.context import Context
from gossip.errors import RejectReason, UsageError
from gossip.member import Member, MemberState, MemberView
from gossip.meta import is_ours
from gossip.outputs import (
    LeaveDone,
    MemberAlive,
    MemberDead,
    MemberJoined,
    MemberLeft,
    MemberSuspect,
    MemberUpdated,
    Refuted,
)
from gossip.partners import Partners
from gossip.queue import BroadcastQueue
from gossip.suspicion import Suspicion
from gossip.timers import TimerKind
from gossip.versions import Versions
from gossip.wire.address import Endpoint, endpoint, is_address, packed
from gossip.wire.messages import UINT32_MAX, Alive, Dead, NodeState, Suspect, encode

_FORMER_MAX: Final = 1024
"""The maximum number of expired members whose address and incarnation are kept, in case they return."""


_YOUNG_S: Final = 5.0
"""For this long after a start, accusations are assumed to concern the previous process with the same name."""


class Membership:
    """This node's view of the ring's members."""

    def __init__(
        self,
        context: Context,
        queue: BroadcastQueue,
        awareness: Awareness,
        *,
        name: str,
        advertise: Endpoint,
        meta: bytes,
        now: float,
    ) -> None:
        self._context = context
        self._queue = queue
        self._awareness = awareness
        self.members: dict[str, Member] = {}
        self.order: list[Member] = []
        """All members in random order. Probes iterate over it, and random gossip targets are drawn from it."""
        self.former: OrderedDict[str, MemberView] = OrderedDict()
        """The members that died and have expired from the table, oldest first."""
        self.partners = Partners(name)
        """The fixed gossip and probe targets in a large ring. Empty if the heartbeat failure detector is off."""
        self.leaving = False
        self._leave_pending = False
        self._forgotten: OrderedDict[str, int] = OrderedDict()
        """Last incarnation of members that died or left and were forgotten."""
        self.on_return: Callable[[Alive, Endpoint, Endpoint, float], None] | None = None
        """Called for an Alive message with an old incarnation, which may be a replay, so that a ping can verify it.

        This happens if the member has expired from the table. It also happens if the member died or left, and the
        message gives it a new address. The arguments are the message, the member's new endpoint, the sender and the
        time.
        """
        self.on_change: Callable[[Member, float], None] | None = None
        """Called with the member and the time when another member dies or leaves, and for every accepted Alive message
        about it.
        """
        self.on_met: Callable[[Member], None] | None = None
        """Called when a member joins, returns, or changes its metadata or address. It may have switched between MetalLB
        and vipring, which affects the encryption key to use for it.
        """
        self.on_refuted: Callable[[float], None] | None = None
        """Called with the time of each refutation by this node."""
        self._meta_since = now - context.config.meta_min_interval_s
        self._meta_wanted: bytes | None = None

        self.me = Member(name, packed(advertise.host), advertise.port, context.config.versions, now)
        self.me.meta = checked_meta(meta)
        self.me.state = MemberState.ALIVE
        self.me.incarnation = 1
        self._insert(self.me)
        self._announce_self(name)

    def sizes(self) -> dict[str, int]:
        """Return the size of each collection of members, for leak checks."""
        return {
            "members": len(self.order),
            "former members": len(self.former),
            "forgotten members": len(self._forgotten),
            "suspicions": sum(member.suspicion is not None for member in self.order),
        }

    def apply_alive(self, message: Alive, source: Endpoint, now: float, *, proven: bool = False) -> None:
        """Apply an Alive message. `proven`: the member has since answered a ping, so the message is no replay."""
        name = message.node
        if name == self.me.name and self.leaving:
            return
        vsn = message.vsn
        # Reject invalid protocol versions. memberlist stores a truncated field as zeros, which breaks every state
        # exchange that includes the member.
        if len(vsn) != 6 or not vsn[0] or not vsn[1] or vsn[0] > vsn[1]:
            self._context.reject(
                source, RejectReason.INCOMPATIBLE, f"{name}: versions {vsn.hex() or 'none'}", now
            )
            return
        if name == self.me.name:
            self._apply_alive_about_me(message, source, now)
            return
        port = message.port or self.me.port
        member = self.members.get(name)
        moved = False
        if member is None:
            if not proven and self._is_old_news(message):
                self._ask_who_returns(message, port, source, now)
                return
            member = self._admit_member(message, port, source, now)
            if member is None:
                return
        elif (member.addr, member.port) != (message.addr, port):
            moved = self._may_move(member, message.meta, now) and is_address(message.addr)
            if not moved:
                self._reject_conflict(member, message.addr, port, source, now)
                return
        if message.incarnation <= member.incarnation and not (moved and proven):
            if moved:
                self._ask_who_returns(message, port, source, now)
            return
        self._stop_suspicion(member)
        self._queue.put(name, encode(message))
        self._become_alive(member, message, port, now)

    def _is_old_news(self, message: Alive) -> bool:
        last = self._forgotten.get(message.node)
        return last is not None and message.incarnation <= last and is_address(message.addr)

    def _ask_who_returns(self, message: Alive, port: int, source: Endpoint, now: float) -> None:
        if self.on_return is not None and message.incarnation:
            self.on_return(message, endpoint(message.addr, port), source, now)

    def suspect(self, message: Suspect, now: float) -> None:
        """Apply a Suspect message: start or confirm a suspicion, or refute it if it concerns this node."""
        member = self.members.get(message.node)
        if member is None or message.incarnation < member.incarnation:
            return
        if member.suspicion is not None:
            if member.suspicion.confirm(message.accuser):
                self._context.timers.set((TimerKind.SUSPICION, member.name), member.suspicion.deadline)
                self._queue.put(member.name, encode(message))
            return
        if member.state is not MemberState.ALIVE:
            return
        if member is self.me:
            self._refute(message.incarnation, message.accuser, now)
            return
        self._begin_suspicion(member, message, now)
        member.incarnation = message.incarnation
        member.state = MemberState.SUSPECT
        member.since = now
        self._context.counters.suspicions += 1
        self._context.emit(MemberSuspect(member.view(), message.accuser))

    def _begin_suspicion(self, member: Member, message: Suspect, now: float) -> None:
        self._queue.put(member.name, encode(message))
        member.suspicion = Suspicion(message.accuser, self._context.config, len(self.order), now)
        self._context.timers.set((TimerKind.SUSPICION, member.name), member.suspicion.deadline)

    def apply_dead(self, message: Dead, now: float) -> None:
        """Apply a Dead message. If its accuser is the member itself, it means a graceful leave.

        A declaration by the heartbeat failure detector is not gossiped. It could reach a MetalLB speaker, even one
        still unknown here, which would take over addresses without checking that they are free. Instead, an ordinary
        SWIM suspicion runs in parallel. Its outcome is gossiped, so that such speakers need not detect the death
        themselves.
        """
        member = self.members.get(message.node)
        if member is None or message.incarnation < member.incarnation:
            return
        left = message.accuser == message.node
        fast = message.fast and not left
        if not member.state.present:
            # Adopt the newer incarnation, so that a replayed Alive message that this node missed cannot revive the
            # member.
            member.incarnation = message.incarnation
            if member.suspicion is not None and not fast:
                self._stop_suspicion(member)
                self._queue.put(member.name, encode(message))
                if left:
                    member.state = MemberState.LEFT
                    self._report_change(member, now)
                    self._context.emit(MemberLeft(member.view()))
            return
        if not fast:
            self._stop_suspicion(member)
        elif member.suspicion is None and member is not self.me:
            self._begin_suspicion(member, Suspect(message.incarnation, member.name, message.accuser), now)
        if member is self.me:
            if not self.leaving:
                self._refute(message.incarnation, message.accuser, now)
                return
            self._queue.put(member.name, encode(message), on_done=self._report_leave_done)
        elif not fast:
            self._queue.put(member.name, encode(message))
        member.incarnation = message.incarnation
        member.state = MemberState.LEFT if left else MemberState.DEAD
        member.since = now
        if member is self.me:
            return
        self._report_change(member, now)
        if left:
            self._context.emit(MemberLeft(member.view()))
        else:
            self._context.counters.deaths += 1
            self._context.emit(MemberDead(member.view(), message.accuser))
        self._end_leave_if_alone()

    def merge(self, states: Sequence[NodeState], source: Endpoint, now: float) -> str | None:
        """Merge a peer's member table from a state exchange. Return None, or the reason for rejecting all of it."""
        fault = self._version_fault(states)
        if fault is not None:
            self._context.reject(source, RejectReason.INCOMPATIBLE, fault, now)
            return fault
        for state in states:
            kind = state.state
            if kind == MemberState.LEFT:
                self.apply_dead(Dead(state.incarnation, state.name, state.name), now)
                continue
            # Add an unknown suspect too, because other members will ask this node to confirm the suspicion.
            if kind == MemberState.ALIVE or (kind == MemberState.SUSPECT and state.name not in self.members):
                living = Alive(state.incarnation, state.name, state.addr, state.port, state.meta, state.vsn)
                self.apply_alive(living, source, now)
            if kind != MemberState.ALIVE:
                # A death in a peer's table counts only as a suspicion, so that the member has time to refute it.
                self.suspect(Suspect(state.incarnation, state.name, self.me.name), now)
        return None

    def gone(self, name: str, incarnation: int) -> Dead | None:
        """Return the Dead message that corrects a peer that considers `name` alive at `incarnation`.

        It reports a graceful leave or a death. Expired members count as dead. Return None if the member may be alive,
        or is unknown.
        """
        member = self.members.get(name)
        if member is not None and member.state.present:
            return None
        last = member.incarnation if member is not None else self._forgotten.get(name)
        if last is None or incarnation > last:
            return None
        left = member is not None and member.state is MemberState.LEFT
        return Dead(last, name, name) if left else Dead(last, name, self.me.name, fast=True)

    def assume(self, states: Sequence[NodeState], now: float) -> None:
        """Insert unknown members as alive, without events or gossip."""
        for state in states:
            if state.name in self.members:
                continue
            member = Member(state.name, state.addr, state.port, Versions.decode(state.vsn), now)
            member.meta = state.meta
            member.incarnation = state.incarnation
            member.state = MemberState.ALIVE
            self._insert(member)
            self._report_change(member, now)

    def suspicion_expired(self, name: str, now: float) -> None:
        """Declare a suspect dead if its time to refute has run out."""
        member = self.members.get(name)
        if member is None or member.suspicion is None or now < member.suspicion.deadline:
            return
        self.apply_dead(Dead(member.incarnation, name, self.me.name), now)

    def set_meta(self, meta: bytes, now: float, *, urgent: bool = False) -> None:
        """Advertise new metadata: at once if `urgent`, or else at least `meta_min_interval_s` after the last change."""
        self._meta_wanted = checked_meta(meta)
        if urgent:
            self._meta_since = float("-inf")
        self.advertise_pending_meta(now)

    def advertise_pending_meta(self, now: float) -> None:
        """Advertise the pending metadata if the rate limit allows it, or else set a timer."""
        wanted = self._meta_wanted
        if self.leaving:
            return  # `come_back` advertises the pending metadata.
        if wanted is None or wanted == self.me.meta:
            self._meta_wanted = None
            return
        due = self._meta_since + self._context.config.meta_min_interval_s
        if now < due:
            self._context.timers.set((TimerKind.META, 0), due)
            return
        self._meta_wanted = None
        self._meta_since = now
        self.me.meta = wanted
        self.me.incarnation = min(self.me.incarnation + 1, UINT32_MAX)
        self._announce_self(self.me.name)

    def leave(self, now: float) -> None:
        """Start a graceful leave. `LeaveDone` follows once it is gossiped, or no other member is alive."""
        if self.leaving:
            return
        self.leaving = True
        self._leave_pending = True
        self.apply_dead(Dead(self.me.incarnation, self.me.name, self.me.name), now)
        self._end_leave_if_alone()

    def _end_leave_if_alone(self) -> None:
        # Gossip skips members that have left, so a leave would never be spread if all members leave together.
        if self._leave_pending and not any(member.state.present for member in self.order):
            self._report_leave_done()

    def _report_leave_done(self) -> None:
        # Emit LeaveDone only once, and not when `come_back` displaces the leave message from the gossip queue.
        if self._leave_pending:
            self._leave_pending = False
            self._context.emit(LeaveDone())

    def come_back(self, now: float) -> None:
        """Become alive again after a graceful leave, with a higher incarnation and any pending metadata."""
        me = self.me
        self.leaving = False
        self._leave_pending = False
        me.state = MemberState.ALIVE
        me.since = now
        me.incarnation = min(me.incarnation + 1, UINT32_MAX)
        if self._meta_wanted is not None:
            me.meta = self._meta_wanted
            self._meta_wanted = None
            self._meta_since = now
        self._announce_self(me.name)

    def forget_dead(self, now: float) -> None:
        """Remove the members that died or left more than `gossip_to_the_dead_time_s` ago from the member table."""
        horizon = now - self._context.config.gossip_to_the_dead_time_s
        stale = [member for member in self.order if not member.state.present and member.since < horizon]
        for member in stale:
            if member is self.me:
                continue
            self._stop_suspicion(member)
            del self.members[member.name]
            self.order.remove(member)
            self._forgotten[member.name] = member.incarnation
            if len(self._forgotten) > _FORMER_MAX:
                self._forgotten.popitem(last=False)
            if member.state is MemberState.DEAD:
                self.former[member.name] = member.view()
                if len(self.former) > _FORMER_MAX:
                    self.former.popitem(last=False)

    def pick(self, count: int, wanted: Callable[[Member], bool]) -> list[Member]:
        """Return up to `count` distinct random members that satisfy `wanted`.

        The number of random draws is limited, so the result can be shorter than `count` although enough members
        qualify.
        """
        order = self.order
        rng = self._context.rng
        total = len(order)
        if total < 3 * count:
            return [member for member in rng.sample(order, total) if wanted(member)][:count]
        picked: list[Member] = []
        for _ in range(3 * total):
            if len(picked) >= count:
                break
            member = order[int(rng.random() * total)]
            if member not in picked and wanted(member):
                picked.append(member)
        return picked

    def states(self) -> list[NodeState]:
        """Return the whole member table in the form that is sent in a state exchange (memberlist's push/pull)."""
        return [
            NodeState(
                member.name,
                member.addr,
                member.port,
                member.meta,
                member.incarnation,
                int(member.state),
                member.versions.encode(),
            )
            for member in self.order
        ]

    def views(self) -> Mapping[str, MemberView]:
        """Return an immutable snapshot of each known member, by name."""
        return {name: member.view() for name, member in self.members.items()}

    def _apply_alive_about_me(self, message: Alive, source: Endpoint, now: float) -> None:
        me = self.me
        port = message.port or me.port
        if (me.addr, me.port) != (message.addr, port):
            self._reject_conflict(me, message.addr, port, source, now)
            return
        if message.incarnation < me.incarnation:
            return
        same = (message.incarnation, message.meta) == (me.incarnation, me.meta)
        if same and message.vsn == me.versions.encode():
            return
        self._refute(message.incarnation, "", now)

    def at(self, host: str) -> list[Member]:
        """The members at an address."""
        return [member for member in self.order if member.endpoint.host == host]

    def _admit_member(self, message: Alive, port: int, source: Endpoint, now: float) -> Member | None:
        config = self._context.config
        if not is_address(message.addr) or not message.incarnation or not message.node:
            detail = f"{message.node!r}: alive needs a name, an address and an incarnation above 0"
            self._context.reject(source, RejectReason.MALFORMED, detail, now)
            return None
        if len(self.order) >= config.max_members:
            self._context.reject(source, RejectReason.TABLE_FULL, f"{config.max_members} members", now)
            return None
        member = Member(message.node, message.addr, port, Versions.decode(message.vsn), now)
        self._insert(member)
        return member

    def _insert(self, member: Member) -> None:
        """Add a member at a random position in the probe order, so that nodes do not all probe newcomers in step."""
        self.members[member.name] = member
        self.order.append(member)
        place = self._context.rng.randrange(len(self.order))
        self.order[place], self.order[-1] = self.order[-1], self.order[place]

    def _become_alive(self, member: Member, message: Alive, port: int, now: float) -> None:
        before = member.state
        meta_before = member.meta
        member.versions = Versions.decode(message.vsn)
        member.incarnation = message.incarnation
        member.meta = message.meta
        moved = (member.addr, member.port) != (message.addr, port)
        if moved:
            member.move(message.addr, port)
        if before is not MemberState.ALIVE:
            member.state = MemberState.ALIVE
            member.since = now
        if self.on_met is not None and (moved or not before.present or member.meta != meta_before):
            self.on_met(member)
        self._report_change(member, now)
        if not before.present:
            member.joined_at = now
            self.former.pop(member.name, None)
            self._forgotten.pop(member.name, None)
            self._context.emit(MemberJoined(member.view()))
            return
        if before is MemberState.SUSPECT:
            self._context.emit(MemberAlive(member.view()))
        if member.meta != meta_before:
            self._context.emit(MemberUpdated(member.view()))

    def _may_move(self, member: Member, meta: bytes, now: float) -> bool:
        if member.state is MemberState.LEFT:
            return True
        config = self._context.config
        reclaim = config.dead_node_reclaim_time_s
        if config.fast_lane is not None and is_ours(member.meta) and is_ours(meta):
            reclaim = min(reclaim or config.fast_lane.reclaim_s, config.fast_lane.reclaim_s)
        return member.state is MemberState.DEAD and reclaim > 0 and now - member.since > reclaim

    def _report_change(self, member: Member, now: float) -> None:
        if self._context.config.fast_lane is not None:
            self.partners.handle_change(member)
        if self.on_change is not None:
            self.on_change(member, now)

    def _reject_conflict(self, member: Member, addr: bytes, port: int, source: Endpoint, now: float) -> None:
        other = endpoint(addr, port).text
        detail = f"{member.name} is at {member.endpoint.text}, announced at {other}"
        self._context.reject(source, RejectReason.CONFLICT, detail, now)

    def _stop_suspicion(self, member: Member) -> None:
        if member.suspicion is not None:
            member.suspicion = None
            self._context.timers.cancel((TimerKind.SUSPICION, member.name))

    def _refute(self, incarnation: int, accuser: str, now: float) -> None:
        me = self.me
        # An incarnation above this node's own, or an accusation right after its start, concerns a previous process.
        earlier_life = incarnation > me.incarnation or now - me.since < _YOUNG_S
        me.incarnation = min(max(me.incarnation, incarnation) + 1, UINT32_MAX)
        self._awareness.apply(1)
        self._context.counters.refutations += 1
        # The gossip queue keeps one message per key. Use this node's address as the key instead of its name, so that
        # the refutation does not replace another queued message about this node (memberlist state.go).
        self._announce_self(me.endpoint.host)
        self._context.emit(Refuted(me.incarnation, accuser, earlier_life))
        if self.on_refuted is not None:
            self.on_refuted(now)

    def own_alive(self) -> bytes:
        """Return this node's encoded Alive message."""
        me = self.me
        return encode(Alive(me.incarnation, me.name, me.addr, me.port, me.meta, me.versions.encode()))

    def _announce_self(self, key: str) -> None:
        self._queue.put(key, self.own_alive())

    def _version_fault(self, states: Sequence[NodeState]) -> str | None:
        """Return why `states` has protocol versions that conflict, or None (memberlist's verifyProtocol)."""
        # Deduplicate first, because nearly all members have the same versions.
        kinds: dict[tuple[int, bytes], str] = {(state.state, state.vsn): state.name for state in states}
        for member in self.order:
            kinds.setdefault((member.state, member.versions.encode()), member.name)
        alive = [vsn for state, vsn in kinds if len(vsn) >= 5 and state == MemberState.ALIVE]
        low = max((vsn[0] for vsn in alive), default=0), max((vsn[3] for vsn in alive), default=0)
        high = min((vsn[1] for vsn in alive), default=255), min((vsn[4] for vsn in alive), default=255)
        for (_, vsn), name in kinds.items():
            current = (vsn[2], vsn[5]) if len(vsn) >= 6 else (0, 0)
            for which, version, least, most in zip(("protocol", "delegate"), current, low, high, strict=True):
                if not least <= version <= most:
                    return f"{name}: {which} version {version} is outside of {least} to {most}"
        return None


def checked_meta(meta: bytes) -> bytes:
    """Return `meta` unchanged, after checking its size.

    Raises:
        UsageError: more than 512 bytes.
    """
    if len(meta) > META_MAX_SIZE:
        raise UsageError(f"meta: {len(meta)} bytes; {META_MAX_SIZE} are allowed")
    return meta
