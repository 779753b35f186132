"""Sends heartbeats to the monitored members, counts the missed ones, and probes a silent member in other ways."""

from collections.abc import Callable
from itertools import islice
from typing import Final

from gossip.context import Context
from gossip.diagnostics import PathQuality, RingDiagnostics
from gossip.fastconfig import MISSES_MAX, QUICK_RETRY_S, FastLaneConfig
from gossip.fastlane.circle import WATCHERS, Circle, is_later
from gossip.fastlane.echoes import NONCE_BYTES
from gossip.fastlane.loss import PacketLoss
from gossip.fastlane.pinger import Pinger
from gossip.fastlane.quorum import Quorum
from gossip.fastlane.schedule import Schedule
from gossip.fastlane.timeouts import Timeouts
from gossip.fastlane.watch import Watch, WireAnswer
from gossip.member import Member, MemberState
from gossip.outputs import MemberDoubtful, SendEcho
from gossip.state import Membership
from gossip.timers import TimerKind

_BEYOND: Final = 2
"""How many more members this node starts to monitor when a member misses its first or second heartbeat.

If many nodes fail together, as in a rack, this detects the dead members whose own monitors have died too.
"""

_PROBED_MISSES: Final = 5 * MISSES_MAX
"""Indirect pings and ARP or NDP probes of a silent member stop after this many missed heartbeats.

The value exceeds the highest number of missed heartbeats that can be required to accuse a member.
"""

_EXTRA_MAX: Final = 32
"""The maximum number of members monitored in addition to the regular three.

With fewer, a rack failure is detected later. Each costs one probe per heartbeat interval.
"""


class Monitor:
    """Sends heartbeats to the monitored members, and passes those that miss some to `Quorum`, which may accuse them.

    `entropy` supplies the nonces of ICMP echoes. Without it, all heartbeats are signed pings.
    """

    def __init__(
        self,
        config: FastLaneConfig,
        context: Context,
        membership: Membership,
        *,
        circle: Circle,
        pinger: Pinger,
        timeouts: Timeouts,
        quorum: Quorum,
        entropy: Callable[[int], bytes] | None,
    ) -> None:
        self.schedule: Final = Schedule(config, context)
        self._config = config
        self._context = context
        self._membership = membership
        self._me = membership.me
        self._circle = circle
        self._pinger = pinger
        self._timeouts = timeouts
        self._quorum = quorum
        self._entropy = entropy
        self._nonce = b""
        self._watches: dict[str, Watch] = {}
        self._losses: dict[str, PacketLoss] = {}
        """Each monitored member's loss statistics.

        They are kept when it is declared dead, which heavy loss can cause.
        """
        self._targets: frozenset[str] = frozenset()
        """The members that this node monitors permanently.

        Others, added on a suspected failure, stay until they answer.
        """
        self._nearest = ""
        self._chosen = True

    def __len__(self) -> int:
        return len(self._watches)

    def is_idle(self) -> bool:
        """Whether all known members are alive and have several monitors, and no recent heartbeat was lost."""
        watched = len(self._circle) == len(self._membership.members) and len(self._targets) > 1
        return watched and all(watch.echoes.reliable and not watch.silent for watch in self._watches.values())

    def diagnostics(self, now: float) -> RingDiagnostics:
        """Return a snapshot of the monitored members' heartbeats."""
        watches = self._watches
        regular = (watches[name] for name in sorted(self._targets & watches.keys()))
        return RingDiagnostics(
            silent_since=self.silent_since(),
            without_echoes=tuple(
                watch.name for watch in regular if watch.echoes.filtered or self._entropy is None
            ),
            loss_percent={name: lost for name, loss in self._losses.items() if (lost := loss.percent(now))},
            round_trip_ms={
                name: round(1000 * seconds, 1)
                for name, loss in self._losses.items()
                if (seconds := loss.round_trip_s(now)) is not None
            },
        )

    def path_qualities(self, now: float) -> dict[str, PathQuality]:
        """Classify the path to each permanently monitored member. Empty while all answer their ICMP echoes."""
        regular = [watch for name, watch in self._watches.items() if name in self._targets]
        if all(watch.echoes.reliable for watch in regular):
            return {}
        return {
            watch.name: watch.loss.quality(now, echoes_lost=not watch.echoes.reliable) for watch in regular
        }

    def silent_since(self) -> dict[str, float]:
        """Return the time of the first missed heartbeat for each monitored member that is currently silent."""
        return {
            name: watch.first_miss_at
            for name, watch in self._watches.items()
            if watch.first_miss_at is not None
        }

    def circle_changed(self) -> None:
        """Note a membership change, so that the next heartbeat interval selects the members to monitor again."""
        self._chosen = False

    def remove(self, name: str) -> bool:
        """Stop monitoring a member, and return whether it was monitored."""
        self._chosen = False
        watch = self._watches.pop(name, None)
        return watch is not None

    def reset(self) -> None:
        """Discard the state of all monitored members."""
        self._watches.clear()
        self._chosen = False

    def fire(self, kind: TimerKind, due: float, now: float) -> None:
        """Handle the timer FAST_TICK, MISSED_SLOT or QUICK_RETRY, whose deadline was `due`."""
        if kind is TimerKind.FAST_TICK:
            awaited = (watch for watch in self._watches.values() if watch.unanswered)
            until = min((watch.next_miss_at(self._config.pace_s) for watch in awaited), default=now)
            if not self.schedule.postpone(until, now):
                self._tick(due, now)
        elif kind is TimerKind.MISSED_SLOT:
            self.schedule.rhythm.wake(due - self._config.pace_s / 2)
            self._tick(due, now)
        else:
            self._retry(due, now)

    def _tick(self, due: float, now: float) -> None:
        """End a heartbeat interval: count the missed heartbeats, and send the next ones."""
        if self._membership.leaving:
            return
        interval = self._config.pace_s
        skipped = self.schedule.rhythm.skipped
        late = self._timeouts.lateness.tick(now - due, skipped)
        self._choose(now)
        if self._entropy is not None:
            self._nonce = self._entropy(NONCE_BYTES)
        # While any monitored member is silent, send signed pings to all of them. This node must show that its own link
        # works before it accuses anyone, and unsigned ICMP echo replies are not accepted for that.
        any_silent = any(watch.unanswered or watch.silent for watch in self._watches.values())
        signs_nearest = self.schedule.begin_tick(now, monitors=len(self._targets))
        signed_target = self._nearest if signs_nearest else ""
        members = self._membership.members
        for watch in list(self._watches.values()):
            if skipped:
                watch.record_skipped(skipped)
            if now - watch.sent_at < interval / 2:
                continue
            if not late:
                watch.interval_ended(now)
                if watch.unanswered:
                    self._handle_miss(watch, now)
            suspected = members[watch.name].state is not MemberState.ALIVE
            signed = any_silent or suspected or watch.name == signed_target or not watch.echoes.reliable
            self._send_heartbeat(watch, now, signed=signed)
            if watch.misses:
                self._quorum.judge(watch, now)
        if self._config.quick and self._awaits_echo():
            self._context.timers.set((TimerKind.QUICK_RETRY, 0), now + QUICK_RETRY_S)
        # Schedule the next tick if any member is monitored, or if the members to monitor must be selected again.
        if self._watches or not self._chosen:
            self.schedule.end_tick(now)

    def _skip_if_idle(self) -> None:
        """Save CPU time by sleeping through the heartbeat intervals in which other monitors check the same members.

        This requires that all monitored members answer, and that this node's timers fire on time.
        """
        if (
            self._chosen
            and self.schedule.slots.spare_ticks
            and self._timeouts.lateness.factor == 1
            and all(watch.is_healthy for watch in self._watches.values())
        ):
            self.schedule.skip_spare_ticks()

    def handle_echo(self, host: str, nonce: bytes | None) -> None:
        """Handle an ICMP echo reply from `host`, or its "port unreachable" if `nonce` is None."""
        members = self._membership.members
        for watch in self._watches.values():
            if members[watch.name].endpoint.host == host:
                if nonce is None:
                    watch.record_refusal()
                else:
                    watch.record_echo(nonce)
        if self._config.quick and not self._awaits_echo():
            self._context.timers.cancel((TimerKind.QUICK_RETRY, 0))
        self._skip_if_idle()

    def handle_alert(self, name: str, now: float) -> None:
        """Handle another node's request to ping the member `name` for it, as a sign that `name` missed a heartbeat.

        This node might not have noticed by itself: the member's kernel answers ICMP echoes even if its process hangs.
        """
        watch = self._watches.get(name)
        if watch is not None and self.schedule.slots.spare_ticks:
            watch.record_miss_elsewhere(now - self._config.pace_s)
        self.schedule.wake(now)
        if watch is None or not watch.echo_only or self._membership.leaving:
            return
        if not watch.unanswered:
            watch.record_miss(now, proven=False, skipped=self.schedule.slots.spare_ticks > 0)
            self._send_heartbeat(watch, now)
        elif now - watch.sent_at < self._config.pace_s / 4:
            # Our ICMP echo has only just been sent, since all monitors send heartbeats at the same time. Add a signed
            # ping, because the member's kernel will answer the echo even if its process hangs.
            self._send_heartbeat(watch, now)

    def handle_ack(self, name: str, sequence: int, now: float, *, direct: bool) -> None:
        """Handle the ack to one of the failure detector's own UDP pings."""
        watch = self._watches.get(name)
        if (loss := self._losses.get(name) if watch is None else watch.loss) is not None:
            loss.record_answer(sequence, now)
        self.record_ping_answer(name, now, direct=direct)

    def handle_tcp_answer(self, name: str) -> None:
        """Reset the missed heartbeats of a member that has answered a TCP ping."""
        if (watch := self._watches.get(name)) is not None:
            self._handle_indirect_reply(watch)

    def record_ping_answer(self, name: str, now: float, *, direct: bool) -> None:
        """Record that a member has answered a ping, including one of memberlist's regular probes.

        A direct ack counts as an answered heartbeat. An indirect ack only resets the count of missed heartbeats, and
        does not verify this node's link.
        """
        if direct:
            self._record_answer(name, now)
        elif (watch := self._watches.get(name)) is not None:
            self._handle_indirect_reply(watch)

    def _record_answer(self, name: str, now: float) -> None:
        """A member has answered this node directly. So it is alive, and this node's link works both ways."""
        self._quorum.link.record_answer(name, now)
        self._record_heard(name, now)
        watch = self._watches.get(name)
        if watch is None:
            return
        stalled = watch.stalled
        silence = watch.record_answer(now)
        if silence is not None:
            self._timeouts.record_recovery(name, silence, now, stalled=stalled)
        if name not in self._targets:
            del self._watches[name]
        self._skip_if_idle()

    def handle_ping(self, name: str, now: float) -> None:
        """Handle a signed ping from a member that monitors this node, and align our heartbeats with the sender's."""
        self._record_heard(name, now)
        # Align heartbeat timing with the sender only if its name hash is higher. Members that aligned with each other
        # in a cycle might never converge.
        follow = is_later(name, self._me.name)
        nearest = name in self._circle.next_after(self._me.name, 1)
        due = self.schedule.record_ping(now, nearest=nearest, follow=follow)
        if due is None:
            return
        # Start the next heartbeat interval early only if all heartbeats are answered. Otherwise an ack that is still
        # waiting in the socket's buffer would be counted as missed.
        if not any(watch.unanswered for watch in self._watches.values()):
            self._tick(due, now)

    def _record_heard(self, name: str, now: float) -> None:
        """Record the time at which a member answered or pinged this node."""
        if name in self._circle:
            self._quorum.heard.pop(name, None)
            self._quorum.heard[name] = now

    def has_accused(self, name: str) -> bool:
        """Whether this node currently accuses a member."""
        return name in self._watches and self._watches[name].accused

    def handle_accusation(self, name: str, accuser: str, now: float) -> None:
        """Record another monitor's accusation, and start monitoring the accused member if necessary."""
        self.schedule.wake(now)
        watch = self._start_watching(name, now)
        if watch is not None:
            self._quorum.record_agreement(watch, accuser, now)

    def receive_wire_evidence(
        self, name: str, answer: WireAnswer, *, own_link_proven: bool, now: float
    ) -> None:
        """Apply the result of the application's ARP or NDP probe of a silent member."""
        self._quorum.link.record_probe_result(now, proven=own_link_proven)
        watch = self._watches.get(name)
        if watch is None or not watch.silent:
            return
        watch.record_probe_result(answer)
        if answer is WireAnswer.ANSWERED:
            self._handle_indirect_reply(watch)
        else:
            self._quorum.judge(watch, now, by_retries=True)

    def _choose(self, now: float) -> None:
        """Select the members to monitor: the three that precede this node in the order of name hashes.

        Stop monitoring any other member, unless a heartbeat to it is still unanswered.
        """
        if self._chosen:
            return
        self._chosen = True
        before = list(islice(self._circle.before(self._me.name), WATCHERS))
        self._targets = frozenset(before)
        self._nearest = next(iter(before), "")
        self._losses = {name: loss for name, loss in self._losses.items() if not loss.is_stale(now)}
        # Iterate over the list, because a set's order differs between runs, and simulations must be reproducible.
        for name in before:
            if name not in self._watches:
                self._watches[name] = Watch(name, self._losses.get(name))
            self._losses[name] = self._watches[name].loss
        for name in [name for name, watch in self._watches.items() if not watch.unanswered]:
            if name not in self._targets:
                del self._watches[name]

    def _start_watching(self, name: str, now: float) -> Watch | None:
        """Return a member's monitoring state, and start monitoring it if necessary. None if too many are monitored."""
        watch = self._watches.get(name)
        if watch is None and len(self._watches) < WATCHERS + _EXTRA_MAX:
            watch = Watch(name, self._losses.get(name))
            self._watches[name] = watch
            self._send_heartbeat(watch, now)
        return watch

    def _send_heartbeat(self, watch: Watch, now: float, *, signed: bool = True) -> None:
        member = self._membership.members.get(watch.name)
        if member is None or not member.state.present:
            return
        watch.record_heartbeat(now, signed=signed)
        if self._nonce:
            echo_is_due = watch.echoes.send(self._nonce, now)
            if echo_is_due:
                self._context.emit(SendEcho(member.endpoint.host, self._nonce))
        if signed:
            self._pinger.direct(watch, member, now)

    def _handle_miss(self, watch: Watch, now: float) -> None:
        began = watch.begin_silence(now)
        self._context.counters.doubts += began
        watch.record_miss(now, proven=self._quorum.proven_since(watch, watch.sent_at))
        if watch.misses > _PROBED_MISSES:
            return
        member = self._membership.members[watch.name]
        if watch.misses <= 2:
            self._reach_beyond(now)
        self._pinger.through_any(member, self._watches, now)
        if watch.silent_intervals <= 2 and self._entropy is not None:
            # Alert the silent member's other monitors, by asking them to ping it for us. They might be sending it only
            # ICMP echoes, which do not reveal a hung process.
            for name in self._circle.watchers(watch.name):
                if name != self._me.name:
                    self._pinger.through(self._membership.members[name], member, now)
        if watch.misses == self._config.misses_without_wire // 2 and watch.wire is WireAnswer.NO_WIRE:
            self._pinger.over_tcp(member, now, self._config.pace_s * self._config.misses_without_wire)
        self._report(watch, member, now)

    def _report(self, watch: Watch, member: Member, now: float) -> None:
        """Emit `MemberDoubtful`, so that the application probes the silent member by ARP or NDP."""
        # Report the time of last contact only if the member has answered a heartbeat. Other contact is too sporadic to
        # show when its silence began.
        if (heard_at := watch.heard_at) is not None:
            heard_at = max(heard_at, self._quorum.heard.get(watch.name, heard_at))
        delays = self._quorum.delays(watch, now)
        self._context.emit(MemberDoubtful(member.view(), max(1, watch.misses), heard_at, delays))

    def _awaits_echo(self) -> bool:
        return any(watch.is_worth_a_retry for watch in self._watches.values())

    def _retry(self, due: float, now: float) -> None:
        """With the setting `quick`, probe each member again whose ICMP echo is still unanswered."""
        members = self._membership.members
        for watch in [watch for watch in self._watches.values() if watch.is_worth_a_retry]:
            member = members[watch.name]
            began = watch.begin_silence(now)
            self._context.counters.doubts += began
            if not watch.quick.begun:
                self._report(watch, member, now)
                self._pinger.through_any(member, self._watches, now)
                for other in self._watches.values():
                    if not other.unanswered:
                        self._pinger.direct(other, members[other.name], now)
            self._context.emit(SendEcho(member.endpoint.host, watch.echoes.pending))
            self._pinger.direct(watch, member, now)
            watch.record_retry(
                punctual=now - due < QUICK_RETRY_S, proven=self._quorum.link_proven(watch, now)
            )
            self._quorum.judge(watch, now, by_retries=True)
        if self._awaits_echo():
            self._context.timers.set((TimerKind.QUICK_RETRY, 0), now + QUICK_RETRY_S)

    def _reach_beyond(self, now: float) -> None:
        """Start monitoring a few more of the members that precede this node in the order of name hashes.

        It is called when a member falls silent. If many nodes have failed together, some might have no monitor left.
        """
        begun = 0
        for name in self._circle.before(self._me.name):
            if name not in self._watches:
                if begun == _BEYOND:
                    return
                watch = self._start_watching(name, now)
                if watch is None:
                    return
                begun += 1

    def _handle_indirect_reply(self, watch: Watch) -> None:
        if watch.misses:
            self._context.counters.vetoes += 1
        watch.record_indirect_reply()
        if watch.name not in self._targets:
            del self._watches[watch.name]
