"""The relay state that each speaker advertises, so that all agree on who can own a floating next hop. Pure.

Routers send packets to the node that owns the next hop. Under externalTrafficPolicy Local, a node without an endpoint
must relay them to a neighbour, or they are lost. Each node tests by probes which neighbours it can relay to, and must
publish the result because other nodes cannot observe it.
"""

import zlib
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

UNPROVEN_S: Final = 0.5
"""How long a neighbour with a relay may stay unverified before this node reports that it cannot relay there.

The delay gives the first relay probe time to complete.
"""
MOST_UNPROVEN: Final = 16
"""The maximum number of unverified neighbours in a speaker's relay report.

With more, the speaker reports TOO_MANY instead, and counts as having no relay.
"""
TOO_MANY: Final = frozenset({0})


class RelayReport(NamedTuple):
    """The relay state that one speaker advertises in the ring.

    `versions` are the IP versions that it relays on the segments of its floating next hops. `unproven` has the
    `name_hash` of each neighbour that also advertises a relay, but to which this speaker cannot relay.
    """

    versions: frozenset[int] = frozenset()
    unproven: frozenset[int] = frozenset()

    def works(self, version: int) -> bool:
        """Whether the reporting node has a usable relay for this IP version."""
        return version in self.versions and self.unproven != TOO_MANY

    def reaches(self, node: str, version: int) -> bool:
        """Whether the reporting node can relay packets of this IP version to `node`."""
        return self.works(version) and name_hash(node) not in self.unproven


NO_RELAY: Final = RelayReport()

type RelayReports = Mapping[str, RelayReport | None]
"""The relay state of each ring member, by name. None for MetalLB's speakers."""


class HopSegment(NamedTuple):
    """A network with floating next hops. `nodes` maps each packed node IP in the network to the node's name."""

    version: int
    nodes: Mapping[bytes, str]


def name_hash(node: str) -> int:
    """Hash a node's name for the ring's metadata. A collision only keeps a route from using its floating next hop."""
    return zlib.crc32(node.encode())


def relays(reports: RelayReports, node: str, version: int) -> bool:
    """Whether a node advertises a usable relay for this IP version."""
    return (report := reports.get(node)) is not None and report.works(version)


class RelayReporter:
    """Builds the relay state that this node advertises. `proven` has the packed IPs of its verified neighbours."""

    def __init__(self, node: str) -> None:
        self.proven = frozenset[bytes]()
        self._node = node
        self._unproven_since: dict[str, float] = {}
        self._inputs: object = None
        self._unreached: list[tuple[int, set[str] | None]] = []
        """Each segment's IP version and unverified neighbours, cached because `report` runs at every tick."""

    def update_report(self, segments: Iterable[HopSegment], reports: RelayReports, now: float) -> RelayReport:
        """Build this node's relay report from its `segments` and the members' `reports`.

        Also record since when each neighbour has been unreachable. `now` is monotonic seconds.
        """
        works: dict[int, bool] = {}
        unproven: set[str] = set()
        inputs = (list(segments), self.proven)
        if self._inputs != inputs:
            self._unreached = [(segment.version, self._unreached_on(segment)) for segment in inputs[0]]
        self._inputs = inputs
        for version, others in self._unreached:
            works[version] = works.get(version, True) and others is not None
            if others:
                # List an unreachable neighbour only if it advertises a relay for this IP version. Do not read its own
                # list of unreachable nodes: if these lists depended on each other, they could oscillate.
                unproven.update(
                    name for name in others if version in (reports.get(name) or NO_RELAY).versions
                )
        self._unproven_since = {name: self._unproven_since.get(name, now) for name in unproven}
        lasting = [name for name, since in self._unproven_since.items() if now - since >= UNPROVEN_S]
        listed = TOO_MANY if len(lasting) > MOST_UNPROVEN else frozenset(map(name_hash, lasting))
        return RelayReport(frozenset(filter(works.get, works)), listed)

    def _unreached_on(self, segment: HopSegment) -> set[str] | None:
        """Return the segment's other nodes that have not answered this node's relay probes.

        None if no node answered.
        """
        reached = set(map(segment.nodes.__getitem__, self.proven.intersection(segment.nodes)))
        return set(segment.nodes.values()) - reached - {self._node} if reached else None
