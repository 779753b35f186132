"""Simulates the kernels' ICMP echo replies and "port unreachable" errors, which a stalled process does not delay."""

import random
from functools import partial

from gossip.simulator.environment import Environment
from gossip.simulator.host import Host


class Icmp:
    """Simulates ICMP packets, which suffer the same link loss as datagrams, and may be dropped by host firewalls."""

    def __init__(self, simulation: Environment, rng: random.Random) -> None:
        self._simulation = simulation
        self._rng = rng

    def echo(self, host: Host, target: Host | None, nonce: bytes) -> None:
        """Send an echo request. Whether it is answered is decided at once, which saves a simulation event."""
        if target is None:
            return
        if self._try_pass(host, target):
            self._answer(host, target, nonce, self._simulation.delay())

    def refuse(self, host: Host, target: Host) -> None:
        """Send "port unreachable" to `host`, whose datagram has reached `target` after its process ended."""
        self._answer(host, target, None, 0.0)

    def _answer(self, host: Host, target: Host, nonce: bytes | None, after_s: float) -> None:
        simulation = self._simulation
        if not target.powered:
            return
        if self._try_pass(target, host):
            read = partial(self._read, host, host.life, target.endpoint.host, nonce)
            simulation.at(after_s + simulation.delay(), partial(self._arrive, host, read))

    def _try_pass(self, source: Host, target: Host) -> bool:
        filtered = target.icmp_loss and self._rng.random() < target.icmp_loss
        if filtered or source.link.side != target.link.side:
            return False
        return not self._simulation.draw_loss(source.link, target.link)

    def _arrive(self, host: Host, read: partial[None]) -> None:
        if host.node is not None:
            self._simulation.arrive(host, read)

    def _read(self, host: Host, life: int, source: str, nonce: bytes | None) -> None:
        if host.node is not None and host.life == life:
            host.node.receive_echo(source, nonce)
            self._simulation.settle(host)
