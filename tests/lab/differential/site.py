"""The kernels' side of a play: the network, a stand-in for kube-proxy, and firewalls.

The network is that of tests/lab/support/relay/relay_hosts.py.
"""

import os
import re
import socket
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path

from announcer.relay.kernel.netlink import Netfilter, Request
from announcer.relay.probesocket import ProbeSocket
from announcer.relay.ruleset.rules import TABLE
from tests.lab.differential.flows import EPOCHS, NODE_PORT
from tests.lab.differential.situations import MAX_NODES, Setting
from tests.lab.support.relay.relay_hosts import (
    IP,
    PODS,
    ROUTER,
    SEGMENT,
    VERSIONS,
    VIP,
    Network,
    Node,
    address,
)

ABSENT = (97, 98)
"""Hosts on the segment that answer nothing."""
_FLUSH_CONNTRACK = 0x102
_TCP_REPAIR = 19
_LONGEST_PATH = 64
"""Passes through the kernel's backlog: two for each hop of the longest search, and some for Pod and client."""
_NETWORK_PLUGIN = "table inet plugin { chain keeps_conntrack_on { ct state new accept; }; }"
_TABLES = (
    "inet host",
    "inet plugin",
    *(f"{ip} {name}" for ip in IP.values() for name in ("kube-proxy", TABLE)),
)
_ND = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept"


class Site(Network):
    """One network serves all plays. Its nodes are named n1, n2 and so on."""

    def __init__(self) -> None:
        super().__init__(MAX_NODES)
        self.named = {f"n{node.number}": node for node in self.nodes}
        self._masquerading = {
            str(ip_address(each)): name for name, node in self.named.items() for each in node.address.values()
        }
        self.probes = {}
        self._netfilter = {}
        self._accepted = []
        self._cut = set()
        self.paths: dict[int, tuple[str, str]] = {}
        """By the port of each accepted connection: the node whose kube-proxy has picked the Pod, and the Pod's node."""
        for name, node in self.named.items():
            node.child.hang_up()  # Each play runs its own process, under its clock.
            with node.entered():
                self._netfilter[name] = Netfilter()
                self.probes[name] = {version: ProbeSocket(version) for version in VERSIONS}
            # Above the flows' ports: the SYN of a probe can leave a half-open connection in a Pod.
            node.sysctl("ipv4/ip_local_port_range", "62000 65000")
            node.listener.setblocking(False)
            node.datagrams.setblocking(False)
        self._fix_neighbours()
        self.client.nft(
            "table inet own_tcp { chain out { type filter hook output priority 0; tcp flags rst drop; }; }"
        )
        # With one CPU, all packets pass one backlog in order.
        os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
        self._marker = self.client.socket(4, socket.SOCK_DGRAM)
        self._marker.bind(("127.0.0.1", 1000))  # below the flows' ports
        self._marker.connect(self._marker.getsockname())

    def prepare(self, setting: Setting, firewall: str) -> None:
        """Remove what the last play left, and set up the nodes of this one. One of them gets the firewall."""
        self._setting = setting
        names = list(self.named)[: len(setting.pods)]
        self.firewalled = setting.choose("firewall", names) if firewall else ""
        self._forward_chain = self.named[self.firewalled] if firewall == "forward" else None
        self.forget_connections()
        self.paths.clear()
        for name in list(self._cut):
            self.set_cut(name, cut=False)
        for name in self.named:
            self.lose_entries(name, setting.version)
        removed = "".join(f"add table {each}\ndelete table {each}\n" for each in _TABLES)
        for name in names:
            own = _firewall(setting.version, firewall) if name == self.firewalled else ""
            self.named[name].nft(f"{removed}{_NETWORK_PLUGIN}\n{self._proxy(self.named[name])}\n{own}")

    def set_proxy(self, name: str, *, running: bool) -> None:
        """Without kube-proxy's rules, the kernel still translates the connections that it has."""
        node = self.named[name]
        ip = IP[self._setting.version]
        node.nft(self._proxy(node) if running else f"flush table {ip} kube-proxy")

    def refused_ports(self) -> set[int]:
        """The clients' ports of which the firewall's forward chain has dropped a packet."""
        listed = self._forward_chain.nft("list set inet host refused") if self._forward_chain else ""
        return set(map(int, re.findall(r"\d+", listed.partition("elements")[2])))

    def ports_on(self, name: str, version: int) -> set[int]:
        """The clients' ports for which a node has a conntrack entry."""
        with self.named[name].entered():
            entries = Path("/proc/thread-self/net/nf_conntrack").read_text()
        return set(map(int, re.findall(rf"dst={ip_address(VIP[version]).exploded} sport=(\d+)", entries)))

    def route_to(self, name: str) -> None:
        self.move(self.named[name])

    def set_cut(self, name: str, *, cut: bool) -> None:
        if cut != (name in self._cut):
            self.router.ip(f"link set to{self.named[name].number} {'nomaster' if cut else 'master br0'}")
            self._cut ^= {name}

    def lose_entries(self, name: str, version: int) -> None:
        self._netfilter[name].ask(Request(_FLUSH_CONNTRACK, version))

    def forget_connections(self) -> None:
        """The Pods close all connections, and send nothing."""
        self.serve()
        for each in self._accepted:
            with suppress(PermissionError):  # it was reset
                each.setsockopt(socket.IPPROTO_TCP, _TCP_REPAIR, 1)
            each.close()
        self._accepted = []

    def serve(self) -> None:
        """Each Pod accepts its connections, and answers each datagram with its node's name."""
        for name, node in self.named.items():
            with suppress(BlockingIOError):
                while True:
                    accepted, (source, port, *_) = node.listener.accept()
                    self._accepted.append(accepted)
                    self.paths[port] = self._masquerading.get(source.removeprefix("::ffff:"), name), name
            with suppress(BlockingIOError):
                while True:
                    node.datagrams.sendto(name.encode(), node.datagrams.recvfrom(16)[1])

    def settle(self, passes: int = _LONGEST_PATH) -> None:
        """Return when all packets have arrived. Each marker follows them through the backlog once."""
        for _ in range(passes):
            self._marker.send(b".")
            self._marker.recv(1)

    def _fix_neighbours(self) -> None:
        """ARP and NDP would remember a cut by the real clock."""
        macs = {
            node.number: node.run("ip", "-brief", "link", "show", "eth0").split()[2] for node in self.nodes
        }
        macs[ROUTER] = "02:00:00:00:00:99"
        macs |= dict.fromkeys(ABSENT, "02:00:00:00:00:98")
        for host, link in [(self.router, "br0"), *((node, "eth0") for node in self.nodes)]:
            host.ip(
                *(
                    f"neighbour replace {address(version, SEGMENT, number)} lladdr {mac} dev {link}"
                    for number, mac in macs.items()
                    for version in VERSIONS
                )
            )

    def _proxy(self, node: Node) -> str:
        """As kube-proxy, but its choice is a hash that is the same on all nodes.

        Only a second choice hashes the TTL too.
        """
        setting = self._setting
        version = setting.version
        ip = IP[setting.version]
        states = dict(zip(self.nodes, setting.pods, strict=False))
        for_service = f"{ip} daddr {VIP[version]} meta l4proto {{ tcp, udp }} th dport 80"
        if not setting.local:
            ready = [each.endpoint[version] for each, state in states.items() if state == "ready"]
            ttl = "ip ttl" if version == 4 else "ip6 hoplimit"

            def dnat(hashed: str, epoch: int) -> str:
                choices = ", ".join(
                    f"{(place + epoch) % len(ready)}: {each}" for place, each in enumerate(ready)
                )
                return (
                    f"{for_service} dnat to jhash {hashed} mod {len(ready)} seed 1 map {{ {choices} }} : 8080"
                )

            second_choice = f"tcp flags syn {ttl} < 36 {dnat(f'th sport . {ttl}', 0)}"
            others = (f"{ip} dscp {epoch} {dnat('th sport', epoch)}" for epoch in range(EPOCHS))
            services = "\n".join([second_choice, *others])
        elif states[node] in ("ready", "terminating"):
            services = f"{for_service} dnat to {node.endpoint[version]} : 8080"
        else:
            services = f"{for_service} drop"
        pods = ", ".join(f"{each.number}: {each.endpoint[version]}" for each in states)
        node_port = (
            f"{ip} daddr {node.address[version]} tcp dport {NODE_PORT} "
            f"dnat to {ip} dscp map {{ {pods} }} : 8080"
        )
        # kube-proxy takes a random port, so a connection that it picks up gets another. This has the same effect.
        picked_up = "ct status dnat tcp flags & syn == 0 masquerade to :1-1000;"
        masquerade = "" if setting.local else f"{picked_up} ct status dnat masquerade;"
        return f"""
        table {ip} kube-proxy {{
            chain services {{
                {services}
                {node_port}
            }}
            chain prerouting {{ type nat hook prerouting priority -100; jump services; }}
            chain forward {{ type filter hook forward priority -110; ct state invalid drop; }}
            chain postrouting {{ type nat hook postrouting priority 100; {masquerade} }}
        }}"""


def _firewall(version: int, kind: str) -> str:
    ip = IP[version]
    own = (
        f"{address(version, SEGMENT, 1)}-{address(version, SEGMENT, ROUTER)}",
        f"{address(version, PODS, 1)}-{address(version, PODS + MAX_NODES, ROUTER)}",
    )
    cluster = f"{{ {', '.join(own)} }}"
    replies = "ct state established,related accept"
    hook, rules = {
        "tracked-output": (
            "output",
            "meta l4proto { icmp, icmpv6 } accept; ct state new,established,related accept",
        ),
        "output-to-nodes": ("output", f"{_ND}; {replies}; {ip} daddr {cluster} accept"),
        "forward": ("forward", f"{replies}; {ip} saddr {cluster} accept; add @refused {{ th sport }}"),
    }[kind]
    return f"""table inet host {{
        set refused {{ type inet_service; size 1024; flags dynamic; }}
        chain only {{ type filter hook {hook} priority 0; policy drop; {rules}; }}
    }}"""
