"""Detects that this node's link loses packets. lossylink.py finds out whose link is bad."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from ipaddress import ip_address
from typing import override

from cluster.address import Address
from election.model import Level
from gossip.diagnostics import PathQuality
from speaker.decide.queries import DecisionState
from speaker.faults.comparison import Comparison
from speaker.faults.lossylink import LossyLink
from speaker.faults.model import Detector, Fault
from speaker.logevents import Line
from speaker.lognames import NodeLog
from speaker.ring.memberfaults import FaultKind
lazy from speaker.state import SpeakerState


def loss_fault(decider: DecisionState, concerns: Callable[[Address], bool]) -> Fault:
    """Return the fault of a node whose link loses packets. `LossyLink` has its hold-down."""
    return Fault(
        kind=FaultKind.PACKET_LOSS,
        level=Level.DEGRADED,
        hold=None,
        concerns=concerns,
        distrusted=frozenset(decider.election.last_resorts),
    )


def avoids_link(decider: DecisionState, node: str, address: Address) -> bool:
    """Whether an address's traffic can avoid a node's link. It cannot if all its Pods run there."""
    return not decider.election.endpoints_only_on(address, node)


class LossDetector(Detector):
    """Reports a fault while `LossyLink` blames this node's link, and logs that."""

    def __init__(self, state: SpeakerState, write: Callable[[Line], None]) -> None:
        self._state = state
        self._write = write
        self._link = LossyLink(state.node)

    @override
    def find_faults(self, now: float, *, tick: bool) -> Iterable[Fault]:
        if tick and self._state.joined:
            self._measure(now)
        return [self._fault()] if self._link.yields else ()

    def _measure(self, now: float) -> None:
        link = self._link
        ring = self._state.ring
        yielded = link.yields
        gateway_lossy = self._state.gateway_path(now) is PathQuality.LOSSY
        link.update(
            ring.gossip.path_qualities(), ring.table, self._can_move, now, gateway_lossy=gateway_lossy
        )
        if link.lossy_peer != ring.own.lossy_peer:
            ring.advertise(replace(ring.own, lossy_peer=link.lossy_peer))
        if link.yields and not yielded:
            text = (
                "this node's link loses packets, so its addresses move to other nodes; "
                "check its cable and switch port"
            )
            self._write(Line("warning", NodeLog.LOSS_YIELD_STARTED, {"msg": text}))
        elif yielded and not link.yields:
            self._write(Line("info", NodeLog.LOSS_YIELD_ENDED, {}))

    def _fault(self) -> Fault:
        return loss_fault(self._state.decider, self._avoids_link)

    def _avoids_link(self, address: Address) -> bool:
        decider = self._state.decider
        return decider.is_elected(address) and avoids_link(decider, self._state.node, address)

    def _can_move(self) -> bool:
        """Whether at least one address would move to another node, and the relay would keep their connections open."""
        state = self._state
        decider = state.decider
        table = state.ring.table
        own = table.present.values.get(state.node)
        if own is None or decider.pending:
            return False
        comparison = Comparison(
            decider, state.node, self._fault(), members=table.metas, faults=table.faults, own=state.ring.own
        )
        moving = [
            address
            for address in decider.owned()
            if decider.users(address) and self._avoids_link(address) and comparison.has_taker(address)
        ]
        relay = state.relay.gaps()
        return bool(moving) and all(
            relay.hands_over(address, decider.ranking(address).nodes[:2], ip_address(own))
            for address in moving
        )
