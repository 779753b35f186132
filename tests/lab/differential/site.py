"""The kernels' side of a play: the network of tests/lab/support/relay/relay_hosts.py, a stand-in for kube-proxy, and firewalls."""

import os
import re
import socket
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path

from announcer.relay import nftables
from announcer.relay.elements import Change
from announcer.relay.netlink import Netfilter, Request
from announcer.relay.probesocket import ProbeSocket
from tests.lab.differential.flows import EPOCHS
from tests.lab.differential.situations import MAX_NODES, Situation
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

_FLUSH_CONNTRACK = 0x102
_TCP_REPAIR = 19
_LONGEST_PATH = 64
"""Passes through the kernel's backlog: two for each hop of the longest search, and some for Pod and client."""
_ND = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept"


class Site(Network):
    """One network serves all plays. Its nodes are named n1, n2 and so on."""

    def __init__(self) -> None:
        super().__init__(MAX_NODES)
        self.named = {f"n{node.number}": node for node in self.nodes}
        self.probes, self._netfilter, self._accepted = {}, {}, []
        self._cut, self._route = set(), None
        for name, node in self.named.items():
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
        # With one CPU, all packets pass one backlog in order. The relay's processes have started, and keep theirs.
        os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
        self._marker = self.client.socket(4, socket.SOCK_DGRAM)
        self._marker.bind(("127.0.0.1", 1000))  # below the flows' ports
        self._marker.connect(self._marker.getsockname())

    def prepare(self, situation: Situation, firewalled: str) -> None:
        """Remove what the last play left, and set up the nodes of this one."""
        self._forward_chain = self.named[firewalled] if situation.firewall == "forward" else None
        self.forget_connections()
        for name in list(self._cut):
            self.set_cut(name, cut=False)
        for name in self.named:
            self.lose_entries(name, situation.version)
        for name, node in list(self.named.items())[: len(situation.pods)]:
            firewall = _firewall(situation) if name == firewalled else ""
            node.nft(
                f"{self._proxy(situation, node)}\nadd table inet host\ndelete table inet host\n{firewall}"
            )
            # These have timeouts by the real clock.
            for each in ("answering", "oif_unfiltered", "oif_filtered"):
                with suppress(FileNotFoundError):
                    nftables.write(self._netfilter[name], situation.version, [Change(each, True, [], [])], {})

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
        if name != self._route:
            self._route = name
            self.move(self.named[name])

    def set_cut(self, name: str, *, cut: bool) -> None:
        self.router.ip(f"link set to{self.named[name].number} {'nomaster' if cut else 'master br0'}")
        self._cut = self._cut | {name} if cut else self._cut - {name}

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
                    self._accepted.append(node.listener.accept()[0])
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
        for host, link in [(self.router, "br0"), *((node, "eth0") for node in self.nodes)]:
            host.ip(
                *(
                    f"neighbour replace {address(version, SEGMENT, number)} lladdr {mac} dev {link}"
                    for number, mac in macs.items()
                    for version in VERSIONS
                )
            )

    def _proxy(self, situation: Situation, node: Node) -> str:
        """As kube-proxy, but its choice is a hash that is the same on all nodes. Only a second choice hashes the TTL too."""
        version, ip = situation.version, IP[situation.version]
        states = dict(zip(self.nodes, situation.pods, strict=False))
        for_service = f"{ip} daddr {VIP[version]} meta l4proto {{ tcp, udp }} th dport 80"
        if not situation.local:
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
        # kube-proxy takes a random port, so a connection that it picks up gets another. This has the same effect.
        picked_up = "ct status dnat tcp flags & syn == 0 masquerade to :1-1000;"
        masquerade = "" if situation.local else f"{picked_up} ct status dnat masquerade;"
        return f"""
        flush table {ip} kube-proxy
        table {ip} kube-proxy {{
            chain services {{
                {services}
            }}
            chain prerouting {{ type nat hook prerouting priority -100; jump services; }}
            chain forward {{ type filter hook forward priority -110; ct state invalid drop; }}
            chain postrouting {{ type nat hook postrouting priority 100; {masquerade} }}
        }}"""


def _firewall(situation: Situation) -> str:
    version, ip = situation.version, IP[situation.version]
    own = (
        f"{address(version, SEGMENT, 1)}-{address(version, SEGMENT, ROUTER)}",
        f"{address(version, PODS, 1)}-{address(version, PODS + MAX_NODES, ROUTER)}",
    )
    cluster, replies = f"{{ {', '.join(own)} }}", "ct state established,related accept"
    hook, rules = {
        "tracked-output": (
            "output",
            "meta l4proto { icmp, icmpv6 } accept; ct state new,established,related accept",
        ),
        "output-to-nodes": ("output", f"{_ND}; {replies}; {ip} daddr {cluster} accept"),
        "forward": ("forward", f"{replies}; {ip} saddr {cluster} accept; add @refused {{ th sport }}"),
    }[situation.firewall]
    return f"""table inet host {{
        set refused {{ type inet_service; size 1024; flags dynamic; }}
        chain only {{ type filter hook {hook} priority 0; policy drop; {rules}; }}
    }}"""
