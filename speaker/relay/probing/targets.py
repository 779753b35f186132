"""What speaker/relay/probing/nodeprobes.py knows about each probed address. Pure."""

import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from announcer.relay.probes import Kind, Probe
from speaker.relay.probing.loss import Loss
from speaker.relay.probing.pathproofs import PathProbes
from speaker.relay.probing.verdicts import State
from speaker.relay.topology import Link, Place

RETRY_S: Final = 0.02
"""The interval between the first retries after an unanswered probe.

A higher value delays failure detection. A lower one mistakes a shorter burst of packet loss for a dead node.
"""
SILENT_S: Final = 0.5
"""The ping interval for a node in its grace period. If the node stays unreachable, the interval grows afterwards."""
LATE_S: Final = 0.05
"""If a probe's timer fires more than this late, this process is assumed to have stalled.

The probe's timeout is then extended once, because its reply may be waiting unread in the socket.
"""
_LONG_AGO: Final = -1e9
"""A placeholder for the time of the last reply, for a node that is assumed to have answered but was not probed."""


@dataclass(slots=True)
class Target:
    """The probe state of one address of another node."""

    place: Place
    due: float
    failing_since: float
    """When this address began to fail pings or, if it answers those, relay probes. Retries slow down from then on."""
    state: State = State.PROBING
    shown: State = State.PROBING
    """The state for logs and /status. Unlike `state`, it is ALIVE instead of PROBING or SILENT while a Pod answers."""
    sequence: int = 0
    sent: float = -math.inf
    misses: int = 0
    echo_pending: bool = False
    """Whether neither the latest ping nor the relay probe sent with it has been answered."""
    echo_lost: bool = False
    """Whether the latest ping is unanswered, even if the relay probe was answered. A firewall may rate-limit pings."""
    excused: bool = False
    """Whether the pending probe's timeout was already extended once, because this process stalled."""
    answered_at: float = -math.inf
    outlives_speaker: bool = False
    """Whether the address has answered since its node dropped out of the ring."""
    successors_pinged: bool = False
    """Whether the addresses that this one replaces have been pinged since its last reply."""
    relay_probe_due: float = -math.inf
    relay_probe_misses: int = 0
    relay_probe_pending: bool = False
    responder_due: float = -math.inf
    """When the next ARP or NDP probe of this address is due. Such probes test whether the node is frozen."""
    paths: PathProbes = field(default_factory=PathProbes)
    loss: Loss = field(default_factory=Loss)
    assumed: bool = False
    """Whether the state PROVEN (accepts relayed packets) is only an assumption, because probing has just begun."""

    @property
    def answered(self) -> bool:
        """Whether this address has ever answered a probe."""
        return self.answered_at > -math.inf

    @property
    def healthy(self) -> bool:
        """Whether this address passes all applicable probes: pings, and on a local segment also relay probes."""
        best = State.ALIVE if self.place.link is None else State.PROVEN
        return self.state is best and not self.misses and all(self.paths.works.values())

    @property
    def lossy(self) -> bool:
        """Whether the path to this address has recently lost probes, so that more misses are tolerated."""
        return self.sent < self.loss.until

    def record_reply(self, reply: Probe, now: float) -> None:
        """Record a reply to any kind of probe. Call it before updating `state`."""
        self.misses = 0
        self.echo_pending = False
        self.answered_at = now
        self.successors_pinged = False
        self.echo_lost &= reply.kind is not Kind.ECHO
        # A lossy neighbour may miss more probes, and its grace period is extended. So ignore loss once it has failed
        # its probes, or that extension might never end.
        counts = self.state in {State.PROBING, State.PROVEN}
        self.loss = self.loss.after_reply(reply.sequence, now, counts=counts)


def working_links(targets: Collection[Target]) -> set[Link | None]:
    """Return the links on which at least one neighbour has passed a relay probe."""
    return {each.place.link for each in targets if each.state is State.PROVEN and not each.assumed}


def assumed_target(place: Place, now: float, *, relays: bool, answers: bool) -> Target:
    """Create the probe state for an address that has not been probed so far.

    With `relays`, it is assumed to accept relayed packets. With `answers`, it is treated as having answered a ping
    long ago.
    """
    state = State.PROVEN if relays else State.PROBING
    answered_at = _LONG_AGO if answers else -math.inf
    return Target(place, now, now, state, shown=state, answered_at=answered_at, assumed=relays)


def moved_target(place: Place, former: Sequence[Target], now: float) -> Target:
    """Like `new_target`, for an address that a member's speaker has named as its machine's.

    A verified neighbour is assumed to relay there too, so that it stays in its relay groups.
    """
    before = next((target for target in former if target.place.link == place.link), None)
    if before is None or before.state is not State.PROVEN:
        return new_target(place, former, now)
    return replace(before, place=place, due=now, relay_probe_due=now, echo_pending=False, assumed=True)


def new_target(place: Place, former: Sequence[Target], now: float) -> Target:
    """Create the probe state for a node's new address or link, inheriting from the node's `former` probe states.

    An unreachable address stays unreachable if its link changes, as when this node loses carrier and so its own IP. A
    new address of an unreachable node also starts as unreachable: the machine was replaced, but its old Pods are
    listed.
    """
    before = next((each for each in former if each.place.address == place.address), None)
    if before is None and former and all(each.state is State.SILENT for each in former):
        before = replace(former[0], failing_since=now, paths=PathProbes())
    if before is None:
        return Target(place, due=now, failing_since=now)
    if before.state is State.SILENT:
        return replace(before, place=place, due=now)
    return Target(place, due=now, failing_since=now, answered_at=before.answered_at)
