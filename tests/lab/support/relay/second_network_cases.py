"""Clients on a second network, whose packets are relayed over the nodes' own segment.

Each case needs namespaces of its own: `python -m tests.lab.support.relay.second_network_cases NAME`.
"""

import socket

from announcer.relay.messages import Applied, NextHop, Remove, Segment
from announcer.relay.probes import Kind
from tests.lab.support.relay.relay_cases import BOTH, NEITHER, Cases, avoided, send_proofs
from tests.lab.support.relay.relay_hosts import (
    CLIENTS,
    PREFIX,
    SERVICES,
    VERSIONS,
    VIP,
    Network,
    Node,
    address,
    links_ready,
    packed,
    wait,
)

CASES = Cases()
case = CASES.add
_STRICT_IPV6 = """table inet firewall { chain check { type filter hook prerouting priority 10;
    meta nfproto ipv6 meta l4proto != icmpv6 fib saddr . iif oif missing drop
    icmpv6 type echo-request fib saddr . iif oif missing drop; }; }"""
"""The reverse path filter that firewalld has by default."""


def second_network(nodes: int = 3) -> Network:
    """The nodes have no address on it. They reach its router, and so the client, by a route through eth1."""
    net = Network(nodes)
    gateways = {version: address(version, SERVICES, 99) for version in VERSIONS}
    net.router.ip(
        "link add br1 up type bridge mcast_snooping 0",
        *(f"address add {gateways[each]}/{PREFIX[each]} dev br1" for each in VERSIONS),
        *(f"route delete {VIP[each]}" for each in VERSIONS),
        *(
            f"link add second{node.number} up master br1 type veth peer name eth1 netns {node.path}"
            for node in net.nodes
        ),
    )
    for node in net.nodes:
        node.ip(
            "link set eth1 address " + _mac(node),
            "link set eth1 up",
            *(f"route add {gateways[each]} dev eth1" for each in VERSIONS),
            *(
                f"route add {address(each, CLIENTS, 0)}/{PREFIX[each]} via {gateways[each]}"
                for each in VERSIONS
            ),
        )
    for host in (net.router, *net.nodes):
        wait("links", lambda host=host: links_ready(host))
    for node, successor in zip(net.nodes, [*net.nodes[1:], net.nodes[0]], strict=True):
        with node.entered():
            eth1 = socket.if_nametoindex("eth1")
        entries = node.state(successor)
        for each in VERSIONS:
            entries.append(Segment(eth1, packed(node.address[each])))
            entries.append(NextHop(eth1, packed(VIP[each]), packed(successor.address[each])))
        node.commit(*entries, replace=True)
    return net


def _mac(node: Node) -> str:
    return f"02:00:00:00:01:{node.number:02x}"


def announce(net: Network, owner: Node) -> None:
    net.router.ip(*(f"neighbour replace {VIP[each]} lladdr {_mac(owner)} dev br1" for each in VERSIONS))


def path_proofs(sender: Node, other: Node) -> list[bool]:
    return [sender.probe(other, each, Kind.PATH, source=address(each, CLIENTS, 7)) for each in VERSIONS]


@case
def both_kinds_of_relaying():
    net = second_network()
    a, b, c = net.nodes
    announce(net, c)
    opened = [net.connect(version) for version in VERSIONS]
    announce(net, a)
    assert [each.works(300_000) for each in opened] == BOTH
    assert a.counters().relayed
    a.commit(*avoided(a))
    assert [net.connect(version).node for version in VERSIONS] == [b, b]


@case
def the_path_proof_fails_under_a_strict_filter():
    net = second_network(2)
    a, b = net.nodes
    b.sysctl("ipv4/conf/all/rp_filter", 2)
    assert path_proofs(a, b) == BOTH
    b.sysctl("ipv4/conf/all/rp_filter", 0)
    b.sysctl("ipv4/conf/eth0/rp_filter", 1)
    b.nft(_STRICT_IPV6)
    assert send_proofs(a, b) == BOTH, "the usual proof comes by the default route"
    assert path_proofs(a, b) == NEITHER


@case
def a_path_proof_sends_nothing_to_its_source():
    net = second_network(2)
    a, b = net.nodes
    b.sysctl("ipv4/conf/all/send_redirects", 1)
    # IPv6 redirects only a neighbour.
    b.ip(f"route add {address(6, CLIENTS, 7)} dev eth1")
    b.nft(f"""table inet watch {{
        chain made {{ type filter hook output priority -300; icmpv6 type nd-redirect counter; }}
        chain sent {{ type filter hook postrouting priority 0;
            ip daddr {address(4, CLIENTS, 7)} counter; ip6 daddr {address(6, CLIENTS, 7)} counter; }}
    }}""")
    assert path_proofs(a, b) == BOTH
    assert b.nft("list chain inet watch made").count("packets 1 ") == 1
    assert b.nft("list chain inet watch sent").count("packets 0 ") == 2


@case
def a_path_proof_that_was_only_forwarded_gets_no_reply():
    a, b = second_network(2).nodes
    b.child.send(Remove(99))
    b.take_event(Applied, serial=99)
    replies = "icmp type echo-reply counter; icmpv6 type echo-reply counter;"
    a.nft(f"""table inet watch {{
        chain made {{ type filter hook output priority -300; {replies} }}
        chain sent {{ type filter hook postrouting priority 0; {replies} }}
    }}""")
    assert path_proofs(a, b) == NEITHER
    assert a.nft("list chain inet watch made").count("packets 1 ") == 2
    assert a.nft("list chain inet watch sent").count("packets 0 ") == 2


if __name__ == "__main__":
    CASES.main()
