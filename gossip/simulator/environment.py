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

    def draw_loss(self, near: Link, far: Link) -> bool:
        """Decide at random whether a packet between these two links is lost."""

    def host_at(self, endpoint: Endpoint) -> Host | None:
        """The host with this address."""

    def arrive(self, host: Host, job: Callable[[], None]) -> None:
        """Run `job`, such as handling a packet, as soon as the host's simulated process is not busy."""

    def charge(self, host: Host) -> None:
        """Keep a host's simulated process busy for the CPU time that one packet costs."""

    def settle(self, host: Host) -> None:
        """Carry out the sends and events that a host's node has produced, and schedule its next timer."""

    def deliver_probe_result(
        self, host: Host, life: int, name: str, answer: WireAnswer, proven: bool
    ) -> None:
        """Pass the result of an ARP or NDP probe of the member `name` to a host's node.

        `life`: the host's count of process starts when the probe began. `proven`: a neighbour or the gateway answered,
        so the host's own link works.
        """
