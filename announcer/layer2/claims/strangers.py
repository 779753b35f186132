"""Decides whether a claim leaves its address to a foreign host, and how it waits for that host to go. Sans-IO.

docs/internals/layer2.md#address-conflicts has the rules.
"""

from typing import Final

from announcer.layer2.claims.claim import Claim
from announcer.layer2.claims.machine import ClaimMachine
from announcer.layer2.claims.states import Alarm, Reason, State
from announcer.layer2.segment.arplimit import Use
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire.signed import Notice

BACK_OFF_S: Final = (1.0, 2.0)
"""The first and every later pause between probes for an address in conflict with what may be a vipring speaker.

Higher values leave the address unanswered for longer once that speaker is gone. Lower ones cost broadcasts.
"""
EXCHANGED_S: Final = 3_600.0
"""For how long a host that may be a vipring speaker loses its address as soon as it misses one series of probes.

Such a conflict is expected while the ring's secret is rotated. If it lasts longer, the speaker may belong to another
cluster, and is polled like any host. With a lower value, a slow rotation leaves addresses unanswered for longer.
"""
UNKNOWN_S: Final = 1.0
"""How long to keep probing after an unsigned reply, if it may come from a member whose MAC is not known yet.

A lower value takes such a member for a conflicting host. A higher one reports a real conflict later.
"""
ALARM_AGAIN_S: Final = 60.0
"""The interval at which a polled host is reported again. Each report costs a broadcast that tests for proxy ARP."""
MAX_UNCONFIRMED: Final = 4
"""The most hosts whose confirmation one attempt to take an address waits for. Each costs up to 60 ms."""


class Strangers:
    """Applies the frames of foreign hosts, and the members' notices about them, to the claims.

    Times are monotonic seconds, addresses are packed, and member names are hashed.
    """

    def __init__(self, machine: ClaimMachine, neighbours: Neighbours) -> None:
        self._machine = machine
        self._history = machine.history
        self._neighbours = neighbours

    # The methods below handle unsigned frames.

    def confirm(self, interface: int, address: bytes, mac: bytes, now: float) -> None:
        """Handle a reply to a request from this node's own address: repeat the request by unicast from 0.0.0.0.

        Linux's proxy ARP and a switch's ARP cache answer only the first kind. A host that has the address answers both.
        """
        claim = self._machine.claims[address]
        if claim.state not in (State.ASKING, State.CONFLICTED):
            return
        sender = self._neighbours.sender
        decides = self._would_wait(address, claim)
        if decides or sender.limit.free_at(Use.ROUTINE) <= now:
            sender.probe(interface, address, claim.nonce, to=mac, anonymous=True)
        awaited = mac in claim.unconfirmed or len(claim.unconfirmed) >= MAX_UNCONFIRMED
        if decides and claim.state is State.ASKING and not awaited:
            claim.unconfirmed = (*claim.unconfirmed, mac)
            self._machine.open_window(address, claim, now)

    def _would_wait(self, address: bytes, claim: Claim, *, marked: bool = False) -> bool:
        """Whether the claim must leave its address to a host that has it. `marked` is as in `handle_reply`."""
        past = self._history.of(address)
        if claim.successor or past is Notice.ANNOUNCED:
            return False
        if past is not None:
            return True
        if claim.known:
            return False
        # An inherited address may still be announced by a speaker that this one cannot recognise.
        return not claim.inherited or marked or self._may_be_unknown_member(address)

    def handle_reply(
        self, address: bytes, claim: Claim, mac: bytes, now: float, *, marked: bool, plain: bool
    ) -> None:
        """Handle a reply to a probing claim from a MAC that is no known speaker's.

        `marked`: the sender is a speaker with another secret. `plain`: it may be a MetalLB speaker in this ring.
        """
        if plain:
            # MetalLB waits for nobody, and its announcements are unsigned. So a recorded wait may be long over.
            self._history.forget_wait(address)
        if not self._would_wait(address, claim, marked=marked):
            return
        first = claim.conflicted is None
        if (
            first
            and not marked
            and now - claim.since < UNKNOWN_S
            and self._neighbours.members.misses_members()
        ):
            self._machine.spare_host(address, claim, mac)
            self._machine.open_window(address, claim, now + UNKNOWN_S / 4)
            return
        self._neighbours.hellos.call(self._neighbours.selection.home(address), now)
        if self._history.of(address) is None:
            claim.sole_cause = mac
        claim.stranger = mac
        claim.alarmed = now
        self._machine.leave_to_host(address, claim, now)
        self._wait(address, claim, now, marked=marked)

    def follow_conflict(self, address: bytes, claim: Claim, mac: bytes, now: float, *, marked: bool) -> None:
        """Handle an unsigned frame for a conflicted address. If the address has moved to another MAC, follow it."""
        if self._neighbours.members.member_with(mac, now) is not None:
            self.member_heard(address, claim, mac, now)
            return
        if address not in self._machine.host_polls:
            return
        # Keep a MAC that replies to its polls, or two hosts with the address would take turns.
        moved = mac != claim.stranger and self._machine.host_polls.has_missed(address)
        if moved or now - claim.alarmed >= ALARM_AGAIN_S:
            claim.alarmed = now
            self._machine.outputs.append(Alarm(address, mac, marked))
        if moved:
            claim.stranger = mac
            self._machine.leave_to_host(address, claim, now)
        if mac == claim.stranger:
            self._wait(address, claim, now, marked=marked)

    def handle_latecomer(self, address: bytes, mac: bytes, now: float) -> None:
        """Handle an unsigned frame for an address that this node answers for.

        Tell the members that it is the cluster's.
        """
        notices = self._machine.notices
        if notices.is_due(address, now) and self._neighbours.members.member_with(mac, now) is None:
            notices.handle_host_frame(address, now)

    def handle_proxy(self, mac: bytes, now: float) -> None:
        """Stop waiting for a host that has turned out to answer for every address.

        If that host alone caused a wait, the address is probed for again at once, which also finds a real holder
        beside it. Otherwise the real holder may only be failing over, so the count of its silence begins.
        """
        for address, claim in list(self._machine.claims.items()):
            if claim.stranger != mac:
                continue
            claim.stranger = b""
            if claim.sole_cause == mac:
                self._history.record(address, Notice.FOREIGN)
            if claim.state is State.CONFLICTED:
                self._machine.start_fresh(address, claim, now, Reason.WANTED)

    def member_heard(self, address: bytes, claim: Claim, mac: bytes, now: float) -> None:
        """Handle a frame from a member's MAC. If the claim took that MAC for a foreign host's, end its wait."""
        if mac != claim.stranger:
            return
        claim.stranger = b""
        self._history.record(address, Notice.FOREIGN)
        if claim.state is State.CONFLICTED:
            self._machine.start_probing(address, claim, now, Reason.WANTED)

    def _wait(self, address: bytes, claim: Claim, now: float, *, marked: bool) -> None:
        """Arrange the next probe for a conflicted address whose host was just heard, and let the members know."""
        assert claim.conflicted is not None
        lasted_s = now - claim.conflicted
        if lasted_s < EXCHANGED_S and (marked or self._may_be_unknown_member(address)):
            self._history.record(address, Notice.FOREIGN)
            self._machine.host_polls.stop(address)
            self._machine.steps.schedule(address, claim, now + BACK_OFF_S[lasted_s > 0])
        else:
            self._history.record(address, Notice.WAITING)
            self._machine.host_polls.restart(address, now)
        self._machine.notices.handle_host_frame(address, now)

    def _may_be_unknown_member(self, address: bytes) -> bool:
        """Whether an unsigned reply may be a member's: one's MAC is unknown, and the network may strip signatures.

        Only ARP carries them in the frame's padding, so an NDP reply without one is never a member's.
        """
        if not self._neighbours.sender.wire.loses_trailers:
            return False
        members = self._neighbours.members
        home = self._neighbours.selection.home(address)
        return members.misses_members() and not any(map(members.hears_signatures, home))

    # The methods below handle the members' frames.

    def member_started(self, mac: bytes, now: float) -> None:
        """Handle a member that has started or has been out of reach. It needs the notices about all conflicts.

        If this node polls the member's MAC, the speaker there has replaced another program, such as MetalLB.
        """
        self._machine.notices.member_started(now)
        for address in self._machine.host_polls.addresses():
            self.member_heard(address, self._machine.claims[address], mac, now)

    def handle_query(self, interface: int, address: bytes, name: bytes, now: float) -> None:
        """Handle a probe by a member that does not know the address's past. Only a wait is worth a reply."""
        if self._history.of(address) is not Notice.ANNOUNCED:
            self._reply(interface, address, name, now)

    def handle_notice(self, interface: int, address: bytes, name: bytes, notice: Notice, now: float) -> None:
        """Handle a member's verified notice. Correct that member if it waits for an address that was announced."""
        claim = self._machine.claims.get(address)
        before = self._history.of(address)
        if notice is Notice.ANNOUNCED:
            self._history.record(address, notice)
            if claim is not None and claim.state is State.CONFLICTED:
                self._machine.start_probing(address, claim, now, Reason.WANTED)
        elif before is Notice.ANNOUNCED:
            self._reply(interface, address, name, now)
            if claim is not None:
                # The other members may have believed the wrong notice.
                self._machine.notices.handle_host_frame(address, now)
        elif claim is None or claim.conflicted is None:
            # A claim that waits for the host itself knows better how long that has been silent.
            self._history.record(address, notice)
            if claim is not None and claim.state is State.ASKING and claim.probes and before is None:
                # Probe again, because the host's reply may have been ignored before this notice came.
                self._machine.open_window(address, claim, now)

    def _reply(self, interface: int, address: bytes, name: bytes, now: float) -> None:
        if address in self._machine.claims or self._neighbours.hellos.is_chosen_for(interface, name):
            self._machine.notices.reply(interface, address, name, now)
