"""Hosts of their own for the members of one ring: network namespaces behind a bridge that can be cut in two."""

import contextlib
import os
import shutil
import socket
from collections.abc import Iterator, Sequence

import pytest

from tests import namespaces
from tests.namespaces import Namespace

TOOLS = {"ip": "iproute2", "nft": "nftables", **namespaces.TOOLS}


class Network:
    """Hosts by name, each with its address on one bridge."""

    def __init__(self, hosts: Sequence[str], stack: contextlib.ExitStack, *, ipv6: bool) -> None:
        self.switch = Namespace(None, stack)
        self.switch.run("ip", "link", "add", "br0", "type", "bridge")
        self.switch.run("ip", "link", "set", "br0", "up")
        self.hosts: dict[str, Namespace] = {}
        self.addresses: dict[str, str] = {}
        for number, name in enumerate(hosts, 1):
            host = Namespace(self.switch, stack)
            self.hosts[name] = host
            self.addresses[name] = f"2001:2::{number}" if ipv6 else f"198.18.0.{number}"
            port = f"to-{name}"
            pid = str(host.holder.pid)
            self.switch.run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", pid)
            self.switch.run("ip", "link", "set", port, "master", "br0", "up")
            prefix = ["/64", "dev", "eth0", "nodad"] if ipv6 else ["/24", "dev", "eth0"]
            host.run("ip", "address", "add", self.addresses[name] + prefix[0], *prefix[1:])
            for link in ("lo", "eth0"):
                host.run("ip", "link", "set", link, "up")

    def cut(self, side: Sequence[str]) -> None:
        """No frame passes any more between these hosts and the others."""
        these = ", ".join(f'"to-{name}"' for name in side)
        others = ", ".join(f'"to-{name}"' for name in self.hosts if name not in side)
        rules = "".join(
            f"iifname {{ {source} }} oifname {{ {target} }} drop\n"
            for source, target in ((these, others), (others, these))
        )
        self._filter(rules)

    def lose_datagrams_to(self, host: str) -> None:
        """No UDP reaches this host any more; TCP does."""
        self._filter(
            "".join(f'oifname "to-{host}" {udp} drop\n' for udp in ("ip protocol udp", "ip6 nexthdr udp"))
        )

    def lose(self, percent: int) -> None:
        """Every IPv4 packet is lost with this chance."""
        self._filter(f"ip version 4 numgen random mod 100 < {percent} drop\n")

    def _filter(self, rules: str) -> None:
        chain = f"chain forward {{ type filter hook forward priority 0;\n{rules}}}"
        self.switch.run("nft", "-f", "-", text=f"table bridge cut {{\n{chain}\n}}\n")

    def heal(self) -> None:
        """Let everything pass again."""
        self.switch.run("nft", "delete", "table", "bridge", "cut")


@contextlib.contextmanager
def network(hosts: Sequence[str], *, ipv6: bool = False) -> Iterator[Network]:
    """Make the hosts, and remove them whatever happens."""
    if "/usr/sbin" not in os.environ["PATH"].split(os.pathsep):
        os.environ["PATH"] += os.pathsep + "/usr/sbin"
    for tool, package in TOOLS.items():
        if shutil.which(tool) is None:
            pytest.fail(f"{tool} is missing; install it with: sudo apt-get install {package}")
    with contextlib.ExitStack() as stack:
        yield Network(hosts, stack, ipv6=ipv6)


def free_port(host: str) -> int:
    with socket.socket() as probe:
        probe.bind((host, 0))
        port: int = probe.getsockname()[1]
        return port
