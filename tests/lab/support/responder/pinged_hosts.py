"""Run inside network and process namespaces of its own: the `ping` of a client, and a host whose responder answers it.

The argument names a scenario, a function of this file, with a 6 behind it for IPv6; it prints as JSON what it saw,
for the test to judge.
"""

import contextlib
import json
import os
import re
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

from tests.lab.support.responder.responder_hosts import (
    CLIENT_IP,
    HOST_IP,
    OTHER,
    VIP,
    Client,
    Speaker,
    request,
    run,
    wait,
)
from tests.namespaces import Namespace


class Family(NamedTuple):
    """The addresses of one family. Those of `network` answer, `outside` does not."""

    version: int
    host: str
    client: str
    vip: str
    other: str
    outside: str
    network: str
    largest: int
    forwarding: str
    ether_type: str
    far: str
    """Another client, whose router is the first one."""
    gateway: str


IPV4 = Family(
    version=4,
    host=f"{HOST_IP}/24",
    client=f"{CLIENT_IP}/16",
    vip=VIP,
    other=OTHER,
    outside="198.18.1.5",
    network="198.18.1.0/30",
    largest=1472,
    forwarding="/proc/sys/net/ipv4/ip_forward",
    ether_type="0800",
    far="198.19.0.2/24",
    gateway="198.19.0.1/24",
)
IPV6 = Family(
    version=6,
    host="2001:2::11/64",
    client="2001:2::2/48",
    vip="2001:2:0:1::1",
    other="2001:2:0:1::2",
    outside="2001:2:0:1::5",
    network="2001:2:0:1::/126",
    largest=1452,
    forwarding="/proc/sys/net/ipv6/conf/all/forwarding",
    ether_type="86dd",
    far="2001:2:1::2/64",
    gateway="2001:2:1::1/64",
)


def bare(address: str) -> str:
    return address.partition("/")[0]


ERRORS = """
table inet errors {
  chain dropped {
    type filter hook prerouting priority raw
    icmp type { destination-unreachable, redirect, time-exceeded } drop
    icmpv6 type { destination-unreachable, nd-redirect, time-exceeded } drop
  }
}
"""
"""What the host's kernel says of the pings that it forwards: `ping -c` counts errors as answers."""


class Bench:
    """The host forwards what is not for it, as every node of a cluster does."""

    def __init__(self, stack: contextlib.ExitStack, family: Family, *networks: str) -> None:
        self.client = Client(stack)
        self.family = family
        subprocess.run([*self.client.enter, "nft", "-f", "-"], input=ERRORS, text=True, check=True)
        run("ip", "link", "set", "lo", "up")
        run("ip", "address", "add", family.host, "dev", "eth0", *self.at_once)
        if family is IPV6:
            self.client.ip("address", "add", family.client, "dev", "eth0", "nodad")
            # Before that the kernel asks for no neighbour.
            wait(
                "the host's own address",
                lambda: "tentative" not in run("ip", "address", "show", "dev", "eth0"),
            )
        run("ip", f"-{family.version}", "route", "add", "default", "via", bare(family.client))
        Path(family.forwarding).write_text("1")
        self.speaker = Speaker(stack, version=family.version)
        self.speaker.start()
        self.speaker.answer_pings(*networks)
        self.announce(family.vip)

    @property
    def at_once(self) -> list[str]:
        """Words of `ip address add` for an address that is used at once."""
        return ["nodad"] if self.family is IPV6 else []

    def announce(self, *addresses: str) -> None:
        self.speaker.announce(*addresses)
        for address in addresses:
            wait(
                f"{address} announced", lambda address=address: bool(self.speaker.told("Announced", address))
            )

    def ping(self, *options: str, to: str = "", by: list[str] | None = None) -> dict[str, object]:
        """What `ping` sums up."""
        usual = ["ping", "-n", "-q", "-c", "3", "-i", "0.1", "-W", "1"]
        command = [*(by or self.client.enter), *usual, *options, to or self.family.vip]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        found = re.search(r"(\d+) received(?:, \+(\d+) duplicates)?", done.stdout)
        if found is None:
            raise SystemExit(f"ping: {done.stdout}{done.stderr}")
        return {"received": int(found[1]), "duplicates": int(found[2] or 0), "status": done.returncode}

    def listening(self) -> int:
        """Packet sockets for the family in this namespace, but for the one of NDP."""
        rows = [line.split() for line in Path("/proc/net/packet").read_text().splitlines()[1:]]
        return sum(row[3] == self.family.ether_type for row in rows) - (self.family is IPV6)


def answers(stack: contextlib.ExitStack, family: Family) -> dict[str, object]:
    """Addresses of the networks answer, with data of any size that needs no fragments."""
    bench = Bench(stack, family, family.network)
    bench.announce(family.vip, family.outside)
    wait("a socket", lambda: bench.listening() == 1)
    return {
        "chosen": bench.ping(),
        "largest": bench.ping("-M", "do", "-s", str(family.largest)),
        "fragments": bench.ping("-s", "2000", "-c", "1"),
        "other network": bench.ping("-c", "1", to=family.outside),
        "not announced": bench.ping("-c", "1", to=family.other),
    }


def sockets(stack: contextlib.ExitStack, family: Family) -> int:
    """They are there only while an address answers."""
    bench = Bench(stack, family)
    before = bench.listening()
    bench.speaker.answer_pings(family.network)
    wait("a socket", lambda: bench.listening() == 1)
    bench.speaker.announce(family.outside)
    wait("its end", lambda: bench.listening() == 0)
    bench.announce(family.vip)
    wait("a socket again", lambda: bench.listening() == 1)
    bench.speaker.answer_pings()
    wait("its end", lambda: bench.listening() == 0)
    return before


def kernel(stack: contextlib.ExitStack, family: Family) -> dict[str, object]:
    """The kernel has the address itself, as with IPVS: it alone answers."""
    bench = Bench(stack, family, family.network)
    before = bench.ping()
    # The kernel that runs the tests may not have the type dummy, which IPVS takes.
    run("ip", "link", "add", "kube-ipvs0", "type", "bridge")
    run("ip", "address", "add", family.vip, "dev", "kube-ipvs0", *bench.at_once)
    during = bench.ping()
    run("ip", "link", "del", "kube-ipvs0")
    return {"before": before, "during": during, "after": bench.ping()}


def routed(stack: contextlib.ExitStack, family: Family) -> dict[str, object]:
    """The host's kernel forwards each request to the router that it came from, which sends it back, again and again."""
    bench = Bench(stack, family, family.network)
    namespace = Namespace(None, stack)
    far = namespace.enter
    pid = str(namespace.holder.pid)
    bench.client.ip("link", "add", "far0", "type", "veth", "peer", "name", "eth0", "netns", pid)
    bench.client.ip("address", "add", family.gateway, "dev", "far0", *bench.at_once)
    bench.client.ip("link", "set", "far0", "up")
    run(*far, "ip", "address", "add", family.far, "dev", "eth0", *bench.at_once)
    run(*far, "ip", "link", "set", "eth0", "up")
    run(*far, "ip", f"-{family.version}", "route", "add", "default", "via", bare(family.gateway))
    run(*bench.client.enter, "sh", "-c", f"echo 1 >{family.forwarding}")
    return bench.ping(by=far)


def flood(stack: contextlib.ExitStack, family: Family) -> dict[str, object]:
    """More requests than are answered: ARP is answered all the same."""
    bench = Bench(stack, family, family.network)
    began = time.monotonic()
    blast = ["ping", "-n", "-q", "-f", "-l", "65000", "-w", "3", family.vip]
    pings = subprocess.Popen([*bench.client.enter, *blast], stdout=subprocess.PIPE, text=True)
    stack.callback(pings.kill)
    asked = 0
    answered = 0
    while pings.poll() is None:
        asked += 1
        answered += bench.client.ask(request(), seconds=0.25) is not None
    seconds = time.monotonic() - began
    said, _ = pings.communicate()
    # What the flood left in the queue goes first, and the queue may be full.
    wait("an answer after the flood", lambda: bench.ping("-c", "1")["received"] == 1)
    sent, received = re.findall(r"(\d+) (?:packets transmitted|received)", said)
    return {
        "asked": asked,
        "answered": answered,
        "sent a second": int(sent) / seconds,
        "received a second": int(received) / seconds,
        "after": bench.ping(),
    }


def quiet(stack: contextlib.ExitStack, family: Family) -> dict[str, str]:
    """The rule of docs/reference/layer2.md: what the kernel says to the client besides, without and with it."""
    bench = Bench(stack, family, family.network)
    run(*bench.client.enter, "nft", "delete", "table", "inet", "errors")

    def said(count: str) -> str:
        asked = [*bench.client.enter, "ping", "-n", "-c", count, family.vip]
        return subprocess.run(asked, capture_output=True, text=True, check=False).stdout

    before = said("2")
    run("nft", "add", "table", "inet", "vipring")
    run("nft", "add", "chain", "inet", "vipring", "ping", "{ type filter hook prerouting priority raw; }")
    rule = ["iifname", "eth0", "ip", "daddr", f"{VIP}-{OTHER}", "icmp", "type", "echo-request", "drop"]
    run("nft", "add", "rule", "inet", "vipring", "ping", *rule)
    # The kernel gives up what it forwarded before.
    wait("the end of its questions", lambda: "INCOMPLETE" not in run("ip", "neigh", "show", VIP))
    return {"without the rule": before, "with it": said("5")}


def cost(stack: contextlib.ExitStack, family: Family) -> dict[str, float]:
    """Medians of the time until an answer, in milliseconds, and processor time for each, in microseconds."""
    bench = Bench(stack, family, family.network)

    def median(address: str) -> float:
        asked = [*bench.client.enter, "ping", "-n", "-c", "500", "-i", "0.005", address]
        said = subprocess.run(asked, capture_output=True, text=True, check=False).stdout
        return statistics.median(map(float, re.findall(r"bytes from .* time=([\d.]+)", said)))

    def used() -> float:
        fields = Path(f"/proc/{bench.speaker.responder}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    kernels = median(bare(family.host))
    ours = median(family.vip)
    before = used()
    blast = [*bench.client.enter, "ping", "-n", "-q", "-c", "3000", "-i", "0.002", family.vip]
    for each in [subprocess.Popen(blast, stdout=subprocess.DEVNULL) for _ in range(3)]:
        each.wait()
    return {"kernel": kernels, "responder": ours, "processor": (used() - before) / 9_000 * 1e6}


SCENARIOS = {
    scenario.__name__: scenario for scenario in (answers, sockets, kernel, routed, flood, quiet, cost)
}

if __name__ == "__main__":
    name = sys.argv[1]
    with contextlib.ExitStack() as opened:
        print(json.dumps(SCENARIOS[name.rstrip("6")](opened, IPV6 if name.endswith("6") else IPV4)))
