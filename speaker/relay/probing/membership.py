"""What the ring and the speaker Pods say about each node, as far as the probes need it. Pure."""

from dataclasses import dataclass, field


@dataclass(slots=True)
class Membership:
    """Node names, grouped by their state in the ring and by whether they have a speaker Pod.

    `NodeProbes` updates them.
    """

    ring: bool = False
    present: set[str] = field(default_factory=set)
    suspected: set[str] = field(default_factory=set)
    lost: set[str] = field(default_factory=set)
    """Former members of the ring."""
    left: set[str] = field(default_factory=set)
    """The former members whose speaker has shut down gracefully."""
    speakers: frozenset[str] = frozenset()
    """The nodes that have a speaker Pod."""

    def never_seen(self) -> frozenset[str]:
        """The nodes with a speaker Pod that have not been in the ring since this speaker started."""
        return self.speakers - self.present - self.lost

    def has_speaker(self, name: str) -> bool:
        """Whether a node should run a speaker. If no speaker Pod is known, former ring members are assumed to."""
        return name in self.present or name in (self.speakers or self.lost)

    def missing_from_ring(self, name: str) -> bool:
        """Whether a node should be in the ring, and is not."""
        return self.ring and name not in self.present and (name in self.lost or name in self.speakers)

    def without_speaker(self, name: str) -> bool:
        """Whether the node `name` has no speaker: it is neither in the ring nor expected there.

        False without a ring.
        """
        return self.ring and name not in self.present and not self.missing_from_ring(name)
