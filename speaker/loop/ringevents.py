"""Applies the ring's events: updates the eligible members and the compatibility mode, notifies announcers, and logs.

Only the main loop calls it.
"""

import time
from collections.abc import Callable
from dataclasses import replace
from typing import Final

import structlog

from cluster.address import Network
from cluster.lognames import CommonLog
from election.order import Order
from gossip.errors import RejectReason
from gossip.member import MemberState
from gossip.meta import Meta
from gossip.outputs import (
    EventsLost,
    MemberDead,
    MemberDoubtful,
    MemberJoined,
    MembershipEvent,
    MemberSuspect,
    MemberUpdated,
    PeerRejected,
    Refuted,
)
from speaker.decide.changes import Trigger
from speaker.decide.relayreports import NO_RELAY, RelayReport, RelayReporter
from speaker.journal.causes import limit_of
from speaker.journal.entries import RESTARTING
from speaker.logevents import (
    Line,
    MemberEvent,
    eligibility_line,
    event_name,
    member_line,
    rejected_line,
    unreachable_line,
)
from speaker.lognames import AddressLog, RingLog
from speaker.loop.absences import record_absence, with_restart
from speaker.options import SpeakerOptions
from speaker.ring.compatibility import INHERITED, SpeakerGroup, SpeakerIndex
from speaker.ring.memberfaults import demotions_of
from speaker.ring.members import PeerComplaints, candidates, lost_by, seen, will_be_back
from speaker.ring.reminders import Reminders
from speaker.state import SpeakerState

log = structlog.get_logger()

SECRET_AGAIN_S: Final = 3600.0
"""The interval between two log lines about the same peer with a different secret."""


class RingEventHandler:
    """Passes membership changes to the Decider and the announcers."""

    def __init__(self, options: SpeakerOptions, state: SpeakerState, write: Callable[[Line], None]) -> None:
        self._ring = state.ring
        self.leaving = False
        self.eligible: dict[str, frozenset[Network]] = {}
        """The ring members that may own addresses, each with the prefixes that it has given up."""
        self._options = options
        self._state = state
        self._write = write
        self._flag = Order(options.order) if options.order else None
        self._stale = True
        self._synced_with: object = None
        """The `SpeakerRing.gossip` whose member list was last read in full."""
        self._speakers = SpeakerIndex(ring=state.ring.enabled)
        self._speaker_nodes: frozenset[str] | None = None
        self._warned: set[str] = set()
        self._secrets = PeerComplaints(interval_s=SECRET_AGAIN_S)
        self._reminders = Reminders()
        self._awaited: set[str] = set()
        """The members that are left out of the election until their start is complete."""
        self._logged_metas: dict[str, Meta | None] = {}
        """Each live member's metadata at its last event, so that the log can say what an update has changed."""
        self._reporter = RelayReporter(state.node)
        self._reports: dict[str, RelayReport | None] = {state.node: NO_RELAY}

    def joined(self) -> None:
        """Start acting on the ring's members. Called again whenever this speaker's eligibility changes."""
        state = self._state
        ring = self._ring
        state.journal.record_join(time.monotonic())
        if not ring.enabled:
            self.update_mode()
            state.decider.set_members(None, "ringOff")
            state.joined = True
            return
        if ring.gossip is self._synced_with:
            self._own_eligibility_changed()
            return
        # Until the initial API sync is done, leave this unset so that the next call passes on all members again. The
        # relay ignores members whose Node it does not know yet.
        self._synced_with = ring.gossip if ring.api_synced else None
        self._resync()
        self.update_mode()
        if not state.joined:
            log.info(
                RingLog.RING_JOINED,
                members=sorted(ring.gossip.members()),
                eligible=ring.advertised_meta.eligible,
            )
        state.joined = True
        state.decider.set_members(self.eligible, Trigger.JOINED)

    def _own_eligibility_changed(self) -> None:
        state = self._state
        lost = lost_by(self._ring.advertised_meta)
        self._set_lost(state.node, lost, self._ring.advertised_meta, Trigger.JOINED)
        for listener in state.listeners():
            listener.eligibility_changed()
        state.decider.set_member(state.node, lost, Trigger.JOINED)
        # An address that this node gives up needs a successor, or the node would stop answering before the handover.
        for name in self._awaited:
            state.decider.set_member(name, self.eligible.get(name), "memberJoined")
        self._awaited.clear()

    def _resync(self) -> None:
        members = self._ring.gossip.members()
        self.eligible = candidates(members)
        self._awaited.clear()
        for name in self.eligible.keys() - {self._state.node}:
            self._record_faults(name, Meta.decode(members[name].meta), Trigger.JOINED)
        # Use the local copy of this speaker's metadata, because the ring's member list may still have the old one.
        own = self._ring.advertised_meta
        self._set_lost(self._state.node, lost_by(own), own, Trigger.JOINED)
        for listener in self._state.listeners():
            listener.set_members(members.values())
        self._stale = True

    def heard(self, event: MembershipEvent) -> None:
        """Handle one event of the ring."""
        match event:
            case Refuted():
                self._state.refutations += 1
                # A restarted speaker has to refute what peers still gossip about its previous process. That is normal,
                # so it is not logged as a warning.
                level = log.info if event.earlier_life else log.warning
                level(RingLog.REFUTED, incarnation=event.incarnation, by=event.accuser)
                if not event.earlier_life:
                    for responder in self._state.responders:
                        responder.refuted()
            case PeerRejected():
                self._rejected(event)
            case MemberDoubtful():
                # A missed heartbeat starts probes of the member. It is not logged, because one lost packet can cause
                # it.
                if event.heard_at is not None:
                    self._state.journal.record_heard(event.view.name, event.heard_at, event.delays)
                for responder in self._state.responders:
                    responder.probe(event.view)
                self._state.relay.member_doubted(event.view)
            case EventsLost():
                log.warning(CommonLog.EVENTS_LOST, count=event.count)
                self._resync()
                if self._decides:
                    self._state.decider.set_members(self.eligible, "eventsLost")
            case _:
                self._member_event(event)

    def _member_event(self, event: MemberEvent) -> None:
        name = event_name(event).value
        self._state.member_event(event.view.name, name, time.monotonic())
        by = event.by if isinstance(event, MemberSuspect | MemberDead) else ""
        detail = RESTARTING if will_be_back(event.view) else by
        self._state.journal.record_member(event.view.name, name, detail, time.monotonic())
        meta = Meta.decode(event.view.meta) if event.view.state.present else None
        self._log_member(event, meta)
        for listener in self._state.listeners():
            listener.member_changed(event.view)
        self._set_lost(event.view.name, seen(event.view), meta, name)
        if not isinstance(event, MemberSuspect):
            self._stale = True
        heard_at = self._state.journal.last_heard(event.view.name)
        record_absence(self._state.decider, event.view, time.monotonic(), heard_at=heard_at)
        self._state.decider.set_dead(event.view.name, dead=event.view.state is MemberState.DEAD)
        # A starting member is elected only when an update says that it is ready. Its addresses move because it joined.
        reason = "memberJoined" if event.view.name in self._awaited and meta is not None else name
        self._follow_start(event, meta)
        if self._decides:
            lost = None if event.view.name in self._awaited else self.eligible.get(event.view.name)
            self._state.decider.set_member(event.view.name, lost, reason)

    def _log_member(self, event: MemberEvent, meta: Meta | None) -> None:
        name = event.view.name
        journal = self._state.journal
        heard_at = journal.last_heard(name)
        silent_s = None if heard_at is None else time.monotonic() - heard_at
        self._write(
            member_line(event, self._logged_metas.get(name), silent_s=silent_s, delays=journal.delays(name))
        )
        if not event.view.state.present:
            self._logged_metas.pop(name, None)
        elif isinstance(event, MemberJoined | MemberUpdated):
            self._logged_metas[name] = meta

    def _follow_start(self, event: MemberEvent, meta: Meta | None) -> None:
        """Leave a starting member out of the election, or the addresses of a node that dies now would wait for it.

        Speakers that start together elect each other at once, so that the first to be ready does not take everything.
        A silent member that returns while a takeover waits for it is elected at once too, so that it keeps its
        addresses. A restarting one keeps them without that.
        """
        name = event.view.name
        takeovers = self._state.decider.takeovers
        if meta is None or not meta.starting:
            self._awaited.discard(name)
        elif isinstance(event, MemberJoined) and not (
            self._ring.own.starting or (takeovers.kept_by(name) and not takeovers.is_restarting(name))
        ):
            self._awaited.add(name)

    def report_restart(self) -> None:
        """Tell the other members that this speaker will be back soon after it has left."""
        self._ring.advertise(with_restart(self._ring.own, self._state.decider), urgent=True)

    def report_start_complete(self) -> None:
        """Tell the other members that this speaker can announce, unless they have been told."""
        if self._ring.own.starting:
            self._ring.advertise(replace(self._ring.own, starting=False), urgent=True)

    def _set_lost(self, name: str, lost: frozenset[Network] | None, meta: Meta | None, cause: str) -> None:
        """Store the prefixes that a member has given up. None means that it may own no address at all."""
        if lost is None:
            self.eligible.pop(name, None)
        else:
            self.eligible[name] = lost
        if lost is not None or meta is not None:
            self._record_faults(name, meta, cause)
        else:
            self._state.decider.set_demotions(name, (), cause)

    def _record_faults(self, name: str, meta: Meta | None, cause: str) -> None:
        """Tell the election and the journal why a live member has given addresses up."""
        demotions = demotions_of(meta)
        limit = limit_of(meta)
        self._state.decider.set_demotions(name, demotions, cause)
        changed = self._state.journal.record_eligibility(name, time.monotonic(), limit, demotions)
        if changed:
            self._write(eligibility_line(name, limit))

    @property
    def _decides(self) -> bool:
        return self._state.joined and not self.leaving

    def _rejected(self, event: PeerRejected) -> None:
        peers = self._state.peers
        complaints = self._state.complaints
        peer = event.source.host
        node = peers.node_at(peer)
        times = event.suppressed + 1
        if event.reason is RejectReason.UNDECRYPTABLE:
            complaints.count(peer, times)
            if not self._ring.table.present.names(peer):
                self._record_other_secret(peer, node)
            # Log a peer with a different secret at most hourly, so that a key rotation causes one line for each peer.
            # /status keeps listing the peer.
            complaints = self._secrets
        left_out = complaints.admit(peer, str(event.reason), times, time.monotonic())
        if left_out is not None:
            self._write(rejected_line(event, node, left_out=left_out))

    def _record_other_secret(self, address: str, node: str | None) -> None:
        self._ring.reach.another_secret(address, time.monotonic())
        if node is not None:
            for responder in self._state.responders:
                responder.claims.other_secrets.record_gossip(node)

    def tick(self, now: float) -> None:
        """Do the ring's periodic work.

        Advertise this node's relay state. Record in the journal which members answer heartbeats again. When due, repeat
        the gratuitous ARP during a partition, and log the unreachable speakers.
        """
        self._report_relay(now)
        self._report_absence(now)
        self._report_fixed_addresses()
        self._record_recoveries()
        self._forget_failovers(now)
        self._remind(now)
        peers = self._state.peers
        reach = self._ring.reach
        if self.leaving or not reach.is_due(now):
            return
        found = reach.take_report(peers.running(reach.failed()), now)
        if found is not None:
            self._write(unreachable_line(found, lambda at: peers.node_at(at) or at))

    def _remind(self, now: float) -> None:
        if self.leaving or self._reminders.due_at is None or now < self._reminders.due_at:
            return
        # Recheck which speakers are missing: Kubernetes may have marked their nodes as unreachable meanwhile.
        self._note_missing(now)
        reminder_due = self._reminders.take(now)
        if reminder_due:
            for advertiser in self._state.advertisers():
                advertiser.reannounce()

    def _note_missing(self, now: float) -> None:
        # Skip the check while the ring has no members yet, because every speaker Pod would count as missing from it.
        if self._ring.table.present.values:
            self._reminders.set_members(self._ring.table, self._state.peers, now)

    def _forget_failovers(self, now: float) -> None:
        """Drop the failures that are old or doubtful, and those of nodes that are deleted or in maintenance."""
        state = self._state
        decider = state.decider

        def is_excused(name: str) -> bool:
            view = decider.election.node(name)
            return name not in decider.node_names() or (view is not None and view.maintenance)

        in_minority = 2 * len(self._ring.table.present.values) < len(state.peers.nodes())
        state.journal.failovers.tick(now, is_excused, in_minority=in_minority)

    def _record_recoveries(self) -> None:
        journal = self._state.journal
        ended = journal.missing_heartbeats().difference(self._ring.gossip.doubts())
        if not ended:
            return
        # The members in `ended` are no longer listed as missing heartbeats: they have recovered or were declared dead.
        # The member table shows which, but only after all of the ring's events have been read.
        for name in ended if self._ring.caught_up else ():
            if name in self._ring.table.present.values:
                journal.record_recovery(name)

    # Advertising this node's relay state to the ring

    def set_proven(self, addresses: frozenset[bytes], now: float) -> None:
        """Set the packed addresses of the neighbours to which relaying is verified, and update the ring's metadata."""
        self._reporter.proven = addresses
        self._report_relay(now)

    def set_kube_proxy(self, versions: frozenset[int]) -> None:
        """Advertise to the ring the IP versions for which this node has kube-proxy's rules.

        Booting nodes conclude from this that the cluster uses kube-proxy, and wait until they have the rules too.
        """
        if not self.leaving:
            self._ring.advertise(replace(self._ring.own, kube_proxy=tuple(sorted(versions))))

    def _report_fixed_addresses(self) -> None:
        fixed = self._state.relay.fixed_addresses
        if fixed != self._ring.own.fixed and not self.leaving:
            self._ring.advertise(replace(self._ring.own, fixed=fixed))

    def _report_relay(self, now: float) -> None:
        # Without a ring, no other speaker would learn of this relay, so this one must not count on it either.
        if not self._ring.enabled or self.leaving:
            return
        node = self._state.node
        decider = self._state.decider
        report = self._reporter.update_report(decider.hop_segments(), self._reports, now)
        if report != self._reports[node]:
            self._reports[node] = report
            own = replace(
                self._ring.own, relays=tuple(sorted(report.versions)), unproven=tuple(sorted(report.unproven))
            )
            # It is urgent, because it affects which nodes own the floating BGP next hops.
            self._ring.advertise(own, urgent=True)
            decider.set_relay_reports(self._reports, [node])

    def _report_absence(self, now: float) -> None:
        """Advertise the IP versions in which this node has no relay, unless it runs with --quick-takeover."""
        if self._ring.own.unrelayed is None or not self._ring.enabled or self.leaving:
            return
        unrelayed = self._state.relay.update_absence(now)
        self._state.decider.takeovers.set_report(self._state.node, unrelayed)
        if unrelayed != self._ring.own.unrelayed:
            # It is urgent, because all speakers must agree on whether a takeover waits.
            self._ring.advertise(replace(self._ring.own, unrelayed=unrelayed), urgent=True)

    # The compatibility mode: election rules that all speakers in the ring support

    def pods_changed(self) -> None:
        """A speaker Pod was added, changed or deleted."""
        self._stale = True

    def update_mode(self) -> None:
        """Recompute the compatibility mode and the need for prefix keys, if Pods or members have changed."""
        if not self._stale or self.leaving:
            return
        self._stale = False
        self._note_missing(time.monotonic())
        self._read_pods()
        self._read_members()
        self._choose_keys()
        before = self._state.mode
        found = self._speakers.mode(
            flag=self._flag,
            ignores_label=self._options.ignore_exclude_lb,
            before=before.order,
            always_ignores=self._options.always_ignore_exclude_lb,
            inherited=before.label_inherited,
            heeds_cordon=self._options.cordon_is_maintenance,
            workers_last=self._options.workers_last,
        )
        self._state.mode = found
        self._state.decider.set_algorithm(
            found.order,
            serving_alike=found.serving_alike,
            maintenance=found.maintenance,
            cause=Trigger.ORDER_CHANGED,
        )
        self._state.decider.ignore_exclude_label(found.ignores_label)
        self._state.decider.rank_workers_last(found.workers_last)
        self._state.decider.heed_cordon(found.heeds_cordon)
        if found.order is not before.order:
            log.info(RingLog.ORDER_CHANGED, order=str(found.order), reason=found.because)
        self._ring.advertise(
            replace(
                self._ring.own,
                order=str(found.order),
                order_given=found.given,
                label_inherited=found.label_inherited,
            )
        )
        if found.label_inherited and not before.label_inherited and self._options.ignore_exclude_lb:
            log.warning(AddressLog.LABEL_INHERITED, msg=INHERITED)
        self._warn_once(
            RingLog.VERSION_UNKNOWN, found.unread, f"taken for one that elects by the order {found.order}"
        )
        self._warn_once(RingLog.ORDER_DIFFERS, found.against, "some addresses may have no owner, others two")

    def _read_pods(self) -> None:
        peers = self._state.peers
        changed = peers.take_changed()
        for name, pod in changed.items():
            self._speakers.set_pod(name, pod)
            self._state.older_speakers.set_pod(name, pod)
        if self._speaker_nodes is None or (changed and peers.nodes() != self._speaker_nodes):
            self._speaker_nodes = frozenset(peers.nodes())
            self._state.relay.set_speakers(self._speaker_nodes)

    def _read_members(self) -> None:
        table = self._ring.table
        changed = table.take_changed()
        self._speakers.set_members(table.metas, changed)
        self._state.older_speakers.members_changed(changed)
        for name in changed:
            self._state.decider.takeovers.set_report(name, _unrelayed(table.metas.get(name)))
            if name in table.metas:
                self._reports[name] = _report(table.metas[name])
            else:
                self._reports.pop(name, None)
        self._state.decider.set_relay_reports(self._reports, [self._state.node, *changed])

    def _choose_keys(self) -> None:
        # A partial list may lack this speaker's own Pod, whose image identifies the others.
        if self._ring.secret is not None and "pods" in self._state.api.listed:
            self._ring.secret.need_prefix_keys(self._state.older_speakers.exist, time.monotonic())

    def _warn_once(self, event: RingLog, found: tuple[SpeakerGroup, ...], meaning: str) -> None:
        """Log one warning for each group of speakers, the first time that it is seen."""
        for speakers in found:
            if speakers.what not in self._warned:
                self._warned.add(speakers.what)
                text = str(speakers)
                self._write(Line("warning", event, {"reason": text, "msg": f"{text}: {meaning} (--order)"}))


def _unrelayed(meta: Meta | None) -> tuple[int, ...] | None:
    return meta.unrelayed if meta is not None else None


def _report(meta: Meta | None) -> RelayReport | None:
    if meta is None:
        return None
    return RelayReport(frozenset(meta.relays), frozenset(meta.unproven))
