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
        proven = any(self._answered(host, other) is not None for other in neighbours)
        proven = proven or self._gateway_answers(host)
        answered_s = self._answered(host, target)
        if answered_s is None:
            answer = WireAnswer.SILENT
            after_s = QUESTIONS * APART_S
        else:
            answer = WireAnswer.ANSWERED
            after_s = answered_s
        simulation.at(
            after_s, partial(simulation.deliver_probe_result, host, host.life, target.name, answer, proven)
        )

    def _answered(self, host: Host, target: Host) -> float | None:
        """Return the seconds until `target` first answers an ARP or NDP request of `host`, or None if it never does."""
        simulation = self._simulation
        if target.node is None or target.link.side != host.link.side:
            return None
        for number in range(QUESTIONS):
            asked_s = number * APART_S
            if simulation.now + asked_s < target.silent_until:
                continue
            if not simulation.loses(host.link, target.link) and not simulation.loses(target.link, host.link):
                return asked_s + 2 * simulation.network.latency.least_s + self._rng.random() * 0.001
        return None

    def _gateway_answers(self, host: Host) -> bool:
        simulation = self._simulation
        gateway = self._gateway
        if gateway is None or gateway.side != host.link.side:
            return False
        return any(
            not simulation.loses(host.link, gateway) and not simulation.loses(gateway, host.link)
            for _ in range(QUESTIONS)
        )
