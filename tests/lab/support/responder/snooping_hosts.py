"""Run inside namespaces of its own, as responder_hosts.py: the responder behind a Linux bridge that snoops MLD.

The argument is the version of the bridge's querier. Prints as JSON what the bridge knew, long after it has forgotten
the reports that were sent unasked.
"""

import contextlib
import json
import sys
import time
from ipaddress import IPv6Address

from tests.lab.support.responder.responder_hosts import Client, Speaker, run, wait

ADDRESSES = [str(IPv6Address("2001:2::1:0") + number) for number in range(200)]
KEPT_S = 2.5
_QUERIER = (
    "mcast_snooping 1 mcast_query_response_interval 50 mcast_startup_query_interval 100 mcast_query_interval 100 "
    f"mcast_membership_interval {int(KEPT_S * 100)} mcast_querier 1"
)


def snooped(stack: contextlib.ExitStack, version: str) -> dict[str, object]:
    client = Client(stack)
    # Reports above the smallest MTU would not leave the host.
    run("ip", "link", "set", "eth0", "mtu", "1280")
    run("ip", "address", "add", "fe80::a/64", "dev", "eth0", "nodad")
    client.ip("link", "add", "br0", "type", "bridge", "mcast_mld_version", version)
    client.ip("link", "set", "eth0", "master", "br0")
    client.ip("address", "add", "fe80::c/64", "dev", "br0", "nodad")
    client.ip("link", "set", "br0", "up")
    client.ip("link", "set", "br0", "type", "bridge", *_QUERIER.split())

    def groups() -> int:
        return run(*client.enter, "bridge", "mdb", "show").count("port eth0 grp ff02::1:ff01:")

    speaker = Speaker(stack, version=6)
    speaker.start(*ADDRESSES)
    wait("the groups", lambda: groups() == len(ADDRESSES))
    counts = set()
    end = time.monotonic() + 2 * KEPT_S

    def count_until_the_end() -> bool:
        counts.add(groups())
        return time.monotonic() > end

    wait("the end", count_until_the_end)
    speaker.announce()
    wait("the bridge to forget", lambda: groups() == 0)
    return {"counts": sorted(counts)}


if __name__ == "__main__":
    with contextlib.ExitStack() as opened:
        print(json.dumps(snooped(opened, sys.argv[1])))
