"""Whether the ring notices that the host has lost its address, against the kernel."""

import contextlib
import sys

import pytest

from tests.namespaces import Namespace

PROGRAM = """
import socket, subprocess, sys
from gossip.connections import Connections

first, own, wildcard, length, *flags = sys.argv[1:]

def address(verb, host):
    subprocess.run(["ip", "address", verb, f"{host}/{length}", "dev", "eth0", *flags], check=True)

def bound(host):
    udp = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM)
    udp.bind((host, 0))
    return Connections(None, None, 1.0, udp)

def opens(connections):
    try:
        connections._check_own_address()
    except OSError:
        return False
    return True

address("add", first)
address("add", own)
ring = bound(own)
assert opens(ring) and opens(bound(first)) and opens(bound(wildcard))
address("delete", own)
assert not opens(ring), "the address is gone"
address("add", own)
assert opens(ring)
"""


@pytest.mark.parametrize("nonlocal_bind", [0, 1])
@pytest.mark.parametrize(
    ("family", "arguments"),
    [("ipv4", "198.18.0.1 198.18.0.2 0.0.0.0 24"), ("ipv6", "2001:2::1 2001:2::2 :: 64 nodad")],
)
def test_no_connection_is_opened_without_the_ring_address(family, arguments, nonlocal_bind):
    with contextlib.ExitStack() as stack:
        node = Namespace(None, stack)
        links = "link set lo up\nlink add eth0 up type veth peer name peer\nlink set peer up\n"
        node.run("ip", "-batch", "-", text=links)
        node.run("sh", "-c", f"echo {nonlocal_bind} > /proc/sys/net/{family}/ip_nonlocal_bind")
        node.run(sys.executable, "-c", PROGRAM, *arguments.split())
