"""Accuses silent members, and declares one dead when a quorum of its monitors agrees."""

from functools import partial
from itertools import takewhile
from typing import Final

from gossip.context import Context
from gossip.fastconfig import FastLaneConfig
from gossip.fastlane.accusation import Decision, Evidence, decide, delay_reasons
from gossip.fastlane.circle import WATCHERS, Circle, in_order_after
from gossip.fastlane.direct import Direct
from gossip.fastlane.flooding import Flooding
from gossip.fastlane.healing import Healing
from gossip.fastlane.linkproof import LinkProof
from gossip.fastlane.timeouts import Timeouts
from gossip.fastlane.watch import Watch
from gossip.member import Member
from gossip.state import Membership
from gossip.transmit import Transmitter
from gossip.wire.messages import Dead, Suspect, encode

_FRESH_INTERVALS: Final = 3
"""For how many heartbeat intervals a packet from another host counts as recent contact.

This node asks members with recent contact to confirm failures, and takes a recent reply as evidence that its own link
works. With a higher value, a node whose link has just failed may accuse others. With a lower value, one lost packet
leaves a member out of the quorum.
"""

_ACCUSATION_INTERVALS: Final = 5
"""For how many heartbeat intervals another monitor's accusation counts towards the quorum that declares a member dead.

Monitors repeat their accusations in each interval. With a lower value, lost packets delay the declaration. With a
higher value, an outdated accusation can cause it.
"""


class Quorum:
    """Accuses silent members of having failed, and declares one dead when enough of its monitors agree.

    The class `Monitor` keeps two attributes up to date: `heard`, the latest contact with each member, and `link`, the
    replies which show that this node's own link works. `FastLane` keeps `joined`. Times are monotonic seconds.
    """

    def __init__(
        self,
        config: FastLaneConfig,
        context: Context,
        transmitter: Transmitter,
        membership: Membership,
        *,
        circle: Circle,
        timeouts: Timeouts,
        direct: Direct,
        flooding: Flooding,
        healing: Healing,
    ) -> None:
        self.heard: Final[dict[str, float]] = {}
        """When each vipring member last answered or pinged this node, ordered from oldest to newest."""
        self.joined: Final[dict[str, float]] = {}
        """When each vipring member joined, unless this node knows that it was only falsely declared dead."""
        self.link: Final = LinkProof()
        self._config = config
        self._context = context
        self._transmitter = transmitter
        self._membership = membership
        self._me = membership.me
        self._circle = circle
        self._timeouts = timeouts
        self._direct = direct
        self._flooding = flooding
        self._healing = healing

    def judge(self, watch: Watch, now: float, *, by_retries: bool = False) -> None:
        """Accuse a silent member if `accusation.decide` says so, and declare it dead once a quorum agrees.

        `by_retries`: decide by the unanswered 20 ms retries of an ICMP echo, instead of by missed heartbeats.
        """
        decision = decide(self._evidence(watch, now), self._config, by_retries=by_retries)
        if decision is Decision.ACCUSE:
            self._accuse(watch, now)
        elif decision is Decision.HOLD_BACK:
            first = watch.hold_back()
            self._context.counters.vetoes += first

    def delays(self, watch: Watch, now: float) -> tuple[str, ...]:
        """Return why a member is not accused, although it has missed the configured number of heartbeats."""
        if watch.misses < self._config.misses or watch.accused:
            return ()
        return delay_reasons(self._evidence(watch, now), self._config, held_back=watch.held_back)

    def _evidence(self, watch: Watch, now: float) -> Evidence:
        machine_silence, process_silence = self._timeouts.longest(watch.name, now)
        return Evidence(
            misses=watch.misses,
            misses_with_link=watch.misses_with_link,
            silent_intervals=watch.silent_intervals,
            unseen_misses=watch.unseen_misses,
            echoes_work=watch.echoes.works,
            echo_misses=watch.echoes.misses,
            port_closed=watch.port_closed,
            wire=watch.wire,
            machine_silence=machine_silence,
            process_silence=process_silence,
            lateness_factor=self._timeouts.lateness.factor,
            link_works=watch.silent and self.link_proven(watch, now),
            retry_misses=watch.quick.misses,
            retries_with_link=watch.quick.with_link,
            isolated=watch.quick.begun and not self._voters(watch.name, now) and self._has_third(watch.name),
        )

    def record_agreement(self, watch: Watch, accuser: str, now: float) -> None:
        """Record another monitor's accusation, and declare the member dead if that completes the quorum."""
        watch.record_accusation(accuser, now)
        # Check this node's own link again, since it may have failed after this node accused the member. If the check
        # fails, the next heartbeat repeats it.
        if watch.accused and self.link_proven(watch, now):
            self._conclude(watch, self._voters(watch.name, now), now)
        elif watch.unseen_misses:
            self.judge(watch, now)

    def others(self) -> list[Member]:
        """All other vipring members."""
        members = self._membership.members
        return [members[name] for name in self._circle if name != self._me.name]

    def _accuse(self, watch: Watch, now: float) -> None:
        member = self._membership.members[watch.name]
        accusation = Suspect(member.incarnation, member.name, self._me.name)
        if watch.accuse():
            self._membership.suspect(accusation, now)
        voters = self._voters(watch.name, now)
        request = encode(Suspect(member.incarnation, member.name, self._me.name, fast=True))
        for other in voters:
            self._transmitter.send_together(other, [request])
        self._conclude(watch, voters, now)

    def link_proven(self, watch: Watch, now: float) -> bool:
        """Whether this node's own link is known to have worked recently, and after the member fell silent."""
        assert watch.first_miss_at is not None
        return self.proven_since(
            watch, max(watch.first_miss_at, now - _FRESH_INTERVALS * self._config.pace_s)
        )

    def proven_since(self, watch: Watch, since: float) -> bool:
        """Whether a third host has answered at or after `since`, which shows that this node's own link worked.

        Also True if this node knows no host to check its link with, apart from the monitored member.
        """
        alone = not self.link.has_wire and not self._has_third(watch.name)
        return alone or self.link.latest(but=watch.name) >= since

    def _has_third(self, name: str) -> bool:
        """Whether the ring has a member other than this node and `name`.

        Dead members count too: if one member after another falls silent, this node's own link may be the cause.
        """
        return len(self._healing) > 0 or any(
            member.state.present and member.name != name and member is not self._me
            for member in self._membership.members.values()
        )

    def _voters(self, name: str, now: float) -> list[Member]:
        """Return up to three members that this node asks to confirm the failure of `name`.

        Of those that recently answered or pinged this node, they are the next after `name` when sorted by name hash.
        """
        fresh = takewhile(lambda other: self.is_fresh(other, now), reversed(self.heard))
        voters = in_order_after(name, set(fresh) - {name, self._me.name})[:WATCHERS]
        return [self._membership.members[other] for other in voters]

    def is_fresh(self, name: str, now: float) -> bool:
        """Whether a member has answered or pinged this node within the last three heartbeat intervals."""
        return now - self.heard.get(name, float("-inf")) <= _FRESH_INTERVALS * self._config.pace_s

    def _is_too_new(self, voter: str, watch: Watch, now: float) -> bool:
        """Whether a voter has joined since the silent member last answered, and cannot have accused it yet.

        Such a voter has never heard the member, so it needs `misses_without_wire` heartbeats. The quorum does not wait
        for it, and is thus the same as before it joined.
        """
        joined = self.joined.get(voter, float("-inf"))
        recent = now - joined < self._config.misses_without_wire * self._config.pace_s
        return recent and watch.heard_at is not None and joined > watch.heard_at

    def _conclude(self, watch: Watch, voters: list[Member], now: float) -> None:
        agreeing = 1 + watch.accusers_since(now - _ACCUSATION_INTERVALS * self._config.pace_s)
        witnesses = sum(not self._is_too_new(voter.name, watch, now) for voter in voters)
        if agreeing < min(self._config.agreement, 1 + witnesses):
            return
        member = self._membership.members[watch.name]
        self._context.counters.verdicts += 1
        declaration = Dead(member.incarnation, member.name, self._me.name, fast=True)
        # Notify the member that is declared dead too, so that it can refute a false positive. Its monitors all send
        # their declarations at once. Each starts at a different offset in the list, to reach all recipients sooner.
        recipients = self.others()
        watchers = self._circle.watchers(watch.name)
        if self._me.name in watchers:
            start = len(recipients) * watchers.index(self._me.name) // len(watchers)
            recipients = recipients[start:] + recipients[:start]
        self._membership.apply_dead(declaration, now)
        self._flooding.declare(declaration, partial(self._direct.send, recipients, encode(declaration)), now)
