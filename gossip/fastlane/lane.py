"""The heartbeat failure detector. It finds a dead member in about half a second, at any size of ring.

Each member is watched by the next three vipring members, in the order of their names' hashes. Before a watcher accuses
a member, it looks for other causes of the silence. When two watchers agree, they notify all members directly.

memberlist's probes go on underneath. Members without vipring's meta are not watched, and decide by their own timers.
"""

from itertools import islice
from typing import Final

from gossip.context import Context
from gossip.exchange import Exchanges
from gossip.fastconfig import MISSES_MAX, FastLaneConfig
from gossip.fastlane.circle import Circle, is_later
from gossip.fastlane.direct import Direct
from gossip.fastlane.healing import Healing
from gossip.fastlane.probes import PendingProbes, Way
from gossip.fastlane.rhythm import Rhythm
from gossip.fastlane.timeouts import Lateness, Silences
from gossip.fastlane.watch import Watch, WireAnswer
from gossip.member import Member, MemberState
from gossip.meta import Meta, is_ours
from gossip.outputs import MemberDoubtful, StreamPurpose
from gossip.state import Membership
from gossip.timers import TimerKind
from gossip.transmit import Transmitter
from gossip.wire.address import Endpoint
from gossip.wire.messages import Dead, IndirectPing, Ping, Suspect, encode

_WATCHERS: Final = 3
_RELAYS: Final = 2

_BEYOND: Final = 2
"""Further members to watch at each of a member's first two misses. So half a rack that dies is found at once."""

_PROBED_MISSES: Final = 5 * MISSES_MAX
"""Derived: the misses up to which relays and the wire are asked. It exceeds the most that a verdict can need."""

_EXTRA_MAX: Final = 32
"""The most members that are watched at once, beside this node's own three."""

_FRESH_PACES: Final = 3
"""A margin, in paces. A sign of life counts this long: to be asked for agreement, and to prove this node's link."""

_ACCUSATION_PACES: Final = 5
"""A margin, in paces. Another watcher's accusation counts this long. That watcher repeats it every pace."""

_SILENCES_MAX: Final = 256


class FastLane:
    """One node's part: it watches members, accuses them, and declares them dead."""

    def __init__(
        self,
        config: FastLaneConfig,
        context: Context,
        transmitter: Transmitter,
        membership: Membership,
        exchanges: Exchanges,
    ) -> None:
        self._config = config
        self._context = context
        self._transmitter = transmitter
        self._membership = membership
        self._exchanges = exchanges
        self._me = membership.me
        self._probes = PendingProbes(context)
        self._circle = Circle()
        self._circle.add(self._me.name)
        self._plain = Circle()
        self._plain.add(self._me.name)
        self._targets: frozenset[str] = frozenset()
        self._chosen = True
        self._watches: dict[str, Watch] = {}
        self._silences: dict[str, Silences] = {}
        self._heard: dict[str, float] = {}
        self._last_ack: tuple[str, float] = ("", float("-inf"))
        self._other_ack: tuple[str, float] = ("", float("-inf"))
        self._wire_proof = float("-inf")
        self._has_wire = False
        """Whether the application has ever reported the result of an ARP or NDP probe."""
        self._renewed_at = float("-inf")
        self._rhythm = Rhythm(config.pace_s, context.rng)
        self._lateness = Lateness(config.pace_s)
        self._direct = Direct(context, transmitter, config.pace_s)
        self._healing = Healing(context, transmitter, membership, exchanges, self._probes)

    def sizes(self) -> dict[str, int]:
        """The size of each collection, for the simulator's leak check."""
        return {
            "watches": len(self._watches),
            "open questions": len(self._probes),
            "silences": len(self._silences),
            "members heard": len(self._heard),
            "members asked after": len(self._healing),
            "direct messages": len(self._direct),
        }

    # Input from the node

    def changed(self, member: Member, now: float) -> None:
        """A member joined, left, or has another state, meta or address."""
        name = member.name
        if member is self._me:
            return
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
            self._heard.pop(name, None)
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

    def tick_near(self, at: float, within_s: float) -> float:
        """As `SwimNode.tick_near`."""
        return self._rhythm.nearest(at, within_s)

    def come_back(self, now: float) -> None:
        """This node is a member again after a leave. Probes from before that prove nothing."""
        self._watches.clear()
        self._chosen = False
        self._begin(now)
        self._healing.begin(now)

    def fire(self, kind: TimerKind, due: float, now: float) -> None:
        """One of the detector's deadlines has come."""
        if kind is TimerKind.FAST_TICK:
            self._tick(due, now)
        elif kind is TimerKind.DIRECT:
            self._direct.due(now)
        elif not self._membership.leaving:
            self._healing.due(now)

    def _tick(self, due: float, now: float) -> None:
        """A pace is over. Count the misses, and send the next heartbeats."""
        if self._membership.leaving:
            return
        pace = self._config.pace_s
        late = self._lateness.tick(now - due)
        self._choose()
        for watch in list(self._watches.values()):
            if now - watch.asked_at < pace / 2:
                continue
            if watch.unanswered and not late:
                self._miss(watch, now)
            self._ask(watch, now)
            if watch.misses:
                self._judge(watch, now)
        # A verdict in this tick may have ended the last watch. The next tick chooses others.
        if self._watches or not self._chosen:
            self._context.timers.set((TimerKind.FAST_TICK, 0), self._rhythm.ticked(now))

    def acked(self, sequence: int, now: float) -> bool:
        """An ack has arrived. False if it answers no probe of the detector."""
        probe = self._probes.answer(sequence)
        if probe is None:
            return False
        name, way = probe
        if way is Way.HEAL:
            self._healing.acked(name, now)
            return True
        if way is Way.BY_RELAY:
            if (watch := self._watches.get(name)) is not None:
                self._vouch(watch)
        else:
            self._answered(name, now)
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
        """One of memberlist's probes was answered.

        A direct answer counts like that to a heartbeat. A relayed one only resets the misses, and proves no link.
        """
        if direct:
            self._answered(name, now)
        elif (watch := self._watches.get(name)) is not None:
            self._vouch(watch)

    def _answered(self, name: str, now: float) -> None:
        """A member has answered this node directly. So it is alive, and this node's link works both ways."""
        if self._last_ack[0] != name:
            self._other_ack = self._last_ack
        self._last_ack = name, now
        self.heard(name, now)
        watch = self._watches.get(name)
        if watch is None:
            return
        silence = watch.answered(now)
        if silence is not None:
            self._silences_of(name, now).ended(max(1, int(silence / self._config.pace_s)), now)
        if name not in self._targets:
            del self._watches[name]

    def asked(self, name: str, now: float) -> None:
        """A watcher of this node has sent a heartbeat."""
        self.heard(name, now)
        # Only later members are followed. Members that followed each other in a circle might never tick together.
        due = self._rhythm.met(now) if is_later(name, self._me.name) else None
        if due is None or (TimerKind.FAST_TICK, 0) not in self._context.timers:
            return
        # A heartbeat has its whole pace to be answered. The answer may wait in the socket, behind this ping.
        if not any(watch.unanswered for watch in self._watches.values()):
            self._tick(due, now)

    def heard(self, name: str, now: float) -> None:
        """A member has answered or pinged this node."""
        if name in self._circle:
            self._heard[name] = now

    def watchers(self, name: str) -> tuple[str, ...]:
        """The watchers of a vipring member, the nearest first. Empty for any other member."""
        if name not in self._circle:
            return ()
        return tuple(islice(self._circle.after(name), _WATCHERS))

    def doubts(self) -> dict[str, float]:
        """The watched members that have missed an answer since their last one, and since when."""
        return {name: each.doubted_at for name, each in self._watches.items() if each.doubted_at is not None}

    def watched_by(self, name: str) -> bool:
        """Whether this member is a watcher of this node."""
        return name in self._circle.next_after(self._me.name, _WATCHERS)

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
        watch = self._watch(member.name, now)
        if watch is not None:
            watch.accusers[accuser.name] = now
            # This node's accusation may be old, and its link may have failed since. The next tick checks again.
            if watch.accused and self._link_proven(watch, now):
                self._conclude(watch, self._jury(watch.name, now), now)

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
        return suspected and not self._is_fresh(verdict.node, now)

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
        self._direct.tell(self._others() + plain, self._membership.own_alive(), now)
        return True

    def wire_evidence(self, name: str, answer: WireAnswer, *, own_link_proven: bool, now: float) -> None:
        """The application has probed a member by ARP or NDP."""
        self._has_wire = True
        if own_link_proven:
            self._wire_proof = now
        watch = self._watches.get(name)
        if watch is None or not watch.doubtful:
            return
        watch.wire = answer
        if answer is WireAnswer.ANSWERED:
            self._vouch(watch)

    def give_up(self, name: str) -> None:
        """A dead member will not come back."""
        self._healing.remove(name)

    # Watching

    def _choose(self) -> None:
        """Watch the three members before this node. Stop watching any other that has answered."""
        if self._chosen:
            return
        self._chosen = True
        before = list(islice(self._circle.before(self._me.name), _WATCHERS))
        self._targets = frozenset(before)
        # Not in the set's order, which differs from run to run. A simulation must replay from its seed.
        for name in before:
            self._watches.setdefault(name, Watch(name))
        for name in [name for name, watch in self._watches.items() if not watch.unanswered]:
            if name not in self._targets:
                del self._watches[name]

    def _watch(self, name: str, now: float) -> Watch | None:
        """The watch of a member. A new one begins at once, unless there are too many."""
        watch = self._watches.get(name)
        if watch is None and len(self._watches) < _WATCHERS + _EXTRA_MAX:
            watch = self._watches[name] = Watch(name)
            self._ask(watch, now)
        return watch

    def _ask(self, watch: Watch, now: float) -> None:
        member = self._membership.members.get(watch.name)
        if member is None or not member.state.present:
            return
        watch.asked_at = now
        ping = self._ping(member, Way.DIRECT, now)
        if watch.accused:
            # The accusation goes with the ping, so that the member can refute it at once.
            accusation = Suspect(member.incarnation, member.name, self._me.name)
            self._transmitter.send_together(member, [encode(ping), encode(accusation)])
        else:
            self._transmitter.send_alone(member.endpoint, encode(ping))

    def _ping(self, member: Member, way: Way, now: float) -> Ping:
        me = self._me
        return Ping(self._probes.ask(member.name, way, now), member.name, me.addr, me.port, me.name)

    def _miss(self, watch: Watch, now: float) -> None:
        if not watch.doubtful:
            self._context.counters.doubts += 1
        watch.missed(now, proven=self._proven_since(watch, watch.asked_at))
        if watch.misses > _PROBED_MISSES:
            return
        member = self._membership.members[watch.name]
        if watch.misses <= 2:
            self._reach_beyond(now)
        self._ask_relays(member, now)
        if watch.misses == self._config.misses_without_wire // 2 and watch.wire is WireAnswer.NO_WIRE:
            wait_s = self._config.pace_s * self._config.misses_without_wire
            ping = self._ping(member, Way.BY_TCP, now)
            self._exchanges.open(StreamPurpose.PING, member.endpoint, now, timeout_s=wait_s, ping=ping)
        heard_at = self._heard.get(watch.name)
        self._context.emit(MemberDoubtful(member.view(), watch.misses, heard_at, self._delays(watch, now)))

    def _reach_beyond(self, now: float) -> None:
        """Begin to watch the next members before those that are watched already."""
        begun = 0
        for name in self._circle.before(self._me.name):
            if name not in self._watches:
                if begun == _BEYOND or self._watch(name, now) is None:
                    return
                begun += 1

    def _ask_relays(self, member: Member, now: float) -> None:
        me = self._me
        relays = self._membership.pick(
            _RELAYS,
            lambda other: (
                other.state is MemberState.ALIVE
                and other is not me
                and other is not member
                and not (other.name in self._watches and self._watches[other.name].doubtful)
            ),
        )
        for relay in relays:
            sequence = self._probes.ask(member.name, Way.BY_RELAY, now)
            request = IndirectPing(
                sequence, member.addr, member.port, member.name, False, me.addr, me.port, me.name
            )
            self._transmitter.send_alone(relay.endpoint, encode(request))
            if relay.name not in self._watches:
                # If all watched members are silent, only this answer can prove this node's link in time.
                self._transmitter.send_alone(relay.endpoint, encode(self._ping(relay, Way.DIRECT, now)))

    def _vouch(self, watch: Watch) -> None:
        if watch.misses:
            self._context.counters.vetoes += 1
        watch.vouched()
        if watch.name not in self._targets:
            del self._watches[watch.name]

    # Judging

    def _judge(self, watch: Watch, now: float) -> None:
        """Accuse a member that has been silent for long enough, and declare it dead if others agree."""
        needed = self._needed(watch, now)
        if watch.misses < needed:
            return
        if watch.counted < needed or not self._link_proven(watch, now):
            if not watch.unproven:
                watch.unproven = True
                self._context.counters.vetoes += 1
            return
        member = self._membership.members[watch.name]
        accusation = Suspect(member.incarnation, member.name, self._me.name)
        if not watch.accused:
            watch.accused = True
            self._membership.suspect(accusation, now)
        jury = self._jury(watch.name, now)
        request = encode(Suspect(member.incarnation, member.name, self._me.name, fast=True))
        for other in jury:
            self._transmitter.send_together(other, [request])
        self._conclude(watch, jury, now)

    def _needed(self, watch: Watch, now: float) -> int:
        """The consecutive misses after which the member is accused."""
        config = self._config
        base = config.misses if watch.wire is WireAnswer.SILENT else config.misses_without_wire
        past = self._silences.get(watch.name)
        longest = past.longest(now) if past is not None else 0
        return min(MISSES_MAX, max(base, 2 * longest)) * self._lateness.stretch

    def _delays(self, watch: Watch, now: float) -> tuple[str, ...]:
        """What keeps `_judge` from accusing a member that has missed the usual number of answers."""
        if watch.misses < self._config.misses or watch.accused:
            return ()
        past = self._silences.get(watch.name)
        delays = {
            "recentSilence": past is not None and 2 * past.longest(now) > self._config.misses,
            "lateWatcher": self._lateness.stretch > 1,
            "noWire": watch.wire is WireAnswer.NO_WIRE,
            "watcherCutOff": watch.unproven,
        }
        return tuple(code for code, applies in delays.items() if applies)

    def _link_proven(self, watch: Watch, now: float) -> bool:
        """Whether this node's link was proven recently, and after the doubt began."""
        assert watch.doubted_at is not None
        return self._proven_since(watch, max(watch.doubted_at, now - _FRESH_PACES * self._config.pace_s))

    def _proven_since(self, watch: Watch, since: float) -> bool:
        """Whether someone other than the watched member has answered since then. True too if nobody exists who could."""
        if not self._has_wire and not self._has_third(watch.name):
            return True
        ack = self._other_ack if self._last_ack[0] == watch.name else self._last_ack
        return ack[1] >= since or self._wire_proof >= since

    def _has_third(self, name: str) -> bool:
        """Whether the ring has a member beside this node and that one.

        A dead one counts too: a node that finds one member after another silent has reason to doubt its own link.
        """
        return len(self._healing) > 0 or any(
            member.state.present and member.name != name and member is not self._me
            for member in self._membership.members.values()
        )

    def _jury(self, name: str, now: float) -> list[Member]:
        """The members to ask for agreement: the next ones after this member that were heard recently."""
        jury: list[Member] = []
        for other in self._circle.after(name):
            if other != self._me.name and self._is_fresh(other, now):
                jury.append(self._membership.members[other])
                if len(jury) == _WATCHERS:
                    break
        return jury

    def _is_fresh(self, name: str, now: float) -> bool:
        """Whether a member was heard recently."""
        return now - self._heard.get(name, float("-inf")) <= _FRESH_PACES * self._config.pace_s

    def _conclude(self, watch: Watch, jury: list[Member], now: float) -> None:
        horizon = now - _ACCUSATION_PACES * self._config.pace_s
        agreeing = 1 + sum(at >= horizon for at in watch.accusers.values())
        if agreeing < min(self._config.agreement, 1 + len(jury)):
            return
        member = self._membership.members[watch.name]
        self._context.counters.verdicts += 1
        verdict = Dead(member.incarnation, member.name, self._me.name, fast=True)
        # The dead member is notified too, so that it can refute a wrong verdict.
        # Its watchers decide at the same moment, so each begins at another place in the circle.
        recipients = self._others()
        watchers = self.watchers(watch.name)
        if self._me.name in watchers:
            start = len(recipients) * watchers.index(self._me.name) // len(watchers)
            recipients = recipients[start:] + recipients[:start]
        self._membership.dead(verdict, now)
        self._direct.tell(recipients, encode(verdict), now)

    # Members

    def _others(self) -> list[Member]:
        members = self._membership.members
        return [members[name] for name in self._circle if name != self._me.name]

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
        return self._me.name in islice(circle.after(name), _WATCHERS)

    def _silences_of(self, name: str, now: float) -> Silences:
        if name not in self._silences and len(self._silences) >= _SILENCES_MAX:
            self._silences = {name: past for name, past in self._silences.items() if past.longest(now)}
        return self._silences.setdefault(name, Silences())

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
            self._silences_of(member.name, now).refuted(now)
