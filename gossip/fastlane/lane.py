"""The heartbeat failure detector. It finds a dead member in about half a second, at any size of ring.

Each member is watched by the next three vipring members, in the order of their names' hashes. Before a watcher accuses
a member, it looks for other causes of the silence. When two watchers agree, they notify all members directly.

While all is well, most heartbeats are ICMP echoes (docs/decisions/067-echoes.md).
memberlist's probes go on underneath. Members without vipring's meta are not watched, and decide by their own timers.
"""

from collections.abc import Callable
from itertools import islice
from typing import Final

from gossip.context import Context
from gossip.diagnostics import RingDiagnostics
from gossip.exchange import Exchanges
from gossip.fastconfig import MISSES_MAX, QUICK_RETRY_S, FastLaneConfig
from gossip.fastlane.circle import WATCHERS, Circle, is_later
from gossip.fastlane.direct import Direct
from gossip.fastlane.echoes import NONCE_BYTES
from gossip.fastlane.healing import Healing
from gossip.fastlane.pinger import Pinger
from gossip.fastlane.probes import PendingProbes, Way
from gossip.fastlane.rhythm import Rhythm
from gossip.fastlane.timeouts import Timeouts
from gossip.fastlane.turns import Turns
from gossip.fastlane.verdicts import Verdicts
from gossip.fastlane.watch import Watch, WireAnswer
from gossip.member import Member, MemberState
from gossip.meta import Meta, is_ours
from gossip.outputs import MemberDoubtful, SendEcho
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.transmit import Transmitter
from gossip.wire.address import Endpoint
from gossip.wire.messages import Dead, Suspect, encode

_BEYOND: Final = 2
"""Further members to watch at each of a member's first two misses. So half a rack that dies is found at once."""

_PROBED_MISSES: Final = 5 * MISSES_MAX
"""Derived: the misses up to which relays and the wire are asked. It exceeds the most that a verdict can need."""

_EXTRA_MAX: Final = 32
"""The most members that are watched at once, beside this node's own three.
With fewer, the death of a rack is found later. Each costs a probe in every pace."""


class FastLane:
    """One node's part: it watches members, accuses them, and declares them dead.

    `entropy` gives the echoes' nonces. Without it, all heartbeats are signed pings.
    """

    def __init__(
        self,
        config: FastLaneConfig,
        context: Context,
        transmitter: Transmitter,
        membership: Membership,
        exchanges: Exchanges,
        entropy: Callable[[int], bytes] | None = None,
    ) -> None:
        self._config = config
        self._context = context
        self._transmitter = transmitter
        self._membership = membership
        self._me = membership.me
        self._probes = PendingProbes(context)
        self._pinger = Pinger(transmitter, membership, exchanges, self._probes)
        self._circle = Circle()
        self._circle.add(self._me.name)
        self._plain = Circle()
        self._plain.add(self._me.name)
        self._targets: frozenset[str] = frozenset()
        self._nearest = ""
        self._chosen = True
        self._watches: dict[str, Watch] = {}
        self._timeouts = Timeouts(config)
        self._entropy = entropy
        self._nonce = b""
        self._turns = Turns(config)
        self._renewed_at = float("-inf")
        self._rhythm = Rhythm(config.pace_s, context.rng)
        self._direct = Direct(context, transmitter, config.pace_s)
        self._healing = Healing(context, transmitter, membership, exchanges, self._probes)
        self._verdicts = Verdicts(
            config,
            context,
            transmitter,
            membership,
            circle=self._circle,
            timeouts=self._timeouts,
            direct=self._direct,
            healing=self._healing,
        )

    def sizes(self) -> dict[str, int]:
        """The size of each collection, for the simulator's leak check."""
        return {
            "watches": len(self._watches),
            "open questions": len(self._probes),
            "silences": len(self._timeouts),
            "members heard": len(self._verdicts.heard),
            "members asked after": len(self._healing),
            "direct messages": len(self._direct),
        }

    # Input from the node

    def changed(self, member: Member, now: float) -> None:
        """A member joined, left, or has another state, meta or address."""
        name = member.name
        if member is self._me:
            return
        self._wake(now)
        if member.state.present:
            self._healing.taken(member.endpoint, name)
        if member.state.present and is_ours(member.meta):
            self._plain.remove(name)
            self._returned(member, now)
            if name not in self._circle:
                self._circle.add(name)
                self._chosen = False
            self._begin(now)
            return
        if member.state.present:
            self._plain.add(name)
        else:
            self._plain.remove(name)
        watched = False
        if name in self._circle:
            self._circle.remove(name)
            self._verdicts.heard.pop(name, None)
            self._chosen = False
            watched = self._watches.pop(name, None) is not None
        if member.state is not MemberState.DEAD:
            self._healing.remove(name)
        elif watched or self._pings_dead(name):
            self._healing.add(member, now)

    def _begin(self, now: float) -> None:
        timers = self._context.timers
        if (TimerKind.FAST_TICK, 0) not in timers and not self._membership.leaving:
            timers.set((TimerKind.FAST_TICK, 0), self._rhythm.begin(now))

    def is_idle(self) -> bool:
        """Whether every known member is alive and has several watchers, and none of this node's recent heartbeats was lost."""
        watched = len(self._circle) == len(self._membership.members) and len(self._targets) > 1
        return watched and all(each.echoes.reliable and not each.doubtful for each in self._watches.values())

    def _rest(self) -> None:
        """Wait for the next turn if all is well."""
        if (
            self._chosen
            and self._turns.spare_ticks
            and self._timeouts.lateness.stretch == 1
            and all(watch.is_healthy for watch in self._watches.values())
        ):
            self._context.timers.set((TimerKind.FAST_TICK, 0), self._rhythm.rest(self._turns.spare_ticks))
            if (missed_at := self._turns.missed_at()) is not None:
                self._context.timers.set((TimerKind.MISSED_TURN, 0), missed_at)

    def _wake(self, now: float) -> None:
        if self._rhythm.skipped and (TimerKind.FAST_TICK, 0) in self._context.timers:
            self._context.timers.set((TimerKind.FAST_TICK, 0), self._rhythm.wake(now))

    def tick_near(self, at: float, within_s: float) -> float:
        """As `SwimNode.tick_near`."""
        tick = self._rhythm.nearest(at, within_s)
        return at if tick == at else self._turns.awake_at(tick)

    def come_back(self, now: float) -> None:
        """This node is a member again after a leave. Probes from before that prove nothing."""
        self._watches.clear()
        self._chosen = False
        self._begin(now)
        self._healing.begin(now)

    def fire(self, kind: TimerKind, due: float, now: float) -> None:
        """One of the detector's deadlines has come."""
        if kind is TimerKind.DIRECT:
            self._direct.due(now)
        elif self._membership.leaving:
            return
        elif kind is TimerKind.FAST_TICK:
            awaited = (watch for watch in self._watches.values() if watch.unanswered)
            until = min((watch.next_miss_at(self._config.pace_s) for watch in awaited), default=now)
            if self._rhythm.postpone(until, now):
                self._context.timers.set((TimerKind.FAST_TICK, 0), until)
            else:
                self._tick(due, now)
        elif kind is TimerKind.MISSED_TURN:
            self._rhythm.wake(due - self._config.pace_s / 2)
            self._tick(due, now)
        elif kind is TimerKind.QUICK_RETRY:
            self._retry(due, now)
        else:
            self._healing.due(now)

    def _tick(self, due: float, now: float) -> None:
        """A pace is over. Count the misses, and send the next heartbeats."""
        if self._membership.leaving:
            return
        self._context.timers.cancel((TimerKind.MISSED_TURN, 0))
        pace, skipped = self._config.pace_s, self._rhythm.skipped
        late = self._timeouts.lateness.tick(now - due, skipped)
        self._choose()
        if self._entropy is not None:
            self._nonce = self._entropy(NONCE_BYTES)
        # In a doubt all get signed pings, because only their answers prove this node's link.
        doubting = any(watch.unanswered or watch.doubtful for watch in self._watches.values())
        in_turn = self._nearest if self._turns.tick(now, skipped, watchers=len(self._targets)) else ""
        members = self._membership.members
        for watch in list(self._watches.values()):
            if skipped:
                watch.rested(skipped)
            if now - watch.asked_at < pace / 2:
                continue
            if not late:
                watch.pace_ended(now)
                if watch.unanswered:
                    self._miss(watch, now)
            suspected = members[watch.name].state is not MemberState.ALIVE
            signed = doubting or suspected or watch.name == in_turn or not watch.echoes.reliable
            self._ask(watch, now, signed=signed)
            if watch.misses:
                self._verdicts.judge(watch, now)
        if self._config.quick and self._awaits_echo():
            self._context.timers.set((TimerKind.QUICK_RETRY, 0), now + QUICK_RETRY_S)
        # A verdict in this tick may have ended the last watch. The next tick chooses others.
        if self._watches or not self._chosen:
            self._context.timers.set((TimerKind.FAST_TICK, 0), self._rhythm.ticked(now))

    def echoed(self, host: str, nonce: bytes | None) -> None:
        """As `SwimNode.receive_echo`."""
        members = self._membership.members
        for watch in self._watches.values():
            if members[watch.name].endpoint.host == host:
                if nonce is None:
                    watch.refused()
                else:
                    watch.echoed(nonce)
        if self._config.quick and not self._awaits_echo():
            self._context.timers.cancel((TimerKind.QUICK_RETRY, 0))
        self._rest()

    def alerted(self, name: str, now: float) -> None:
        """Another member asks this node to ping that one. An echo cannot show a hang, so this counts like a missed one."""
        watch = self._watches.get(name)
        if watch is not None and self._turns.spare_ticks:
            watch.missed_elsewhere(now - self._config.pace_s)
        self._wake(now)
        if watch is None or not watch.echo_only or self._membership.leaving:
            return
        if not watch.unanswered:
            watch.missed(now, proven=False, rested=self._turns.spare_ticks > 0)
            self._ask(watch, now)
        elif now - watch.asked_at < self._config.pace_s / 4:
            # Watchers tick together, so the request can overtake the echo's reply. That reply must not hide the hang.
            self._ask(watch, now)

    def diagnostics(self, now: float) -> RingDiagnostics:
        """Return a snapshot of the monitored members' heartbeats."""
        watches = self._watches
        regular = (watches[name] for name in sorted(self._targets & watches.keys()))
        return RingDiagnostics(
            silent_since=self.doubts(),
            without_echoes=tuple(
                each.name for each in regular if each.echoes.filtered or self._entropy is None
            ),
            loss_percent={name: lost for name, each in watches.items() if (lost := each.loss.percent(now))},
        )

    def acked(self, sequence: int, now: float) -> bool:
        """An ack has arrived. False if it answers no probe of the detector."""
        probe = self._probes.answer(sequence)
        if probe is None:
            return False
        name, way = probe
        if way is Way.HEAL:
            self._healing.acked(name, now)
            return True
        if (watch := self._watches.get(name)) is not None:
            watch.loss.answered(sequence)
        self.probed(name, now, direct=way is not Way.BY_RELAY)
        return True

    def tcp_answered(self, sequence: int) -> bool:
        """A ping was answered over TCP. False if it is no probe of the detector."""
        probe = self._probes.answer(sequence)
        if probe is None:
            return False
        watch = self._watches.get(probe[0])
        if watch is not None:
            self._vouch(watch)
        return True

    def probed(self, name: str, now: float, *, direct: bool) -> None:
        """A ping was answered, such as one of memberlist's probes.

        A direct answer counts like that to a heartbeat. A relayed one only resets the misses, and proves no link.
        """
        if direct:
            self._answered(name, now)
        elif (watch := self._watches.get(name)) is not None:
            self._vouch(watch)

    def _answered(self, name: str, now: float) -> None:
        """A member has answered this node directly. So it is alive, and this node's link works both ways."""
        self._verdicts.link.answered(name, now)
        self.heard(name, now)
        watch = self._watches.get(name)
        if watch is None:
            return
        stalled = watch.stalled
        if (silence := watch.answered(now)) is not None:
            self._timeouts.recovered(name, silence, now, stalled=stalled)
        if name not in self._targets:
            del self._watches[name]
        self._rest()

    def asked(self, name: str, now: float) -> None:
        """A watcher of this node has sent a heartbeat."""
        self.heard(name, now)
        # Only later members are followed. Members that followed each other in a circle might never tick together.
        follow = is_later(name, self._me.name)
        if name in self._circle.next_after(self._me.name, 1):
            self._turns.pinged(now, follow=follow)
            if self._turns.missed_at() is None:
                self._context.timers.cancel((TimerKind.MISSED_TURN, 0))
        due = self._rhythm.met(now) if follow else None
        if due is None or (TimerKind.FAST_TICK, 0) not in self._context.timers:
            return
        # A heartbeat has its whole pace to be answered. The answer may wait in the socket, behind this ping.
        if not any(watch.unanswered for watch in self._watches.values()):
            self._tick(due, now)

    def heard(self, name: str, now: float) -> None:
        """A member has answered or pinged this node."""
        if name in self._circle:
            self._verdicts.heard.pop(name, None)
            self._verdicts.heard[name] = now

    def watchers(self, name: str) -> tuple[str, ...]:
        """As `Circle.watchers`."""
        return self._circle.watchers(name)

    def doubts(self) -> dict[str, float]:
        """The watched members that have missed an answer since their last one, and since when."""
        return {name: each.doubted_at for name, each in self._watches.items() if each.doubted_at is not None}

    def watched_by(self, name: str) -> bool:
        """Whether this member is a watcher of this node."""
        return name in self._circle.next_after(self._me.name, WATCHERS)

    def accused(self, message: Suspect, source: Endpoint, now: float) -> None:
        """Another watcher asks for agreement. That counts only if it comes directly from a vipring member."""
        accuser = self._sender(message.accuser, source)
        if accuser is None or message.node == self._me.name:
            return
        gone = self._membership.gone(message.node, message.incarnation)
        if gone is not None:
            # The accuser would wait for our agreement.
            self._transmitter.send_together(accuser, [encode(gone)])
            return
        member = self._membership.members.get(message.node)
        if member is None or member.name not in self._circle or message.incarnation < member.incarnation:
            return
        self._wake(now)
        watch = self._watch(member.name, now)
        if watch is not None:
            self._verdicts.agreed(watch, accuser.name, now)

    def refute_again(self, message: Suspect | Dead, source: Endpoint) -> None:
        """Reply to a member that accuses an earlier incarnation of this node. It has missed the refutation."""
        outdated = message.node == self._me.name and message.incarnation < self._me.incarnation
        if outdated and not self._membership.leaving and (accuser := self._sender(message.accuser, source)):
            self._transmitter.send_together(accuser, [self._membership.own_alive()])

    def trusts(self, verdict: Dead, now: float) -> bool:
        """Whether to accept a death, and not take it as a mere suspicion.

        A node that was isolated found everyone silent, and still reports that when it is back. So a fast verdict counts only
        from a live member. memberlist's verdict on a vipring member counts only if that is suspected and silent here too.
        """
        if verdict.node in (self._me.name, verdict.accuser):
            return True
        if verdict.fast:
            return verdict.accuser in self._circle
        if verdict.node not in self._circle:
            return True
        suspected = self._membership.members[verdict.node].suspicion is not None
        return suspected and not self._verdicts.is_fresh(verdict.node, now)

    def renewed(self, now: float) -> bool:
        """This node has a higher incarnation: it has joined, refuted an accusation, or changed its meta.

        If the ring has other vipring members, all members are notified directly. Gossip may miss one, which would learn it only
        half a minute later. Returns False if that must wait. It happens at most once a pace, so accusations cannot cause a flood.
        """
        early = now - self._renewed_at < self._config.pace_s
        if len(self._circle) == 1 or self._membership.leaving or early:
            return False
        self._renewed_at = now
        members = self._membership.members
        plain = [members[name] for name in self._plain if name != self._me.name]
        self._direct.tell(self._verdicts.others() + plain, self._membership.own_alive(), now)
        return True

    def wire_evidence(self, name: str, answer: WireAnswer, *, own_link_proven: bool, now: float) -> None:
        """The application has probed a member by ARP or NDP."""
        self._verdicts.link.probed(now, proven=own_link_proven)
        watch = self._watches.get(name)
        if watch is None or not watch.doubtful:
            return
        watch.probed(answer)
        if answer is WireAnswer.ANSWERED:
            self._vouch(watch)
        else:
            self._verdicts.judge(watch, now, by_retries=True)

    def give_up(self, name: str) -> None:
        """A dead member will not come back."""
        self._healing.remove(name)

    # Watching

    def _choose(self) -> None:
        """Watch the three members before this node. Stop watching any other that has answered."""
        if self._chosen:
            return
        self._chosen = True
        before = list(islice(self._circle.before(self._me.name), WATCHERS))
        self._targets, self._nearest = frozenset(before), next(iter(before), "")
        # Not in the set's order, which differs from run to run. A simulation must replay from its seed.
        for name in before:
            self._watches.setdefault(name, Watch(name))
        for name in [name for name, watch in self._watches.items() if not watch.unanswered]:
            if name not in self._targets:
                del self._watches[name]

    def _watch(self, name: str, now: float) -> Watch | None:
        """The watch of a member. A new one begins at once, unless there are too many."""
        watch = self._watches.get(name)
        if watch is None and len(self._watches) < WATCHERS + _EXTRA_MAX:
            watch = self._watches[name] = Watch(name)
            self._ask(watch, now)
        return watch

    def _ask(self, watch: Watch, now: float, *, signed: bool = True) -> None:
        member = self._membership.members.get(watch.name)
        if member is None or not member.state.present:
            return
        watch.asked(now, signed=signed)
        if self._nonce and watch.echoes.send(self._nonce, now):
            self._context.emit(SendEcho(member.endpoint.host, self._nonce))
        if signed:
            self._pinger.direct(watch, member, now)

    def _miss(self, watch: Watch, now: float) -> None:
        self._context.counters.doubts += watch.doubt(now)
        watch.missed(now, proven=self._verdicts.proven_since(watch, watch.asked_at))
        if watch.misses > _PROBED_MISSES:
            return
        member = self._membership.members[watch.name]
        if watch.misses <= 2:
            self._reach_beyond(now)
        self._pinger.through_any(member, self._watches, now)
        if watch.silent_paces <= 2 and self._entropy is not None:
            # The other watchers may send it only echoes. A request to ping it alerts them.
            for name in self.watchers(watch.name):
                if name != self._me.name:
                    self._pinger.through(self._membership.members[name], member, now)
        if watch.misses == self._config.misses_without_wire // 2 and watch.wire is WireAnswer.NO_WIRE:
            self._pinger.over_tcp(member, now, self._config.pace_s * self._config.misses_without_wire)
        self._report(watch, member, now)

    def _report(self, watch: Watch, member: Member, now: float) -> None:
        """Have the application probe the member on the wire."""
        # Before a watch begins, a member is heard only now and then. That does not date its silence.
        if (heard_at := watch.heard_at) is not None:
            heard_at = max(heard_at, self._verdicts.heard.get(watch.name, heard_at))
        delays = self._verdicts.delays(watch, now)
        self._context.emit(MemberDoubtful(member.view(), max(1, watch.misses), heard_at, delays))

    def _awaits_echo(self) -> bool:
        return any(watch.is_worth_a_retry for watch in self._watches.values())

    def _retry(self, due: float, now: float) -> None:
        """With the setting `quick`, probe again by every way whose echo is still unanswered."""
        members = self._membership.members
        for watch in [each for each in self._watches.values() if each.is_worth_a_retry]:
            member = members[watch.name]
            self._context.counters.doubts += watch.doubt(now)
            if not watch.quick.begun:
                self._report(watch, member, now)
                self._pinger.through_any(member, self._watches, now)
                for other in self._watches.values():
                    if not other.unanswered:
                        self._pinger.direct(other, members[other.name], now)
            self._context.emit(SendEcho(member.endpoint.host, watch.echoes.pending))
            self._pinger.direct(watch, member, now)
            watch.retried(punctual=now - due < QUICK_RETRY_S, proven=self._verdicts.link_proven(watch, now))
            self._verdicts.judge(watch, now, by_retries=True)
        if self._awaits_echo():
            self._context.timers.set((TimerKind.QUICK_RETRY, 0), now + QUICK_RETRY_S)

    def _reach_beyond(self, now: float) -> None:
        """Begin to watch the next members before those that are watched already."""
        begun = 0
        for name in self._circle.before(self._me.name):
            if name not in self._watches:
                if begun == _BEYOND or self._watch(name, now) is None:
                    return
                begun += 1

    def _vouch(self, watch: Watch) -> None:
        if watch.misses:
            self._context.counters.vetoes += 1
        watch.vouched()
        if watch.name not in self._targets:
            del self._watches[watch.name]

    # Members

    def _sender(self, name: str, source: Endpoint) -> Member | None:
        """The vipring member of this name, if the packet came from its address."""
        member = self._membership.members.get(name)
        if member is None or name not in self._circle or member.endpoint.host != source.host:
            return None
        return member

    def _pings_dead(self, name: str) -> bool:
        """Whether this node is one of the three that keep pinging this dead member.

        They are the next vipring members. A node that knows no other vipring member counts all members.
        """
        circle = self._circle if len(self._circle) > 1 else self._plain
        return self._me.name in islice(circle.after(name), WATCHERS)

    def _returned(self, member: Member, now: float) -> None:
        """A member that was declared dead is alive. Unless it has restarted, the verdict was wrong."""
        dead = self._healing.remove(member.name)
        if dead is None:
            return
        before, after = Meta.decode(dead[1]), Meta.decode(member.meta)
        # If it was no vipring member when it died, it is another program now.
        restarted = before is None or (after is not None and before.instance != after.instance)
        if not restarted:
            self._context.counters.false_deaths += 1
            self._timeouts.refuted(member.name, now)
