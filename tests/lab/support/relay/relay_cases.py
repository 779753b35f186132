"""The cases of tests/lab/test_relay_rules.py.

Each needs namespaces of its own: `python -m tests.lab.support.relay.relay_cases NAME`.
"""

import itertools
import os
import socket
import struct
import sys
from collections.abc import Callable

from announcer.relay import probes
from announcer.relay.messages import (
    Applied,
    Avoided,
    Counters,
    DeleteFlows,
    Dropped,
    FlowsDeleted,
    NextHop,
    Remove,
    ServiceAddress,
    SingleDatagrams,
)
from announcer.relay.probes import EndpointAddress, Kind, Probe
from announcer.relay.probesocket import MAX_OPEN_SYNS, ProbeSocket
from announcer.relay.ruleset import ttl
from announcer.relay.segments import listing
from tests.lab.support.relay.relay_hosts import (
    CLIENTS,
    PATIENCE_S,
    QUIET_S,
    ROUTER,
    SEGMENT,
    VERSIONS,
    VIP,
    Network,
    Node,
    address,
    packed,
    readable,
    set_ttl,
    wait,
)


class Cases(dict[str, Callable[[], None]]):
    def add(self, function):
        self[function.__name__] = function
        return function

    def main(self) -> None:
        assert socket.if_nameindex() == [(1, "lo")], "run this in a network namespace of its own"
        self[sys.argv[1]]()


CASES = Cases()
case = CASES.add


def avoided(*nodes: Node) -> list[Avoided]:
    return [
        Avoided(packed(VIP[version]), packed(node.endpoint[version]))
        for node in nodes
        for version in VERSIONS
    ]


def dropped(node: Node) -> list[Dropped]:
    return [Dropped(packed(VIP[version]), packed(node.endpoint[version])) for version in VERSIONS]


def single_datagrams(port: int = 80) -> list[SingleDatagrams]:
    return [SingleDatagrams(packed(VIP[version]), port) for version in VERSIONS]


def send_queries(net: Network, version: int, count: int = 1) -> set[Node]:
    """The nodes whose Pods get datagrams from new ports. Each datagram and its reply must arrive."""
    found = set()
    for _ in range(count):
        with net.client.socket(version, socket.SOCK_DGRAM) as query:
            node = net.send_datagram(query)
            assert node, f"a datagram over IPv{version} is lost"
            assert query.recvfrom(16)[1][:2] == (VIP[version], 80)
            found.add(node)
    return found


def send_proofs(sender: Node, other: Node, kind: Kind = Kind.PROOF) -> list[bool]:
    return [sender.probe(other, version, kind) for version in VERSIONS]


def open_connections(net: Network) -> list:
    return [net.connect(version) for version in VERSIONS]


def move_and_check_survival(net: Network, first: Node, then: Node) -> list[bool]:
    """Whether connections through one node survive the address's move to another."""
    net.move(first)
    opened = open_connections(net)
    net.move(then)
    return [each.works() for each in opened]


def send_bare_ack(
    net: Network, version: int, port: int, *, to: int = 81, seq: int = 1, ack: int = 1, flags: int = 0x10
) -> None:
    """Send an ACK, or a segment with other flags.

    By default it is of no connection, and for a port that kube-proxy leaves alone.
    """
    segment = struct.pack("!HHIIBBHHH", port, to, seq % 2**32, ack % 2**32, 5 << 4, flags, 1024, 0, 0)
    pseudo = packed(address(version, CLIENTS, 2)) + packed(VIP[version]) + struct.pack("!HH", 6, len(segment))
    checksum = -int.from_bytes(pseudo + segment) % 0xFFFF
    with net.client.socket(version, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        raw.sendto(segment[:16] + checksum.to_bytes(2) + segment[18:], (VIP[version], 0))


def close_in_order(_net: Network, opened: list) -> None:
    for each in opened:
        each.server.close()
        assert each.client.recv(1) == b""
        each.client.close()


def close_unseen(net: Network, opened: list) -> None:
    """As while the node is away: its entries and its Pod's sockets stay open."""
    wait("the last ACKs", lambda: all(each.idle for each in opened))
    net.router.nft("table inet away { chain cut { type filter hook forward priority 0; policy drop; }; }")
    for each in opened:
        each.client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        each.client.close()
        each.server.detach()
    net.router.nft("delete table inet away")


def close_then_open(
    net: Network, *nodes: Node, send_to: Callable[[Node], None], close: Callable = close_in_order
) -> list:
    """Connections on the last node, with the ports of closed ones on each other.

    In the end, packets go to the first again.

    Conntrack ignores a packet if both its numbers are below the old ones, and calls any other invalid. So the client's
    new numbers are lower or higher, and the Pod's are lower by chance.
    """
    *others, last = nodes
    ports = list(zip(itertools.cycle(VERSIONS), range(10_000, 10_072)))
    for node in others:
        send_to(node)
        earlier = [net.connect(version, port=port, seq=2**31) for version, port in ports]
        assert all(each.node is node and each.works() for each in earlier)
        close(net, earlier)
    assert net.total().relayed == 0, "closing takes no detour"
    newest = max(lifetimes(others[-1]))
    wait("the entries age", lambda: max(lifetimes(others[-1])) < newest)
    send_to(last)
    numbers = itertools.cycle([2**30, 2**30, 3 * 2**30])
    opened = [net.connect(version, port=port, seq=next(numbers)) for version, port in ports]
    assert {each.node for each in opened} == {last}
    send_to(others[0])
    return opened


def close_all(opened: list, *, resets: int = 2) -> None:
    """One connection in `resets` ends with a reset. The Pods must learn of it."""
    for number, each in enumerate(opened):
        each.client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", not number % resets, 0))
        each.client.close()
        assert readable([each.server], PATIENCE_S), f"connection {number} stays open"


def lifetimes(node: Node) -> list[int]:
    """The whole seconds that remain to each conntrack entry of TCP."""
    lines = node.run("cat", "/proc/self/net/nf_conntrack").splitlines()
    return [int(line.split()[4]) for line in lines if " tcp " in line]


BOTH = [True, True]
NEITHER = [False, False]
NO_FORWARDING = "table inet firewall { chain forward { type filter hook forward priority 0; policy drop; }; }"


@case
def second_chance():
    net = Network()
    a, b, c = net.nodes
    net.group()
    for node in net.nodes:
        node.sysctl("ipv4/conf/all/rp_filter", 1)
    net.move(a)
    opened = open_connections(net)
    assert all(each.works() for each in opened)
    assert net.total() == Counters()
    for owner in (b, c, a, b):
        net.move(owner)
        assert all(each.works(50_000) for each in opened)
    before = net.total()
    for each in opened:
        each.client.close()
        assert each.server.recv(1) == b""
    assert net.total().relayed > before.relayed
    assert net.total().unknown == 0


@case
def second_choice():
    net = Network()
    a, b, c = net.nodes
    net.group()
    a.proxy(c)
    a.commit(*avoided(c))
    for each in open_connections(net):
        assert each.node is b
        assert each.works()
    assert a.counters().second_choices == 2
    # A SYN whose later packets could not follow is not relayed. The router takes one off the TTL.
    for version in VERSIONS:
        for sent, node in ((ttl.POD_AVOIDANCE.floor + 1, c), (ttl.POD_AVOIDANCE.floor + 2, b)):
            each = net.connect(version, ttl=sent)
            assert each.node is node
            assert each.works()
    # With every verdict wrong, the twelfth hop's choice stands.
    before = net.total().second_choices
    for node in net.nodes:
        node.commit(*avoided(a, b, c))
    assert all(each.works() for each in open_connections(net))
    assert net.total().second_choices - before == 2 * 12


@case
def proof():
    net = Network(2)
    a, b = net.nodes
    assert send_proofs(a, b) == NEITHER, "a sender without rules"
    a.commit()
    assert send_proofs(a, b, Kind.ECHO) == BOTH
    assert send_proofs(a, b) == NEITHER, "a node without rules"
    b.commit()
    assert send_proofs(a, b) == NEITHER, "a node without a complete state"
    b.commit(*b.state(None), replace=True)
    assert send_proofs(a, b) == BOTH
    a.nft("""table inet firewall { chain input { type filter hook input priority 0; policy drop;
        ct state established accept; icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept; }; }""")
    b.nft(NO_FORWARDING)
    b.sysctl("ipv4/conf/all/rp_filter", 1)
    assert send_proofs(a, b) == BOTH, "input and forward rules do no harm"
    for node in net.nodes:
        node.child.stop()
    assert send_proofs(a, b) == BOTH, "the kernels need no speaker"


@case
def proof_fails_where_relaying_would():
    net = Network(2)
    a, b = net.nodes
    net.group()
    # The usual output firewall passes all ICMP, but only tracked TCP.
    a.nft("""table inet firewall { chain output { type filter hook output priority 0; policy drop;
        meta l4proto { icmp, icmpv6 } accept; ct state new,established accept; }; }""")
    assert send_proofs(a, b) == NEITHER
    assert send_proofs(a, b, Kind.ECHO) == BOTH
    a.nft("delete table inet firewall")
    assert send_proofs(a, b) == BOTH

    net.router.nft(f"""table bridge guard {{ chain ports {{ type filter hook prerouting priority 0;
        iifname to1 ip saddr != {{ {a.address[4]}, {VIP[4]} }} drop
        iifname to1 ip6 saddr != {{ {a.address[6]}, {VIP[6]}, fe80::/64 }} drop
    }}; }}""")
    assert send_proofs(a, b) == NEITHER
    assert send_proofs(a, b, Kind.ECHO) == BOTH
    net.router.nft("delete table bridge guard")

    # b reaches clients by another interface, as on a management network.
    b.ip(f"route replace default via {b.endpoint[4]}")
    assert a.probe(b, 4)
    b.sysctl("ipv4/conf/all/rp_filter", 1)
    assert not a.probe(b, 4)
    b.sysctl("ipv4/conf/all/rp_filter", 0)

    b.sysctl("ipv4/ip_forward", 0)
    b.sysctl("ipv6/conf/all/forwarding", 0)
    assert send_proofs(a, b) == NEITHER


@case
def proofs_stay_on_the_segment():
    net = Network(2)
    a, b = net.nodes
    net.group()
    b.sysctl("ipv4/conf/all/send_redirects", 1)
    net.router.nft("""table inet watch { chain seen { type filter hook prerouting priority 0;
        ip daddr 192.0.0.8 counter accept
        ip6 daddr 100::8 counter accept
        meta l4proto { icmp, icmpv6 } @th,0,8 { 0, 129 } counter accept
    }; }""")
    assert send_proofs(a, b) == BOTH
    # A proof that comes through a router gets no answer.
    for version, raw_type in ((4, socket.IPPROTO_ICMP), (6, socket.IPPROTO_ICMPV6)):
        foreign = str(probes.FOREIGN[version])
        net.client.ip(f"address add {foreign} dev eth0{' nodad' * (version == 6)}")
        with net.client.socket(version, socket.SOCK_RAW, raw_type) as raw:
            set_ttl(raw, 255)
            raw.bind((foreign, 0))
            request = probes.requests(Probe(Kind.PROOF, packed(a.address[version]), 1), 1, bytes(8))[-1]
            raw.sendto(request, (VIP[version], 0))
    assert send_proofs(a, b) == BOTH
    # A node without rules forwards the proof to its sender, which must not answer it.
    b.sysctl("ipv4/conf/all/send_redirects", 0)
    b.sysctl("ipv4/conf/eth0/send_redirects", 0)
    b.child.send(Remove(99))
    b.take_event(Applied, serial=99)
    assert send_proofs(a, b) == NEITHER
    assert net.router.nft("list table inet watch").count("packets 0 ") == 3


@case
def endpoint_probe():
    net = Network(2)
    a, b = net.nodes

    def answers(port: int, *, refused: bool = False) -> list[bool]:
        return [a.probe(b, version, Kind.ECHO, port, refused=refused) for version in VERSIONS]

    b.nft("""table inet host { chain input { type filter hook input priority 0; policy drop;
        icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept; }; }""")
    assert send_proofs(a, b, Kind.ECHO) == NEITHER
    wait("the Pod", lambda: answers(8080) == BOTH)
    while readable([b.listener], 0):
        b.listener.accept()  # from an answer that came late
    assert answers(8080) == BOTH
    assert not readable([b.listener], 2 * QUIET_S), "the Pod's program sees no connection"
    assert answers(8081, refused=True) == BOTH, "a reset is an answer"
    b.nft(NO_FORWARDING)
    assert answers(8080) == NEITHER
    b.nft("delete table inet firewall")
    b.ip(*(f"route add unreachable {b.endpoint[version]}" for version in VERSIONS))
    assert answers(8080) == answers(8080, refused=True) == NEITHER, "an ICMP error is no answer"

    b.nft("table inet off { chain early { type filter hook prerouting priority 0; tcp flags syn drop; }; }")
    with a.entered():
        prober = ProbeSocket(4)
        before = len(os.listdir("/proc/self/fd"))
        for number in range(2 * MAX_OPEN_SYNS):
            endpoint = EndpointAddress(packed(b.endpoint[4]), 8080)
            prober.send(Probe(Kind.ECHO, packed(b.address[4]), number, endpoint))
        assert before < len(os.listdir("/proc/self/fd")) <= before + MAX_OPEN_SYNS
        wait("the SYNs' end", lambda: not prober.receive() and len(os.listdir("/proc/self/fd")) == before)


@case
def a_distant_client():
    net = Network(2)
    a, b = net.nodes
    net.group()
    # The router takes one off the TTL. At the floor the connection is reset, as without the relay.
    for sent, survives in (
        (ttl.CONNECTION_RELAYING_SMALL.floor + 2, BOTH),
        (ttl.CONNECTION_RELAYING_SMALL.floor + 1, NEITHER),
    ):
        net.move(a)
        opened = [net.connect(version, ttl=sent) for version in VERSIONS]
        net.move(b)
        assert [each.works() for each in opened] == survives


@case
def ttl_guard():
    """The owner is outside the group, so the packet never returns to it."""
    net = Network()
    a, b, c = net.nodes
    for node in net.nodes:
        node.nft(NO_FORWARDING)
    for hops, large in ((ttl.SMALL_GROUP, False), (ttl.LARGE_GROUP, True)):
        net.group(b, c, large=large)
        a.commit(*a.state(b, large=large), replace=True)
        for version in VERSIONS:
            before = net.total()
            send_bare_ack(net, version, 1000 + hops)
            wait("the end of the round", lambda before=before: net.total().unknown > before.unknown)
            assert net.total() == Counters(relayed=before.relayed + hops, unknown=before.unknown + 1)


@case
def dead_nodes_connections_are_reset():
    net = Network()
    _, b, c = net.nodes
    opened = open_connections(net)
    net.group(b, c)
    net.move(b)
    assert [each.works() for each in opened] == NEITHER


@case
def tcp_loose_off():
    net = Network()
    a, b, _ = net.nodes
    net.group()
    for node in net.nodes:
        node.sysctl("netfilter/nf_conntrack_tcp_loose", 0)
    assert move_and_check_survival(net, a, b) == BOTH


@case
def a_closed_connection_does_not_catch_a_later_one_with_its_port():
    net = Network()
    net.group()
    opened = close_then_open(net, *net.nodes, send_to=net.move)
    assert all(each.works(5000) for each in opened)
    close_all(opened)


@case
def a_stale_open_entry_does_not_catch_a_later_connection_with_its_port():
    net = Network()
    net.group()
    opened = close_then_open(net, *net.nodes, send_to=net.move, close=close_unseen)
    assert all(each.works(5000) for each in opened)
    ends = [(each.client.family, each.client.getsockname()[1]) for each in opened[:2]]
    close_all(opened, resets=1)
    # A SYN still reaches the Pod's old socket. Its ACK makes the client reset that socket, and try again.
    assert all(net.connect(4 if family == socket.AF_INET else 6, port=port).works() for family, port in ends)


@case
def a_stale_entry_catches_nothing_soon_after_the_old_socket_has_renewed_it():
    """A client that lost a packet then would retransmit in step with that socket, and lose those packets too."""
    net = Network(2)
    old_sockets = []

    def close(net: Network, earlier: list) -> None:
        old_sockets.extend(each.server.dup() for each in earlier)
        close_unseen(net, earlier)

    net.group()
    opened = close_then_open(net, *net.nodes, send_to=net.move, close=close)
    for old in old_sockets:
        old.send(b"heartbeat")
    net.nodes[0].pod.ip("link set eth0 down")
    assert not readable([each.client for each in opened], QUIET_S / 3)
    for each in opened:
        each.client.send(b"?")
        assert readable([each.server], QUIET_S), "the packet is lost"


@case
def a_late_duplicate_costs_an_idle_connection_no_further_detour():
    net = Network()
    a = net.nodes[0]
    net.group()
    opened = [net.connect(version, seq=2**31) for version in VERSIONS]
    newest = max(lifetimes(a))
    wait("the entries age", lambda: max(lifetimes(a)) < newest - 1)
    # One of the two acknowledgement numbers is below the Pod's.
    for (version, each), ack in itertools.product(zip(VERSIONS, opened, strict=True), (1, 1 + 2**31)):
        send_bare_ack(net, version, each.client.getsockname()[1], to=80, seq=2**30, ack=ack)
    wait("four rounds", lambda: net.total().relayed == 4 * len(net.nodes))
    assert all(each.works(50_000) for each in opened)
    close_in_order(net, opened)
    assert net.total().relayed == 4 * len(net.nodes)


@case
def a_closed_entry_catches_nothing_while_it_counts_down():
    net = Network(2)
    a = net.nodes[0]
    for state, seconds in (("time_wait", 4), ("fin_wait", 2), ("close", 1)):
        a.sysctl(f"netfilter/nf_conntrack_tcp_timeout_{state}", seconds)
    net.group()
    opened = close_then_open(net, *net.nodes, send_to=net.move)
    assert lifetimes(a)
    while lifetimes(a):
        assert all(each.works() for each in opened)
    # The node's own next connections with these ports take no detour.
    ports = [(each.client.family, each.client.getsockname()[1]) for each in opened]
    close_all(opened, resets=1)
    before = net.total().relayed
    close_all([net.connect(4 if family == socket.AF_INET else 6, port=port) for family, port in ports])
    assert net.total().relayed == before


@case
def a_stray_packet_resets_no_connection():
    net = Network()
    net.group()
    for node in net.nodes:
        node.nft("""table inet watch { counter forwarded { }
            chain out { type filter hook forward priority 0; ct state new tcp flags ack counter name forwarded; }; }""")
    for version in VERSIONS:
        each = net.connect(version, seq=1)
        before = net.total().unknown
        send_bare_ack(net, version, each.client.getsockname()[1], to=80, seq=2**30)
        wait("the end of the round", lambda before=before: net.total().unknown > before)
        assert each.works()
    assert all("packets 0 " in node.run("nft", "list counter inet watch forwarded") for node in net.nodes)


@case
def other_timeouts():
    net = Network()
    a = net.nodes[0]
    net.group()

    def close() -> None:
        for each in open_connections(net):
            each.client.shutdown(socket.SHUT_WR)
            assert each.server.recv(1) == b""
            each.server.close()
            assert each.client.recv(1) == b""

    # The rules learn of a lower timeout late. Until then, packets take a detour.
    a.sysctl("netfilter/nf_conntrack_tcp_timeout_established", 1000)
    close()
    before = net.total()
    for state, seconds in (("established", 100), ("fin_wait", 15), ("time_wait", 600), ("close", 0)):
        a.sysctl(f"netfilter/nf_conntrack_tcp_timeout_{state}", seconds)
    a.commit()
    close()
    assert net.total() == before
    # The relay does not know a policy's timeouts. That costs a detour, but no packet.
    a.nft("""table inet own { ct timeout short { protocol tcp; l3proto inet; policy = { established: 77 }; }
        chain early { type filter hook prerouting priority -160; ct timeout set "short"; }; }""")
    close()
    assert net.total().relayed > before.relayed


@case
def path_mtu():
    net = Network()
    net.group()
    opened = open_connections(net)
    net.move(net.nodes[1])
    net.router.ip(*(f"route add {address(each, CLIENTS, 2)} dev client mtu lock 1300" for each in VERSIONS))
    assert all(each.works(20_000) for each in opened)
    for each, level, option in zip(opened, (socket.IPPROTO_IP, socket.IPPROTO_IPV6), (14, 24), strict=True):
        assert each.server.getsockopt(level, option) == 1300  # IP_MTU, IPV6_MTU


@case
def pods_and_the_node_are_never_relayed():
    net = Network()
    a, _, c = net.nodes
    net.group()
    a.proxy(c)
    a.commit(*avoided(c))
    for version in VERSIONS:
        for source in (a.pod, a):
            assert net.connect(version, source=source).node is c
    assert net.total() == Counters()


@case
def foreign_macs_are_never_relayed():
    net = Network(2)
    a, b = net.nodes
    # On a bridge, br_netfilter shows the IP hooks frames for other hosts.
    a.filter_bridged_packets()
    a.ip(
        "address flush dev eth0",
        "link add br0 up address 02:00:00:00:00:01 type bridge",
        "link set eth0 master br0",
        f"address add {a.address[4]}/24 dev br0",
        f"address add {a.address[6]}/64 dev br0",
        *(f"route replace default via {address(each, SEGMENT, ROUTER)}" for each in VERSIONS),
    )
    with a.entered():
        (a.eth0,) = {
            each.interface for each in listing().segments if str(each.address.ip) in a.address.values()
        }
    a.commit(*a.state(b), replace=True)
    b.nft(NO_FORWARDING)
    wait("the bridge", lambda: send_proofs(a, b, Kind.ECHO) == BOTH)
    for mac, relayed in (("02:00:00:00:00:02", 0), ("02:00:00:00:00:01", 2)):
        net.router.ip(*(f"neighbour replace {a.address[each]} lladdr {mac} dev br0" for each in VERSIONS))
        for version in VERSIONS:
            send_bare_ack(net, version, 1000)
        assert a.counters().relayed == relayed, mac


@case
def only_services_addresses():
    net = Network(2)
    a, b = net.nodes
    net.group()
    b.commit(*(entry._replace(present=False) for entry in b.state(a) if isinstance(entry, NextHop)))
    assert move_and_check_survival(net, a, b) == NEITHER
    assert move_and_check_survival(net, b, a) == BOTH


@case
def udp_keeps_one_backend():
    net = Network()
    a, b, c = net.nodes
    net.group()
    # Only the Service's port counts, and not the Pod's.
    a.commit(*single_datagrams(8080))
    for version in VERSIONS:
        a.proxy(c, a, b)
        a.commit(*avoided(c), *dropped(c))
        flow = net.client.socket(version, socket.SOCK_DGRAM)
        assert [net.send_datagram(flow) for _ in range(101)] == [None] + [a] * 100
    assert net.total() == Counters(dropped=2)


@case
def a_single_datagram_gets_a_second_choice():
    net = Network()
    a, b, c = net.nodes
    net.group()
    a.proxy(c)
    a.commit(*avoided(c), *dropped(c), *single_datagrams())
    for version in VERSIONS:
        assert send_queries(net, version) == {b}
        with net.client.socket(version, socket.SOCK_DGRAM) as fragmented:
            fragmented.sendto(bytes(4000), (VIP[version], 80))
            assert b.datagrams.recv(5000) == bytes(4000)
        # Over veth, only a raw socket's checksum is verified. IPv4 allows a datagram without one.
        header = struct.pack("!HHH", 1000, 80, 10)
        pseudo = packed(address(version, CLIENTS, 2)) + packed(VIP[version]) + struct.pack("!HH", 17, 10)
        checksum = -int.from_bytes(pseudo + header + b"ok") % 0xFFFF
        with net.client.socket(version, socket.SOCK_RAW, socket.IPPROTO_UDP) as raw:
            for each in (checksum, 0) if version == 4 else (checksum,):
                raw.sendto(header + each.to_bytes(2) + b"ok", (VIP[version], 0))
                assert b.datagrams.recv(16) == b"ok"
    assert net.total() == Counters(second_choices=7)


@case
def a_syn_is_dropped_without_a_next_hop():
    net = Network(2)
    a, b = net.nodes
    a.proxy(b, a)
    a.commit(*avoided(b), *dropped(b), replace=True)
    clients = [net.dial(version) for version in VERSIONS]
    assert [net.accept(client).node for client in clients] == [a, a]
    assert a.counters() == Counters(dropped=2)


@case
def conntrack():
    net = Network()
    a, b, c = net.nodes
    net.group()
    a.proxy(c)
    established = open_connections(net)
    flows = [net.client.socket(version, socket.SOCK_DGRAM) for version in VERSIONS]
    assert [net.send_datagram(flow) for flow in flows] == [c, c]
    c.pod.nft("table inet dead { chain input { type filter hook input priority 0; tcp flags syn drop; }; }")
    waiting = [net.dial(version) for version in VERSIONS]
    assert not net.accept(waiting[0], QUIET_S)
    a.proxy(b)

    def delete(node: Node, *, udp: bool) -> FlowsDeleted:
        a.child.send(
            *(DeleteFlows(packed(VIP[version]), packed(node.endpoint[version]), udp) for version in VERSIONS)
        )
        return a.take_event(FlowsDeleted)

    # The first request may load a kernel module. If that slowed a count, the next would wait ten times as long.
    assert delete(b, udp=True) == (0, 0)
    assert a.established() == 2
    a.commit(*(ServiceAddress(packed(vip), present=False) for vip in VIP.values()))
    assert delete(c, udp=True) == (0, 0)
    assert a.established() == 0
    a.commit(*a.state(b))
    assert delete(c, udp=False) == (2, 0)
    assert [net.send_datagram(flow) for flow in flows] == [c, c]
    one_way = net.client.socket(4, socket.SOCK_DGRAM)
    a.proxy(c)
    one_way.sendto(b"?", (VIP[4], 80))
    c.datagrams.recv(1)
    a.proxy(b)
    assert delete(c, udp=False) == (0, 0)
    a.child.send(DeleteFlows(packed(VIP[4]), packed(c.endpoint[4]), unreplied_udp=True))
    assert a.take_event(FlowsDeleted) == (0, 1)
    assert delete(c, udp=True) == (0, 2)
    assert [net.send_datagram(flow) for flow in flows] == [b, b]
    assert all(each.works() for each in established)
    accepted = [net.accept(client) for client in waiting]
    assert [each.node for each in accepted] == [b, b]
    assert a.established() == 4
    for each in established:
        each.client.close()
    wait("the end of two connections", lambda: a.established() == 2)


if __name__ == "__main__":
    CASES.main()
