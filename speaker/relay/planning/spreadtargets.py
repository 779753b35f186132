"""Which nodes may get the new connections of spread addresses, provided that the relay reaches them. Pure.

A node keeps its share while its speaker restarts, because its kernel goes on forwarding. Another share would move
UDP flows to other Pods. The probes, and not the ring, take the share from a dead node.
"""

from __future__ import annotations

from gossip.member import MemberView
from speaker.decide.readonly import DecisionView
from speaker.ring.members import seen


class SpreadTargets:
    """Remembers the members that said last that they may own no address."""

    def __init__(self, view: DecisionView) -> None:
        self._view = view
        self._ineligible: set[str] = set()

    def see(self, member: MemberView) -> bool:
        """Take note of a member of the ring. Returns whether `nodes` may have changed."""
        if not member.state.present or (seen(member) is None) == (member.name in self._ineligible):
            return False
        self._ineligible ^= {member.name}
        self._ineligible &= {each.name for each in self._view.node_views()} | {member.name}
        return True

    def nodes(self) -> frozenset[str]:
        """The eligible nodes, and the others that lack only a speaker.

        A cordoned node needs its speaker, because the speaker's exit may be the start of a reboot.
        """
        view = self._view
        return (view.absent_nodes() - self._ineligible - {view.node}).union(view.eligible_nodes())
