"""A speaker that has nothing but BGP, as a program to be started in a network namespace, and the test's end of it.

It reads commands from its standard input, one `Command` a line as JSON. It writes each log line, and the peers'
status whenever that changes.
"""

import asyncio
import json
import random
import signal
import subprocess
import sys
import time
from functools import partial

import anyio
import msgspec
import structlog

from cluster.config.configmap import config_of
from cluster.config.model import Config
from cluster.config.resources.kinds import CONFIGURING, Resource
from cluster.config.resources.whole import read_resources
from cluster.objects import ConfigMap, EndpointSlice, Node, Service
from election.order import Order
from speaker.announcer import Loop
from speaker.bgp.announcer import Bgp
from speaker.decide.decider import Decider
from speaker.logevents import Line
from tests.unit.speaker.bgp.builders import labelled
from tests.unit.speaker.builders import node, piece, service

NODE = "node"
NET_RAW_ALONE = ["setpriv", "--bounding-set=-all,+net_raw", "--inh-caps=-all"]
LOOK_S = 0.3
"""Between two looks, as in the speaker."""


class Command(msgspec.Struct):
    """What Kubernetes says. `gone` are keys of Services, `resources` specs by kind and name.

    `pod_stays` is what a stopping speaker learns at its node's shutdown. Without it, SIGTERM is that of an update.
    """

    config: ConfigMap | None = None
    resources: dict[str, dict[str, dict]] = {}
    nodes: list[Node] = []
    services: list[Service] = []
    slices: list[EndpointSlice] = []
    gone: list[str] = []
    pod_stays: bool = False


def config_from(specs):
    """What resources with these specs say."""
    resources = {
        kind: {
            name: msgspec.convert({"metadata": {"name": name}, "spec": spec}, Resource)
            for name, spec in specs.get(kind.name, {}).items()
        }
        for kind in CONFIGURING
    }
    found = read_resources(resources, {}).found
    assert isinstance(found, Config), found
    return found


class Speaker:
    """Runs the program. `log` has its lines, `peers` the latest status by address and port."""

    def __init__(self, enter, directory, stack):
        self._output = directory / f"speaker-{time.monotonic_ns()}"
        with self._output.open("w") as output:
            self.process = subprocess.Popen(
                [*enter, *NET_RAW_ALONE, sys.executable, "-m", "tests.interop.bgp.speaker"],
                stdin=subprocess.PIPE,
                stdout=output,
                text=True,
            )
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)
        stack.callback(self.process.stdin.close)

    def say(self, config=None, services=(), gone=(), resources=None, labels=None):
        """Give it the text of a ConfigMap, Services, and names that are gone.

        Each Service is (name, address ...), and has an endpoint on the node.

        `labels` are the node's. Its ring then has a second member, since the last node never gives way.
        """
        command = Command(
            config=config if config is None else ConfigMap(data={"config": config}),
            resources=resources or {},
            nodes=[labelled(NODE, **labels), node("other")] if labels else [node(NODE)],
            services=[service(*each) for each in services],
            slices=[piece(name, NODE) for name, *_ in services],
            gone=[f"default/{name}" for name in gone],
        )
        print(msgspec.json.encode(command).decode(), file=self.process.stdin, flush=True)

    @property
    def log(self):
        """Every line that it wrote."""
        return [json.loads(line) for line in self._output.read_text().splitlines(True) if line.endswith("\n")]

    @property
    def peers(self):
        return next((line["peers"] for line in reversed(self.log) if "peers" in line), {})

    def events(self, peer):
        """What its log says of the session with a peer: events, or events with the error."""
        lines = [
            line for line in self.log if line.get("peer") == peer and line["event"].startswith("session")
        ]
        return [(line["event"], line.get("error", "")) for line in lines]

    def shut_down(self):
        """End it as its node's shutdown does."""
        print(msgspec.json.encode(Command(pod_stays=True)).decode(), file=self.process.stdin, flush=True)
        self.process.wait(10)

    def end(self, how=signal.SIGTERM):
        """End it, and wait until it has."""
        self.process.send_signal(how)
        self.process.wait(10)


class Program:
    """The decision loop of the speaker, as far as it concerns BGP."""

    def __init__(self):
        self.decider = Decider(node=NODE, order=Order.CURRENT)
        self.decider.set_members([NODE], "joined")
        self.calls = []
        self.wake = asyncio.Event()
        self.last = None
        loop = Loop(put=self.put, emit=self.write, record=lambda *event: True)
        self.bgp = Bgp(NODE, self.decider, loop, self.settled, rng=random.Random(1))

    def write(self, outputs):
        for line in outputs:
            if isinstance(line, Line):
                getattr(structlog.get_logger(), line.level)(line.event, **line.fields)

    def put(self, call):
        self.calls.append(call)
        self.wake.set()

    def settled(self):
        return self.decider.config is not None and not self.decider.pending

    def obey(self, command):
        if command.config is not None:
            self.decider.set_config(config_of(command.config))
        if command.resources:
            self.decider.set_config(config_from(command.resources))
        for each in command.nodes:
            self.decider.set_node(each)
        if len(command.nodes) > 1:
            self.decider.set_members([each.metadata.name for each in command.nodes], "joined")
        for each in command.services:
            self.decider.set_service(each)
        for each in command.slices:
            self.decider.set_slice(each)
        for key in command.gone:
            self.decider.remove_service(key)
        if command.pod_stays:
            self.bgp.leave()
            self.bgp.withdraw_for_shutdown()
            signal.raise_signal(signal.SIGTERM)

    async def run(self):
        while True:
            self.wake.clear()
            calls = self.calls
            self.calls = []
            for call in calls:
                call()
            while self.decider.pending:
                self.bgp.apply_decisions(self.decider.take(time.monotonic()))
            self.bgp.tick(time.monotonic())
            peers = {peer.peer: msgspec.to_builtins(peer) for peer in self.bgp.peers("{:g}".format)}
            if peers != self.last:
                self.last = peers
                print(json.dumps({"peers": peers}), flush=True)
            with anyio.move_on_after(LOOK_S):
                await self.wake.wait()

    async def listen(self):
        reader = asyncio.StreamReader(limit=2**26)
        await asyncio.get_running_loop().connect_read_pipe(
            lambda: asyncio.StreamReaderProtocol(reader), sys.stdin
        )
        async for line in reader:
            self.put(partial(self.obey, msgspec.json.decode(line, type=Command)))


async def main():
    structlog.configure(
        processors=[structlog.processors.add_log_level, structlog.processors.JSONRenderer()],
        logger_factory=structlog.PrintLoggerFactory(),
    )
    program = Program()
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(program.run)
        tasks.start_soon(program.listen)
        tasks.start_soon(program.bgp.run)
        with anyio.open_signal_receiver(signal.SIGTERM) as signals:
            await anext(aiter(signals))
        tasks.cancel_scope.cancel()
    program.bgp.leave()
    program.bgp.close()


if __name__ == "__main__":
    anyio.run(main)
