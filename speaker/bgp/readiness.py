"""Whether a speaker that has just started may become ready without a BGP session (docs/decisions/043-readiness-waits-for-bgp.md). Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Final, NamedTuple

from cluster.config.model import Peer
from cluster.text import few
from speaker.bgp.router import place_of
from speaker.decided import Decided

STABLE_S: Final = 1.0
"""A session counts after this long: a router that rejects the first routes ends it sooner."""


class OwnSession(NamedTuple):
    """A session of this speaker. `up_s` is how long it has been established, None while it is down; `routes` how many it has sent."""

    peer: str
    up_s: float | None
    routes: int
    error: str

    @property
    def stable(self) -> bool:
        """Whether it has been established long enough to count."""
        return self.up_s is not None and self.up_s >= STABLE_S


class OtherSession(NamedTuple):
    """An established session of another node's speaker, which has sent at least so many `routes`.

    `peer` is the router's address and port, or the name of its BGPPeer.
    """

    node: str
    peer: str
    routes: int

    def is_with(self, peers: Iterable[Peer]) -> bool:
        """Whether its router is one of these."""
        return any(_router(self.peer) in (peer.name, place_of(peer)) for peer in peers)


@dataclass(frozen=True, slots=True)
class Expectation:
    """What this speaker must have where others have it. `peers` name the routers of its node, for any node. `all_peers` are those
    of the configuration.

    `config_error`: part of the configuration is refused. Running speakers keep the last good peers and advertisements, which a new
    one never saw. Then it must know every router that gets routes, and send as many routes as any other speaker.
    """

    peers: tuple[Peer, ...]
    all_peers: tuple[Peer, ...]
    config_error: str | None

    def met_by(self, own: Iterable[OwnSession]) -> bool:
        """Whether these sessions are enough, whatever other speakers have."""
        return not self.config_error and (not self.peers or any(each.stable for each in own))

    def nodes_to_ask(self, decider: Decided, running: Iterable[str]) -> list[str]:
        """The other nodes that may have one of the expected sessions. `running` are those with a speaker Pod, in the ring or not."""
        return [
            name
            for name in sorted({*decider.election.eligible, *running} - {decider.node})
            if self.config_error
            or any(peer.selects(decider.node_object(name).metadata.labels) for peer in self.peers)
        ]

    def misses(self, own: Collection[OwnSession], other: OtherSession) -> bool:
        """Whether another speaker's session shows that this speaker's `own` are not enough."""
        if not self.config_error:
            return other.is_with(self.peers)
        if not other.is_with(self.all_peers):
            return other.routes > 0
        compared = [each for each in own if _router(each.peer) == _router(other.peer)] or own
        return other.routes > max((each.routes for each in compared if each.stable), default=0)

    def lack(self, own: Collection[OwnSession], other: OtherSession | None) -> str:
        """What `/readyz` says after its first words. `other` is None until the other speakers have answered."""
        causes = [f"{each.peer}: {each.error}" for each in own if each.error]
        because = self.config_error or few(causes) or "connecting"
        if other is None:
            return because
        has = "sends more routes to" if self.config_error else "has one with"
        return f"{because}; the speaker on {other.node} {has} {other.peer}, so a rolling update stops here (--ready-without-bgp overrides)"


def expectation(decider: Decided, config_error: str | None) -> Expectation:
    """Of the speaker that `decider` decides for."""
    labels = decider.node_object(decider.node).metadata.labels
    peers = decider.config.peers if decider.config is not None else ()
    routers = {place_of(peer) for peer in peers if peer.selects(labels)}
    return Expectation(tuple(peer for peer in peers if place_of(peer) in routers), peers, config_error)


def _router(session: str) -> str:
    """The name of a session without its VRF and source address."""
    return session.partition(" ")[0].partition("@")[0]
