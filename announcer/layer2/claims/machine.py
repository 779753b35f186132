"""The state machine of claims: what each transition does, and what follows when a claim's timer expires. Sans-IO.

announcer/layer2/claims/book.py decides which transition a command or a frame causes.
"""

from collections.abc import Callable
from typing import Final

from announcer.layer2.claims.claim import Claim
from announcer.layer2.claims.history import History
from announcer.layer2.claims.holders import Holders
from announcer.layer2.claims.hostpolls import HostPolls
from announcer.layer2.claims.notices import Notices
from announcer.layer2.claims.silence import ALONE_S, can_hear, probing_is_futile, reason_to_announce
from announcer.layer2.claims.states import (
    ANSWERING,
    ANYONE,
    Announce,
    Changed,
    ClaimOutput,
    Reannounce,
    Reason,
    Silence,
    State,
    TellMembers,
)
from announcer.layer2.claims.steps import StepQueue
from announcer.layer2.claims.transitions import TRANSITIONS
from announcer.layer2.claims.unanswered import Unanswered
from announcer.layer2.priority import Priorities
from announcer.layer2.segment.arplimit import Use
from announcer.layer2.segment.evidence import APART_S, PROBES_PER_WINDOW
from announcer.layer2.segment.membertable import UNHEARD_S
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire.frame import BROADCAST
from announcer.layer2.wire.signed import FLAG_UNSURE, NONCE_BYTES, Notice

OFFER_S: Final = 0.3
"""The interval at which an address's owner repeats its request that the successor take the address over.

With a higher value, a lost request prolongs the handover more. A lower one costs frames for each moving address.
"""
_TAKEOVER_FRAMES: Final = PROBES_PER_WINDOW + 2
"""The ARP frames that taking over one address needs: its probes, one link probe and the first announcement."""


class ClaimMachine:
    """Holds the claims, changes their states and runs their timers. Times are monotonic seconds."""

    def __init__(
        self, neighbours: Neighbours, priorities: Priorities, entropy: Callable[[int], bytes], *, now: float
    ) -> None:
        self.claims: dict[bytes, Claim] = {}
        self.revision = 0
        """A counter for cache invalidation, incremented whenever an address enters or leaves `claims`."""
        self.holders = Holders(neighbours.selection, neighbours.members, neighbours.sender, entropy)
        self.history = History()
        """It outlasts the claims, because it also covers the addresses that other members are elected for."""
        self.notices = Notices(neighbours, self.history)
        self.host_polls = HostPolls(self.claims, neighbours, self.notices, entropy)
        self.steps = StepQueue(self.claims, priorities, now=now)
        self.outputs: list[ClaimOutput] = []
        self.unknown_hellos: dict[int, float] = {}
        """When a speaker that could not be identified last advertised its presence, by interface index."""
        self._neighbours = neighbours
        self._limit = neighbours.sender.limit
        self._entropy = entropy
        self._unanswered = Unanswered()

    def clear(self) -> None:
        """Forget every claim, without any output."""
        self.claims.clear()
        self.revision += 1
        self.holders.clear()
        self.notices.clear()
        self.host_polls.clear()
        self.steps.clear()
        self._unanswered.clear()

    # The methods below move a claim from one state to another.

    def set_state(
        self,
        address: bytes,
        claim: Claim,
        state: State,
        reason: Reason,
        *,
        holder: bytes = b"",
        mac: bytes = b"",
    ) -> None:
        """Change the claim's state. Only this method decides when this node starts or stops answering."""
        assert reason in TRANSITIONS[claim.state].get(state, ()), (claim.state, state, reason)
        if claim.state is State.HELD:
            self.holders.release(claim.holder, address)
        if state in ANSWERING and claim.state not in ANSWERING:
            self.outputs.append(Announce(address))
        if state not in ANSWERING and claim.state in ANSWERING:
            self.outputs.append(Silence(address))
        before = claim.state, claim.reason, claim.holder
        claim.state = state
        claim.reason = reason
        claim.holder = holder
        claim.due = None
        claim.fresh = False
        self._unanswered.discard(address)
        self.host_polls.stop(address)
        if before != (state, reason, holder) or state is State.CONFLICTED:
            self.outputs.append(Changed(address, state, reason, holder, mac))

    def start_probing(self, address: bytes, claim: Claim, now: float, reason: Reason) -> None:
        """Start sending ARP or NDP probes to find out whether another host answers for the address.

        If the speaker is shutting down (the claim's successor is ANYONE), end the claim instead.
        """
        if claim.successor == ANYONE:
            self.end(address, claim, reason)
            return
        claim.since = now
        if not self._neighbours.selection.home(address):
            self._renew_wait(address, claim)
            self.set_state(address, claim, State.ASKING, Reason.LINK_DOWN)
            if claim.successor:
                self.steps.schedule(address, claim, claim.give_up_at)
            return
        self.set_state(address, claim, State.ASKING, reason)
        claim.unconfirmed = ()
        self.spare_host(address, claim, claim.stranger)
        self.open_window(address, claim, now)

    def spare_host(self, address: bytes, claim: Claim, mac: bytes) -> None:
        """Send the next series of probes only to the host that has replied from `mac`, if a broadcast could harm it."""
        home = self._neighbours.selection.home(address)
        harmful = any(self._neighbours.sender.must_be_anonymous(index, address) for index in home)
        claim.unicast_to = mac if harmful else b""

    def start_fresh(self, address: bytes, claim: Claim, now: float, reason: Reason) -> None:
        """Start probing for the address, and let the rate limiter order its first probes by the address's priority."""
        self.start_probing(address, claim, now, reason)
        claim.fresh = True

    def announce(
        self, address: bytes, claim: Claim, reason: Reason, now: float, previous_owner: bytes = b""
    ) -> None:
        """Start answering for an address that is free or was released. If the claim has a successor, hand it over."""
        self._end_wait(address, claim)
        self._retry_unanswered(self._neighbours.selection.home(address), now)
        if claim.successor:
            self.hand_over(address, claim, now)
            return
        self.set_state(address, claim, State.ANNOUNCING, reason, holder=previous_owner)
        if reason is Reason.TOLD_TO:
            claim.taken = now
            # Exempt this announcement from the ARP limit. The previous owner answers until it hears it, so a delay
            # would leave the address with two owners.
            self._limit.owe_announcements(len(self._neighbours.selection.home(address)))
        else:
            self.outputs.append(TellMembers(address))

    def accept_offer(self, address: bytes, claim: Claim, owner: bytes, now: float) -> None:
        """Take over an address that its owner offers, unless the ARP limit has no room. The owner repeats its offer."""
        free_at = self._limit.request_claim_time(1)
        if free_at <= now:
            self._limit.reserve(self._neighbours.selection.home(address), 1)
            self.announce(address, claim, Reason.TOLD_TO, now, owner)

    def hand_over(self, address: bytes, claim: Claim, now: float) -> None:
        """Start offering the address to the claim's successor, and keep answering until that node takes over.

        If the claim has to go back to probing meanwhile, as after a stall, it remembers the successor and resumes the
        handover afterwards. Giving up could leave the address unanswered, because the successor may be unreachable.
        """
        claim.release_at = None
        claim.since = now
        self.set_state(address, claim, State.HANDING_OVER, Reason.NOT_OURS, holder=claim.successor)
        self.steps.schedule(address, claim, now)

    def hold(self, address: bytes, claim: Claim, name: bytes, reason: Reason, now: float) -> None:
        """A member answers for the address. Poll that member until it releases the address or stops replying."""
        self._end_wait(address, claim)
        self._retry_unanswered(self._neighbours.selection.home(address), now)
        if claim.successor:
            self.end(address, claim, Reason.TAKEN_OVER)
            return
        self.set_state(address, claim, State.HELD, reason, holder=name)
        self.holders.hold(name, address, now)

    def _end_wait(self, address: bytes, claim: Claim) -> None:
        """Record that the address is this cluster's, so that no foreign host blocks it from now on."""
        self.history.record(address, Notice.ANNOUNCED)
        claim.known = True
        claim.conflicted = None
        claim.stranger = b""

    def _renew_wait(self, address: bytes, claim: Claim) -> None:
        """Require a full silence again of the host that a claim waits for, because this node cannot hear it now.

        After a restart of the switch, that host's port may come up later than this node's.
        """
        if claim.conflicted is not None:
            self.history.record(address, Notice.WAITING)

    def leave_to_host(self, address: bytes, claim: Claim, now: float) -> None:
        """Enter or update the state CONFLICTED, and report the host's MAC. The caller arranges the next probe."""
        if claim.conflicted is None:
            claim.conflicted = now
        self.set_state(address, claim, State.CONFLICTED, Reason.STRANGER_ANSWERS, mac=claim.stranger)

    def begin(self, address: bytes, now: float, *, known: bool, inherited: bool) -> None:
        """Create the claim of an address, and probe for it. `Claim` explains `known` and `inherited`."""
        claim = Claim(known=known, inherited=inherited)
        self.claims[address] = claim
        self.revision += 1
        self.start_fresh(address, claim, now, Reason.WANTED)

    def end(self, address: bytes, claim: Claim, reason: Reason) -> None:
        """Stop answering for the address, and delete its claim."""
        self.set_state(address, claim, State.IDLE, reason)
        self.notices.forget(address)
        del self.claims[address]
        self.revision += 1

    # The methods below run when a claim's timer expires.

    def handle_timer(self, now: float) -> None:
        """Run the claims' due timers within the rate limit, and check that the owners they wait for still answer."""
        while (address := self.steps.take(now)) is not None:
            self._step(address, self.claims[address], now)
        for address in self.holders.handle_timer(now):
            self.start_fresh(address, self.claims[address], now, Reason.HOLDER_SILENT)
        for address in self.host_polls.take_abandoned(now):
            self.history.record(address, Notice.FOREIGN)
            self.start_probing(address, self.claims[address], now, Reason.WANTED)

    def _step(self, address: bytes, claim: Claim, now: float) -> None:
        if claim.successor:
            self._extend_handover(address, claim)
            told = claim.state is State.HANDING_OVER and claim.release_at is not None
            if not told and now >= claim.give_up_at:
                self.end(address, claim, Reason.SUCCESSOR_UNHEARD)
                return
        match claim.state:
            case State.ASKING if claim.reason is Reason.LINK_DOWN:
                self.start_probing(address, claim, now, Reason.WANTED)
            case State.ASKING if claim.probes == 0:
                self._start_window(address, claim, now)
            case State.ASKING if claim.probes < PROBES_PER_WINDOW:
                self._send_probes(address, claim, now)
            case State.ASKING:
                self._close_window(address, claim, now)
            case State.HELD | State.CONFLICTED:
                self.start_probing(address, claim, now, Reason.WANTED)
            case State.HANDING_OVER if claim.release_at is not None and now >= claim.release_at:
                self.end(address, claim, Reason.NOT_TAKEN)
            case State.HANDING_OVER:
                if (due := self._limit.free_at(Use.REPEAT)) <= now:
                    self._offer(address, claim)
                    due = now + self._limit.slowed(OFFER_S)
                self.steps.schedule(address, claim, min(due, claim.release_at or float("inf")))
            case State.ANNOUNCING:
                self.defend(address, claim, now)
            case _:
                pass

    def _extend_handover(self, address: bytes, claim: Claim) -> None:
        """Postpone the handover's timeout if the successor has advertised its presence on the address's segment.

        It is then reachable and has merely not elected itself yet, so giving up would leave the address unanswered.
        """
        hellos = [(index, member.heard) for index, member in self._neighbours.members.find(claim.successor)]
        # Signs of life from unidentified speakers postpone the timeout too, because the successor may be among them.
        for index, heard in (*hellos, *self.unknown_hellos.items()):
            if index in self._neighbours.selection.home(address):
                claim.give_up_at = max(claim.give_up_at, heard + UNHEARD_S)

    def _offer(self, address: bytes, claim: Claim) -> None:
        """Ask the successor to take the address over. If any member may (ANYONE), probe whether one already has."""
        if claim.successor != ANYONE:
            self._neighbours.sender.offer(address, claim.successor)
            return
        claim.renew_nonce(self._entropy(NONCE_BYTES))
        for index in self._neighbours.selection.home(address):
            self._neighbours.sender.probe(index, address, claim.nonce, anonymous=True)

    def defend(self, address: bytes, claim: Claim, now: float) -> None:
        """Announce the address again, against a lower-ranked member that announces it too."""
        claim.contested = now
        if claim.state is State.ANNOUNCING:
            # Cancel any scheduled re-announcement. During a handover the timer stays, because it sends the next offer.
            claim.due = None
        self.outputs.append(Reannounce(address))

    # The methods below run a probe window: a few ARP or NDP probes for an address, and the wait for a reply.

    def open_window(self, address: bytes, claim: Claim, at: float) -> None:
        """Schedule a new series of ARP or NDP probes for the address, with a new nonce, to start at the time `at`."""
        claim.probes = 0
        claim.renew_nonce(self._entropy(NONCE_BYTES))
        self.steps.schedule(address, claim, at)

    def _start_window(self, address: bytes, claim: Claim, now: float) -> None:
        """Send the first probe for an address, or wait until the ARP limit has room for all frames of the takeover.

        If no neighbour has been replying, only the link is probed: an unanswered probe would not show the address is
        free.
        """
        home = self._neighbours.selection.home(address)
        links = self._neighbours.link_probes
        claim.skipped = probing_is_futile(self._neighbours.members, links, home, claim, now)
        if claim.skipped:
            free_at = links.free_at()
        elif claim.conflicted is not None:
            # These are retries after a conflict, which may last for ever. So give them a low priority.
            free_at = self._limit.free_at(Use.ROUTINE, _TAKEOVER_FRAMES)
        else:
            free_at = self._limit.request_claim_time(_TAKEOVER_FRAMES)
        if free_at > now:
            if claim.started < claim.since:
                # No probe has been sent yet. Move the claim's start, so that this wait does not count as unanswered.
                claim.since = free_at
            self.steps.schedule(address, claim, free_at)
            return
        if not claim.skipped:
            # Reserve room for the remaining probes and the announcement, so that they need not wait again.
            self._limit.reserve(home, PROBES_PER_WINDOW)
        claim.started = now
        self._send_probes(address, claim, now)

    def _send_probes(self, address: bytes, claim: Claim, now: float) -> None:
        claim.probes += 1
        flags = FLAG_UNSURE if self.history.of(address) is None else 0
        for index in self._neighbours.selection.home(address):
            if not claim.skipped:
                to = claim.unicast_to or BROADCAST
                self._neighbours.sender.ask(index, address, claim.nonce, to=to, flags=flags)
            self._neighbours.link_probes.probe_neighbours(index, claim.nonce, now, since=claim.started)
        self.steps.schedule(address, claim, now + APART_S)

    def _close_window(self, address: bytes, claim: Claim, now: float) -> None:
        """Handle a series of probes without a reply: announce if the address is evidently free, or else probe again."""
        claim.fresh = False
        home = self._neighbours.selection.home(address)
        reason = reason_to_announce(self._neighbours.members, self._neighbours.link_probes, home, claim, now)
        if claim.unicast_to and not claim.skipped:
            # Only one host was asked, so the address may still be in use at another MAC.
            claim.unicast_to = b""
            self.open_window(address, claim, now)
        elif reason is not None and claim.skipped:
            self._retry_unanswered(home, now)
            self.open_window(address, claim, now)
        elif reason is not None and self.history.of(address) is Notice.WAITING and not claim.successor:
            # The host that the cluster waits for may only be failing over, so a single silence proves nothing.
            self.leave_to_host(address, claim, now)
            self.host_polls.restart(address, now)
        elif reason is not None:
            self.announce(address, claim, reason, now)
        elif now - claim.since < ALONE_S:
            self.open_window(address, claim, now + self._limit.slowed(0.0))
        else:
            if not can_hear(self._neighbours.members, self._neighbours.link_probes, home, now):
                self._renew_wait(address, claim)
            self.set_state(address, claim, State.ASKING, Reason.LINK_NOT_PROVEN)
            self.open_window(address, claim, now + self._unanswered.add(address, home))

    def retry_all_unanswered(self, now: float) -> None:
        """Probe again at once for all addresses whose claims are backing off because their link seemed dead."""
        for home in self._unanswered.homes():
            self._retry_unanswered(home, now)

    def _retry_unanswered(self, home: tuple[int, ...], now: float) -> None:
        """End the back-off of unanswered probes on the interfaces `home`, because their link may work again."""
        for address in self._unanswered.take(home):
            claim = self.claims[address]
            if claim.probes == 0:
                self.steps.schedule(address, claim, now)
