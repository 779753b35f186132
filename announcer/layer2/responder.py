"""The core of the responder process: which requests it answers, and when it must be silent. Sans-IO.

Three safeguards keep it from answering for an address that another node may own by now:

* The lease. The speaker renews it. After LEASE_S without a renewal, judged by when the renewals were sent, the
  table is emptied. An expired lease is never renewed, and later commands for that table are ignored. Only a
  command of the new epoch fills the table again.
* Stall detection. If this process did not run for more than GAP_S, it drops the queued requests and the overdue
  gratuitous frames.
* The link. If an interface disappears or changes its MAC, its earlier state is never used for a reply.

After `Introduce`, the responder probes before it answers for an address (announcer/layer2/claims/book.py). It
also signs its replies to members' probes.

In this folder, lease.py has the lease, addresstable.py changes the table, and links.py follows the interfaces.
"""

from collections.abc import Callable, Iterable, Mapping
from math import inf

from announcer.layer2.addresstable import AddressTable
from announcer.layer2.announcements import Announcements
from announcer.layer2.answered import AnsweredRequests
from announcer.layer2.claims.book import ClaimBook
from announcer.layer2.claims.healprobes import HealProbes
from announcer.layer2.conflictdetection import ConflictDetector
from announcer.layer2.counts import Counts
from announcer.layer2.gratuitous import FRAMES_PER_S, Due, GratuitousSchedule
from announcer.layer2.heard import HeardMembers
from announcer.layer2.lease import Lease
from announcer.layer2.links import Links
from announcer.layer2.members import MemberFrames
from announcer.layer2.messages import (
    Able,
    Add,
    Ask,
    AskGateway,
    Command,
    Confine,
    EndStandIn,
    ForgetAddresses,
    ForgetHistory,
    ForgetMembers,
    GatewayEvidence,
    HandOver,
    InterfaceFailed,
    Introduce,
    LeaseExpired,
    LimitArp,
    Locate,
    Lose,
    MemberEvidence,
    Members,
    Pace,
    Ping,
    Remove,
    Renew,
    Repeat,
    RepeatEvery,
    ResponderEvent,
    Sighted,
    Stalled,
    StandIn,
)
from announcer.layer2.periodic import PeriodicAnnouncements
from announcer.layer2.pings import Pings
from announcer.layer2.priority import Priorities
from announcer.layer2.segment.evidence import MemberProbes
from announcer.layer2.segment.gatewaycheck import GatewayCheck
from announcer.layer2.segment.gateways import Gateway
from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.linkcheck import CHECK_S, LinkCheck
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.segment.places import Places
from announcer.layer2.segment.ports import PortState
from announcer.layer2.segment.requesters import Requesters
from announcer.layer2.segment.sender import Outgoing
from announcer.layer2.standins import StandIns
from announcer.layer2.unsigned import UnsignedFrames
from announcer.layer2.wire import arp
from announcer.layer2.wire.echo import MULTICAST
from announcer.layer2.wire.frame import REPLY, DropReason, Wire, unpacked
from announcer.layer2.wire.signed import Kind, Signer

# The IPv6 modules stay out of the ARP responder's memory.
lazy from announcer.layer2.segment.groups import Groups
lazy from announcer.layer2.wire.mld import parse_query

LEASE_S = 1.5
"""How long the responder keeps answering without a renewal. The speaker renews about five times in that time.
With a lower value, a busy speaker loses its addresses. With a higher one, a hung speaker keeps them for longer."""
GAP_S = 0.25
"""If this process does not run for longer than this, it has stalled (docs/internals/layer2.md#fencing).
With a lower value, ordinary scheduling delays interrupt the answers. With a higher one, the responder may
answer for an address that another node has taken over meanwhile."""
FRAMES_AT_ONCE = 64
"""The most gratuitous frames that are sent before pending requests are read again.
With a higher value, requests wait longer during a takeover.
"""
QUIET_S = 1.1
"""For this long after `handle_timer`, a watchdog renewal from the speaker does not trigger another `handle_timer`.
The value is just over 1 s, because a node that owns addresses runs its timers every second anyway. A lower value costs
CPU time when idle. A higher one makes the counters of dropped frames lag.
"""
_SENDER_IP = 28
"""The offset of the sender's address in an ARP request."""


class ResponderCore:
    """Answers ARP or NDP for a table of addresses while its lease is valid. Times are monotonic seconds.

    After every call, report `take_outputs`, send `take_frames`, and schedule `handle_timer` for
    `next_deadline`. Received bytes never raise.
    """

    def __init__(
        self,
        *,
        now: float,
        entropy: Callable[[int], bytes],
        wire: Wire = arp,
        lease_s: float = LEASE_S,
        gap_s: float = GAP_S,
        frames_per_s: float = FRAMES_PER_S,
        frames_at_once: int = FRAMES_AT_ONCE,
    ) -> None:
        self.stalled = False
        """Received frames are dropped until `resume`, because they queued up while this process did not run."""
        self.busy = False
        """Whether the caller must run `handle_timer` and collect frames and events now, before the next deadline.
        It is set when a received frame may have changed state, or when many sent replies are not yet in the metrics.
        """
        self._wire = wire
        self._entropy = entropy
        self._mark = wire.mark
        self._marked = wire.marked
        self._has_echoes = wire.version == 4
        self.pings = Pings(now=now)
        """Decides which ICMP echo requests are answered."""
        self._uncounted = b""
        """The latest request for an address that has no counters, such as a member's probe of this node's own address.
        `reply_sent` leaves a successful reply to this frame out of the metrics, which are about announced addresses.
        """
        self._quiet_until = -inf
        self._lease = Lease(lease_s)
        self._gap_s = gap_s
        self._ran = now
        self._counts = Counts(now)
        neighbours = Neighbours(wire)
        self._neighbours = neighbours
        self._limit = neighbours.sender.limit
        self._schedule = GratuitousSchedule(
            frames_per_s=frames_per_s,
            burst=frames_at_once,
            now=now,
            forms=wire.announced_as,
            limit=self._limit,
        )
        self._outputs: list[ResponderEvent] = []
        self._groups = None
        if wire.version == 6:
            self._groups = Groups(neighbours.selection, neighbours.sender)
            self._parse_query = parse_query
        priorities = Priorities()
        self._claims = ClaimBook(neighbours, priorities, entropy, now=now)
        self._member_probes = MemberProbes(
            neighbours.members, neighbours.sender, neighbours.link_probes, entropy
        )
        self._gateway_check = GatewayCheck(neighbours)
        self._link_check = LinkCheck(
            neighbours.selection, neighbours.members, neighbours.link_probes, entropy
        )
        self._watch_at = now
        self._heard = HeardMembers(neighbours.selection, neighbours.members, neighbours.sender)
        self._requesters = Requesters()
        self._heal_probes = HealProbes(neighbours.ring, neighbours.members, neighbours.sender, entropy)
        self._places = Places()
        self._stand_ins = StandIns(neighbours)
        self._conflicts = ConflictDetector(neighbours, self._places, entropy, now=now)
        self._unsigned = UnsignedFrames(
            neighbours=neighbours, places=self._places, claims=self._claims, conflicts=self._conflicts
        )
        self._members = MemberFrames(
            neighbours=neighbours,
            claims=self._claims,
            member_probes=self._member_probes,
            heal_probes=self._heal_probes,
            requesters=self._requesters,
            conflicts=self._conflicts,
            unsigned=self._unsigned,
        )
        self._answered = AnsweredRequests(
            neighbours=neighbours,
            counts=self._counts,
            members=self._members,
            requesters=self._requesters,
            unsigned=self._unsigned,
        )
        self._announcements = Announcements(
            self._schedule,
            neighbours=neighbours,
            requesters=self._requesters,
            flush_requests=self._answered.count,
            priorities=priorities,
        )
        self._addresses = AddressTable(
            neighbours=neighbours,
            claims=self._claims,
            priorities=priorities,
            announcements=self._announcements,
            conflicts=self._conflicts,
            counts=self._counts,
            requesters=self._requesters,
            sightings=self._members.sightings,
            pings=self.pings,
            groups=self._groups,
            outputs=self._outputs,
        )
        self._links = Links(
            neighbours=neighbours,
            link_check=self._link_check,
            claims=self._claims,
            table=self._addresses.announced,
            announcements=self._announcements,
            answered=self._answered,
            requesters=self._requesters,
            groups=self._groups,
            outputs=self._outputs,
        )
        # `receive_frame` reads these live views for every request, so it gets direct references.
        self._table = self._addresses.announced
        self._interfaces = self._links.interfaces
        self._confined = neighbours.selection.confined
        self._periodic = PeriodicAnnouncements(
            self._schedule,
            forms=wire.announced_as,
            addresses=self._table,
            interfaces=lambda: self._interfaces,
            may_send=self._addresses.owns_on,
        )

    def observe(self, now: float) -> bool:
        """Record that this process runs at `now`. Call it first on every wake-up.

        True if the process has stalled.
        """
        self._limit.observe(now)
        gap = now - self._ran
        self._ran = max(self._ran, now)
        if gap <= self._gap_s:
            return False
        self.stalled = True
        self._schedule.skip_overdue(now)
        self._outputs.append(Stalled(now, gap))
        return True

    def resume(self, now: float) -> None:
        """Resume answering after a process stall. Call it once all input that queued up has been passed in.

        Answering stays suspended if the process has just stalled again. Other nodes may have taken over meanwhile, so
        the responder probes for each address before it answers for it again.
        """
        stalled_again = self.observe(now)
        if self.stalled and not stalled_again:
            self.stalled = False
            self._link_check.restart(now)
            self._member_probes.restart(now)
            self._claims.fence(now)
            self._drain_outputs(now)
            # Restart the gratuitous announcements that were discarded because of the stall. In a ring, probing for each
            # address again leads to new announcements, but a standalone speaker does not probe.
            self._announcements.resume(now)

    def receive_command(self, command: Command, *, now: float) -> None:
        """Apply a command of the speaker. Renewals and table changes from an earlier epoch are ignored."""
        match command:
            case Introduce(name=name, keys=keys):
                self._neighbours.hellos.introduce(Signer(name, keys, self._wire), now)
                self._neighbours.repeated.clear()
            case Members():
                self._set_members(command, now)
            case Able(able=able, names=names, prefixes=prefixes):
                self._neighbours.ring.set_able(names, able=able, lost=prefixes)
            # Store the node addresses only of members whose frames may arrive unsigned, to identify those frames.
            case Locate(plain=plain, places=places) if plain or self._wire.loses_trailers:
                self._places.locate(places, plain=plain)
            case Lose() | ForgetMembers() | ForgetAddresses() | ForgetHistory():
                self._forget(command)
            case Repeat(addresses=addresses):
                self._claims.repeat(addresses, now)
            case Pace() | LimitArp() | RepeatEvery() | Ping() | Confine() | StandIn() | EndStandIn():
                self._set(command, now)
            case Ask(name=member, address=address):
                self._member_probes.ask(member, address, now, alive=self._neighbours.ring.is_alive(member))
            case AskGateway(name=member, address=address):
                self._gateway_check.ask(member, address, now)
            case Renew() | Add() | Remove() | HandOver() if command.epoch == self._lease.epoch:
                if self._renew(command, now):
                    self._addresses.change(command, now)
                self._outputs += self._heard.take_news(now)
            case _:
                pass
        self._drain_outputs(now)

    def renew_quietly(self, command: Command, now: float) -> bool:
        """Try a fast path for a command that only renews the watchdog timer, to save idle CPU time.

        True means that the command is fully handled, and the caller need not run or reschedule the timers. After
        False, pass the command to `receive_command`: applying a renewal twice does no harm.
        """
        if type(command) is not Renew or command.epoch != self._lease.epoch or now >= self._quiet_until:
            return False
        self._renew(command, now)
        self._outputs += self._heard.take_news(now)
        return not (self._outputs or self.waits)

    def _set(
        self, command: Pace | LimitArp | RepeatEvery | Ping | Confine | StandIn | EndStandIn, now: float
    ) -> None:
        match command:
            case Pace(frames_per_s=frames_per_s):
                self._schedule.set_rate(frames_per_s)
            case LimitArp(frames_per_s=frames_per_s):
                self._limit.frames_per_s = frames_per_s
            case RepeatEvery(interval_s=interval_s):
                self._periodic.set_interval(interval_s, now)
            case Ping(more=more, networks=networks):
                self.pings.choose(networks, self._table, more=more)
            case Confine(addresses=addresses, interfaces=names):
                self._addresses.confine(addresses, names, now)
            case StandIn(addresses=addresses, owner=owner):
                self._stand_ins.set(addresses, owner)
                self._addresses.listen_for(addresses)
            case EndStandIn(addresses=addresses):
                self._stand_ins.set(addresses, None)
                self._addresses.stop_listening(addresses)

    def _forget(self, command: Lose | ForgetMembers | ForgetAddresses | ForgetHistory) -> None:
        match command:
            case Lose(names=names):
                self._places.lose(names)
            case ForgetMembers(names=names):
                self._places.forget(set(names))
                self._neighbours.members.forget_members(set(names))
            case ForgetAddresses(addresses=addresses):
                self._addresses.forget(addresses)
            case ForgetHistory(addresses=addresses):
                self._claims.forget_history(addresses)

    def _set_members(self, command: Members, now: float) -> None:
        self._neighbours.ring.set_alive(command.names, alive=command.alive)
        if command.alive:
            self._neighbours.hellos.meet(command.names, now)
            self._links.members_joined()
            if self._heal_probes.handle_joins(command.names, now):
                self._claims.partition_healed(now)
        else:
            self._neighbours.repeated.forget(*command.names)
            self._heal_probes.start_probing(command.names, now, left=command.left)

    def set_interfaces(
        self,
        interfaces: Iterable[InterfaceView],
        *,
        now: float,
        successors: Mapping[str, str] = frozendict(),
    ) -> None:
        """Answer on these interfaces from now on. Announce every address on one that came up or changed its MAC.

        `successors` maps the name of a replaced interface to that of its replacement.
        """
        if self._links.set_interfaces(interfaces, successors, now):
            self._drain_outputs(now)

    def set_down(self, interfaces: Iterable[InterfaceView], *, now: float) -> None:
        """Record the subnets of interfaces that are down, so that their addresses are claimed on no other segment."""
        if self._neighbours.selection.learn(interfaces):
            self._claims.interfaces_changed(now)
            self._drain_outputs(now)

    def set_links(
        self, names: Iterable[str], *, now: float, unusable: Mapping[str, PortState] = frozendict()
    ) -> None:
        """Set the names of all the kernel's links, in use or not, and why some are `unusable`."""
        if self._links.forget_deleted(names, now):
            self._drain_outputs(now)
        self._links.set_unusable(unusable)

    def set_gateways(self, gateways: Mapping[int, Gateway], *, now: float) -> None:
        """Set the default gateway of each interface that has one."""
        self._neighbours.link_probes.set_gateways(gateways, now)

    def interface_failed(self, interface: str, detail: str) -> None:
        """Report that an interface cannot be used."""
        self._outputs.append(InterfaceFailed(interface, detail))

    def receive_frame(self, interface: int, frame: bytes, now: float) -> bytes | None:
        """Handle a received ARP or NDP frame, and return the reply to send on the same interface, if any.

        Report the result of sending to `reply_sent`. The caller must truncate a frame to `arp.FOREIGN_BYTES` if the
        kernel classifies it as meant for another host.
        """
        # Every line before the reply adds latency, because the code leaves the CPU caches between requests.
        # So an ordinary request gets only the work that it needs.
        limited = self._limit.frames_per_s
        if limited or now > self._ran + self._gap_s:
            self.observe(now)
        self._ran = now
        if now > self._lease.ends:
            self._expire(now)
        view = self._interfaces.get(interface)
        if view is None:
            reply: bytes | DropReason = DropReason.CLOSED
        elif self.stalled:
            reply = DropReason.STALLED
        else:
            reply = self._wire.answer(frame, view.mac, self._table)
            if (
                self._confined
                and isinstance(reply, bytes)
                and not self._neighbours.selection.allows(interface, self._wire.target_ip(frame))
            ):
                reply = DropReason.NOT_ANNOUNCED
            if (
                not isinstance(reply, bytes)
                or frame[self._mark] == self._marked
                or (self._has_echoes and frame[_SENDER_IP] >= MULTICAST)
            ):
                reply = self._handle_slow_path(interface, frame, reply, now)
            if limited:
                reply = self._limit.filter_reply(view, frame, reply)
        # Test for `bytes`, because `isinstance` with the enum DropReason is slower.
        if isinstance(reply, bytes):
            return reply
        if view is not None:
            was_query = self._hear_query(interface, frame, now)
            if was_query:
                return None
        self._counts.drop(reply, now)
        return None

    def _hear_query(self, interface: int, frame: bytes, now: float) -> bool:
        """Handle the frame and return True if it is an MLD query.

        A query that queued up during a stall is handled too, because the switch still waits for the reply.
        """
        if self._groups is None or (query := self._parse_query(frame)) is None:
            return False
        self.busy |= self._groups.hear(interface, query, int.from_bytes(self._entropy(2)) / 2**16, now)
        return True

    def receive_ping(
        self, interface: int, frame: bytes, now: float, kernel_has: Callable[[bytes], bool]
    ) -> bytes | None:
        """Handle an echo request.

        Return the reply to send on the same interface, if any. For `kernel_has`, see `Pings.answer`.
        """
        self.observe(now)
        self._expire_if_due(now)
        view = self._interfaces.get(interface)
        if self.stalled or view is None:
            return None
        return self.pings.answer(frame, view.mac, kernel_has)

    @property
    def waits(self) -> bool:
        """Whether input has left work for `handle_timer`, so that the last result of `next_deadline` is outdated.

        A dropped frame alone does not make this true, because its counter can wait for a later `handle_timer`.
        """
        return self.busy or self.stalled or bool(self._answered.uncounted)

    def reply_sent(self, interface: int, request: bytes, *, success: bool) -> None:
        """Record whether the reply to an ARP or NDP request was sent.

        The metrics are updated later, in `handle_timer`, so that the next request does not wait.
        """
        if request is self._uncounted and success:
            return
        if self._answered.add(interface, request, self._ran, success=success):
            self.busy = True

    def read_failed(self, now: float) -> None:
        """Count a frame that could not be read."""
        self._counts.drop(DropReason.ERROR, now)

    def take_frames(self, now: float) -> list[tuple[Due, bytes]]:
        """Return the gratuitous frames to send now. Report each to `frame_sent`."""
        self._expire_if_due(now)
        if self.stalled:
            return []
        bursts = self._announcements.take(now)
        repeats = self._periodic.take(now)
        return bursts + self._announcements.encode(repeats)

    def take_control_frames(self) -> list[Outgoing]:
        """Return the frames to send now for coordination between members, such as probes and MAC discovery.

        Unlike those of `take_frames`, they are not reported to `frame_sent`.
        """
        return self._neighbours.sender.take(self._ran)

    def has_bursts(self) -> bool:
        """Whether more gratuitous frames are scheduled."""
        return self._schedule.next_deadline() is not None

    def frame_sent(self, due: Due, *, success: bool, now: float) -> None:
        """Record whether a gratuitous frame was sent. An address counts as announced once a broadcast was sent."""
        tally = self._table.get(due.address)
        if tally is None or due.interface not in self._interfaces:
            return
        if not success:
            self._counts.drop(DropReason.ERROR, now)
            return
        if due.to is not None:
            return
        tally.gratuitous += 1
        self._counts.mark_changed(due.address, now)
        announced = self._announcements.record_sent(due, now)
        if announced is not None:
            self._outputs.append(announced)

    def next_deadline(self) -> float | None:
        """Return when `handle_timer` or `take_frames` has something to do, None for never."""
        report_at = None if self._outputs else self._counts.report_at
        deadlines = (
            self._lease.next_deadline(),
            report_at,
            self._schedule.next_deadline(),
            self._periodic.next_deadline(),
            self._claims.next_deadline(),
            self._heal_probes.next_deadline(),
            self._member_probes.next_deadline(),
            self._conflicts.next_deadline(),
            self._link_check.next_deadline(),
            self._watch_at if len(self._claims) else None,
            self._neighbours.hellos.next_deadline(),
            self._neighbours.sender.next_deadline(),
            self._groups.next_deadline() if self._groups is not None else None,
            self._answered.next_deadline(),
            self._stand_ins.next_deadline(),
        )
        return min([deadline for deadline in deadlines if deadline is not None], default=None)

    def handle_timer(self, now: float) -> None:
        """Expire the lease, send probes and report counters, as due.

        After a stall, pass in the queued commands first.
        """
        self._limit.observe(now)
        self._expire_if_due(now)
        self._answered.count(now)
        if not self.stalled:
            # Probes must not time out during a stall, because their replies may be waiting unread.
            self._claims.handle_timer(now)
            self._member_probes.handle_timer(now)
            self._conflicts.handle_timer(self._table, now)
            self._outputs += self._stand_ins.handle_timer(now)
        self._watch_links(now)
        self._neighbours.hellos.handle_timer(now)
        if self._groups is not None:
            self._groups.handle_timer(now)
        if not self.stalled:
            self._heal_probes.handle_timer(now)
        self._drain_outputs(now)
        self.busy = False
        self._quiet_until = now + QUIET_S
        # Queue a report of the counters only if all earlier events were fetched, so that unread reports cannot pile up.
        report_at = self._counts.report_at
        if report_at is not None and now >= report_at and not self._outputs:
            self._outputs.append(self._counts.take_report(now))

    def _watch_links(self, now: float) -> None:
        """Check the links that addresses depend on. Withdraw the addresses behind a lost link."""
        if now >= self._watch_at:
            self._watch_at = now + CHECK_S
            self._link_check.watch(self._claims.sole_homes(), now)
            if not self.stalled:
                self._conflicts.ask(self._table, now)
        if not self.stalled:
            self._link_check.handle_timer(now)
        self._links.apply_check_results(now)

    def take_outputs(self) -> list[ResponderEvent]:
        """Return what happened since the last call, oldest first."""
        # Other objects append to the same list, so it is emptied in place.
        outputs = self._outputs.copy()
        self._outputs.clear()
        return outputs

    def _handle_slow_path(
        self, interface: int, frame: bytes, reply: bytes | DropReason, now: float
    ) -> bytes | DropReason:
        """The slow path: handle a frame that is not an ordinary request. Return its reply, or why there is none.

        `reply` is the result of the fast path.
        """
        if self._neighbours.repeated.hear(interface, frame, now):
            return DropReason.SIGNED
        heard = self._wire.parse(frame)
        if isinstance(heard, DropReason):
            return reply
        self._neighbours.link_probes.notice(interface, heard, now)
        trailer = self._members.trailer(frame)
        if trailer is not None:
            if trailer.kind is Kind.QUESTION:
                # Members' probes are frequent, so run the timers early only if this node claims the probed address.
                self.busy |= heard.target_ip in self._claims
                if self._counts.of(heard.target_ip) is None:
                    self._uncounted = frame
                reply = self._members.answer(
                    self._interfaces[interface],
                    frame,
                    reply,
                    trailer,
                    now,
                    speaker_alive=self._lease.speaker_is_alive(now),
                )
                # A probe with flags may have queued a notice in reply.
                self.busy |= bool(trailer.flags and self._neighbours.sender.frames)
            else:
                self.busy |= self._members.receive(interface, frame, heard, trailer, now)
                reply = DropReason.SIGNED
            if self.busy and isinstance(reply, DropReason):
                self._drain_outputs(now)
            return reply
        # Handling an unsigned frame may move a deadline or queue a frame to send. So make the speaker's next watchdog
        # renewal run the timers, which `renew_quietly` would skip.
        self._quiet_until = -inf
        if isinstance(reply, bytes):
            return self._unsigned.answer(interface, heard, reply, now)
        if heard.operation == REPLY:
            self._announcements.handle_answer(interface, heard)
            if self._neighbours.link_probes.hear(interface, heard, now):
                self._claims.handle_gateway_return(interface, now)
        changed = self._unsigned.hear(interface, heard, now)
        if changed or heard.operation == REPLY:
            self.busy = True
            self._drain_outputs(now)
        self._requesters.hear(interface, heard, now)
        answer = self._stand_ins.hear(interface, frame, heard, now) if self._stand_ins else None
        if answer is not None and reply is DropReason.NOT_ANNOUNCED and self._lease.speaker_is_alive(now):
            self._uncounted = frame
            return answer
        return reply

    def _drain_outputs(self, now: float) -> None:
        """Apply the claims' outputs, and collect the events for the speaker."""
        self._addresses.apply_decisions(now)
        for name, answer, proven in self._member_probes.take_results():
            paths = self._neighbours.link_probes.gateway_paths(now)
            self._outputs.append(MemberEvidence(name, answer, proven, paths))
        for answered, at in self._gateway_check.take_results():
            self._outputs.append(GatewayEvidence(answered, at))
        for address, name, at in self._members.sightings.take():
            self._outputs.append(Sighted(unpacked(address), name, at))
        if not self._table and not len(self._claims):
            self._lease.stop()

    def _renew(self, command: Renew | Add | Remove | HandOver, now: float) -> bool:
        """Extend the lease by a command. Return False if the lease is not running afterwards."""
        self._members.sightings.expire(now)
        # Only `Add` may start a stopped lease, because no lease is needed until there is an address to answer for.
        renewed = self._lease.renew(command.at, start=isinstance(command, Add))
        if command.at > self._lease.ends:
            self._expire(now)
        return renewed

    def _expire_if_due(self, now: float) -> None:
        if now > self._lease.ends:
            self._expire(now)

    def _expire(self, now: float) -> None:
        self.busy = True
        self._lease.expire()
        self._addresses.clear()
        self._outputs.append(LeaseExpired(now, self._lease.epoch))
