"""How commands and received frames change the claims: probe before announcing, and hand over before releasing. Sans-IO.

In this folder, transitions.py lists the possible transitions, and machine.py performs them.
docs/internals/layer2.md#claims describes the protocol, and docs/internals/failover.md illustrates its cases.
"""

from collections.abc import Callable, Iterable
from typing import Final

from announcer.layer2.claims.claim import Claim
from announcer.layer2.claims.machine import OFFER_S, ClaimMachine
from announcer.layer2.claims.reannouncements import REANNOUNCE_S, Reannouncements
from announcer.layer2.claims.states import (
    ANSWERING,
    ANYONE,
    Alarm,
    ClaimOutput,
    Reannounce,
    Reason,
    State,
    TellMembers,
)
from announcer.layer2.claims.strangers import Strangers
from announcer.layer2.priority import Priorities
from announcer.layer2.segment.neighbours import Neighbours
from announcer.layer2.wire.frame import BROADCAST, Said
from announcer.layer2.wire.signed import Notice, Trailer, rank

CONTEST_S: Final = 0.12
"""How long to back off when a higher-ranked member probes for the same address.

It must exceed the 60 ms for which that member waits for replies. A higher value delays this node's takeover if that
member gives up.
"""
SUCCESSORS_FIRST_S: Final = 0.7
"""For how long a speaker that shuts down hands its addresses only to members that it knows to be alive.

Afterwards a speaker that is partitioned from the ring can take them too. With a lower value, that speaker could beat
the elected successors. The value must be below the 1 s that a shutdown lasts, or it would never get an address.
"""
LET_GO_S: Final = 1.0
"""How long to keep answering after telling the successor to take over.
With a lower value, a slow successor leaves the address unanswered. With a higher one, both nodes answer for
longer if the successor's announcement is lost."""
HANDOVER_S: Final = 75.0
"""The timeout of a handover if no frame from the successor arrives on the address's segment.

See docs/internals/layer2.md#the-deadline-of-a-handover.
It is the sum of 30 s for a switch port to start forwarding, 30 s until the successor next broadcasts its presence, and
a margin of 15 s. A lower value can end a handover before the successor's link works. A higher one keeps the old owner
for longer.
"""
CROSSING_S: Final = 0.1
"""For how long after receiving an address by handover this node does not yield to a higher-ranked announcer.

The previous owner's last gratuitous frames may still be in flight, and with a lower value they could make this node
give the address up. A higher value prolongs a real conflict between two owners.
"""


class ClaimBook:
    """Holds this node's claims: the per-address state machines that decide whether it answers ARP or NDP.

    After every call, drain `take_outputs` and the outgoing frames queued in `neighbours`. When many addresses are
    claimed at once, `priorities` decides which are probed for first. Times are monotonic seconds, addresses are
    packed, and member names are hashed.
    """

    def __init__(
        self, neighbours: Neighbours, priorities: Priorities, entropy: Callable[[int], bytes], *, now: float
    ) -> None:
        self._neighbours = neighbours
        self._machine = ClaimMachine(neighbours, priorities, entropy, now=now)
        self._claims = self._machine.claims
        self.strangers: Final = Strangers(self._machine, neighbours)
        self._reannouncements = Reannouncements(self._claims, neighbours.selection, neighbours.members)
        self._sole_homes: set[int] = set()
        self._sole_homes_of = self._revisions()

    # The methods below apply the speaker's commands and local events to the claims.

    def want(self, address: bytes, now: float, *, known: bool, inherited: bool = False) -> None:
        """Start claiming an address for which this node was elected, or cancel its handover.

        `known` means that another member was elected for the address before. This node then takes it even if a foreign
        host answers for it too, unless a member has reported that it was waiting for that host. `inherited` is
        explained at `Claim.inherited`.
        """
        claim = self._claims.get(address)
        if claim is None:
            self._machine.begin(address, now, known=known, inherited=inherited)
            return
        claim.successor = b""
        if claim.state is State.HANDING_OVER:
            self._machine.set_state(address, claim, State.ANNOUNCING, Reason.WANTED)
            # The handover is cancelled, so announce again: the successor may already have attracted the hosts' traffic,
            # and then died.
            self._machine.outputs.append(Reannounce(address))
            self._machine.outputs.append(TellMembers(address))

    def hand_over(self, address: bytes, to: bytes, now: float, *, waited_s: float = 0.0) -> None:
        """Start handing the address over to the member `to`, or to ANYONE. This node answers until the takeover.

        The handover times out if the successor's frames do not arrive on the address's segment, for example because
        its link has failed. `waited_s` is deducted from that timeout: it is the time already waited before a stall of
        the speaker interrupted the handover.
        """
        claim = self._claims.get(address)
        if claim is None:
            return
        # Note whether a handover was already under way. If so, the claim may be kept although it is not answering, for
        # example while it probes again after a stall.
        yielding = bool(claim.successor)
        if claim.successor != to:
            claim.successor = to
            claim.give_up_at = now - waited_s + HANDOVER_S
        if claim.state in ANSWERING:
            self._machine.hand_over(address, claim, now)
        elif not yielding or to == ANYONE:
            self.drop(address)

    def drop(self, address: bytes) -> None:
        """End the claim without a handover."""
        claim = self._claims.get(address)
        if claim is not None:
            self._machine.end(address, claim, Reason.NOT_OURS)

    def repeat(self, addresses: Iterable[bytes], now: float) -> None:
        """Re-announce the given addresses that this node owns, at most once in REANNOUNCE_S."""
        self._reannouncements.repeat(filter(self.announces, addresses), now)

    def fence(self, now: float) -> None:
        """Stop answering and probe for every address again, because the claims may be outdated after a stall.

        The polls of a foreign host go on, so that a stall does not restart the count of its silence.
        """
        for address, claim in list(self._claims.items()):
            if address not in self._machine.host_polls:
                self._machine.start_fresh(address, claim, now, Reason.FENCED)

    def forget_history(self, addresses: Iterable[bytes]) -> None:
        """Forget who had these addresses, because nothing uses them any more."""
        for address in addresses:
            self._machine.history.forget(address)

    def __len__(self) -> int:
        return len(self._claims)

    def __contains__(self, address: object) -> bool:
        return address in self._claims

    def announces(self, address: bytes) -> bool:
        """Whether this node owns the address and answers for it."""
        claim = self._claims.get(address)
        return claim is not None and claim.state is State.ANNOUNCING

    def interfaces_changed(self, now: float) -> None:
        """Handle links that went up or down. Withdraw addresses whose segment is down, and probe where it is back."""
        self._machine.retry_all_unanswered(now)
        for address, claim in list(self._claims.items()):
            if not self._neighbours.selection.home(address):
                self._machine.start_fresh(address, claim, now, Reason.LINK_DOWN)
            elif claim.state is State.ASKING and claim.reason is Reason.LINK_DOWN:
                self._machine.start_fresh(address, claim, now, Reason.WANTED)

    def link_lost(self, interface: int, now: float) -> None:
        """Stop answering for the addresses that depend on this interface alone, because no neighbour replies on it.

        Their claims go back to probing. If another node takes them over meanwhile, there are thus no two owners when
        the link returns.
        """
        for address, claim in list(self._claims.items()):
            if claim.state in ANSWERING and self._neighbours.selection.home(address) == (interface,):
                self._machine.start_fresh(address, claim, now, Reason.LINK_NOT_PROVEN)

    def sole_homes(self) -> set[int]:
        """Return the interfaces that are this node's only link to the segment of some claimed address (cached)."""
        # This is called every second, so the result is cached to keep an idle responder from scanning all addresses.
        if self._sole_homes_of != self._revisions():
            self._sole_homes_of = self._revisions()
            homes = {self._neighbours.selection.home(address) for address in self._claims}
            self._sole_homes = {home[0] for home in homes if len(home) == 1}
        return set(self._sole_homes)

    def _revisions(self) -> tuple[int, int]:
        return self._machine.revision, self._neighbours.selection.homes_revision

    def clear(self) -> None:
        """Forget every claim. The caller has already stopped answering."""
        self._machine.clear()
        self._reannouncements.clear()

    # The methods below update the claims from received ARP or NDP frames.

    def handle_probe(self, address: bytes, trailer: Trailer, now: float) -> bool:
        """Handle a member's probe. Return True if the reply must allow that member to take the address over."""
        claim = self._claims.get(address)
        if claim is None:
            return False
        if claim.state is State.HANDING_OVER and self._may_take_over(claim, trailer.name, now):
            claim.release_at = claim.release_at or now + LET_GO_S
            self._machine.steps.schedule(address, claim, min(claim.release_at, claim.due or claim.release_at))
            return True
        if claim.state is State.ASKING and self._ranks_higher(trailer, address):
            self._machine.set_state(address, claim, State.HELD, Reason.OTHER_ASKS, holder=trailer.name)
            self._machine.steps.schedule(address, claim, now + CONTEST_S)
        return False

    def record_unknown_speaker(self, interface: int, now: float) -> None:
        """Record that a speaker which cannot be identified has advertised its presence on the interface.

        This postpones the timeout of handovers there, because that speaker may be the successor.
        """
        self._machine.unknown_hellos[interface] = now

    def _hears_signatures(self, address: bytes) -> bool:
        return any(map(self._neighbours.members.hears_signatures, self._neighbours.selection.home(address)))

    def _may_take_over(self, claim: Claim, name: bytes, now: float) -> bool:
        """Whether the member `name` is allowed to take over the address that this node is handing over.

        During a shutdown (successor ANYONE), a member that is partitioned from the ring must wait SUCCESSORS_FIRST_S.
        It considers itself elected for all addresses, so it would otherwise take them before the proper successors,
        and keep them until the partition heals.
        """
        if claim.successor != ANYONE:
            return claim.successor == name
        known = self._neighbours.ring.is_alive(name) or not self._neighbours.ring.living
        return known or now - claim.since >= SUCCESSORS_FIRST_S

    def _ranks_higher(self, trailer: Trailer, address: bytes) -> bool:
        """Whether the frame's sender wins the tie-break for the address against this node. Both get the same result."""
        signer = self._neighbours.sender.signer
        assert signer is not None
        return (trailer.rank, trailer.name) < (rank(signer.name, address), signer.hash)

    def nonces(self, address: bytes, name: bytes) -> Iterable[bytes]:
        """Yield the nonces of the outstanding probes for the address, to verify a reply from the member `name`."""
        claim = self._claims.get(address)
        if claim is not None and claim.state in (State.ASKING, State.HANDING_OVER, State.CONFLICTED):
            yield claim.nonce
        yield from self._machine.holders.nonces(address, name)

    def recent_nonces(self, address: bytes) -> list[bytes]:
        """The nonces of the last broadcast probes for the address, newest first, including probes that timed out."""
        claim = self._claims.get(address)
        return claim.recent_nonces() if claim is not None else []

    def handle_answer(self, address: bytes, name: bytes, now: float, *, go: bool) -> None:
        """Handle a member's verified reply to a probe. `go`: the member releases the address."""
        claim = self._claims.get(address)
        if claim is not None and claim.state is State.HANDING_OVER and not go:
            self._machine.end(address, claim, Reason.TAKEN_OVER)
        if claim is None or claim.state not in (State.ASKING, State.HELD, State.CONFLICTED):
            return
        if go:
            self._machine.announce(address, claim, Reason.TOLD_TO, now, name)
            return
        self._machine.holders.record_answer(address, name)
        if claim.state is not State.HELD:
            self._machine.hold(address, claim, name, Reason.HOLDER_ANSWERS, now)
            if not self._neighbours.ring.is_alive(name):
                # A reply from a member that was declared dead shows a healed partition. Handle it here, because the
                # gossip ring may stay partitioned.
                self.partition_healed(now)

    def partition_healed(self, now: float) -> None:
        """Re-announce all addresses after a partition may have healed, so that duplicate owners notice each other."""
        self._reannouncements.repeat_all(now)

    def handle_gateway_return(self, interface: int, now: float) -> None:
        """Schedule a re-announcement of the addresses, because an unreachable gateway replies again.

        Other hosts may have been cut off together with the gateway, and have missed announcements meanwhile.
        """
        self._reannouncements.handle_gateway_return(interface, now)

    def handle_offer(self, address: bytes, trailer: Trailer, now: float) -> None:
        """Handle a member's signed request that this node take over an address. It is ignored without a claim.

        Two members that disagree about the election can each offer the address to the other. The higher-ranked member
        then keeps answering, unless it is shutting down.
        """
        claim = self._claims.get(address)
        if claim is None:
            return
        if claim.state in (State.ASKING, State.HELD, State.CONFLICTED):
            self._machine.accept_offer(address, claim, trailer.name, now)
        elif claim.state is State.HANDING_OVER and (
            claim.successor == ANYONE or self._ranks_higher(trailer, address)
        ):
            self._machine.end(address, claim, Reason.TAKEN_OVER)
        elif claim.state in ANSWERING and now - claim.contested >= OFFER_S / 2:
            # Both nodes answer for the address, as after a partition. Announce it again, so that the other one stops.
            claim.contested = now
            claim.taken = now
            self._machine.outputs.append(Reannounce(address))

    def handle_offer_elsewhere(self, interface: int, address: bytes, name: bytes, now: float) -> None:
        """Handle a member's handover offer that arrived on an interface outside the address's segment.

        The member keeps answering until it sees this node announce the address, but this node's broadcasts may not
        reach it. Nor does its handover time out, because it sees that this node is alive on that interface. So it gets
        a unicast announcement.
        """
        claim = self._claims.get(address)
        if claim is None:
            return
        if claim.state is State.HELD and claim.holder == name:
            self._machine.accept_offer(address, claim, name, now)
        elif claim.state is State.ANNOUNCING:
            self._neighbours.sender.announce_to(interface, address, name)

    def handle_second_owner(self, address: bytes, trailer: Trailer, now: float) -> None:
        """Handle a second owner: another member has replied to a probe for an address that this node answers for.

        The reply is treated like an announcement by that member, except during a handover. Then this node waits for a
        real announcement, because a reply does not update the other hosts' ARP or NDP caches.
        """
        claim = self._claims.get(address)
        if claim is not None and claim.state is not State.HANDING_OVER:
            self.handle_announcement(address, trailer, now)

    def handle_announcement(self, address: bytes, trailer: Trailer, now: float) -> None:
        """Handle another member's verified announcement of an address."""
        self._machine.history.record(address, Notice.ANNOUNCED)
        claim = self._claims.get(address)
        if claim is None:
            return
        outranked = self._ranks_higher(trailer, address)
        if claim.state is State.ANNOUNCING and now - claim.taken < CROSSING_S:
            outranked = False
        unoffered = (
            claim.state is State.HANDING_OVER and claim.due == claim.since and claim.release_at is None
        )
        if unoffered and not outranked and claim.successor == trailer.name:
            # Ignore a successor's announcement that arrives before this node has offered it the address. The frame may
            # be outdated, so this node keeps answering until the offer settles the ownership.
            return
        if claim.state is State.HANDING_OVER and (outranked or claim.successor in (trailer.name, ANYONE)):
            self._machine.end(address, claim, Reason.TAKEN_OVER)
        elif claim.state is State.HELD and self._machine.holders.holds(trailer.name, address):
            pass
        elif claim.state not in ANSWERING or outranked:
            self._machine.hold(address, claim, trailer.name, Reason.OTHER_ANNOUNCES, now)
        elif now - claim.contested >= REANNOUNCE_S:
            self._machine.defend(address, claim, now)
        elif claim.state is State.ANNOUNCING and claim.due is None:
            # Announce again later: hosts may have received the rival's frame after ours, and they keep the last MAC.
            self._machine.steps.schedule(address, claim, claim.contested + REANNOUNCE_S)

    def handle_unsigned_answer(
        self, frame: Said, now: float, *, marked: bool = False, plain: bool = False, proxy: bool = False
    ) -> None:
        """Handle a reply that no responder of this ring signed, perhaps for an address that this node probes for.

        `marked`: the sender is a speaker with another secret. During a secret rotation it may soon be gone.
        `plain`: the sender may be a ring member that runs other software, such as MetalLB.
        `proxy`: the sender answers for every address, so its reply does not show that this one is in use.

        A sender with an unknown MAC looks like a conflicting host. That includes a MetalLB speaker, and a
        switch that replies from its cache for a member that died before this speaker started.
        """
        address = frame.sender_ip
        mac = frame.sender_mac
        claim = self._claims.get(address)
        if proxy and claim is not None and claim.state is State.CONFLICTED:
            return
        if claim is None or claim.state is not State.ASKING or self._neighbours.selection.is_mine(mac):
            self.handle_unsigned_announcement(frame, now, marked=marked, plain=plain)
            return
        self._machine.outputs.append(Alarm(address, mac, marked))
        if self._neighbours.members.member_with(mac, now) is not None:
            self.strangers.member_heard(address, claim, mac, now)
            self.probe_at(address, mac)
        elif not proxy:
            self.strangers.handle_reply(address, claim, mac, now, marked=marked, plain=plain)

    def handle_unsigned_announcement(
        self, frame: Said, now: float, *, marked: bool = False, plain: bool = False
    ) -> None:
        """Handle a gratuitous ARP or NDP frame that no responder of this ring signed.

        If this node owns the address, it keeps it and reports a conflict. `marked` and `plain` are as in
        `handle_unsigned_answer`.

        During a handover, the frame is taken for the successor's takeover in two cases. One is that this speaker is
        shutting down, and may be replaced by another implementation such as MetalLB. The other is that no live
        member's signatures arrive on the segment, so the network may be stripping them.
        """
        address = frame.sender_ip
        mac = frame.sender_mac
        claim = self._claims.get(address)
        if claim is None or self._neighbours.selection.is_mine(mac):
            return
        if (
            claim.state is State.HANDING_OVER
            and (frame.destination, frame.target_ip) == (BROADCAST, address)
            and (claim.successor == ANYONE or not self._hears_signatures(address))
        ):
            self._machine.end(address, claim, Reason.TAKEN_OVER)
        elif claim.state is State.CONFLICTED:
            self.strangers.follow_conflict(address, claim, mac, now, marked=marked)
        elif claim.state in ANSWERING and not plain:
            self.strangers.handle_latecomer(address, mac, now)
        if claim.state is State.ANNOUNCING:
            self._machine.outputs.append(Alarm(address, mac, marked))

    def probe_at(self, address: bytes, mac: bytes, audit: bytes = b"") -> None:
        """Repeat a probe for the address by unicast to `mac`, a member's MAC that appeared in an unsigned reply.

        That reply may have come from a switch's ARP cache or a kernel, so it does not show that the member's responder
        owns the address. `audit` is the nonce to use if this node already announces the address: that of its periodic
        check for conflicts.
        """
        claim = self._claims.get(address)
        if claim is None or claim.state not in (State.ASKING, State.ANNOUNCING):
            return
        nonce = claim.nonce if claim.state is State.ASKING else audit
        # Repeat each probe of a series, or one lost frame would let this node announce beside the owner.
        if nonce and claim.repeated_probe != (nonce, claim.probes):
            claim.repeated_probe = nonce, claim.probes
            for index in self._neighbours.selection.home(address):
                self._neighbours.sender.probe(index, address, nonce, to=mac, anonymous=True)

    def retry_conflicted(self, now: float) -> None:
        """Probe again for all conflicted addresses, because the conflicting host may be a newly identified member."""
        for address, claim in list(self._claims.items()):
            if claim.state is State.CONFLICTED:
                self._machine.start_probing(address, claim, now, Reason.WANTED)

    # The methods below run the claims' timers, and return their pending outputs.

    def next_deadline(self) -> float | None:
        """When `handle_timer` has something to do."""
        machine = self._machine
        deadlines = (
            machine.steps.next_deadline(),
            self._reannouncements.next_deadline(),
            machine.holders.next_deadline(),
            machine.host_polls.next_deadline(),
        )
        return min([deadline for deadline in deadlines if deadline is not None], default=None)

    def handle_timer(self, now: float) -> None:
        """Run the claims' due timers and re-announcements, as far as their rate limits allow."""
        self._machine.outputs += map(Reannounce, self._reannouncements.take(now))
        self._machine.handle_timer(now)

    def take_outputs(self) -> list[ClaimOutput]:
        """Return the outputs since the last call, in order."""
        outputs = self._machine.outputs
        self._machine.outputs = []
        return outputs
