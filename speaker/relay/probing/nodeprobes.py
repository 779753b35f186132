"""Schedules the probes of other nodes, and derives which neighbours can relay and whose Pods to avoid. Sans-IO.

Results depend on counts of unanswered probes, never on elapsed time, so a stall of this process cannot make a node
look unreachable. No Service influences them. podprobes.py adds the results for each namespace's own endpoints.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final

from announcer.relay.probes import Kind, Probe
from announcer.relay.segments import LocalSegment
from gossip.member import MemberState
from speaker.options import DEFAULT_GRACE_S
from speaker.relay.probing import majority
from speaker.relay.probing.grace import DETECTION_S, LAST_MISSES, NodeGrace
from speaker.relay.probing.loss import LOSSY_MISSES
from speaker.relay.probing.membership import Membership
from speaker.relay.probing.selection import Needs
from speaker.relay.probing.targets import Target
from speaker.relay.probing.targettable import TargetTable
from speaker.relay.probing.verdicts import NeighbourChanged, ProbedNeighbour, ProbeResults, State
from speaker.relay.probing.voters import Voters
from speaker.relay.topology import Link, NodeAddresses

RETRY_S: Final = 0.02
"""The interval between the first retries after an unanswered probe.

A higher value delays failure detection. A lower one mistakes a shorter burst of packet loss for a dead node.
"""
QUICK_MISSES: Final = 5
"""A node that has dropped out of the ring, and has not answered since, is unreachable after this many missed pings."""
PATIENT_MISSES: Final = 12
"""The number of missed pings after which a node is unreachable, if the ring does not corroborate the failure.

It is high, because a false positive resets the node's connections. After the first QUICK_MISSES, the pings are WATCH_S
apart.
"""
WATCH_S: Final = 0.1
"""The ping interval for a node that answers but is not in the ring: nothing else would notice its death."""
WATCHED_AT_FULL_RATE: Final = 10
HOST_S: Final = 1.0
"""The ping interval for a node with endpoints but no speaker.

If such nodes have more than BURST addresses in total, the interval is lengthened to bound the ping rate.
"""
SILENT_S: Final = 0.5
"""The initial ping interval for an unreachable node. It backs off to STEADY_S."""
SLOW_REPLY_S: Final = 0.4
"""How long this node may fail to reach a majority of nodes without concluding that it was isolated.

Slow replies alone can cause a brief loss of the majority, because three pings time out within about 60 ms.
"""
STEADY_S: Final = 10.0
"""The steady-state interval for pinging ring members, and for relay probes.

With a higher value, a neighbour that can no longer relay is noticed later. A lower one costs more probes when idle.
"""
STEADY_AT_FULL_RATE: Final = 50
"""Beyond this many probed addresses, the interval STEADY_S grows in proportion, which bounds the idle probe rate."""
NO_RING_SHARE: Final = 0.1
"""Without a ring, only probes notice a dead node, so their interval is this fraction of the steady-state interval."""
RELAY_PROBE_RETRY_S: Final = 0.05
RELAY_PROBE_MISSES: Final = 5
"""A neighbour is no longer verified after answering the ping, but not the relay probe, this many times in a row.

With fewer, a few lost packets would take a working neighbour out of the relay. A lossy one gets LOSSY_MISSES.
"""
BACKOFF: Final = 0.25
"""The interval between failing probes, as a share of the time for which they have failed."""
BOOT_S: Final = 60.0
"""How long the endpoints of a node that answers again stay avoided, because it may have rebooted.

The wait ends early when the node passes a relay probe or joins the ring.
"""
REBOOT_S: Final = 10.0
"""A node without a speaker is assumed to have rebooted only if it was unreachable for at least this long.

Its endpoints then stay avoided for all of BOOT_S, because it has no speaker to end that wait early.
"""
LATE_S: Final = 0.05
"""If a probe's timer fires more than this late, this process is assumed to have stalled.

The probe's timeout is then extended once, because its reply may be waiting unread in the socket.
"""
BURST: Final = 32
BURST_GAP_S: Final = 0.002
"""The pause between bursts of probes. A burst covers at most BURST addresses, so that replies fit the socket buffer."""
_REPLY_WINDOW: Final = 64
"""A reply is accepted only if it answers one of the last this many probes to its address."""


class NodeProbes:
    """Probes the other Nodes, to find out which are reachable and which accept relayed packets.

    Until `set_members` is called, the ring counts as disabled, and no node's Pods are avoided.
    `service_on` returns a Service address to put in a link's relay probes.
    `client_of` returns the source IP with which probes imitate a client on a secondary network.
    `grace_s` is how long after a node's last reply its connections may be reset.
    `needs` selects the nodes to probe in a large cluster.
    """

    def __init__(
        self,
        node: str,
        service_on: Callable[[Link], bytes | None] = lambda _: None,
        client_of: Callable[[Link], bytes] = lambda _: b"",
        grace_s: float = DEFAULT_GRACE_S,
        needs: Needs | None = None,
    ) -> None:
        self.spared_s: Final = grace_s - DETECTION_S
        """The part of the grace period that remains when a node is found unreachable."""
        self._client_of = client_of
        self._service_on = service_on
        self._unpinged: Mapping[str, bytes] | None = None
        self._forwarding: set[str] = set()
        self._members = Membership()
        self.table: Final = TargetTable(node, self._members, needs or Needs(), self._targets_changed)
        self._voters = Voters(self.table, self._members)
        self._majority, self._recount = True, False
        self._minority_at = self._majority_at = -math.inf
        self._pinged_all = -math.inf
        self._clients_since = math.inf
        """Since when client packets have arrived although this node reaches no majority of nodes. Infinite otherwise."""
        self._hosts: frozenset[str] = frozenset()
        self._host_addresses: int | None = None
        """The cached number of probed addresses on nodes with endpoints but no speaker. None if it must be recounted."""
        self._next_burst = -math.inf
        self._results: ProbeResults | None = None
        self._outputs: list[Probe | NeighbourChanged] = []

    # Inputs: changes of nodes and ring members, probe replies and timer events

    def set_nodes(self, nodes: Mapping[str, NodeAddresses], now: float) -> None:
        """Replace the list of Nodes."""
        if nodes != self.table.nodes.current:
            self.table.nodes.set_nodes(nodes, now)
            self.table.rebuild(now)

    def set_segments(self, segments: Collection[LocalSegment], now: float) -> None:
        """Replace the list of this node's segments."""
        self.table.segments = segments
        self.table.rebuild(now)

    def set_paths(self, paths: Mapping[Link, Link], now: float) -> None:
        """Set the secondary networks, each with the transit link over which its packets would be relayed."""
        if paths != self.table.paths:
            self.table.paths = paths
            self.table.rebuild(now)
            for target in self.table.by_address.values():
                target.due = min(target.due, max(now, self._relay_probe_due(target)))

    def set_versions(self, versions: Iterable[int], now: float) -> None:
        """Set the IP versions whose rules are in the kernel. Only their addresses are probed."""
        self.table.versions = frozenset(versions)
        self.table.rebuild(now)

    def set_speakers(self, nodes: Iterable[str], now: float) -> None:
        """Set the nodes that have a speaker Pod. They should be in the ring, even if this speaker never saw them there."""
        speakers = frozenset(nodes)
        if changed := speakers ^ self._members.speakers:
            self._members.speakers, self._results, self._recount = speakers, None, True
            self._host_addresses = None
            self.table.selection.members_changed(changed)
            self.table.select((), now)

    def set_hosts(self, nodes: frozenset[str], now: float) -> None:
        """Set the nodes that may have endpoints to avoid. Those without a speaker are probed more often."""
        new, self._hosts, self._host_addresses = nodes - self._hosts, nodes, None
        for name in filter(self._members.without_speaker, new):
            for target in self.table.by_node.get(name, ()):
                target.due = min(target.due, self._next_host_round(now))

    def set_members(self, members: Mapping[str, MemberState], now: float) -> None:
        """Replace the list of ring members."""
        had_ring, self._members.ring, self._results = self._members.ring, True, None
        for name in sorted(self._members.present | members.keys()):
            state = members.get(name, MemberState.DEAD)
            if name not in (self._members.present if state.present else self._members.lost):
                self.member_changed(name, state, now)
        if not had_ring:
            self.table.rebuild(now)

    def member_changed(self, name: str, state: MemberState, now: float) -> None:
        """Record a ring member's new state, and probe it at once."""
        moved = state.present != (name in self._members.present)
        self._results, self._recount, self._host_addresses = None, True, None
        if state.present:
            self._members.present.add(name)
            self._members.lost.discard(name)
        else:
            self._members.present.discard(name)
            if name in self.table.nodes:
                self._members.lost.add(name)
        (
            self._members.left.add
            if state is MemberState.LEFT and name in self._members.lost
            else self._members.left.discard
        )(name)
        if moved and self.table.nodes.shared_addresses:
            self.table.rebuild(now)
        self.table.follow_member(name, state, now)
        for target in self.table.by_node.get(name, ()):
            if state is MemberState.ALIVE:
                target.booting_until, target.failing_since = None, now
            target.outlives_speaker &= not moved
            target.relay_probe_due = min(target.relay_probe_due, now)
            self._judge_silence(target, now)
        self.probe_now(name, now)

    def probe_now(self, name: str, now: float) -> None:
        """Probe a node as soon as possible, for example because it has missed a heartbeat."""
        for target in self.table.by_node.get(name, ()):
            target.due = min(target.due, max(now, target.sent + RETRY_S))

    def ping_all(self, now: float) -> None:
        """Probe at once the nodes that count as answering, so that `has_majority` has fresh answers."""
        if now > self._pinged_all + RETRY_S:
            self._pinged_all = now
            for name in self._voters.names():
                if any(each.misses < majority.MISSES for each in self.table.by_node[name]):
                    self.probe_now(name, now)

    def clients_arrive(self, now: float) -> None:
        """Record that client packets still arrive while this node reaches no majority of nodes.

        If it still has no majority a grace period later, this node concludes that it is not isolated. The unreachable
        nodes then count as dead, and their connections may be reset.
        """
        if not self._majority:
            self._clients_since = min(self._clients_since, now)

    def set_forwarding(self, name: str, *, forwards: bool) -> None:
        """Set whether any endpoint on a node answers SYNs. This affects only the reported state, not the rules."""
        (self._forwarding.add if forwards else self._forwarding.discard)(name)
        for target in self.table.by_node.get(name, ()):
            self._show(target)

    def set_frozen(self, name: str, *, frozen: bool) -> None:
        """Set whether a node's processes have stopped. It then counts as failing its relay probes."""
        if frozen != (name in self._members.frozen):
            self._members.frozen ^= {name}
            self._results = None
            for target in self.table.by_node.get(name, ()):
                if target.state is State.PROVEN:
                    self._set_state(target, State.ALIVE)

    def retry_relay_probes(self, now: float) -> None:
        """Restart the relay probes' backoff for unverified neighbours, which may have just written their rules."""
        for target in self.table.by_address.values():
            if target.state is State.ALIVE and target.place.link is not None:
                target.failing_since = now
                target.relay_probe_due = min(target.relay_probe_due, now + RELAY_PROBE_RETRY_S)
                target.due = min(target.due, target.relay_probe_due)

    def receive_reply(self, reply: Probe, now: float) -> None:
        """Update a node's state after its reply to a ping or relay probe, and schedule its next probe."""
        target = self.table.by_address.get(reply.address)
        if target is None or (target.sequence - reply.sequence) & 0xFFFF >= _REPLY_WINDOW:
            return
        if target.misses:
            self._unpinged, self._recount = None, True
        # A node of the wide sample counts only after a fresh reply, even if it has missed no ping.
        self._recount |= not self._majority
        rebooted = target.state is State.SILENT and self._may_have_rebooted(target, now)
        target.record_reply(reply, now)
        target.outlives_speaker = target.place.node in self._members.lost
        if target.state is State.SILENT:
            target.failing_since = target.relay_probe_due = now
            if rebooted:
                target.booting_until = now + BOOT_S
            if target.grace is not None:
                target.grace.answered(now)
            self._set_state(target, State.ALIVE)
        if target.place.link is None or target.place.node in self._members.frozen:
            self._set_state(target, State.ALIVE)
        elif reply.kind is Kind.PROOF:
            target.relay_probe_misses, target.relay_probe_pending, target.booting_until = 0, False, None
            if target.assumed:
                target.assumed, self._results = False, None
            target.failing_since = now
            if target.grace is not None:
                target.grace.proven(now)
            watched = self._members.ring and target.place.node not in self._members.present
            target.relay_probe_due = (
                now + self.steady_s() * NO_RING_SHARE if watched else self._next_round(now)
            )
            self._set_state(target, State.PROVEN)
        elif reply.kind is Kind.PATH:
            links = [link for link in target.paths.works if self._client_of(link) == reply.source]
            if target.paths.answered(links):
                self._results = None
        target.due = self._next_probe(target)
        self._follow_majority(now)

    def handle_timer(self, now: float) -> None:
        """Count the unanswered probes, and send those that are due."""
        if self.table.selection.expire(now):
            self._results = None
        if expired := self.table.nodes.expire(now):
            for name in expired:
                self._members.lost.discard(name)
                self._members.left.discard(name)
            self.table.rebuild(now)
        if now < self._next_burst:
            return
        due = sorted(
            (each for each in self.table.by_address.values() if each.due <= now), key=lambda each: each.due
        )
        if len(due) > BURST:
            self._next_burst = now + BURST_GAP_S
        for target in due[:BURST]:
            if self.table.selection.partial and self.table.stop_if_unneeded(target.place.node, now):
                continue
            if target.echo_pending and now - target.due > LATE_S and not target.excused:
                target.excused, target.due = True, now + RETRY_S
            else:
                self._count_miss(target, now)
                self._send(target, now)
        self._follow_majority(now)

    # Outputs: the probes to send, and queries about their results

    def next_deadline(self) -> float | None:
        """When `handle_timer` is due."""
        deadlines = [] if (expiry := self.table.nodes.next_deadline()) is None else [expiry]
        if self.table.by_address:
            deadlines.append(
                max(self._next_burst, min([each.due for each in self.table.by_address.values()]))
            )
        return min(deadlines, default=None)

    def take_outputs(self) -> list[Probe | NeighbourChanged]:
        """The probes to send, and the changes of state."""
        outputs, self._outputs = self._outputs, []
        return outputs

    @property
    def settled(self) -> bool:
        """Whether every neighbour on a local segment has a result for each of its probes."""
        return not any(
            each.state is State.PROBING
            or each.assumed
            or (each.state is State.PROVEN and None in each.paths.works.values())
            for each in self.table.by_address.values()
            if each.place.link
        )

    @property
    def failure_is_imminent(self) -> bool:
        """Whether a verified neighbour has dropped out of the ring and not answered since, so its failure is imminent."""
        targets = (
            each
            for name in self.table.by_node.keys() & self._members.lost
            for each in self.table.by_node[name]
        )
        return any(each.state is State.PROVEN and not each.outlives_speaker for each in targets)

    def unpinged(self) -> Mapping[str, bytes]:
        """Return the nodes that missed their latest ping on every address, each with one of its packed addresses.

        The same object is returned until the result may have changed.
        """
        if self._unpinged is None:
            self._unpinged = {
                name: targets[0].place.address.packed
                for name, targets in self.table.by_node.items()
                if all(each.misses for each in targets)
            }
        return self._unpinged

    def has_majority(self, since: float = -math.inf) -> bool:
        """Whether at least half of the speakers' nodes have answered at or after `since`. `ping_all` gets fresh replies."""
        return self._voters.have_majority(since)

    def missing_from_ring(self, name: str) -> bool:
        """Whether a node should be in the ring, and is not."""
        return self._members.missing_from_ring(name)

    def watches(self, name: str) -> bool:
        """Whether a node is outside the ring, so that failed pings alone make the relay avoid its endpoints."""
        return self.table.watches(name)

    def steady_s(self) -> float:
        """The probe interval for a healthy node. It grows with the number of probed addresses."""
        return STEADY_S * max(1.0, len(self.table.by_address) / STEADY_AT_FULL_RATE)

    def results(self) -> ProbeResults:
        """Return the current probe results. The same object is returned while nothing has changed."""
        if self._results is None:
            self._results = self.table.results(majority=self._majority)
        return self._results

    def describe(self) -> list[ProbedNeighbour]:
        """Every probed address, ordered by node."""
        names = {segment.interface: segment.name for segment in self.table.segments}
        avoided = self.results().avoided - self._forwarding
        return [
            ProbedNeighbour(node, address, names[link.interface] if link else "", each.shown, node in avoided)
            for _, targets in sorted(self.table.by_node.items())
            for each in targets
            for node, address, link in [each.place]
        ]

    # Private helper methods of this class

    def _targets_changed(self) -> None:
        self._results, self._unpinged, self._recount, self._host_addresses = None, None, True, None

    def _may_have_rebooted(self, target: Target, now: float) -> bool:
        if not self._members.without_speaker(target.place.node):
            return self.missing_from_ring(target.place.node)
        # Only a long outage suggests a reboot. Leave out the time before this node last regained contact with a
        # majority of nodes, when the fault may have been its own.
        since = max(target.down_since, self._majority_at)
        return self.watches(target.place.node) and self._majority and now >= since + REBOOT_S

    def _follow_majority(self, now: float) -> None:
        """Re-evaluate whether this node reaches a majority, and restart the grace periods when it regains one.

        After this node's network returns, the others answer one by one, and the later ones must not be treated as
        dead.
        """
        if not self._recount:
            return
        if self._voters.resize(now):
            self._pinged_all = -math.inf
            self.ping_all(now)
        self._recount = False
        if self.has_majority() == self._majority:
            return
        self._majority, self._results, self._clients_since = not self._majority, None, math.inf
        if self._majority:
            self._majority_at = now
        else:
            self._minority_at = now
        for target in self.table.by_address.values() if now > self._minority_at + SLOW_REPLY_S else ():
            if target.state is State.SILENT:
                self._begin_grace(target, now, awaited=target.grace is not None and target.grace.awaited)
                target.due = min(target.due, now + RETRY_S)

    def _begin_grace(self, target: Target, now: float, *, awaited: bool) -> None:
        target.grace = NodeGrace(now + self.spared_s - LAST_MISSES * RETRY_S, awaited)

    def _follow_grace(self, target: Target, grace: NodeGrace, now: float) -> None:
        """End an expired grace period, unless more pings must first show whether the target or this node is cut off.

        Call it before each probe of the target once `grace.until` has passed.
        """
        if target.lossy and target.state is not State.PROVEN and target.place.node in self._members.present:
            # The ring still hears the node. Lost ARP or NDP packets can stop all probes for several seconds.
            ends, grace.until = False, now + SILENT_S
        elif target.state is not State.SILENT:
            ends = not target.misses
        elif grace.overdue:
            ends = now >= self._clients_since + self.spared_s
        elif grace.count_last_miss(now):
            self.ping_all(now)
            return
        elif grace.last_misses < LAST_MISSES:
            return
        elif self._majority:
            ends = self.has_majority(grace.last_pings_at - RETRY_S)
        elif now <= self._minority_at + SLOW_REPLY_S:
            return
        else:
            ends, grace.overdue, self._results = not grace.awaited, True, None
        if ends:
            target.grace = self._results = None

    def _set_state(self, target: Target, state: State) -> None:
        if state is not target.state:
            target.state, target.assumed, self._results = state, False, None
            self._show(target)

    def _show(self, target: Target) -> None:
        node, address, _ = target.place
        forwards = node in self._forwarding and target.state in {State.PROBING, State.SILENT}
        state = State.ALIVE if forwards else target.state
        if state is not target.shown:
            target.shown = state
            self._outputs.append(NeighbourChanged(node, address, state))

    def _count_miss(self, target: Target, now: float) -> None:
        if target.echo_pending:
            target.misses += 1
            if target.misses == 1:
                self._unpinged = None
            # The target is a few missed pings from being declared unreachable. Ping the other nodes now, so that this
            # node knows by then whether it is itself cut off from the majority.
            if target.misses == QUICK_MISSES - majority.MISSES and not self._members.without_speaker(
                target.place.node
            ):
                self.ping_all(now)
            self._recount |= target.misses == majority.MISSES
            self._judge_silence(target, now)
        elif target.relay_probe_pending:
            target.relay_probe_misses += 1
            if target.relay_probe_misses >= (LOSSY_MISSES if target.lossy else RELAY_PROBE_MISSES):
                # Nothing waits for a node outside the ring, whose rules have expired or were removed.
                if target.state is State.PROVEN and not self.missing_from_ring(target.place.node):
                    self._begin_grace(target, now, awaited=True)
                self._set_state(target, State.ALIVE)
        elif target.state is State.PROVEN and target.paths.count_misses(lossy=target.lossy):
            self._results = None
        if target.booting_until is not None and target.booting_until <= now:
            target.booting_until = self._results = None
        if target.grace is not None and now >= target.grace.until:
            self._follow_grace(target, target.grace, now)

    def _judge_silence(self, target: Target, now: float) -> None:
        quick = target.answered and target.place.node in self._members.lost and not target.outlives_speaker
        if target.state is not State.SILENT and target.misses >= (QUICK_MISSES if quick else PATIENT_MISSES):
            if target.booting_until is None:
                target.down_since = now
            target.failing_since, target.booting_until = now, None
            node = target.place.node
            self._begin_grace(
                target,
                now,
                awaited=target.answered
                and self._members.has_speaker(node)
                and node not in self._members.left,
            )
            self._set_state(target, State.SILENT)
            if not target.answered and self.missing_from_ring(node):
                self.table.selection.distrust_never_seen()

    def _send(self, target: Target, now: float) -> None:
        address = target.place.address.packed
        target.sequence = (target.sequence + 1) & 0xFFFF
        silent, link = target.state is State.SILENT, target.place.link
        # After a lost ping, also send a relay probe. It bypasses the neighbour's input firewall, so its reply shows
        # that the node is alive.
        failing = target.state is State.ALIVE and not target.lossy
        confirms = target.echo_lost and not failing
        target.relay_probe_pending = link is not None and (confirms or self._relay_probe_due(target) <= now)
        target.sent, target.excused = now, False
        target.echo_pending = target.echo_lost = True
        self._outputs.append(Probe(Kind.ECHO, address, target.sequence))
        if link is not None and target.relay_probe_pending:
            self._outputs.append(Probe(Kind.PROOF, address, target.sequence, service=self._service_on(link)))
            sources = sorted(set(map(self._client_of, target.paths.works)))
            self._outputs += (Probe(Kind.PATH, address, target.sequence, source=each) for each in sources)
            target.paths.sent()
            target.relay_probe_due = now + (
                self._backoff(target, RELAY_PROBE_RETRY_S) if failing else RELAY_PROBE_RETRY_S
            )
        if silent and target.grace is None:
            target.due = now + self._backoff(target, SILENT_S)
        elif silent and target.grace is not None:
            last_pings = math.inf if target.grace.overdue else max(target.grace.until, now + RETRY_S)
            target.due = min(now + (WATCH_S if target.lossy else SILENT_S), last_pings)
        else:
            target.due = now + (RETRY_S if target.misses < QUICK_MISSES else WATCH_S)

    def _relay_probe_due(self, target: Target) -> float:
        hurry = target.state is State.PROVEN and target.paths.undecided
        return (
            min(target.relay_probe_due, target.sent + RELAY_PROBE_RETRY_S)
            if hurry
            else target.relay_probe_due
        )

    def _backoff(self, target: Target, least_s: float) -> float:
        return min(max(least_s, (target.sent - target.failing_since) * BACKOFF), self.steady_s())

    def _next_round(self, after: float) -> float:
        """Return when the next routine probe is due: at most one steady-state interval later than `after`.

        The time is rounded down to a fixed grid, so that many probes share one process wake-up.
        """
        rounds = math.ceil(self.steady_s() / STEADY_S)
        gap_s = self.steady_s() / rounds
        return (math.floor(round(after / gap_s, 6)) + rounds) * gap_s

    def _next_host_round(self, after: float) -> float:
        if self._host_addresses is None:
            hosts = filter(self._members.without_speaker, self._hosts)
            self._host_addresses = sum(len(self.table.by_node.get(name, ())) for name in hosts)
        return (
            math.floor(round(after / HOST_S, 6)) + max(1, math.ceil(self._host_addresses / BURST))
        ) * HOST_S

    def _next_probe(self, target: Target) -> float:
        """When to probe an address that has answered."""
        name = target.place.node
        if not self._members.ring:
            interval = self.steady_s() * NO_RING_SHARE
        elif name in self._members.present or not (
            self.missing_from_ring(name) or target.state is State.PROVEN
        ):
            if name in self._hosts and self._members.without_speaker(name):
                interval = self._next_host_round(target.sent) - target.sent
            elif target.place.link is None and target.grace is None:
                return self._next_round(target.sent)
            else:
                interval = self.steady_s()
        else:
            outside = sum(map(self.missing_from_ring, set(self.table.by_node) - self._members.present))
            interval = WATCH_S * max(1.0, outside / WATCHED_AT_FULL_RATE)
        if target.grace is not None:
            interval = min(interval, SILENT_S)
        due = target.sent + interval
        return due if target.place.link is None else min(due, self._relay_probe_due(target))
