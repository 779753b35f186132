"""The core of the responder process: which requests are answered, and when it must be silent. Sans-IO.

Three fences keep it from speaking for an address that may be another's by now:

* The lease. Whoever decides renews it; LEASE_S without renewal, judged by the times at which the renewals were sent, and
  the table is emptied. A lease that ran out is never renewed: later renewals and changes of that table are ignored, and
  only a command of the epoch that began with the expiry fills the table again.
* The gap. More than GAP_S between two moments at which this process ran: requests that queued up meanwhile and
  gratuitous frames that became overdue are dropped.
* The link. An interface that is gone, or whose MAC changed, is never answered for with what was true before.

Once it was told which member it is, it asks the wire before it answers for an address (announcer/layer2/claims/book.py), and
members' questions are answered with a signature.
"""

from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType

from announcer.layer2.announcements import Announcements
from announcer.layer2.claims.book import ClaimBook
from announcer.layer2.claims.healprobes import HealProbes
from announcer.layer2.claims.states import Alarm, Announce, Changed, Reannounce, Silence, State, TellMembers
from announcer.layer2.conflictdetection import ConflictDetector
from announcer.layer2.counts import Counts, Tally
from announcer.layer2.gratuitous import FRAMES_PER_S, Due, GratuitousSchedule
from announcer.layer2.lostlinks import LostLinks
from announcer.layer2.members import MemberFrames
from announcer.layer2.messages import (
    Able,
    Add,
    Ask,
    ClaimChanged,
    Command,
    Confine,
    HandOver,
    InterfaceFailed,
    InterfacesChanged,
    Introduce,
    LeaseExpired,
    Locate,
    Lose,
    MemberEvidence,
    Members,
    Pace,
    Ping,
    Remove,
    Renew,
    Repeat,
    ResponderEvent,
    Sighted,
    Stalled,
    Withdrawn,
)
from announcer.layer2.pings import Pings
from announcer.layer2.priority import Priorities
from announcer.layer2.segment.evidence import MemberQuestions
from announcer.layer2.segment.gateways import Gateway
from announcer.layer2.segment.groups import Groups
from announcer.layer2.segment.interfaces import MAX_INTERFACES, InterfaceView
from announcer.layer2.segment.linkproof import CHECK_S, LinkProof
from announcer.layer2.segment.neighbours import Neighbours, Outgoing
from announcer.layer2.segment.places import Places
from announcer.layer2.segment.requesters import Requesters
from announcer.layer2.unsigned import UnsignedFrames
from announcer.layer2.wire import arp, mld
from announcer.layer2.wire.echo import MULTICAST
from announcer.layer2.wire.frame import REPLY, DropReason, Said, Wire, unpacked
from announcer.layer2.wire.signed import Kind, Signer

LEASE_S = 1.5
GAP_S = 0.25
FRAMES_AT_ONCE = 64
"""Gratuitous frames between two looks at the requests that wait."""
SETTLE_S = 0.1
"""Seconds that counting a request may wait."""
_ASKER_IP = 28
"""Where a request by ARP has the first byte of its sender's address."""
_MAX_UNSETTLED = 256
"""Requests that may wait for it."""


class ResponderCore:
    """Answers ARP or NDP for a table of addresses while its lease is valid. Times are monotonic seconds.

    After every call: `take_outputs` for what to report, `take_frames` for what to send, `next_deadline` for when to call
    `handle_timer`. Bytes from the wire never raise.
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
        """Frames that arrive are dropped until `resume`: they queued up while this process did not run."""
        self.busy = False
        """A frame had more to it than its reply, or many wait to be counted: `handle_timer` and what comes after it must not
        wait for the deadline."""
        self._wire = wire
        self._entropy = entropy
        self._mark, self._marked = wire.mark, wire.marked
        self._has_echoes = wire.version == 4
        self.pings = Pings(now=now)
        """Which echo requests are answered."""
        self._unsettled: list[tuple[int, bytes, bool]] = []
        self._unsettled_since = now
        self._lease_s = lease_s
        self._gap_s = gap_s
        self._ran = now
        self._epoch = 0
        self._lease_ends: float | None = None
        self._table: dict[bytes, Tally] = {}
        self._counts = Counts(now)
        self._interfaces: dict[int, InterfaceView] = {}
        self._told_interfaces = False
        self._schedule = GratuitousSchedule(
            frames_per_s=frames_per_s, burst=frames_at_once, now=now, forms=wire.announced_as
        )
        self._outputs: list[ResponderEvent] = []
        self._renewed = float("-inf")
        self._neighbours = Neighbours(wire)
        self._groups = Groups(self._neighbours) if wire.version == 6 else None
        self._turns = Priorities()
        self._claims = ClaimBook(self._neighbours, self._turns, entropy, now=now)
        self._questions = MemberQuestions(self._neighbours, entropy)
        self._link = LinkProof(self._neighbours, entropy)
        self._watch_at = now
        self._lost = LostLinks(self._neighbours)
        self._requesters = Requesters()
        self._announcing = Announcements(
            self._schedule,
            neighbours=self._neighbours,
            requesters=self._requesters,
            settle=self._settle,
            turns=self._turns,
        )
        self._reunion = HealProbes(self._neighbours, entropy)
        self._places = Places()
        self._strangers = ConflictDetector(self._neighbours, self._places, entropy, now=now)
        self._unsigned = UnsignedFrames(
            neighbours=self._neighbours, places=self._places, claims=self._claims, strangers=self._strangers
        )
        self._members = MemberFrames(
            neighbours=self._neighbours,
            claims=self._claims,
            questions=self._questions,
            reunion=self._reunion,
            requesters=self._requesters,
            strangers=self._strangers,
            unsigned=self._unsigned,
        )

    def observe(self, now: float) -> bool:
        """Take note that this process runs at `now`: to be called on every wake-up, before anything else.

        Tells whether it did not run for longer than the gap.
        """
        gap = now - self._ran
        self._ran = max(self._ran, now)
        if gap <= self._gap_s:
            return False
        self.stalled = True
        self._schedule.skip_overdue(now)
        self._outputs.append(Stalled(now, gap))
        return True

    def resume(self, now: float) -> None:
        """Take note that everything that queued up over a stall has been handed in; another stall since keeps it up.

        Others may have taken over meanwhile: every address is asked for before it is answered for again.
        """
        if not self.observe(now) and self.stalled:
            self.stalled = False
            self._link.restart(now)
            self._questions.restart(now)
            self._claims.fence(now)
            self._follow(now)
            # Without a ring nothing was fenced.
            self._announcing.resume(now)

    def receive_command(self, command: Command, *, now: float) -> None:
        """Follow the speaker: change the table, renew the lease. Commands of an epoch that ended are ignored."""
        match command:
            case Introduce(name=name, keys=keys):
                self._neighbours.introduce(Signer(name, keys, self._wire), now)
            case Members():
                self._set_members(command, now)
            case Able(able=able, names=names, prefixes=prefixes):
                self._neighbours.set_able(names, able=able, lost=prefixes)
            # Our members need not be known by their addresses where their signatures always get through.
            case Locate(plain=plain, places=places) if plain or self._wire.loses_trailers:
                self._places.locate(places, plain=plain)
            case Lose(names=names):
                self._places.lose(names)
            case Repeat(addresses=addresses):
                for address in filter(self._claims.announces, addresses):
                    self._announcing.repeat(address, now)
            case Pace() | Ping() | Confine():
                self._set(command, now)
            case Ask(name=member, address=address):
                self._questions.ask(member, address, now)
            case Renew() | Add() | Remove() | HandOver() if command.epoch == self._epoch:
                if self._renew(command, now):
                    self._change_table(command, now)
            case _:
                pass
        self._follow(now)

    def _set(self, command: Pace | Ping | Confine, now: float) -> None:
        match command:
            case Pace(frames_per_s=frames_per_s):
                self._schedule.set_pace(frames_per_s)
            case Ping(more=more, networks=networks):
                self.pings.choose(networks, self._table, more=more)
            case Confine(addresses=addresses, interfaces=names):
                for address in addresses:
                    self._neighbours.confine(address, names)
                    if address in self._table:
                        self._announcing.anew(address, now)
                if any(address in self._claims for address in addresses):
                    self._claims.interfaces_changed(now)

    def _set_members(self, command: Members, now: float) -> None:
        self._neighbours.set_alive(command.names, alive=command.alive)
        if command.alive:
            self._neighbours.meet(command.names, now)
            self._lost.look()
            self._tell_left()
            if self._reunion.back(command.names, now):
                self._claims.cut_ended(now)
        else:
            self._reunion.gone(command.names, now, left=command.left)

    def _change_table(self, command: Renew | Add | Remove | HandOver, now: float) -> None:
        match command:
            case Add(addresses=addresses, known=known, turn=turn):
                self._turns.give(addresses, turn)
                for address in addresses:
                    if self._neighbours.signer is not None:
                        self._claims.want(address, now, known=known)
                    else:
                        self._add(address, now)
            case HandOver(to=to, addresses=addresses):
                for address in addresses:
                    if address in self._claims:
                        self._claims.hand_over(address, to, now)
                    else:
                        self._remove(address)
            case Remove(addresses=addresses):
                for address in addresses:
                    self._claims.drop(address)
                    self._remove(address)
                    self._turns.forget(address)
            case Renew():
                pass

    def set_interfaces(
        self,
        interfaces: Iterable[InterfaceView],
        *,
        now: float,
        successors: Mapping[str, str] = MappingProxyType({}),
    ) -> None:
        """Answer on these interfaces from now on. On one that came up or changed its MAC, every address is made known.

        `successors`: by name, which interface has taken the place of another one.
        """
        qualified = tuple(interfaces)
        wanted = {view.index: view for view in qualified[:MAX_INTERFACES]}
        succeeded = self._neighbours.replace(successors)
        if wanted == self._interfaces and self._told_interfaces and not succeeded:
            return
        for view in qualified[MAX_INTERFACES:]:
            self.interface_failed(view.name, f"more than {MAX_INTERFACES} interfaces qualify")
        self._told_interfaces = True
        self._settle(now)
        before, self._interfaces = self._interfaces, wanted
        # First, since it tells on which interfaces an address is at home.
        self._neighbours.set_interfaces(wanted, now)
        self._lost.look()
        if self._groups is not None:
            self._groups.report_all()
        for index in before.keys() - wanted.keys():
            self._requesters.stop_interface(index)
        self._outputs += self._announcing.set_interfaces(wanted, self._table.keys(), now)
        self._outputs.append(InterfacesChanged(tuple(wanted.values())))
        # Also where none came or went: an interface may have the name of another. What is lost first, so that in between this node
        # does not seem able to announce.
        for index, view in sorted(wanted.items(), key=lambda item: not self._link.is_lost(item[0])):
            self._outputs += self._lost.tell(view.name, proven=not self._link.is_lost(index))
        self._outputs += self._lost.tell_down()
        self._claims.interfaces_changed(now)
        self._tell_left()
        self._link.watch(self._claims.sole_homes(), now)
        self._follow(now)

    def set_links(self, names: Iterable[str], *, now: float) -> None:
        """Take note of all links that the kernel has, in use or not. One that was deleted keeps no address waiting for it, unless members
        were heard on it: they can announce that."""
        kept = {*names, *self._neighbours.left_behind(living=False)}
        self._outputs += self._lost.forget(but=kept)
        if self._neighbours.forget_prefixes(but=kept):
            self._claims.interfaces_changed(now)
            self._follow(now)

    def set_gateways(self, gateways: Mapping[int, Gateway], *, now: float) -> None:
        """Take note of the default gateway of each interface that has one."""
        self._neighbours.set_gateways(gateways, now)

    def interface_failed(self, interface: str, detail: str) -> None:
        """Report that an interface cannot be used."""
        self._outputs.append(InterfaceFailed(interface, detail))

    def receive_frame(self, interface: int, frame: bytes, now: float) -> bytes | None:
        """Decide on a frame; returns the reply to send on the same interface, if any. Report it to `reply_sent`.

        What the kernel holds for somebody else's is to be cut to `arp.FOREIGN_BYTES`.
        """
        # Whoever asks waits for each line up to the reply, since by the next request it has left the processor's caches.
        # So what is done here for an ordinary request is no more than it needs.
        if now > self._ran + self._gap_s:
            self.observe(now)
        self._ran = now
        if self._lease_ends is not None and now > self._lease_ends:
            self._expire(now)
        view = self._interfaces.get(interface)
        if view is None:
            reply: bytes | DropReason = DropReason.CLOSED
        elif self.stalled:
            reply = DropReason.STALLED
        else:
            reply = self._wire.answer(frame, view.mac, self._table)
            if (
                self._neighbours.confined
                and isinstance(reply, bytes)
                and not self._neighbours.allows(interface, self._wire.target_ip(frame))
            ):
                reply = DropReason.NOT_ANNOUNCED
            if (
                isinstance(reply, DropReason)
                or frame[self._mark] == self._marked
                or (self._has_echoes and frame[_ASKER_IP] >= MULTICAST)
            ):
                reply = self._look_closer(interface, frame, reply, now)
        if isinstance(reply, DropReason):
            if view is None or not self._hear_query(interface, frame, now):
                self._counts.drop(reply, now)
            return None
        return reply

    def _hear_query(self, interface: int, frame: bytes, now: float) -> bool:
        """Take in the frame if it is a query of MLD, also after a stall: the switch still waits for the answer."""
        if self._groups is None or (query := mld.parse_query(frame)) is None:
            return False
        self.busy |= self._groups.hear(interface, query, int.from_bytes(self._entropy(2)) / 2**16, now)
        return True

    def receive_ping(
        self, interface: int, frame: bytes, now: float, kernel_has: Callable[[bytes], bool]
    ) -> bytes | None:
        """Decide on an echo request; returns the reply to send on the same interface, if any. `kernel_has`: see `Pings.answer`."""
        self.observe(now)
        self._expire_if_due(now)
        view = self._interfaces.get(interface)
        return None if self.stalled or view is None else self.pings.answer(frame, view.mac, kernel_has)

    @property
    def waits(self) -> bool:
        """Whether something came since the last `handle_timer` that its deadline of then does not know of. Dropped frames do not
        count: they are told soon enough with what else happens."""
        return self.busy or self.stalled or bool(self._unsettled)

    def reply_sent(self, interface: int, request: bytes, *, success: bool) -> None:
        """Take note of what became of the reply to a request. Counting waits for `handle_timer`: the next to ask does not."""
        if not self._unsettled:
            self._unsettled_since = self._ran
        self._unsettled.append((interface, request, success))
        if len(self._unsettled) >= _MAX_UNSETTLED:
            self.busy = True

    def _settle(self, now: float) -> None:
        """Count the requests that were answered, and take note of who asked."""
        if not self._unsettled:
            return
        unsettled, self._unsettled = self._unsettled, []
        for interface, request, success in unsettled:
            address = self._wire.target_ip(request)
            tally = self._counts.of(address)
            if tally is not None:
                tally.requests += 1
                tally.responses += success
                self._counts.moved(address, now)
            if not success:
                self._counts.drop(DropReason.ERROR, now)
            heard = self._wire.parse(request)
            if not isinstance(heard, Said) or self._members.trailer(request) is not None:
                continue
            # Not `now`: this process may have stood still since.
            self._neighbours.notice(interface, heard, self._unsettled_since)
            self._requesters.hear(interface, heard, now)
            self._unsigned.hear(interface, heard, now)

    def read_failed(self, now: float) -> None:
        """Take note that a frame could not be read."""
        self._counts.drop(DropReason.ERROR, now)

    def take_frames(self, now: float) -> list[tuple[Due, bytes]]:
        """Return the gratuitous frames to send now. Report each to `frame_sent`."""
        self._expire_if_due(now)
        if self.stalled:
            return []
        return self._announcing.take(now)

    def take_questions(self) -> list[Outgoing]:
        """Return the frames that claims, hellos and evidence need sent now; nobody asks what became of them."""
        frames, self._neighbours.frames = self._neighbours.frames, []
        return frames

    def making_known(self) -> bool:
        """Whether more gratuitous frames are to come."""
        return self._schedule.next_deadline() is not None

    def frame_sent(self, due: Due, *, success: bool, now: float) -> None:
        """Take note of what became of a gratuitous frame; the first one that was sent makes the address announced."""
        tally = self._table.get(due.address)
        if tally is None or due.interface not in self._interfaces:
            return
        if not success:
            self._counts.drop(DropReason.ERROR, now)
            return
        if due.to is not None:
            return
        tally.gratuitous += 1
        self._counts.moved(due.address, now)
        announced = self._announcing.sent(due, now)
        if announced is not None:
            self._outputs.append(announced)

    def next_deadline(self) -> float | None:
        """Return when `handle_timer` or `take_frames` has something to do, None for never."""
        report_at = None if self._outputs else self._counts.report_at
        deadlines = (
            self._lease_ends,
            report_at,
            self._schedule.next_deadline(),
            self._claims.next_deadline(),
            self._reunion.next_deadline(),
            self._questions.next_deadline(),
            self._strangers.next_deadline(),
            self._link.next_deadline(),
            self._watch_at if len(self._claims) else None,
            self._neighbours.next_deadline(),
            self._groups.next_deadline() if self._groups is not None else None,
            self._unsettled_since + SETTLE_S if self._unsettled else None,
        )
        return min([deadline for deadline in deadlines if deadline is not None], default=None)

    def handle_timer(self, now: float) -> None:
        """Do what is due: an overdue lease, questions, reports. After a stall: only once the commands were handed in."""
        self._expire_if_due(now)
        self._settle(now)
        if not self.stalled:
            # A silence over the stall means nothing, also where that was noticed only just now.
            self._claims.handle_timer(now)
            self._questions.handle_timer(now)
            self._strangers.handle_timer(self._table, now)
        self._watch_links(now)
        self._neighbours.handle_timer(now)
        if self._groups is not None:
            self._groups.handle_timer(now)
        if not self.stalled:
            self._reunion.handle_timer(now)
        self._follow(now)
        self.busy = False
        # A report waits until the outputs before it were taken, so reports that nobody reads cannot pile up.
        report_at = self._counts.report_at
        if report_at is not None and now >= report_at and not self._outputs:
            self._outputs.append(self._counts.take_report(now))

    def _watch_links(self, now: float) -> None:
        """See whether the links that addresses depend on carry frames; an address behind a lost one is let go."""
        if now >= self._watch_at:
            self._watch_at = now + CHECK_S
            self._link.watch(self._claims.sole_homes(), now)
            if not self.stalled:
                self._strangers.ask(self._table, now)
        if not self.stalled:
            self._link.handle_timer(now)
        for index, proven in self._link.take_changes():
            if proven:
                self._neighbours.greet(index)
            else:
                self._claims.link_lost(index, now)
            self._outputs += self._lost.tell(self._interfaces[index].name, proven=proven)

    def _tell_left(self) -> None:
        """An interface that is gone counts as lost if members were heard on it: they can announce what belongs behind it."""
        self._outputs += self._lost.tell(*sorted(self._lost.left), proven=False)

    def take_outputs(self) -> list[ResponderEvent]:
        """Return what happened since the last call, oldest first."""
        outputs, self._outputs = self._outputs, []
        return outputs

    def _look_closer(
        self, interface: int, frame: bytes, reply: bytes | DropReason, now: float
    ) -> bytes | DropReason:
        """Take in what else a frame tells; the reply to it, or why there is none. `reply`: as if nothing were special."""
        heard = self._wire.parse(frame)
        if isinstance(heard, DropReason):
            return reply
        self._neighbours.notice(interface, heard, now)
        trailer = self._members.trailer(frame)
        if trailer is not None:
            self.busy = True
            if trailer.kind is Kind.QUESTION:
                reply = self._members.answer(
                    self._interfaces[interface],
                    frame,
                    reply,
                    trailer,
                    now,
                    lives=now <= self._renewed + self._lease_s,
                )
            else:
                self._members.receive(interface, heard, trailer, now)
                reply = DropReason.SIGNED
            if isinstance(reply, DropReason):
                self._follow(now)
            return reply
        if isinstance(reply, bytes):
            return self._unsigned.answer(interface, heard, reply, now)
        if heard.operation == REPLY:
            self._announcing.answered(interface, heard)
            if self._neighbours.hear(interface, heard, now):
                self._claims.gateway_back(interface, now)
        if self._unsigned.hear(interface, heard, now) or heard.operation == REPLY:
            self.busy = True
            self._follow(now)
        self._requesters.hear(interface, heard, now)
        return reply

    def _follow(self, now: float) -> None:
        """Do what the claims say, and pass on what was found out."""
        for output in self._claims.take_outputs():
            match output:
                case Announce(address):
                    self._add(address, now)
                case Silence(address):
                    self._remove(address)
                case Reannounce(address):
                    self._announcing.repeat(address, now)
                case TellMembers(address):
                    self._announcing.tell_members(address, now)
                case Changed(address, state, reason, holder, mac):
                    if state is State.IDLE:
                        self._turns.forget(address)
                    elif state is State.HANDING_OVER:
                        # The successor may be the former owner, whose last frame crossed our first.
                        self._members.sightings.forget(address)
                    if self._groups is not None:
                        (self._groups.leave if state is State.IDLE else self._groups.join)(address)
                    self._outputs.append(ClaimChanged(unpacked(address), state, reason, holder, mac))
                case Alarm():
                    self._strangers.alarm(output, now)
        self._outputs += self._strangers.take_events()
        for address in self._strangers.take_defended():
            self._neighbours.announce(address)
        self._outputs += [
            MemberEvidence(name, answer, proven) for name, answer, proven in self._questions.take_results()
        ]
        for address, name, at in self._members.sightings.take():
            self._outputs.append(Sighted(unpacked(address), name, at))
        if not self._table and not len(self._claims):
            self._lease_ends = None

    def _renew(self, command: Renew | Add | Remove | HandOver, now: float) -> bool:
        """Extend the lease to what the command's own time allows; False where it had run out by then."""
        self._renewed = max(self._renewed, command.at)
        self._members.sightings.expire(now)
        # An empty table needs no lease and a renewal fills none.
        if self._lease_ends is None:
            if not isinstance(command, Add):
                return False
            self._lease_ends = command.at + self._lease_s
            return True
        if command.at > self._lease_ends:
            self._expire(now)
            return False
        self._lease_ends = max(self._lease_ends, command.at + self._lease_s)
        return True

    def _expire_if_due(self, now: float) -> None:
        if self._lease_ends is not None and now > self._lease_ends:
            self._expire(now)

    def _expire(self, now: float) -> None:
        self.busy = True
        self._epoch += 1
        self._lease_ends = None
        self.pings.silenced(*self._table)
        self._table.clear()
        self._claims.clear()
        self._turns.clear()
        self._announcing.clear()
        if self._groups is not None:
            self._groups.clear()
        self._outputs.append(LeaseExpired(now, self._epoch))

    def _add(self, address: bytes, now: float) -> None:
        if address in self._table:
            return
        self._table[address] = self._counts.tally(address, self._table)
        self.pings.announced(address)
        self._members.sightings.forget(address)
        self._requesters.share(address)
        if self._groups is not None:
            self._groups.join(address)
        self._announcing.add(address, now)

    def _remove(self, address: bytes) -> None:
        if self._table.pop(address, None) is None:
            return
        if self._groups is not None and address not in self._claims:
            self._groups.leave(address)
        self.pings.silenced(address)
        self._announcing.remove(address)
        self._strangers.forget(address)
        self._outputs.append(Withdrawn(unpacked(address)))
