"""A node with a speaker and some routers, all on one segment, and how a test waits for them."""

import contextlib
import subprocess
import sys
import time

import anyio

from chaos.lab.routers.bird import Bird
from chaos.lab.routers.config import BgpNeighbour, RouterConfig
from chaos.lab.routers.frr import Frr
from chaos.lab.routers.gobgp import GoBgp
from tests.interop.bgp.speaker import NODE, Speaker
from tests.interop.network import network

KINDS = {"frr": Frr, "bird": Bird, "gobgp": GoBgp}
MY_AS, ROUTER_AS = 64512, 64500
SOON_S = 20.0
WEB = ("web", "198.19.200.1", "2001:2:0:200::1")
V4, V6 = "198.19.200.1/32", "2001:2:0:200::1/128"
"""The routes to the Service `web`."""
POOL = """
address-pools:
- name: wan
  protocol: bgp
  addresses: [198.19.200.0/21, 2001:2:0:200::/64]
  bgp-advertisements:
  - localpref: 150
    communities: ["64512:7"]
"""


class Stage:
    """Routers by name, and the speakers that were started. A host's address ends in its number, in both families."""

    def __init__(self, hosts, directory, stack):
        self.network = stack.enter_context(network([NODE, *hosts]))
        self.directory = directory
        self.stack = stack
        self.routers = {}
        self.speaker = None
        for number, host in enumerate(self.network.hosts.values(), 1):
            # FRR ends a session of IPv6 where the interface has no link-local address, and the kernel's own comes late.
            for address in (f"2001:2::{number}/64", f"fe80::{number}/64"):
                host.run("ip", "address", "add", address, "dev", "eth0", "nodad")
            # It also sends router advertisements, from which the node would make itself another address.
            host.run("sh", "-c", "echo 0 >/proc/sys/net/ipv6/conf/eth0/accept_ra")

    def address(self, host, *, ipv6=False):
        number = list(self.network.hosts).index(host) + 1
        return f"2001:2::{number}" if ipv6 else f"198.18.0.{number}"

    def key(self, host, *, ipv6=False):
        """What the speaker calls a router."""
        return key_of(self.address(host, ipv6=ipv6))

    async def add(self, name, kind=None, *, ipv6=False, asn=ROUTER_AS, my_as=MY_AS, router=None, **neighbour):
        """Start a router that expects the node in `my_as`. `neighbour` and `router` change its configuration."""
        node = BgpNeighbour(**{"address": self.address(NODE, ipv6=ipv6), "asn": my_as, **neighbour})
        config = RouterConfig(
            **{"asn": asn, "router_id": self.address(name), "neighbours": (node,), **(router or {})}
        )
        made = (kind or KINDS[name])(
            config, enter=self.network.hosts[name].enter, directory=self.directory / name
        )
        self.routers[name] = await self.stack.enter_async_context(made)
        return made

    def listen(self, host):
        """The kernel of this host accepts connections to BGP's port, and nobody says anything."""
        program = "import socket, sys; found = socket.create_server(('', 179)); sys.stdin.read()"
        # It ends when its input does.
        self.stack.enter_context(
            subprocess.Popen(
                [*self.network.hosts[host].enter, sys.executable, "-c", program], stdin=subprocess.PIPE
            )
        )

    def start(self, *peers, services=(WEB,), pool=POOL):
        """Start a speaker; each peer is a dictionary with the keys of the ConfigMap."""
        self.speaker = Speaker(self.network.hosts[NODE].enter, self.directory, self.stack)
        self.speaker.say(config(*peers, pool=pool), services)
        return self.speaker

    async def start_forwarding(self, names):
        """Start these routers and a speaker that calls them, and wait until they forward to it."""
        for name in names:
            await self.add(name)
        self.start(*map(self.peer, names))
        for name in names:
            await becomes(lambda name=name: self.in_kernel(name), {V4, V6})

    def peer(self, host, *, ipv6=False, asn=ROUTER_AS, **others):
        """The entry of a router in the ConfigMap, with underscores for the hyphens."""
        return {"my_asn": MY_AS, "peer_asn": asn, "peer_address": self.address(host, ipv6=ipv6), **others}

    async def paths(self, name):
        """How a router knows the routes of the speaker, by prefix."""
        found = await self.routers[name].routes()
        return {prefix: path for prefix, paths in found.items() for path in paths if path.peer}

    async def prefixes(self, name):
        """The prefixes that a router has from the speaker."""
        return set(await self.paths(name))

    async def stale(self, name):
        """The prefixes that a router keeps for a speaker that is away."""
        return {prefix for prefix, path in (await self.paths(name)).items() if path.stale}

    async def in_kernel(self, name):
        """The prefixes of Services to which a router forwards."""
        routes = await self.routers[name].kernel_routes()
        return {prefix for prefix in routes if prefix.startswith(("198.19.", "2001:2:0:200:"))}

    async def watch(self, name):
        """Returns a function that tells which destinations the router's kernel has lost since."""
        host = self.network.hosts[name]
        output = self.directory / f"lost-{name}"
        probe = "198.19.255.255"
        self.stack.enter_context(monitoring(host, output))

        def lost():
            return [line.split()[1] for line in output.read_text().splitlines() if "Deleted" in line]

        def add_and_delete_probe():
            for action in ("add", "delete"):
                host.run("ip", "route", action, probe, "dev", "eth0")
            return probe in lost()

        await becomes(add_and_delete_probe, True)
        return lambda: [destination for destination in lost() if destination != probe]

    async def up(self, *peers):
        """Wait until the sessions with these are established."""
        await becomes(
            lambda: {name: self.speaker.peers.get(name, {}).get("state") for name in peers},
            dict.fromkeys(peers, "established"),
        )


@contextlib.contextmanager
def monitoring(host, output):
    """Write every change of a host's routes to a file."""
    with output.open("w") as file:
        monitor = subprocess.Popen([*host.enter, "ip", "monitor", "route"], stdout=file)
    try:
        yield
    finally:
        monitor.kill()
        monitor.wait()


def key_of(address):
    """What the speaker calls the router with this address."""
    return f"[{address}]:179" if ":" in address else f"{address}:179"


def config(*peers, pool=POOL):
    """The text of a ConfigMap as users write it."""
    lines = ["peers:"] if peers else []
    for peer in peers:
        entries = [f"{key.replace('_', '-')}: {value}" for key, value in peer.items()]
        lines += ["- " + "\n  ".join(entries)]
    return "\n".join(lines) + pool


async def becomes(ask, expected, within_s=SOON_S):
    """Ask until the answer is the expected one."""
    deadline = time.monotonic() + within_s
    while True:
        found = ask()
        if hasattr(found, "__await__"):
            found = await found
        if found == expected or time.monotonic() > deadline:
            assert found == expected
            return
        await anyio.sleep(0.05)  # between two looks


@contextlib.asynccontextmanager
async def stage(hosts, directory):
    """Set it up, and remove it whatever happens."""
    async with contextlib.AsyncExitStack() as stack:
        yield Stage(hosts, directory, stack)
