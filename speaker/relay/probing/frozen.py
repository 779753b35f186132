"""Finds the nodes whose processes have stopped, while their kernel still answers and forwards. Sans-IO.

Such a kernel acknowledges relayed packets, so their clients would wait until its rules expire.
See docs/decisions/114-lossy-and-frozen-neighbours.md.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from cluster.objects import Node
from gossip.fastlane.watch import WireAnswer
from speaker.announcer import ProbeResponder
from speaker.relay.probing.nodeprobes import STEADY_S, NodeProbes

PROBE_S: Final = 1.0
"""The interval of the ARP or NDP probes to a suspect's responder. Once it counts as frozen, the interval is STEADY_S."""
MISSES: Final = 2
"""The fewest probes that a frozen node's responder has missed. It matters if a limit on ARP lets only some go out."""


@dataclass(slots=True)
class _Suspect:
    grace_until: float
    due: dict[bytes, float] = field(default_factory=dict)
    """When the responder is next probed at each packed address."""
    misses: int = 0
    answered: bool = False


class FrozenNodes:
    """Tells `node_probes` which nodes are frozen. Times are monotonic seconds.

    A node is a suspect while it answers pings, although both the ring and Kubernetes have lost it. It is frozen if its
    responder stays silent for the grace period. Such a node is pinged often, so its replies take the place of a timer.
    """

    def __init__(self, node_probes: NodeProbes, node_object: Callable[[str], Node]) -> None:
        self._node_probes = node_probes
        self._node_object = node_object
        self._suspects: dict[str, _Suspect] = {}
        self._outputs: list[ProbeResponder] = []

    def follow(self) -> None:
        """Forget the suspects that have returned, or that no longer answer pings."""
        for name in [name for name in self._suspects if not self._is_suspect(name)]:
            del self._suspects[name]
            self._node_probes.set_frozen(name, frozen=False)

    def kernel_answered(self, address: bytes, now: float) -> None:
        """Handle a reply from a node's packed address."""
        target = self._node_probes.table.by_address.get(address)
        if target is None or target.place.link is None or not self._is_suspect(name := target.place.node):
            return
        suspect = self._suspects.setdefault(name, _Suspect(now + self._node_probes.spared_s))
        frozen = not suspect.answered and suspect.misses >= MISSES and now >= suspect.grace_until
        self._node_probes.set_frozen(name, frozen=frozen)
        # One answer ends the probes, because packet loss would sooner or later fail a series of them.
        if not suspect.answered and now >= suspect.due.get(address, now):
            suspect.due[address] = now + (STEADY_S if frozen else PROBE_S)
            self._outputs.append(ProbeResponder(name, target.place.address))

    def responder_probed(self, name: str, answer: WireAnswer) -> None:
        """Record the result of an ARP or NDP probe. A node that cannot be probed never counts as frozen."""
        if (suspect := self._suspects.get(name)) is not None:
            suspect.answered |= answer is WireAnswer.ANSWERED
            suspect.misses += answer is WireAnswer.SILENT

    def take_outputs(self) -> list[ProbeResponder]:
        """The ARP or NDP probes to send."""
        outputs, self._outputs = self._outputs, []
        return outputs

    def _is_suspect(self, name: str) -> bool:
        return (
            self._node_probes.missing_from_ring(name)
            and self._node_object(name).silent
            and not all(each.down for each in self._node_probes.table.by_node.get(name, ()))
        )
