"""10,000 routes to three FRR routers: how long until the last one has all, and what that costs, beside GoBGP and ExaBGP.

`python -m bench.bgp [--routes N] [--repeat N] [--json FILE]`. Each announcer has its sessions first and is then told the routes in
its own way: vipring as Services, GoBGP by a table dump (gobgp mrt inject), ExaBGP by commands for 500 routes each. Then one
route more, and all three routers clear their sessions. At last the Services are listed anew, under BFD of 300 ms x 3. Needs
frr, gobgpd and exabgp, and a machine that does nothing else.
"""

import argparse
import contextlib
import json
import os
import shutil
import struct
import subprocess
import sys
import tempfile
import time
from ipaddress import IPv4Address
from pathlib import Path
from statistics import median
from typing import Final

import anyio
import msgspec

from bench import facts
from chaos.lab.errors import LabError
from chaos.lab.routers.config import Bfd, BgpNeighbour, RouterConfig
from chaos.lab.routers.frr import Frr
from chaos.lab.routers.gobgp import GoBgp
from tests.interop.bgp.speaker import Speaker
from tests.interop.network import network

ROUTERS: Final = ("r1", "r2", "r3")
NODE: Final = "198.18.0.1"
FIRST: Final = IPv4Address("198.19.0.1")
MY_AS, ROUTER_AS = 64512, 64500
WITHIN_S: Final = 60.0
A_COMMAND: Final = 500
"""Routes that ExaBGP is told with one command."""


class Row(msgspec.Struct, frozen=True):
    """What one announcer took: seconds until the last router had all, one more, and all again after its session was cleared;
    processor seconds for the first, and the highest memory."""

    announcer: str
    first_s: float
    one_more_s: float
    again_s: float
    core_s: float
    peak_mb: float


class Facts(msgspec.Struct, frozen=True):
    """All runs, and how often a router's BFD fell while the Services were listed anew."""

    commit: str
    routes: int
    rows: list[Row]
    relisted: int
    bfd_downs: int


class Routers:
    """Three FRR routers and the node that announces."""

    def __init__(self, net, directory, stack):
        self.net, self.directory, self.stack = net, directory, stack
        self.node = net.hosts["node"]
        self.frr = {}

    async def start(self, *, bfd):
        neighbour = BgpNeighbour(address=NODE, asn=MY_AS, bfd=Bfd() if bfd else None)
        for name in ROUTERS:
            config = RouterConfig(asn=ROUTER_AS, router_id=self.net.addresses[name], neighbours=(neighbour,))
            made = Frr(config, enter=self.net.hosts[name].enter, directory=self.directory / name)
            self.frr[name] = await self.stack.enter_async_context(made)

    @property
    def addresses(self):
        return [self.net.addresses[name] for name in ROUTERS]

    async def received(self, name):
        """How many routes a router has from the node; None without a session."""
        said = json.loads(await self.frr[name].command("show bgp ipv4 unicast summary json"))
        peer = said.get("peers", {}).get(NODE, {})
        return peer["pfxRcd"] if peer.get("state") == "Established" else None

    async def have(self, count, since):
        """Wait until each has so many; seconds that this took."""
        waiting = set(ROUTERS)
        while waiting:
            for name in sorted(waiting):
                if await self.received(name) == count:
                    waiting.discard(name)
            if time.monotonic() - since > WITHIN_S:
                raise LabError(f"{', '.join(sorted(waiting))}: no {count} routes within {WITHIN_S:g} s")
        return time.monotonic() - since


def prefixes(count, first=0):
    return [f"{FIRST + number}/32" for number in range(first, first + count)]


class Vipring:
    """The BGP part of a speaker, told of Services."""

    name = "vipring"

    def __init__(self, routers):
        peers = [
            f"- {{peer-address: {address}, peer-asn: {ROUTER_AS}, my-asn: {MY_AS}, bfd-profile: usual}}"
            for address in routers.addresses
        ]
        pool = "address-pools: [{name: wan, protocol: bgp, addresses: [198.19.0.0/16]}]"
        self.speaker = Speaker(routers.node.enter, routers.directory, routers.stack)
        self.speaker.say("\n".join(["peers:", *peers, "bfd-profiles: [{name: usual}]", pool]))
        self.pid = self.speaker.process.pid

    def announce(self, routes):
        self.speaker.say(services=[(f"web-{route}".replace("/", "-"), route[:-3]) for route in routes])

    def end(self):
        self.speaker.end()


class ExaBgp:
    """ExaBGP, told by a program that it runs: it copies what comes through a pipe."""

    name = "ExaBGP"

    def __init__(self, routers):
        pipe, config = routers.directory / "exabgp.pipe", routers.directory / "exabgp.conf"
        os.mkfifo(pipe)
        neighbours = [
            f"neighbor {address} {{ router-id {NODE}; local-address {NODE}; local-as {MY_AS}; peer-as {ROUTER_AS}; api {{ processes [ told ]; }} }}"
            for address in routers.addresses
        ]
        config.write_text(
            "\n".join([f"process told {{ run /bin/cat {pipe}; encoder text; }}", *neighbours]) + "\n"
        )
        environment = {
            **os.environ,
            "exabgp.daemon.user": "root",
            "exabgp.log.level": "INFO",
            "exabgp.api.ack": "false",
        }
        # It opens no session where its log is switched off.
        with (routers.directory / "exabgp.log").open("w") as log:
            self.process = subprocess.Popen(
                [*routers.node.enter, "exabgp", str(config)], env=environment, stdout=log, stderr=log
            )
        routers.stack.callback(self.end)
        self.pid = self.process.pid
        # Not for writing alone: that would wait for a reader for ever where ExaBGP does not start.
        self.pipe = os.fdopen(os.open(pipe, os.O_RDWR), "w")

    def announce(self, routes):
        for start in range(0, len(routes), A_COMMAND):
            part = " ".join(routes[start : start + A_COMMAND])
            print(f"announce attributes next-hop self nlri {part}", file=self.pipe, flush=True)

    def end(self):
        self.process.kill()
        self.process.wait()


class Gobgp:
    """GoBGP, told by its own command for table dumps."""

    name = "GoBGP"

    def __init__(self, routers):
        self.routers, self.known = routers, 0

    async def start(self):
        neighbours = tuple(
            BgpNeighbour(address=address, asn=ROUTER_AS, connect_retry_s=1)
            for address in self.routers.addresses
        )
        config = RouterConfig(asn=MY_AS, router_id=NODE, neighbours=neighbours)
        made = GoBgp(config, enter=self.routers.node.enter, directory=self.routers.directory / "gobgp")
        self.gobgp = await self.routers.stack.enter_async_context(made)
        self.pid = self.gobgp.pid("gobgpd")

    async def announce(self, routes):
        """By a table dump, and a single route by a command of its own. That for dumps ends before the last routes are through, so these are told again."""
        dump, wanted = self.routers.directory / "dump", self.known + len(routes)
        if len(routes) == 1:
            await self.gobgp.command(f"global rib add {routes[0]}")
            self.known = wanted
        while self.known < wanted:
            dump.write_bytes(table_dump(routes[self.known - wanted :]))
            await self.gobgp.command(f"mrt inject global {dump}")
            summary = await self.gobgp.command("global rib summary")
            self.known = int(summary.partition("Destination: ")[2].partition(",")[0])

    async def end(self):
        await self.gobgp.kill()


def table_dump(routes):
    """The routes in MRT's format TABLE_DUMP_V2 (RFC 6396), from one peer. GoBGP takes none that are as old as 1970."""
    now = int(time.time())
    hop = IPv4Address(NODE).packed
    attributes = b"\x40\x01\x01\x00" + b"\x40\x02\x00" + b"\x40\x03\x04" + hop
    records = [(1, hop + struct.pack("!HH", 0, 1) + b"\x02" + hop + hop + struct.pack("!I", MY_AS))]
    for number, route in enumerate(routes):
        entry = struct.pack("!HHIH", 1, 0, now, len(attributes)) + attributes
        records.append((2, struct.pack("!IB", number, 32) + IPv4Address(route[:-3]).packed + entry))
    return b"".join(struct.pack("!IHHI", now, 13, kind, len(body)) + body for kind, body in records)


def used(pid):
    """Processor seconds and the highest memory in MB of a process and those that it started."""
    pids = [pid]
    for one in pids:
        for task in Path(f"/proc/{one}/task").glob("*/children"):
            pids += map(int, task.read_text().split())
    seconds = peak = 0.0
    for one in pids:
        fields = Path(f"/proc/{one}/stat").read_text().rpartition(")")[2].split()
        seconds += (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
        status = Path(f"/proc/{one}/status").read_text()
        peak += next(int(line.split()[1]) for line in status.splitlines() if line.startswith("VmHWM")) / 1024
    return seconds, peak


async def maybe(result):
    if result is not None:
        await result


async def measure(kind, count, *, relist=False):
    """One announcer, with three fresh routers; its row, and BFD's falls while all Services were listed anew."""
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as outer:
        net = outer.enter_context(network(["node", *ROUTERS]))
        async with contextlib.AsyncExitStack() as stack:
            routers = Routers(net, Path(directory), stack)
            await routers.start(bfd=kind is Vipring)
            announcer = kind(routers)
            if kind is Gobgp:
                await announcer.start()
            await routers.have(0, time.monotonic())
            before, _ = used(announcer.pid)
            began = time.monotonic()
            await maybe(announcer.announce(prefixes(count)))
            first_s = await routers.have(count, began)
            core_s = used(announcer.pid)[0] - before
            began = time.monotonic()
            await maybe(announcer.announce(prefixes(1, count)))
            one_more_s = await routers.have(count + 1, began)
            began = time.monotonic()
            for router in routers.frr.values():
                await router.command("clear bgp *")
            again_s = await routers.have(count + 1, began)
            peak = used(announcer.pid)[1]
            row = Row(announcer.name, first_s, one_more_s, again_s, core_s, peak)
            downs = await listed_anew(routers, announcer, count) if relist else 0
            await maybe(announcer.end())
            return row, downs


async def listed_anew(routers, announcer, count):
    """How often BFD fell at the routers while the speaker was told all of its Services again, five times."""

    async def downs():
        found = [
            json.loads(await router.command("show bfd peers counters json"))
            for router in routers.frr.values()
        ]
        return sum(peer["session-down"] for peers in found for peer in peers)

    await up(routers)
    before = await downs()
    for _ in range(5):
        announcer.announce(prefixes(count))
        await anyio.sleep(2)
    await up(routers)
    return await downs() - before


async def up(routers):
    """Wait until BFD is up at every router."""
    deadline = time.monotonic() + WITHIN_S
    while not all([(await router.sessions())[NODE].bfd == "up" for router in routers.frr.values()]):
        if time.monotonic() > deadline:
            raise LabError("BFD does not come up")


async def run(count, repeat):
    rows, downs = [], 0
    for number in range(repeat):
        for kind in (Vipring, Gobgp, ExaBgp):
            row, fell = await measure(kind, count, relist=kind is Vipring)
            downs += fell
            rows.append(row)
            print(f"run {number + 1}  {json.dumps(msgspec.to_builtins(row))}", flush=True)
    print(f"BFD fell {downs} times while Services were listed anew")
    return rows, downs


def main(argv=None):
    """Measure; 1 where a router did not get its routes, or BFD fell."""
    parser = argparse.ArgumentParser(prog="python -m bench.bgp", description=__doc__.splitlines()[0])
    parser.add_argument("--routes", type=int, default=10_000, metavar="N", help="default 10000")
    parser.add_argument("--repeat", type=int, default=3, metavar="N", help="default 3")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the facts")
    args = parser.parse_args(argv)
    if shutil.which("exabgp") is None:
        parser.error("exabgp is missing; `tools/setup-tools.sh bench` installs it")
    measured = facts.commit()
    try:
        rows, downs = anyio.run(run, args.routes, args.repeat)
    except LabError as error:
        print(f"bench.bgp: {error}", file=sys.stderr)
        return 1
    for name in dict.fromkeys(row.announcer for row in rows):
        of = [row for row in rows if row.announcer == name]
        print(
            name,
            {
                field: round(median(getattr(row, field) for row in of), 2)
                for field in Row.__struct_fields__[1:]
            },
        )
    if args.json:
        found = {
            "routes": args.routes,
            "rows": msgspec.to_builtins(rows),
            "relisted": 5 * args.repeat,
            "bfd_downs": downs,
        }
        facts.write(args.json, measured, found)
    return int(downs > 0)


if __name__ == "__main__":
    sys.exit(main())
