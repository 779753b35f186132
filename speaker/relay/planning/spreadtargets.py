"""Which nodes may get the new connections of spread addresses, provided that the relay reaches them. Pure.

A node keeps its share while its speaker restarts, because its kernel keeps forwarding, and changing the shares would
move UDP flows to other Pods. A dead node loses its share through failed probes, not through the ring.

Limit: a speaker's restart moves UDP flows away from a cordoned node, and from no other. Its exit may be the
start of a reboot, so the node has no share until the speaker is back.
"""

from gossip.member import MemberView
from gossip.meta import Meta
from speaker.decide.readonly import DecisionView
from speaker.ring.memberfaults import demotions_of
from speaker.ring.members import seen


class SpreadTargets:
    """Tracks which nodes may get spread connections.

    A node whose speaker declared itself unable to own addresses stays excluded after that speaker leaves the ring.
    """

    def __init__(self, view: DecisionView) -> None:
        self._view = view
        self._ineligible: set[str] = set()

    def record_member(self, member: MemberView) -> bool:
        """Record whether a ring member may own addresses. Returns whether `nodes()` may have changed."""
        if not member.state.present or _is_unable(member) == (member.name in self._ineligible):
            return False
        self._ineligible ^= {member.name}
        nodes = self._view.node_names()
        self._ineligible = {name for name in self._ineligible if name in nodes or name == member.name}
        return True

    def nodes(self) -> frozenset[str]:
        """Return the nodes that may get spread connections: they can own addresses, or could if their speaker ran.

        A cordoned node is left out while its speaker is absent, because the node may be about to reboot.
        """
        view = self._view
        return (view.absent_nodes() - {view.node}).union(view.eligible_nodes()) - self._ineligible


def _is_unable(member: MemberView) -> bool:
    """Whether a member may own no address, or has given addresses up for a fault of its whole node."""
    return seen(member) is None or any(each.routes for each in demotions_of(Meta.decode(member.meta)))
