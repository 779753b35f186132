"""What speaker/relay/probing/nodeprobes.py knows about each probed address. Pure."""

from __future__ import annotations

import math
from collections.abc import Collection, Container, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from speaker.relay.probing.grace import Grace
from speaker.relay.probing.pathproofs import PathProofs
from speaker.relay.probing.verdicts import State
from speaker.relay.topology import Link, Place

_LONG_AGO: Final = -1e9
"""The time of an answer that is only assumed."""


@dataclass(slots=True)
class Target:
    """The probes of one address."""

    place: Place
    due: float
    failing_since: float
    """The start of the backoff, for echoes while it is silent and for proofs otherwise."""
    state: State = State.PROBING
    shown: State = State.PROBING
    """The same for people: a node without a verdict, or a silent one, is alive while any endpoint on it answers."""
    sequence: int = 0
    sent: float = -math.inf
    misses: int = 0
    echo_pending: bool = False
    """Neither the latest echo nor its proof has been answered."""
    echo_lost: bool = False
    """The latest echo itself has no answer. A firewall may limit pings."""
    excused: bool = False
    """The pending probe has had more time after a stall."""
    answered_at: float = -math.inf
    outlives_speaker: bool = False
    """It has answered since the ring lost its member."""
    proof_due: float = -math.inf
    proof_misses: int = 0
    proof_pending: bool = False
    booting_until: float | None = None
    down_since: float = -math.inf
    """When it last became `down`. A silence during its boot does not change that, nor does another address."""
    grace: Grace | None = None
    paths: PathProofs = field(default_factory=PathProofs)
    assumed: bool = False
    """Its state is PROVEN by assumption, because its probes have only just begun."""

    @property
    def answered(self) -> bool:
        """Whether it has ever answered."""
        return self.answered_at > -math.inf

    @property
    def down(self) -> bool:
        """Whether it is silent, or has only just returned."""
        return self.state is State.SILENT or self.booting_until is not None

    @property
    def healthy(self) -> bool:
        """Whether it passes every probe that is possible at its place."""
        best = State.ALIVE if self.place.link is None else State.PROVEN
        return self.state is best and not (self.down or self.misses) and all(self.paths.works.values())


def working_links(targets: Collection[Target]) -> set[Link | None]:
    """The links on which a neighbour answers proofs."""
    return {each.place.link for each in targets if each.state is State.PROVEN and not each.assumed}


def answering_links(targets: Collection[Target]) -> set[Link | None]:
    """The links on which pings have ever been answered. None stands for the nodes behind a router."""
    return {each.place.link for each in targets if each.answered}


def assumed_target(place: Place, now: float, *, relays: bool, answers: bool) -> Target:
    """The target of a node that was assumed to work. It starts as if its last probe had succeeded long ago."""
    state, answered_at = State.PROVEN if relays else State.PROBING, _LONG_AGO if answers else -math.inf
    return Target(place, now, now, state, shown=state, answered_at=answered_at, assumed=relays)


def new_target(place: Place, former: Sequence[Target], now: float) -> Target:
    """The target of a new place. `former` are those that its node has had so far.

    This node may lose its own address with the carrier. The others then change their links, but stay awaited.
    A dead node that gets another address has been replaced. As after a reboot, its old Pods are still listed.
    """
    before = next((each for each in former if each.place.address == place.address), None)
    if before is None and former and all(each.down for each in former):
        first = former[0]
        before = replace(
            first, failing_since=now, grace=first.grace and replace(first.grace), paths=PathProofs()
        )
    if before is None:
        return Target(place, due=now, failing_since=now)
    if before.down:
        return replace(before, place=place, due=now)
    return Target(place, due=now, failing_since=now, answered_at=before.answered_at, grace=before.grace)


def proven_neighbours(
    targets: Collection[Target],
    nodes: Container[str],
    paths: Mapping[Link, Link],
    assumed: Mapping[Link, Mapping[str, bytes]],
) -> tuple[dict[Link, dict[str, bytes]], dict[Link, frozenset[str]]]:
    """The fields `proven` and `filtering` of `Verdicts`, among these nodes. `paths` has each second network's carrier.

    An `assumed` neighbour counts if it is not probed, and another neighbour on its link answers proofs.
    """
    proven = {link: dict(found) for link, found in assumed.items() if link in working_links(targets)}
    filtering: dict[Link, frozenset[str]] = {}
    passing: set[Link] = set()
    for target in targets:
        node, address, link = target.place
        if target.state is State.PROVEN and link is not None and node in nodes:
            proven.setdefault(link, {})[node] = address.packed
            for second, works in target.paths.works.items():
                if works:
                    passing.add(second)
                elif works is not None:
                    filtering[second] = filtering.get(second, frozenset()) | {node}
        elif link in proven:
            proven[link].pop(node, None)
    proven.update({second: proven[paths[second]] for second in passing - filtering.keys()})
    return proven, filtering
