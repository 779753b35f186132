"""Cases of tests/lab/test_relay_rules.py.

Each needs namespaces of its own: `python -m tests.lab.support.relay.spread_cases NAME`.

The speaker's SpreadPlanner fills each node's real tables. Each node's stand-in for kube-proxy picks the node's own Pod.
"""

import re
import socket
import sys
from collections import Counter
from ipaddress import ip_address

from announcer.relay import table
from announcer.relay.messages import Available, OtherPort
from announcer.relay.ruleset import rules, spreadrules, ttl
from election.relay import next_hop
from election.spread import Pods, Spread, SpreadRule
from speaker.relay.planning.spreading import SpreadPlanner
from speaker.relay.topology import Link
from tests.lab.support.relay.relay_cases import (
    Cases,
    avoided,
    close_all,
    close_in_order,
    close_then_open,
    close_unseen,
    send_bare_ack,
    send_queries,
    single_datagrams,
)
from tests.lab.support.relay.relay_hosts import (
    CLIENTS,
    IP,
    PATIENCE_S,
    QUIET_S,
    VERSIONS,
    VIP,
    Network,
    Node,
    address,
    packed,
    readable,
    wait,
)

CASES = Cases()
case = CASES.add


def name(node: Node) -> str:
    return f"n{node.number}"


def local(pods: dict[Node, int], *, terminating=(), by_client=False) -> Spread:
    counts = (Pods(name(node), 0 if node in terminating else n, n, n) for node, n in pods.items())
    return Spread(SpreadRule(None, tuple(sorted(counts))), frozenset(), by_client)


CLUSTER = Spread(SpreadRule(), frozenset(), by_client=False)


class Spreading(Network):
    """The address's own relay group has only the nodes in `group`, so that it cannot hide a fault of the search."""

    def __init__(self, nodes: int, *, group: int = 2) -> None:
        super().__init__(nodes)
        self.planners = {node: SpreadPlanner(name(node)) for node in self.nodes}
        for node in self.nodes:
            node.sysctl("ipv4/conf/all/rp_filter", 1)
            node.commit(*node.state(next_hop(self.nodes[:group], node)), replace=True)

    def spread(self, how, *, on=None, maintenance=(), dead=(), other_ports=frozenset()) -> None:
        """Tell all nodes, or those in `on`."""
        live = [node for node in self.nodes if node not in dead]
        for node in on or live:
            planner = self.planners[node]
            links = [Link(node.eth0, version) for version in VERSIONS]
            others = [each for each in live if each is not node]
            planner.set_nodes(frozenset(map(name, live)), frozenset(map(name, maintenance)))
            planner.set_proven(
                {link: {name(each): packed(each.address[link.version]) for each in others} for link in links}
            )
            for link in links:
                vip = ip_address(VIP[link.version])
                ports = frozenset(OtherPort(vip.packed, *each) for each in other_ports)
                planner.set_address(vip, [link], how, ports)
            self.apply(node)

    def apply(self, node: Node) -> None:
        self.planners[node].step(sys.maxsize)
        node.commit(*self.planners[node].take_commands())

    def open(self, count: int, **options) -> list:
        return [self.connect(version, **options) for version in VERSIONS for _ in range(count)]


def nodes_of(connections) -> set[Node]:
    return {each.node for each in connections}


def all_work(connections) -> bool:
    return all(each.works() for each in connections)


@case
def connections_follow_the_weights():
    net = Spreading(4)
    a, b, c, d = net.nodes
    net.spread(local({a: 1, b: 1, c: 2, d: 4}))
    for version in VERSIONS:
        counts = Counter(net.connect(version).node for _ in range(800))
        assert all(abs(counts[node] / pods - 100) < 30 for node, pods in {a: 1, b: 1, c: 2, d: 4}.items()), (
            counts
        )
    assert all_work(net.open(10))
    assert a.counters().spread > 0
    assert net.total().relayed == net.total().unknown == 0, "no detour"


@case
def a_node_with_the_interface_of_ipvs_spreads_nothing_but_keeps_connections():
    net = Spreading(2)
    a, b = net.nodes
    net.spread(local({a: 1, b: 1}))
    opened = net.open(20)
    assert nodes_of(opened) == {a, b}
    a.ip("link add kube-ipvs0 type bridge", "address add 198.19.250.1/32 dev kube-ipvs0")
    a.commit()
    assert nodes_of(net.open(20)) == {a}
    assert all_work(opened)
    a.ip("link del kube-ipvs0")
    a.commit()
    assert nodes_of(net.open(20)) == {a, b}


@case
def planned_changes_break_nothing():
    net = Spreading(6)
    a, b, c, d, e, f = net.nodes
    opened = net.open(2)
    for owner, how, maintenance in (
        (a, local({a: 1, b: 1, c: 1}), ()),
        (b, local({a: 1, b: 1, c: 1, d: 2, e: 1, f: 4}), ()),
        (e, local({a: 1, b: 1, c: 1, d: 2, e: 1, f: 1}, terminating=[c, f]), ()),
        (d, CLUSTER, ()),
        (b, CLUSTER, [a, d]),
        (f, CLUSTER, ()),
    ):
        # The nodes learn of the change one after the other.
        for node in net.nodes:
            net.spread(how, on=[node], maintenance=maintenance)
            opened += net.open(1)
            assert all_work(opened)
        net.move(owner)
        new = net.open(12)
        opened += new
        assert nodes_of(new).isdisjoint(maintenance)
        assert all_work(opened)
    assert nodes_of(opened) == set(net.nodes)
    net.spread(None)
    assert nodes_of(net.open(10)) == {f}
    assert all_work(opened)
    for each in opened:
        each.client.close()
        assert each.server.recv(1) == b""
    assert net.total().unknown == 0


@case
def a_closed_connection_does_not_catch_a_later_one_with_its_port():
    reuse_ports(close_in_order)


@case
def a_stale_open_entry_does_not_catch_a_later_connection_with_its_port():
    reuse_ports(close_unseen)


def reuse_ports(close) -> None:
    net = Spreading(4)
    _, *others = net.nodes

    def send_to(node: Node) -> None:
        net.spread(local(dict.fromkeys(others, 1)), maintenance=set(others) - {node})

    opened = close_then_open(net, *others, send_to=send_to, close=close)
    for owner in reversed(net.nodes):
        net.move(owner)
        assert all_work(opened)
    close_all(opened)


@case
def a_syn_is_passed_on_until_kube_proxy_knows_the_endpoint():
    net = Spreading(4)
    a, b, c, d = net.nodes
    net.spread(local({a: 1, b: 1, c: 1, d: 1}))
    for node in (a, c):
        node.nft("".join(f"flush chain {ip} kube-proxy prerouting\n" for ip in IP.values()))
    opened = net.open(20)
    assert nodes_of(opened) == {b, d}
    for node in (a, c):
        node.proxy(node)
    assert nodes_of(net.open(20)) == set(net.nodes)
    assert all_work(opened)


@case
def more_nodes_than_a_buckets_group():
    net = Spreading(ttl.LARGE_GROUP + 4)
    first, second, *others = net.nodes
    net.move(second)
    opened = net.open(10)
    net.move(first)
    net.spread(local(dict.fromkeys(others[:12], 1) | {first: 1, second: 4}))
    opened += net.open(40)
    net.spread(local(dict.fromkeys(others, 1) | {first: 1, second: 4}), maintenance=[first, second])
    net.move(others[-1])
    assert nodes_of(net.open(20)).isdisjoint([first, second])
    assert all_work(opened)
    assert net.total().unknown == 0


@case
def only_a_dead_owners_own_connections_break():
    net = Spreading(4, group=4)
    a, b, c, d = net.nodes
    net.spread(CLUSTER)
    opened = net.open(20)
    a.ip("link set eth0 down")
    d.commit(*d.state(b))
    net.spread(CLUSTER, dead=[a])
    net.move(b)
    assert nodes_of(opened) == set(net.nodes)
    assert [each.works() for each in opened] == [each.node is not a for each in opened]
    assert nodes_of(net.open(20)) == {b, c, d}


@case
def a_node_without_an_endpoint_passes_everything_on():
    net = Spreading(4)
    a, b, c, d = net.nodes
    net.spread(local({a: 1, b: 1, c: 1}))
    net.move(d)
    for sent in (255, 64, 38, 37, 36, 26, 25, 22, 21, 11):
        opened = net.open(4, ttl=sent)
        assert d not in nodes_of(opened)
        assert all_work(opened), sent
    # d believes that only c has a Pod, and c knows that it has none.
    net.spread(local({c: 1}), on=[d])
    net.spread(local({a: 1, b: 1}), on=[a, b, c])
    opened = net.open(10)
    assert nodes_of(opened) == {a, b}
    assert all_work(opened)


@case
def a_node_that_does_not_count_itself_keeps_the_order():
    net = Spreading(5)
    a, b, c, d, e = net.nodes
    net.spread(local({a: 1, b: 1, c: 1, d: 1}))
    opened = net.open(60)
    net.spread(local({a: 4, b: 4, c: 1, d: 1, e: 1}), on=[a, b, c, d])
    net.spread(local({a: 4, b: 4, c: 1, d: 1}), on=[e])
    assert all_work(opened)


@case
def connections_wait_for_a_starting_speakers_map():
    net = Spreading(3)
    a, _, c = net.nodes
    net.spread(local({c: 1}))
    each = net.connect(4)
    opened = [each]
    planner = SpreadPlanner(name(a))
    net.planners[a] = planner
    planner.set_address(ip_address(VIP[4]), [Link(a.eth0, 4)], local({c: 1}))
    a.commit(*a.state(net.nodes[1]), *planner.take_commands(), replace=True)
    each.client.sendall(b"?")
    assert not readable([each.client, each.server], QUIET_S)
    net.spread(local({c: 1}), on=[a])
    assert each.server.recv(1) == b"?"
    assert all_work(opened)


@case
def nodes_that_name_each_other_cause_no_loop():
    net = Spreading(2)
    a, b = net.nodes
    net.spread(local({b: 1}), on=[a])
    net.spread(local({a: 1}), on=[b])
    # They stay open: a reply that came late would cause an ICMP error, which is spread too.
    flows = [net.client.socket(version, socket.SOCK_DGRAM) for version in VERSIONS]
    for flow in flows:
        before = net.total().spread
        assert net.send_datagram(flow)
        assert net.total().spread - before == ttl.SPREADING.top - ttl.CONNECTION_RELAYING_LARGE.floor
    net.spread(CLUSTER)
    for version in VERSIONS:
        before = net.total()
        send_bare_ack(net, version, 1234)
        wait("the end of the search", lambda before=before: net.total().unknown > before.unknown)
        assert net.total().relayed - before.relayed == len(net.nodes) + ttl.SMALL_GROUP


@case
def second_choice_follows_the_bucket():
    net = Spreading(5)
    a, b, c, d, e = net.nodes
    net.spread(CLUSTER)
    for node in (a, b, c):
        node.proxy(a)
        node.commit(*avoided(a), *single_datagrams())
    opened = net.open(15)
    assert nodes_of(opened) == {d, e}
    assert all_work(opened)
    assert net.total().second_choices > 0
    assert all(send_queries(net, version, 30) == {d, e} for version in VERSIONS)


@case
def datagrams_and_their_fragments():
    net = Spreading(3)
    net.spread(CLUSTER)
    for version in VERSIONS:
        reached = set()
        for _ in range(40):
            with net.client.socket(version, socket.SOCK_DGRAM) as flow:
                node = net.send_datagram(flow)
                reached.add(node)
                assert flow.recvfrom(16)[1][:2] == (VIP[version], 80)
                if version == 6:  # A header with destination options, which holds only padding.
                    flow.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_DSTOPTS, bytes([0, 0, 1, 4, 0, 0, 0, 0]))
                flow.sendto(bytes(4000), (VIP[version], 80))
                assert len(node.datagrams.recv(5000)) == 4000
        assert reached == set(net.nodes)
    for node in net.nodes:
        node.ip("link set pod mtu 1400")
    for _ in range(10):
        with net.client.socket(4, socket.SOCK_DGRAM) as flow:
            node = net.send_datagram(flow)
            flow.sendto(bytes(4000), (VIP[4], 80))
            assert len(node.datagrams.recv(5000)) == 4000


@case
def icmp_errors_reach_the_node_of_the_connection():
    """The search would hide a wrong bucket, so this also counts the detours."""
    net = Spreading(4)
    mtus = iter(range(1496, 1280, -4))
    opened = []

    def narrow(version: int) -> int:
        mtu = next(mtus)
        net.router.ip(f"route replace {address(version, CLIENTS, 2)} dev client mtu lock {mtu}")
        return mtu

    for by_client in (False, True):
        net.spread(local(dict.fromkeys(net.nodes[1:], 1), by_client=by_client))
        for version, level, option in 6 * [(4, socket.IPPROTO_IP, 14), (6, socket.IPPROTO_IPV6, 24)]:
            each = net.connect(version)
            opened.append(each)
            mtu = narrow(version)
            assert each.works(20_000)
            assert each.server.getsockopt(level, option) == mtu  # IP_MTU, IPV6_MTU
        for _ in range(6):
            # The error quotes a packet with a fragment header.
            narrow(6)
            narrow(6)
            with net.client.socket(6, socket.SOCK_DGRAM) as flow:
                flow.sendto(b"?", (VIP[6], 80))
                (server,) = readable([node.datagrams for node in net.nodes], PATIENCE_S)
                client = server.recvfrom(16)[1]
                # Only a datagram that is sent after the error has arrived gets through.
                for _ in range(3):
                    server.sendto(bytes(1600), client)
                    if readable([flow], QUIET_S):
                        break
                assert len(flow.recv(2000)) == 1600
    assert net.total().relayed == 0


@case
def affinity_and_other_ports():
    net = Spreading(3)
    a, b, c = net.nodes
    net.spread(local({b: 1, c: 1}, by_client=True))
    for version in VERSIONS:
        assert len({net.connect(version).node for _ in range(20)}) == 1
    net.spread(CLUSTER, other_ports={(socket.IPPROTO_UDP, 80), (socket.IPPROTO_TCP, 81)})
    opened = net.open(20)
    assert nodes_of(opened) == {a, b, c}
    net.spread(CLUSTER, other_ports={(socket.IPPROTO_TCP, 80)})
    assert nodes_of(net.open(10)) == {a}
    assert all_work(opened)


@case
def clients_in_the_cluster_are_not_spread_and_no_priority_is_left():
    net = Spreading(3)
    a = net.nodes[0]
    net.spread(CLUSTER)
    assert nodes_of(net.open(5, source=a.pod) + net.open(5, source=a)) == {a}
    a.nft("""table inet watch { counter marked { }
        chain early { type filter hook prerouting priority -140; tcp dport 80 meta priority != 0 counter name marked; }
        chain late {
            type filter hook postrouting priority 0;
            ct state untracked tcp dport 80 meta priority != 0 counter name marked;
        }
    }""")
    assert all_work(net.open(10))
    assert "packets 0 " in a.run("nft", "list", "counter", "inet", "watch", "marked")


@case
def rules_come_and_go_and_outlive_a_restart():
    net = Spreading(3)
    a = net.nodes[0]

    def tables() -> list[str]:
        listed = (a.run("nft", "-s", "list", "table", ip, rules.TABLE) for ip in IP.values())
        return sorted(
            line for text in listed for line in text.splitlines() if not re.search("timeout|urgptr", line)
        )

    plain = tables()
    net.spread(CLUSTER)
    opened = net.open(10)
    a.child.stop()
    a.start()
    a.commit()
    assert all_work(opened), "before the new speaker has a complete state"
    assert nodes_of(net.open(20)) == set(net.nodes)
    net.planners[a] = SpreadPlanner(name(a))
    a.commit(*a.state(net.nodes[1]), replace=True)
    assert tables() == plain
    assert nodes_of(net.open(10)) == {a}


@case
def a_kernel_that_refuses_spreading_still_relays():
    net = Spreading(2)
    a = net.nodes[0]
    a.child.stop()
    text = spreadrules.text
    spreadrules.text = lambda *given: text(*given) + "chain refused { type nat hook forward priority 0; }\n"
    planner = SpreadPlanner(name(a))
    events = []
    planner.set_address(ip_address(VIP[4]), [Link(a.eth0, 4)], CLUSTER)
    with a.entered():
        ipv4 = table.Table(4, events.append)
        for entry in (*a.state(net.nodes[1])[:3], *planner.take_commands()):
            ipv4.entries.stage(entry)
        ipv4.commit(replace=True)
        ipv4.sync(0)
    assert [(type(each), bool(each.cannot_spread)) for each in events] == [(Available, True)]
    net.move(net.nodes[1])
    opened = net.connect(4)
    net.move(a)
    assert opened.works()


if __name__ == "__main__":
    CASES.main()
