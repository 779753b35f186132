"""Simulated TCP connections. Delay and partitions affect them like datagrams, but random loss does not."""

from functools import partial

from gossip.outputs import OpenStream
from gossip.simulator.environment import Environment
from gossip.simulator.host import FarEnd, Host
from gossip.wire.address import Endpoint


class Streams:
    """The streams of all hosts."""

    def __init__(self, simulation: Environment) -> None:
        self._simulation = simulation

    def open(self, host: Host, output: OpenStream) -> None:
        """Open a connection and send the request. A host that is down or partitioned never answers."""
        simulation = self._simulation
        target = simulation.host_at(output.to)
        if target is None:
            return
        life = host.life
        number = output.stream

        def connected() -> None:
            if target.node is None or host.life != life or not host.link.carries_streams_to(target.link):
                return
            source = Endpoint(host.endpoint.host, 40_000 + number % 20_000)
            accepted = target.node.accept_stream(source=source, now=target.clock(simulation.now))
            if accepted is not None:
                host.far_ends[number] = FarEnd(target, accepted)
                target.far_ends[accepted] = FarEnd(host, number)
                self.write(host, number, output.data, close=False)
            simulation.settle(target)

        # The TCP handshake takes one round trip before data can follow.
        simulation.at(simulation.delay() + simulation.delay(), partial(simulation.arrive, target, connected))

    def write(self, host: Host, number: int, data: bytes, *, close: bool) -> None:
        """Send bytes on a stream, and close it afterwards if `close` is set."""
        simulation = self._simulation
        far = host.far_ends.get(number)
        if far is None:
            return
        target = far.host

        def arrived() -> None:
            if not self._reaches(host, far):
                return
            assert target.node is not None
            simulation.charge(target)
            target.node.receive_stream(far.number, data, now=target.clock(simulation.now))
            simulation.settle(target)

        far.arrives = max(far.arrives, simulation.now + simulation.delay())
        simulation.schedule(far.arrives, partial(simulation.arrive, target, arrived))
        if close:
            self.close(host, number)

    def close(self, host: Host, number: int) -> None:
        """Close a stream. The peer is notified after any data in flight."""
        simulation = self._simulation
        far = host.far_ends.pop(number, None)
        if far is None:
            return
        target = far.host

        def closed() -> None:
            if target.life != far.life:
                return
            target.far_ends.pop(far.number, None)
            if self._reaches(host, far):
                assert target.node is not None
                target.node.stream_ended(far.number, error=None, now=target.clock(simulation.now))
                simulation.settle(target)

        at = max(far.arrives, simulation.now + simulation.delay())
        simulation.schedule(at, partial(simulation.arrive, target, closed))

    def _reaches(self, host: Host, far: FarEnd) -> bool:
        target = far.host
        return (
            target.node is not None and target.life == far.life and host.link.carries_streams_to(target.link)
        )
