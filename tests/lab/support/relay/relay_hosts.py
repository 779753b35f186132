"""A dual-stack network for the relay's rules: a client, a router, and nodes on its bridge with one Pod each.

Each node runs the relay's real process. A few nftables rules stand in for kube-proxy. One thread drives everything, and
enters a namespace only to make a socket or a process there. Use it in a network namespace of its own, which is the
router.
"""

import contextlib
import fcntl
import itertools
import os
import re
import select
import socket
import subprocess
import sys
import termios
import time
from collections.abc import Callable, Sequence
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

from announcer.child import start
from announcer.relay import handle, launch
from announcer.relay.messages import (
    Applied,
    Available,
    Commit,
    Connections,
    CountConnections,
    Counters,
    NextHop,
    ReadCounters,
    Segment,
    ServiceAddress,
)
from announcer.relay.probes import EndpointAddress, Kind, Probe
from announcer.relay.probesocket import ProbeSocket
from chaos.lab import modules
from tests.namespaces import current_network, entered, new_network

VERSIONS = (4, 6)
FAMILY = {4: socket.AF_INET, 6: socket.AF_INET6}
IP = {4: "ip", 6: "ip6"}
PREFIX = {4: 24, 6: 64}
SEGMENT = 0
SERVICES = 1
CLIENTS = 2
PODS = 10
ROUTER = 99
PATIENCE_S = 10
QUIET_S = 0.15
"""How long a packet that must not come is waited for. Kernels forward over veth before the sender's call returns."""
TEE = "VIPRING_TEST_TEE"
"""The variable that says which nodes relay with TEE. With `all` or `odd`, those nodes' processes find no `dup`.

With `kernel`, the kernel has none. Each node must report what the variable says.
"""
FIREWALL = "VIPRING_TEST_FIREWALL"
"""With this variable, the switch tracks connections and drops invalid packets, as a hypervisor's firewall does."""
_ports = itertools.count(20_000)


def address(version: int, network: int, host: int) -> str:
    return f"198.18.{network}.{host}" if version == 4 else f"2001:2:0:{network}::{host}"


def packed(text: str) -> bytes:
    return ip_address(text).packed


VIP = {version: address(version, SERVICES, 1) for version in VERSIONS}


def wait(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, f"gave up waiting: {what}"
        time.sleep(0.01)  # between two looks


def readable(sockets: Sequence, seconds: float) -> list:
    return select.select(sockets, [], [], seconds)[0]


class Host:
    """A network namespace."""

    def __init__(self, *, new: bool = True) -> None:
        self.path = new_network() if new else current_network()
        self.sysctl("ipv6/conf/default/accept_dad", 0)
        self.sysctl("ipv6/conf/all/forwarding", 1)
        self.sysctl("ipv4/ip_forward", 1)

    def entered(self) -> contextlib.AbstractContextManager[None]:
        return entered(self.path)

    def run(self, *command: str, text: str = "") -> str:
        with self.entered():
            done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
        assert not done.returncode, f"{command} {text}: {done.stderr}"
        return done.stdout

    def ip(self, *lines: str) -> None:
        self.run("ip", "-batch", "-", text="\n".join(lines))

    def nft(self, text: str) -> str:
        return self.run("nft", "-f", "-", text=text)

    def sysctl(self, name: str, value: int | str) -> None:
        with self.entered():
            Path("/proc/sys/net", name).write_text(str(value))

    def filter_bridged_packets(self) -> None:
        """Show the IP hooks what this host's bridges forward."""
        modules.load("br_netfilter")
        for name in ("iptables", "ip6tables"):
            self.sysctl(f"bridge/bridge-nf-call-{name}", 1)

    def socket(self, version: int, kind: int = socket.SOCK_STREAM, protocol: int = 0) -> socket.socket:
        with self.entered():
            made = socket.socket(FAMILY[version], kind, protocol)
        made.settimeout(PATIENCE_S)
        return made

    def plug(self, network: int, host: int, *more: str) -> None:
        """Give eth0 its addresses and default routes."""
        routes = (f"route add default via {address(version, network, ROUTER)}" for version in VERSIONS)
        self.ip("link set lo up", *_addresses("eth0", network, host), *routes, *more)


def _addresses(link: str, network: int, host: int) -> list[str]:
    added = (f"address add {address(each, network, host)}/{PREFIX[each]} dev {link}" for each in VERSIONS)
    return [f"link set {link} up", *added]


class Node(Host):
    """A node with its Pod, which listens on port 8080, and the speaker's side of the relay."""

    def __init__(self, number: int, router: Host, nodes: int) -> None:
        super().__init__()
        self.number = number
        self.address = {version: address(version, SEGMENT, number) for version in VERSIONS}
        self.endpoint = {version: address(version, PODS + number, 2) for version in VERSIONS}
        self.pod = Host()
        self.events: list = []
        self._serials = itertools.count()
        self._probes = {}
        self._hides_dup = os.environ.get(TEE) == "all" or (os.environ.get(TEE) == "odd" and number % 2 == 1)
        self.tee = self._hides_dup or os.environ.get(TEE) == "kernel"
        router.ip(
            f"link add to{number} up master br0 type veth peer name eth0 netns {self.path}",
        )
        self.plug(
            SEGMENT,
            number,
            f"link add pod type veth peer name eth0 netns {self.pod.path}",
            *_addresses("pod", PODS + number, ROUTER),
            *(
                f"route add {address(each, PODS + other, 2)} via {address(each, SEGMENT, other)}"
                for each in VERSIONS
                for other in range(1, nodes + 1)
                if other != number
            ),
        )
        self.pod.plug(PODS + number, 2)
        self.listener = self.pod.socket(6)
        self.listener.bind(("::", 8080))
        self.listener.listen(128)
        self.datagrams = self.pod.socket(6, socket.SOCK_DGRAM)
        self.datagrams.bind(("::", 8080))
        with self.entered():
            self.eth0 = socket.if_nametoindex("eth0")

    def proxy(self, *backends: Node) -> None:
        """Have the stand-in for kube-proxy send port 80 to these nodes' Pods in turn, starting with the first."""
        text = ""
        for version, ip in IP.items():
            choices = ", ".join(f"{n}: {node.endpoint[version]}" for n, node in enumerate(backends))
            text += f"""
            add table {ip} kube-proxy
            flush table {ip} kube-proxy
            table {ip} kube-proxy {{
                chain services {{
                    {ip} daddr {VIP[version]} meta l4proto {{ tcp, udp }} th dport 80 \
                        dnat to numgen inc mod {len(backends)} map {{ {choices} }} : 8080
                }}
                chain prerouting {{ type nat hook prerouting priority -100; jump services; }}
                chain output {{ type nat hook output priority -100; jump services; }}
                chain postrouting {{ type nat hook postrouting priority 100; ct status dnat masquerade; }}
            }}
            """
        self.nft(text)

    def start(self, module: str = "") -> None:
        """Start the relay's process, or a module that runs it."""
        module = module or "tests.lab.support.relay.relay_without_dup" * self._hides_dup
        with self.entered():
            started = start.spawn(module) if module else launch.launch()
            self.child = handle.attach(*started)

    def saved_ruleset(self) -> str:
        """nft prints TEE as `dup`. A kernel without that cannot load those lines, so they are left out there."""
        saved = self.nft("list ruleset")
        return re.sub(r"dup to [\da-f.:]+( drop)?", "", saved) if os.environ.get(TEE) == "kernel" else saved

    def take_event(self, kind: type, *requests, **fields: object):
        """Take the oldest event of this kind with these fields. The requests are repeated until it comes."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            for event in self.events:
                if type(event) is kind and all(getattr(event, key) == fields[key] for key in fields):
                    self.events = [other for other in self.events if other is not event]
                    return event
            assert time.monotonic() < deadline, f"no {kind.__name__} {fields} among {self.events}"
            self.child.send(*requests)
            readable([self.child], 0.1 if self.child.flush() else 0.001)
            self.events += map(self.as_with_dup, self.child.receive())

    def as_with_dup(self, event):
        """So that a case expects the same events with TEE."""
        if not (isinstance(event, Available) and TEE in os.environ):
            return event
        assert event.tee == self.tee, event
        return event._replace(tee=False)

    def commit(self, *entries, replace: bool = False) -> Applied:
        serial = next(self._serials)
        self.child.send(*entries, Commit(serial, replace))
        return self.take_event(Applied, serial=serial)

    def state(self, successor: Node | None, *, large: bool = False) -> list:
        entries = []
        for version in VERSIONS:
            vip = packed(VIP[version])
            entries += [Segment(self.eth0, packed(self.address[version])), ServiceAddress(vip)]
            if successor:
                entries.append(NextHop(self.eth0, vip, packed(successor.address[version]), large))
        return entries

    def counters(self) -> Counters:
        self.child.send(ReadCounters())
        return self.take_event(Counters)

    def established(self) -> int:
        """After a slow count the process skips requests. So this asks again, as the speaker does."""
        serial = next(self._serials)
        return self.take_event(Connections, CountConnections(serial), serial=serial).established

    def probe(
        self,
        other: Node,
        version: int,
        kind: Kind = Kind.PROOF,
        port: int = 0,
        *,
        source: str = "",
        refused: bool = False,
    ) -> bool:
        """Whether the other node answers a probe. With a port, whether its Pod does. `source` is a path proof's.

        With `refused`, the answer must be a reset.
        """
        if version not in self._probes:
            with self.entered():
                self._probes[version] = ProbeSocket(version)
        prober = self._probes[version]
        endpoint = EndpointAddress(packed(other.endpoint[version]), port) if port else None
        probe = Probe(
            kind,
            packed(other.address[version]),
            next(self._serials),
            endpoint,
            source=packed(source) if source else b"",
        )
        with self.entered():
            prober.send(probe._replace(service=packed(VIP[version])) if kind is Kind.PROOF else probe)
        while readable([prober], QUIET_S):
            if probe._replace(refused=refused) in prober.receive():
                return True
        return False


class Connection(NamedTuple):
    client: socket.socket
    server: socket.socket
    node: Node

    @property
    def idle(self) -> bool:
        """Whether the client has acknowledged all that the server sent."""
        return fcntl.ioctl(self.server, termios.TIOCOUTQ, bytes(4)) == bytes(4)

    def works(self, size: int = 10) -> bool:
        """Whether bytes pass to the server and back. False after a reset; a connection that hangs raises."""
        try:
            for sender, receiver in ((self.client, self.server), (self.server, self.client)):
                sender.sendall(bytes(size))
                left = size
                while left:
                    ready = readable([receiver, sender], PATIENCE_S)
                    assert ready, "the connection hangs"
                    left -= len(ready[0].recv(left))
        except ConnectionError:
            return False
        return True


class Network:
    """Each node's kube-proxy picks the node's own Pod, and the first node owns the address."""

    def __init__(self, nodes: int = 3, *, proxy: bool = True) -> None:
        self.router = Host(new=False)
        self.client = Host()
        if FIREWALL in os.environ:
            self.router.filter_bridged_packets()
            self.router.nft("""table inet hypervisor { counter refused { }
                chain guests { type filter hook forward priority 0; ct state invalid counter name refused drop; }; }""")
        self.router.ip(
            "link add br0 address 02:00:00:00:00:99 type bridge mcast_snooping 0",
            *_addresses("br0", SEGMENT, ROUTER),
            f"link add client type veth peer name eth0 netns {self.client.path}",
            *_addresses("client", CLIENTS, ROUTER),
        )
        self.client.plug(CLIENTS, 2)
        self.nodes = [Node(number, self.router, nodes) for number in range(1, nodes + 1)]
        for node in self.nodes:
            node.start()
            if proxy:
                node.proxy(node)
        for host in (self.router, self.client, *self.nodes, *(node.pod for node in self.nodes)):
            # Neighbour discovery loses its first packet until the link has a link-local address.
            wait("links", lambda host=host: links_ready(host))
        self.move(self.nodes[0])

    def group(self, *members: Node, large: bool = False) -> None:
        """Make these nodes, or all, the address's relay group."""
        members = members or tuple(self.nodes)
        for node, successor in zip(members, [*members[1:], members[0]], strict=True):
            node.commit(*node.state(successor, large=large), replace=True)

    def move(self, owner: Node) -> None:
        self.router.ip(*(f"route replace {VIP[each]} via {owner.address[each]}" for each in VERSIONS))

    def dial(
        self, version: int, *, source: Host | None = None, ttl: int = 64, port: int = 0, seq: int = 0
    ) -> socket.socket:
        """Send a SYN from this port, or a new one, and with this sequence number, or the kernel's."""
        client = (source or self.client).socket(version)
        set_ttl(client, ttl)
        if seq:
            # TCP_REPAIR on, TCP_REPAIR_QUEUE, TCP_QUEUE_SEQ, and TCP_REPAIR off
            for option, value in ((19, 1), (20, 2), (21, seq), (19, 0)):
                client.setsockopt(socket.IPPROTO_TCP, option, value.to_bytes(4, sys.byteorder))
        client.bind(("", port or next(_ports)))
        client.setblocking(False)
        client.connect_ex((VIP[version], 80))
        client.settimeout(PATIENCE_S)
        return client

    def accept(self, client: socket.socket, seconds: float = PATIENCE_S) -> Connection | None:
        ready = readable([node.listener for node in self.nodes], seconds)
        for node in self.nodes:
            if node.listener in ready:
                server = node.listener.accept()[0]
                server.settimeout(PATIENCE_S)
                return Connection(client, server, node)
        return None

    def connect(self, version: int, **options) -> Connection:
        connection = self.accept(self.dial(version, **options))
        assert connection, f"no connection over IPv{version}"
        return connection

    def send_datagram(self, flow: socket.socket) -> Node | None:
        """Send one datagram to the address. The node whose Pod gets it."""
        flow.sendto(b"?", (VIP[4 if flow.family == socket.AF_INET else 6], 80))
        ready = readable([node.datagrams for node in self.nodes], QUIET_S)
        for node in self.nodes:
            if node.datagrams in ready:
                node.datagrams.sendto(*node.datagrams.recvfrom(16))
                return node
        return None

    def total(self) -> Counters:
        return Counters(*map(sum, zip(*(node.counters() for node in self.nodes), strict=True)))


def set_ttl(sender: socket.socket, ttl: int) -> None:
    if sender.family == socket.AF_INET:
        sender.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, ttl)
    else:
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS, ttl)


def links_ready(host: Host) -> bool:
    with host.entered():
        rows = [line.split() for line in Path("/proc/self/net/if_inet6").read_text().splitlines()]
    tentative = 0x40
    ready = {row[5] for row in rows if row[0].startswith("fe80") and not int(row[4], 16) & tentative}
    return {row[5] for row in rows} - {"lo"} <= ready
