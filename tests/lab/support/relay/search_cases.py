"""Cases of tests/lab/test_relay_rules.py about packets whose connection no node has, and about silent nodes.

Each needs namespaces of its own: `python -m tests.lab.support.relay.search_cases NAME`.
"""

import itertools
import re
import socket

from announcer.relay.kernel.netlink import Netfilter, Request
from announcer.relay.messages import (
    Avoided,
    DeleteClosed,
    DeleteFlows,
    Dropped,
    FlowsDeleted,
    InGrace,
    NextHop,
    Origin,
    OwnNumber,
    PortsListed,
    Rejected,
    ServiceAddress,
    ServicePort,
)
from announcer.relay.probes import Kind
from announcer.relay.ruleset import ttl
from election.relay import next_hop
from tests.lab.support.relay import related_flows
from tests.lab.support.relay.relay_cases import (
    BOTH,
    NEITHER,
    Cases,
    avoided,
    close_then_open,
    dropped,
    open_connections,
    send_bare_ack,
    send_proofs,
)
from tests.lab.support.relay.relay_hosts import (
    IP,
    QUIET_S,
    SERVICES,
    VERSIONS,
    VIP,
    Connection,
    Host,
    Network,
    Node,
    address,
    packed,
    readable,
    wait,
)
from tests.lab.support.relay.reset_cases import DEAF
from tests.lab.support.relay.spread_cases import CLUSTER, Spreading, all_work, local, nodes_of

CASES = Cases()
case = CASES.add


def assign_numbers(net: Network) -> None:
    """Tell each node its own number, and those of the others."""
    for node in net.nodes:
        others = (each for each in net.nodes if each is not node)
        origins = (
            Origin(each.number, packed(each.address[version])) for each in others for version in VERSIONS
        )
        node.commit(OwnNumber(node.number), *origins)


def lose_entries(*nodes: Node) -> None:
    for node in nodes:
        with node.entered():
            for version in VERSIONS:
                Netfilter().ask(Request(0x102, version))


def remove_snat(net: Network) -> None:
    """As under policy Local. So a connection goes on if its own node picks it up, and is reset by any other."""
    for node in net.nodes:
        node.nft("".join(f"flush chain {ip} kube-proxy postrouting\n" for ip in IP.values()))


def ends_at_the_owner(nodes: int) -> None:
    """The first node is outside each group. A connection on it or on the second survives the loss of its entry."""
    net = Network(nodes)
    outsider, *candidates = net.nodes
    net.group()
    assign_numbers(net)
    remove_snat(net)
    for size in range(1, nodes):
        group = candidates[:size]
        for node in (outsider, *group):
            node.commit(*node.state(next_hop(group, node), large=size > ttl.SMALL_GROUP))
        # The only member of a group has no next hop, and keeps the packet.
        for owner in (group[0], outsider)[:size]:
            net.move(owner)
            opened = open_connections(net)
            lose_entries(owner)
            assert all_work(opened), f"{size} members"


def connect_past_kube_proxy(net: Network, node: Node, source: Host) -> list[Connection]:
    """Connect from a node or its Pod before that node's kube-proxy has rules, as after a boot."""
    node.nft("".join(f"flush chain {ip} kube-proxy services\n" for ip in IP.values()))
    opened = [net.connect(version, source=source) for version in VERSIONS]
    node.proxy(node)
    return opened


@case
def a_search_passes_the_node_that_has_sent_the_packet():
    """That node's conntrack knows the connection too, but only as its client."""
    net = Network(4)
    former, owner, sender, last = net.nodes
    net.router.ip(*(f"route add {sender.endpoint[each]} via {sender.address[each]}" for each in VERSIONS))
    for source, group in itertools.product(
        (sender, sender.pod), ((owner, sender, former), (last, former, sender))
    ):
        net.group(*group)
        if owner not in group:
            owner.commit(*owner.state(last), replace=True)
        assign_numbers(net)
        net.move(former)
        opened = connect_past_kube_proxy(net, sender, source)
        net.move(owner)
        assert all_work(opened)
        lose_entries(former)
        assert not any(connection.works() for connection in opened)


@case
def a_search_passes_the_sender_to_which_the_router_returns_its_packets():
    """As with BGP, when the sender has begun to announce the address."""
    net = Network(3)
    former, sender, _ = net.nodes
    net.group()
    assign_numbers(net)
    opened = connect_past_kube_proxy(net, sender, sender)
    net.move(sender)
    assert all_work(opened)
    lose_entries(former)
    assert not any(connection.works() for connection in opened)


@case
def a_search_passes_the_sender_that_has_become_its_buckets_target():
    net = Spreading(4, group=4)
    former, owner, sender, other = net.nodes
    assign_numbers(net)
    net.spread(local({former: 1}))
    opened = connect_past_kube_proxy(net, sender, sender)
    net.move(owner)
    for target in (other, sender):
        net.spread(local({target: 1, former: 1}, terminating=[former]))
        assert all_work(opened)
    lose_entries(former)
    assert not any(connection.works() for connection in opened)


@case
def a_search_ends_where_it_began():
    ends_at_the_owner(1 + ttl.SMALL_GROUP)


@case
def a_search_ends_where_it_began_in_a_group_of_any_size():
    ends_at_the_owner(1 + ttl.LARGE_GROUP)


@case
def a_stale_connection_is_reset_although_the_other_nodes_drop_it():
    net = Network()
    a, *others = net.nodes
    net.group()
    assign_numbers(net)
    opened = open_connections(net)
    lose_entries(a)
    for each in opened:
        each.server.setsockopt(socket.IPPROTO_TCP, 19, 1)  # TCP_REPAIR, so that it ends in silence
        each.server.close()
    for node in others:
        node.nft("table inet unready { chain only { type filter hook forward priority 0; policy drop; }; }")
    assert [send_and_check_reset(each) for each in opened] == BOTH


@case
def a_spread_search_ends_where_a_new_connection_would_go():
    net = Spreading(3, group=3)
    a = net.nodes[0]
    assign_numbers(net)
    remove_snat(net)
    net.spread(local(dict.fromkeys(net.nodes, 1)))
    opened = net.open(15)
    assert nodes_of(opened) == set(net.nodes)
    lose_entries(*net.nodes)
    assert all_work(opened)
    net.spread(None)
    opened = net.open(15)
    lose_entries(a)
    assert all_work(opened)


SYN = 0x02
ACK = 0x10
FIN = 0x11
RST = 0x04
_stray_ports = itertools.count(1000)


def send_and_count_copies(net: Network, *kinds: int, to: int = 80, times: int = 1) -> set[int]:
    """How many packets for the address the nodes send to each other.

    They get single segments with these flags and no connection.

    A node's own routes lead a packet for a closed port to the router, with or without the relay. That one is dropped.
    """
    rules = "; ".join(
        f"{ip} daddr {VIP[version]} meta l4proto tcp goto for_address" for version, ip in IP.items()
    )
    net.router.nft(f"""add table bridge watch; delete table bridge watch
        table bridge watch {{ counter sent {{ }}
            chain for_address {{ meta pkttype host drop; counter name sent; }}
            chain ports {{ type filter hook prerouting priority 0; {rules}; }}; }}""")
    net.client.nft(DEAF)
    found = set()
    for flags, version, _ in itertools.product(kinds, VERSIONS, range(times)):
        send_bare_ack(net, version, next(_stray_ports), to=to, flags=flags)
        found.add(int(re.search(r"packets (\d+)", net.router.nft("reset counter bridge watch sent"))[1]))
    return found


def resolve_neighbours(net: Network) -> None:
    """A packet that waits for ARP would be counted with the next."""
    for node, version in itertools.product(net.nodes, VERSIONS):
        with net.router.socket(version) as caller:
            caller.connect_ex((node.address[version], 9))
        for other in net.nodes:
            wait("an answer", lambda a=node, b=other, v=version: a is b or a.probe(b, v, Kind.ECHO))
    for version in VERSIONS:
        with net.client.socket(version) as caller:
            caller.connect_ex((net.nodes[0].address[version], 9))


@case
def a_stray_segment_visits_each_node_once():
    net = Network(6)
    resolve_neighbours(net)
    for size in (2, 3, 6):
        net.group(*net.nodes[:size], large=size > ttl.SMALL_GROUP)
        assert send_and_count_copies(net, ACK, FIN, RST) == {size}
    assert send_and_count_copies(net, SYN, to=81) == {0}


@case
def a_stray_segment_for_a_spread_address_goes_round_each_group_once():
    net = Spreading(3, group=3)
    a, b, c = net.nodes
    resolve_neighbours(net)
    assign_numbers(net)
    vips = [packed(each) for each in VIP.values()]
    ports = [ServicePort(vip, each, 80) for vip in vips for each in (socket.IPPROTO_TCP, socket.IPPROTO_UDP)]
    for node in net.nodes:
        node.commit(*map(PortsListed, vips), *ports)
    # One hop leads to the target, unless that is the owner.
    for how in (CLUSTER, local({a: 1, b: 2, c: 4})):
        net.spread(how)
        assert send_and_count_copies(net, ACK, FIN, RST, times=10) == {3 + 3, 1 + 3 + 3}
        assert send_and_count_copies(net, ACK, FIN, to=81, times=5) <= {3 + 3, 1 + 3 + 3}
    net.spread(local({b: 1, c: 1}))
    assert send_and_count_copies(net, ACK, FIN) == {1 + 2 + 3}
    assert send_and_count_copies(net, SYN) == {1}
    assert send_and_count_copies(net, SYN, to=81, times=5) == {0}
    net.spread(local({b: 1, c: 1}, by_client=True))
    assert send_and_count_copies(net, SYN, to=81, times=5) == {1}
    related_flows.assign_helpers(net)
    related_flows.a_stray_datagram_makes_one_hop_unless_it_is_expected(net)
    # From here on the client resets the stray SYNs' connections, which would spoil a count.
    net.client.nft("flush ruleset")
    net.router.nft("delete table bridge watch")
    related_flows.follow_their_first_flow(net)


def send_and_check_reset(connection) -> bool:
    try:
        connection.client.sendall(b"?")
        connection.client.recv(1)
    except ConnectionResetError:
        return True
    return False


@case
def a_dead_owners_connection_is_reset_if_kube_proxy_picks_its_dead_pod():
    net = Network(2)
    a, b = net.nodes
    opened = open_connections(net)
    a.ip("link set eth0 down")
    b.proxy(a)
    b.commit(*b.state(None), *avoided(a), replace=True)
    net.move(b)
    for each in opened:
        each.client.sendall(b"?")
    assert not readable([each.client for each in opened], QUIET_S), "in the grace period they wait"
    b.commit(*(Rejected(packed(VIP[version]), packed(a.endpoint[version])) for version in VERSIONS))
    assert [send_and_check_reset(each) for each in opened] == BOTH


@case
def another_services_entries_for_the_same_pod_change_nothing():
    net = Network(2)
    a = net.nodes[0]
    net.group()
    opened = open_connections(net)
    flows = [net.client.socket(version, socket.SOCK_DGRAM) for version in VERSIONS]
    assert [net.send_datagram(flow) for flow in flows] == [a, a]
    pods = [packed(a.endpoint[version]) for version in VERSIONS]

    def give_up(addresses: list[bytes]) -> FlowsDeleted:
        pairs = list(zip(addresses, pods, strict=True))
        a.commit(
            *map(ServiceAddress, addresses),
            *(kind(*pair) for kind in (Dropped, Avoided, Rejected) for pair in pairs),
        )
        a.child.send(*(DeleteFlows(*pair, udp=True, tcp=True) for pair in pairs))
        return a.take_event(FlowsDeleted)

    assert give_up([packed(address(version, SERVICES, 2)) for version in VERSIONS]) == (0, 0)
    assert [each.works() for each in opened] == BOTH
    assert [each.node for each in open_connections(net)] == [a, a]
    # Only the Pod itself may answer a packet of no connection.
    a.pod.nft("table inet deaf { chain input { type filter hook input priority 0; policy drop; }; }")
    a.commit(*(NextHop(a.eth0, packed(vip), packed(vip), present=False) for vip in VIP.values()))
    listeners = [net.client.socket(version, socket.SOCK_RAW, socket.IPPROTO_TCP) for version in VERSIONS]

    def send_and_count_resets(port: int) -> int:
        for version in VERSIONS:
            send_bare_ack(net, version, port, to=80)
        return sum(bool(readable([each], QUIET_S)) for each in listeners)

    assert send_and_count_resets(9000) == 0
    deleted = give_up([packed(vip) for vip in VIP.values()])
    assert (deleted.tcp >= len(opened), deleted.udp) == (True, 2)
    assert send_and_count_resets(9001) == 2


@case
def a_dead_owners_connection_is_reset_although_closed_ones_had_its_port():
    net = Network()
    a, b, c = net.nodes
    net.group()
    untouched, *opened = close_then_open(net, a, b, c, send_to=net.move)
    # Random ports, as with kube-proxy, but not the closed ones: a Pod that has the port in TIME_WAIT sends no reset.
    for node in net.nodes:
        rule = (
            "kube-proxy postrouting meta l4proto tcp ct status dnat masquerade to :20000-60000 fully-random"
        )
        node.nft("".join(f"insert rule {ip} {rule}\n" for ip in IP.values()))
    c.ip("link set eth0 down")
    net.group(a, b)
    assign_numbers(net)
    living = [net.connect(version, seq=1) for version in VERSIONS]
    for version, each in zip(VERSIONS, living, strict=True):
        send_bare_ack(net, version, each.client.getsockname()[1], to=80, seq=2**30)
    for each in opened:
        each.client.sendall(b"?")

    def noted(node: Node, flows: list) -> bool:
        sets = node.run("nft", "list ruleset")
        return all(f". {each.client.getsockname()[1]} ." in sets for each in flows)

    wait("the searches", lambda: noted(a, opened + living) and noted(b, opened))
    for node in (a, b):
        node.child.send(DeleteClosed())
        assert node.take_event(FlowsDeleted).tcp
    assert all(map(send_and_check_reset, opened))
    table = a.run("cat", "/proc/self/net/nf_conntrack")
    assert all(f" sport={each.client.getsockname()[1]} " in table for each in (untouched, *living))
    assert all_work(living)


@case
def unknown_connections_wait_in_the_grace_period():
    net = Network()
    a, b, c = net.nodes
    net.move(c)
    opened = open_connections(net)
    net.group(a, b)
    assign_numbers(net)
    net.move(a)
    # Only the node in the middle has the verdict, and the one at the end would pick the silent node's Pod.
    b.commit(*(InGrace(packed(vip)) for vip in VIP.values()))
    for node in (a, b):
        node.proxy(c)
        node.commit(*avoided(c), *dropped(c))
    for each in opened:
        each.client.sendall(b"?")
    assert not readable([end for each in opened for end in (each.client, each.server)], QUIET_S)
    net.group()
    assert [each.server.recv(1) for each in opened] == [b"?", b"?"]


@case
def an_unanswered_entry_on_the_new_owner_does_not_catch_a_connection():
    net = Network()
    a, b, c = net.nodes
    for node in net.nodes:
        node.commit(*node.state(None), replace=True)
    opened = open_connections(net)
    # The second node picks the connections up, and leads them to a Pod that is silent.
    b.proxy(c)
    c.pod.nft(DEAF)
    net.move(b)
    for each in opened:
        each.client.sendall(b"?")
    assert not readable([each.server for each in opened], QUIET_S)
    net.move(a)
    assert [each.server.recv(1) for each in opened] == [b"?", b"?"]
    c.pod.nft("delete table inet deaf")
    net.group()
    net.move(b)
    assert all(each.works() for each in opened)


@case
def a_client_that_returns_from_the_same_port_reaches_a_living_pod():
    net = Network(2)
    a, b = net.nodes
    net.group()
    a.proxy(b)
    opened = open_connections(net)
    b.ip("link set eth0 down")
    ports = [each.client.getsockname()[1] for each in opened]
    for each in opened:
        each.client.setsockopt(socket.IPPROTO_TCP, 19, 1)  # TCP_REPAIR, so that it ends in silence
        each.client.close()
    a.proxy(a)
    a.child.send(
        *(DeleteFlows(packed(VIP[version]), packed(b.endpoint[version]), tcp=True) for version in VERSIONS)
    )
    deleted = 0
    while deleted < len(opened):
        deleted += a.take_event(FlowsDeleted).tcp
    assert [net.connect(version, port=port).node for version, port in zip(VERSIONS, ports, strict=True)] == [
        a,
        a,
    ]


@case
def a_node_that_cannot_pass_packets_on_is_no_neighbour():
    net = Network(2)
    a, b = net.nodes
    net.group()
    # It lets the node talk to all nodes, and answer what it was asked.
    a.nft(f"""table inet firewall {{ chain output {{ type filter hook output priority 0; policy drop;
        ct state established,related accept; icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept;
        ip daddr {b.address[4]} accept; ip6 daddr {b.address[6]} accept; }}; }}""")
    assert send_proofs(b, a) == BOTH, "it has not tested its firewall yet"
    assert send_proofs(a, b) == NEITHER
    assert send_proofs(b, a) == NEITHER
    a.nft("delete table inet firewall")
    assert send_proofs(a, b) == BOTH
    assert send_proofs(b, a) == BOTH


if __name__ == "__main__":
    CASES.main()
