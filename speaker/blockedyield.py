"""Moves the addresses off this node that its interfaces cannot serve. speaker/ring/yielding.py decides which."""

from dataclasses import replace
from typing import override

from cluster.address import Address
from speaker.decide.poolparts import part_of
from speaker.ring.ownmetadata import YieldCause
from speaker.ring.yielding import BlockedPool, Yielding, pool_hash
from speaker.state import SpeakerState
from speaker.yielder import Yielder


class BlockedYield(Yielder):
    """Applies the decisions of `Yielding` to the ring's metadata. The main loop drives it."""

    def __init__(self, state: SpeakerState) -> None:
        self._state = state
        self._yielding = Yielding()
        self._blocked_revision = 0
        self._inputs: object = None

    @override
    def update(self, now: float, *, tick: bool) -> None:
        """Give up or take back the blocked addresses. Only the main loop's periodic call (`tick`) does any work."""
        if not tick:
            return
        ring = self._state.ring
        decider = self._state.decider
        yielding = self._yielding
        self._read_blocked()
        if not self._blocked_revision:
            return
        # Who can take an address over depends on the members, and on the election's addresses and candidates.
        inputs = (ring.table.revision, decider.election.revision if yielding.segments else None)
        if inputs != self._inputs:
            self._inputs = inputs
            yielding.set_members(ring.table)
        yielding.tick(decider.election, now)
        own = replace(ring.own, segments=yielding.segments, without_interface=yielding.without_interface)
        ring.give_up(YieldCause.BLOCKED, yielding.lost, own)

    def _read_blocked(self) -> None:
        reports = [responder.blocked() for responder in self._state.responders]
        revision = sum(report.revision for report in reports)
        if revision == self._blocked_revision:
            return
        self._blocked_revision = revision
        missing = {address for report in reports for address in report.missing}
        groups: dict[tuple[bytes, bytes], list[Address]] = {}
        for address in (address for report in reports for address in report.addresses):
            if (part := part_of(self._state.decider, address)) is not None:
                name = part.name if address in missing else part.pool
                hashes = pool_hash(name, address.version), pool_hash(part.pool, address.version)
                groups.setdefault(hashes, []).append(address)
        self._yielding.set_blocked(
            {key: BlockedPool(addresses, missing, whole) for (key, whole), addresses in groups.items()}
        )
