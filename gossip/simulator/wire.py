"""Simulated ARP and NDP probes of members that miss heartbeats.

A separate responder process on each host answers them, even while the ring's process is busy or stalled. The frames
use the same links as datagrams, and suffer the same loss.
"""

import random
from collections.abc import Sequence
from functools import partial
from typing import Final

from gossip.fastlane.watch import WireAnswer
from gossip.simulator.environment import Environment
from gossip.simulator.host import Host
from gossip.simulator.network import Link

QUESTIONS: Final = 2
APART_S: Final = 0.03
"""The time between two ARP or NDP requests, and the wait for a reply after the last one."""


class Wire:
    """Performs ARP or NDP probes on behalf of the simulated members' applications.

    Args:
        simulation: the simulation whose hosts are probed.
        rng: the source of the replies' jitter.
        gateway: whether a router in the main part of the network answers too, which verifies the sender's link.
    """

    def __init__(self, simulation: Environment, rng: random.Random, *, gateway: bool) -> None:
        self._simulation = simulation
        self._rng = rng
        self._gateway = Link() if gateway else None

    def ask(self, host: Host, target: Host, neighbours: Sequence[Host]) -> None:
        """Let `host` probe `target`, and also `neighbours` and the gateway to verify its own link."""
        simulation = self._simulation
        proven = self._try_prove_link(host, neighbours)
        answered_s = self._send_probes(host, target)
        if answered_s is None:
            answer = WireAnswer.SILENT
            after_s = QUESTIONS * APART_S
        else:
            answer = WireAnswer.ANSWERED
            after_s = answered_s
        simulation.at(
            after_s, partial(simulation.deliver_probe_result, host, host.life, target.name, answer, proven)
        )

    def _try_prove_link(self, host: Host, neighbours: Sequence[Host]) -> bool:
        """Probe each neighbour and then the gateway, until one answers. Return whether one did."""
        for neighbour in neighbours:
            answered_s = self._send_probes(host, neighbour)
            if answered_s is not None:
                return True
        return self._try_gateway(host)

    def _try_round_trip(self, near: Link, far: Link) -> bool:
        """Send a request and its reply. Return whether both arrive."""
        lost = self._simulation.draw_loss(near, far)
        if not lost:
            lost = self._simulation.draw_loss(far, near)
        return not lost

    def _send_probes(self, host: Host, target: Host) -> float | None:
        """Return the seconds until `target` first answers an ARP or NDP request of `host`, or None if it never does."""
        simulation = self._simulation
        if target.node is None or target.link.side != host.link.side:
            return None
        for number in range(QUESTIONS):
            asked_s = number * APART_S
            if simulation.now + asked_s < target.silent_until:
                continue
            if self._try_round_trip(host.link, target.link):
                return asked_s + 2 * simulation.network.latency.least_s + self._rng.random() * 0.001
        return None

    def _try_gateway(self, host: Host) -> bool:
        gateway = self._gateway
        if gateway is None or gateway.side != host.link.side:
            return False
        for _ in range(QUESTIONS):
            answered = self._try_round_trip(host.link, gateway)
            if answered:
                return True
        return False
