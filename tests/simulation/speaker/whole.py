"""One whole `Speaker` among three nodes, in virtual time and without a network socket.

It has the stubs of the large cluster, but they note what reaches the ring, the child processes and the API server.
"""

import random
import socket
from contextlib import ExitStack, asynccontextmanager
from ipaddress import ip_address, ip_interface
from types import SimpleNamespace
from unittest.mock import patch

import anyio
from structlog.testing import capture_logs

from announcer.layer2.process.handle import Responder
from announcer.relay.handle import attach
from election.order import digest
from gossip.meta import Meta
from gossip.outputs import MemberJoined
from speaker.main import Speaker
from speaker.options import RingOptions, SpeakerOptions
from tests.simulation.options.children import RelayModel, ResponderModel
from tests.simulation.scaling.large import OWN, LargeCluster, StubProbes, StubRing, address_of, stubs
from tests.unit.speaker.builders import CONFIG, view
from tests.unit.speaker.fakes import Recorder

NODES = (OWN, "n1", "n2")
RING = RingOptions(bind_address=str(address_of(OWN)), labels="a=b", namespace="x", secret=b"secret")
SETTLE_S = 1.0


def address_ranked(*nodes):
    """An address of the layer 2 pool whose election ranks the nodes in this order."""
    pool = (ip_address("198.18.1.1") + offset for offset in range(250))
    return next(
        address
        for address in pool
        if tuple(sorted(nodes, key=lambda node: digest(node, str(address)))) == nodes
    )


class NotingRing(StubRing):
    """`advertised` is the speaker's latest metadata, and `evidence` the results of probes that it has passed on."""

    def __init__(self):
        super().__init__(NODES)
        self.advertised = None
        self.evidence = []
        self.has_left = False

    def set_meta(self, said, *, urgent=False):
        self.advertised = Meta.decode(said)

    async def receive_wire_evidence(self, name, answer, *, own_link_proven):
        self.evidence.append((name, answer, own_link_proven))

    async def set_keyring(self, keyring):
        pass

    async def leave(self, timeout_s):
        self.has_left = True


class SmallCluster(LargeCluster):
    """`arp` is the responder, `lines` the log, and `events` the Kubernetes Events."""

    def __init__(self, speaker, ring, probes, *, arp, lines, events):
        super().__init__(speaker, ring, probes)
        self.arp = arp
        self.lines = lines
        self.events = events

    async def settle(self, seconds=SETTLE_S):
        await anyio.sleep(seconds)

    async def emit(self, *outputs):
        """Let an announcer hand these outputs to the main loop."""
        self._give(self.speaker._apply, outputs)
        await self.settle()

    async def report(self, event):
        """Let the ARP responder report an event."""
        self._give(self.speaker.state.responders[0].heard, event)
        await self.settle()

    async def serve(self, address, nodes=NODES):
        """Create the Service `default/web`, with an endpoint on each of the nodes."""
        self.set_service("web", address, nodes)
        await self.settle()

    def join_metallb(self, node):
        self.ring.emit(MemberJoined(view(node, str(address_of(node)))))

    def logged(self, event):
        return [line for line in self.lines if line["event"] == event]


@asynccontextmanager
async def running(*, ring=RING, config=CONFIG, relay_runs=True, **options):
    """A speaker that has its configuration, and has joined the others. Use it in virtual time."""
    with ExitStack() as stack:
        own = ip_interface((address_of(OWN), 16))
        arp = ResponderModel(own, answers=lambda _: True)
        relay = RelayModel()
        members = NotingRing()
        probes = StubProbes(*map(stack.enter_context, socket.socketpair(socket.AF_UNIX)))
        recorder = Recorder()
        stack.callback(arp.close)
        stack.callback(relay.close)
        stack.enter_context(members.sender)
        stack.enter_context(members.events)
        noting = SimpleNamespace(run=anyio.sleep_forever, event=recorder.event)
        replaced = stubs(members, probes, own) | {"speaker.main.EventRecorder": lambda *_, **__: noting}
        for name, stub in replaced.items():
            stack.enter_context(patch(name, stub))
        lines = stack.enter_context(capture_logs())
        speaker = Speaker(
            SpeakerOptions(node_name=OWN, ring=ring, ready_without_bgp=True, **options),
            [Responder(link=arp.link, pid=0)],
            relay=attach(relay.link, 0),
            rng=random.Random(0),
        )
        # A real responder reports its interfaces long before the API server has answered.
        speaker.state.responders[0].heard(arp.interfaces)
        cluster = SmallCluster(speaker, members, probes, arp=arp, lines=lines, events=recorder.events)
        for node in NODES:
            cluster.set_node(node)
            cluster.set_pod(node)
        cluster.set_config(config)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(arp.run)
            if relay_runs:
                tasks.start_soon(relay.run)
            tasks.start_soon(speaker.run)
            await cluster.settle()
            yield cluster
            tasks.cancel_scope.cancel()
