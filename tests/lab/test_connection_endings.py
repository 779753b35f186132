"""How `doctor --connect` tells a connection's endings apart, with the kernel's own ARP, NDP and ICMP errors."""

import contextlib
import json
import shutil
import subprocess
import sys

import pytest

from tests.interop.network import TOOLS, Network

CLIENT = """
import asyncio, json, sys
from vipring.doctor import attempt

async def main(patient, hasty):
    # Only the connection that nothing ends waits for the deadline.
    attempt.WAIT_S = 30
    endings = await asyncio.gather(*(attempt.attempt(address, 80) for address in patient))
    attempt.WAIT_S = 0.2
    print(json.dumps([*endings, await attempt.attempt(hasty, 80)]))

asyncio.run(main(sys.argv[1:-1], sys.argv[-1]))
"""
FAMILIES = {
    "ipv4": ("ip", "198.18.{}.{}", 24, "icmp"),
    "ipv6": ("ip6", "2001:2:0:{}::{}", 64, "icmpv6"),
}


@pytest.mark.parametrize("family", FAMILIES)
def test_each_ending_names_what_happened_and_who_said_so(family):
    for tool, package in TOOLS.items():
        assert shutil.which(tool), f"{tool} is missing: apt-get install {package}"
    match, form, length, icmp = FAMILIES[family]
    at = form.format
    with contextlib.ExitStack() as stack:
        network = Network(["client", "router"], stack, ipv6=family == "ipv6")
        client = network.hosts["client"]
        router = network.hosts["router"]
        gateway = network.addresses["router"]
        for host in (client, router):
            host.run("sysctl", "-qw", f"net.{family}.neigh.eth0.retrans_time_ms=200")
        settings = ("conf.all.forwarding=1", "icmp_ratemask=0" if family == "ipv4" else "icmp.ratelimit=0")
        router.run("sysctl", "-qw", *(f"net.{family}.{each}" for each in settings))
        router.run("ip", "route", "add", f"{at(1, 0)}/{length}", "dev", "eth0")
        router.run("ip", "route", "add", f"{at(2, 0)}/{length}", "dev", "eth0")
        # A redirect would make the client ask by itself.
        rules = f"""table inet test {{
            chain out {{
                type filter hook output priority 0;
                {icmp} type {"redirect" if family == "ipv4" else "nd-redirect"} drop;
            }}
            chain through {{
                type filter hook forward priority 0
                {match} daddr {at(2, 1)} reject with icmpx admin-prohibited
                {match} daddr {at(2, 2)} reject with icmpx no-route
                {match} daddr {at(2, 3)} drop
            }}
        }}"""
        router.run("nft", "-f", "-", text=rules)
        for subnet in (1, 2):
            client.run("ip", "route", "add", f"{at(subnet, 0)}/{length}", "via", gateway)
        local = {at(4, host): kind for host, kind in enumerate(("unreachable", "prohibit", "blackhole"), 1)}
        for address, kind in local.items():
            client.run("ip", "route", "add", kind, address)
        expected = {
            **{address: ["noRoute", "", ""] for address in local},
            at(0, 9): ["unreachable", "noNeighbour", ""],
            at(1, 9): ["unreachable", "hostUnreachable", gateway],
            at(2, 1): ["unreachable", "prohibited", gateway],
            at(2, 2): ["unreachable", "", gateway],
            gateway: ["refused", "", ""],
            at(3, 1): ["noRoute", "", ""],
            at(2, 3): ["timeout", "", ""],
        }
        command = [*client.enter, sys.executable, "-c", CLIENT, *expected]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert dict(zip(expected, json.loads(done.stdout), strict=True)) == expected
