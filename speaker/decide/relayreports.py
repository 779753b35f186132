"""What each speaker tells the ring about its relay, so that all agree on who can hold a next hop. Pure.

A holder without an endpoint loses every packet that it cannot relay. Only the holder knows which neighbours it has proven.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple, TypeAlias

UNPROVEN_S: Final = 0.5
"""How long a neighbour that says it relays may stay unproven before it is reported. Its first proof is still under way."""
MOST_UNPROVEN: Final = 16
"""A speaker that fails to prove more neighbours lists TOO_MANY instead, and counts as a node without a relay."""
TOO_MANY: Final = frozenset({0})


class RelayReport(NamedTuple):
    """`versions`: the IP versions in which the node relays on its next hops' segments.

    `unproven`: the `name_hash` of each neighbour that says the same, but to which this node cannot relay.
    """

    versions: frozenset[int] = frozenset()
    unproven: frozenset[int] = frozenset()

    def works(self, version: int) -> bool:
        """Whether the reporting node counts as one with a relay."""
        return version in self.versions and self.unproven != TOO_MANY

    def reaches(self, node: str, version: int) -> bool:
        """Whether the reporting node relays to another one."""
        return self.works(version) and name_hash(node) not in self.unproven


NO_RELAY: Final = RelayReport()

RelayReports: TypeAlias = Mapping[str, RelayReport | None]
"""By member of the ring. None stands for a speaker that does not know such reports."""


class HopSegment(NamedTuple):
    """A network with next hops, and the node of each packed address in it."""

    version: int
    nodes: Mapping[bytes, str]


def name_hash(node: str) -> int:
    """Stands for a node's name in the ring's metadata. A collision only costs a route its floating next hop."""
    return zlib.crc32(node.encode())


def relays(reports: RelayReports, node: str, version: int) -> bool:
    """Whether a node says that it relays this IP version."""
    return (report := reports.get(node)) is not None and report.works(version)


class RelayReporter:
    """Makes this node's report. `proven` are the packed addresses of the neighbours to which it relays."""

    def __init__(self, node: str) -> None:
        self.proven = frozenset[bytes]()
        self._node = node
        self._unproven_since: dict[str, float] = {}
        self._inputs: object = None
        self._unreached: list[tuple[int, set[str] | None]] = []
        """The result of `_unreached_on` for each segment, with its IP version. It is kept because `report` runs at every tick."""

    def report(self, segments: Iterable[HopSegment], reports: RelayReports, now: float) -> RelayReport:
        """The report for this node's segments, given those of the others. `now` is monotonic seconds."""
        works: dict[int, bool] = {}
        unproven: set[str] = set()
        if self._inputs != (inputs := (list(segments), self.proven)):
            self._unreached = [(each.version, self._unreached_on(each)) for each in inputs[0]]
        self._inputs = inputs
        for version, others in self._unreached:
            works[version] = works.get(version, True) and others is not None
            if others:
                # Only `versions` counts here. It depends on no other report, so reports cannot oscillate.
                unproven.update(
                    name for name in others if version in (reports.get(name) or NO_RELAY).versions
                )
        self._unproven_since = {name: self._unproven_since.get(name, now) for name in unproven}
        lasting = [name for name, since in self._unproven_since.items() if now - since >= UNPROVEN_S]
        listed = TOO_MANY if len(lasting) > MOST_UNPROVEN else frozenset(map(name_hash, lasting))
        return RelayReport(frozenset(filter(works.get, works)), listed)

    def _unreached_on(self, segment: HopSegment) -> set[str] | None:
        """The other nodes of a segment that are not proven. None if no node is."""
        reached = set(map(segment.nodes.__getitem__, self.proven.intersection(segment.nodes)))
        return set(segment.nodes.values()) - reached - {self._node} if reached else None
