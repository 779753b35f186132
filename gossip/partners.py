"""The few members to which a member of a large ring sends its gossip and most of its probes (decision 102).

A packet to a random member of a large ring needs an ARP broadcast, and leaves a neighbour entry in both kernels.
"""

import bisect
import hashlib
import random
from typing import Final

from gossip.config import SMALL_RING
from gossip.member import Member
from gossip.meta import is_ours

PARTNERS: Final = 16
"""How many fixed gossip and probe targets a member of a large ring has. With fewer, gossip is more likely to miss a
member. With more, an idle member probes each less than once a minute, so the kernel forgets its MAC in between.
"""


class Partners:
    """Ranks the live members by a hash of their name and this member's.

    Both members of a pair compute the same hash, so most partnerships are mutual. Together they form a random graph.
    A join or a death replaces at most one partner.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._ranked: list[tuple[bytes, str]] = []
        self._plain: set[str] = set()
        """The live members that do not run vipring."""

    def changed(self, member: Member) -> None:
        """Another member has joined, died, left or changed its metadata."""
        pair = "\0".join(sorted((self._name, member.name)))
        entry = hashlib.sha256(pair.encode()).digest()[:8], member.name
        at, present = bisect.bisect_left(self._ranked, entry), member.state.present
        listed = self._ranked[at : at + 1] == [entry]
        if present and not listed:
            self._ranked.insert(at, entry)
        elif listed and not present:
            del self._ranked[at]
        if present and not is_ours(member.meta):
            self._plain.add(member.name)
        else:
            self._plain.discard(member.name)

    @property
    def ring_size(self) -> int:
        """The number of live members, including this node."""
        return len(self._ranked) + 1

    @property
    def in_use(self) -> bool:
        """Whether the ring is large, and all members run vipring. Otherwise memberlist's random choices apply."""
        return self.ring_size > SMALL_RING and not self._plain

    def names(self, count: int = PARTNERS) -> list[str]:
        """Return the names of the best-ranked members. By default, those receive this node's gossip."""
        return [name for _, name in self._ranked[:count]]


class PartnerRounds:
    """Visits each partner once in a round, and shuffles the order for every round."""

    def __init__(self, partners: Partners, rng: random.Random) -> None:
        self._partners = partners
        self._rng = rng
        self._visited: set[str] = set()

    def take(self) -> str:
        """The next partner's name. The partners must be `in_use`."""
        names = self._partners.names()
        if self._visited.issuperset(names):
            self._visited.clear()
        name = self._rng.choice([name for name in names if name not in self._visited])
        self._visited.add(name)
        return name
