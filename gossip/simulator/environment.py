"""The interface through which the simulated TCP, ICMP and ARP components use the simulation."""

from collections.abc import Callable
from typing import Protocol

from gossip.fastlane.watch import WireAnswer
from gossip.simulator.host import Host
from gossip.simulator.network import Link, Network
from gossip.wire.address import Endpoint


class Environment(Protocol):
    """The clock, the network and the hosts of a `Simulation`."""

    now: float
    network: Network

    def at(self, seconds: float, action: Callable[[], None]) -> None:
        """Run an action after this many simulated seconds."""

    def schedule(self, at: float, action: Callable[[], None]) -> None:
        """Run an action at the absolute simulated time `at`."""

    def delay(self) -> float:
        """The latency of one packet."""

    def loses(self, near: Link, far: Link) -> bool:
        """Decide at random whether a packet between these two links is lost."""

    def host_at(self, endpoint: Endpoint) -> Host | None:
        """The host with this address."""

    def arrive(self, host: Host, job: Callable[[], None]) -> None:
        """Queue an input for a host's process."""

    def charge(self, host: Host) -> None:
        """Keep a host's process busy for one packet."""

    def settle(self, host: Host) -> None:
        """Perform a member's outputs after an input."""

    def deliver_probe_result(
        self, host: Host, life: int, name: str, answer: WireAnswer, proven: bool
    ) -> None:
        """Pass the result of an ARP or NDP probe to a host's node."""
