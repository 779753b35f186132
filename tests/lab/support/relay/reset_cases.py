"""Cases of tests/lab/test_relay_rules.py about resets of idle connections.

Each needs namespaces of its own: `python -m tests.lab.support.relay.reset_cases NAME`.
"""

import asyncio
import errno
import socket
from collections import Counter

from announcer.relay.messages import (
    ConnectionsReset,
    DeleteFlows,
    DeleteUnanswered,
    ListConnections,
    RefuseConnections,
    ResetConnections,
    StopResets,
)
from announcer.relay.probes import Kind
from announcer.relay.resetting import keepalives
from announcer.relay.resetting.resetter import WAITS_S
from announcer.relay.ruleset import resetrules, synrules
from reporter.network import Prober
from reporter.probes import Answer, Probe
from tests.lab.support.relay.relay_cases import Cases, open_connections
from tests.lab.support.relay.relay_hosts import (
    IP,
    PATIENCE_S,
    PODS,
    PREFIX,
    QUIET_S,
    ROUTER,
    SEGMENT,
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

CASES = Cases()
case = CASES.add
ON_THE_HOST = Cases()
"""The guests do not run these, because they lack the reporter's libraries."""
DEAF = (
    "table inet deaf { chain input { type filter hook prerouting priority -300; meta l4proto tcp drop; }; }"
)
NAT_ROUTER = """table inet router {
    chain translate { type nat hook postrouting priority 100; iifname client masquerade; }
    chain filter { type filter hook forward priority 0; ct state invalid drop; }
}"""
CLIENT_FIREWALL = (
    "table inet firewall { chain input { type filter hook input priority 0; "
    "meta l4proto tcp ct state invalid drop; }; }"
)


def two_nodes() -> tuple[Network, Node, Node]:
    """The first node's kube-proxy picks the second node's Pod."""
    net = Network(2)
    a, b = net.nodes
    net.group()
    a.proxy(b)
    return net, a, b


def connect_directly(net: Network, source: Host, server: Node, version: int) -> Connection:
    client = source.socket(version)
    client.connect((server.endpoint[version], 8080))
    return net.accept(client)


def bring_to_rest(opened: list[Connection]) -> list[Connection]:
    """Use the connections, and wait for their last ACKs. A delayed ACK would get a reset without any probe."""
    assert all(each.works() for each in opened)
    wait("the last ACKs", lambda: all(each.idle for each in opened))
    return opened


def add_ingress_policy(node: Node) -> None:
    """Stands in for kube-router with a NetworkPolicy that admits only the Pod's own port.

    It filters the node's packets too.
    """
    for version, ip in IP.items():
        node.nft(
            f"""table {ip} netpol {{
                chain to_pod {{
                    meta l4proto != tcp accept
                    ct state invalid drop
                    ct state established,related accept
                    fib saddr type local accept
                    tcp dport 8080 accept
                    reject
                }}
                chain output {{
                    type filter hook output priority 0;
                    {ip} daddr {node.endpoint[version]} goto to_pod;
                }}
                chain forward {{
                    type filter hook forward priority 0;
                    {ip} daddr {node.endpoint[version]} goto to_pod;
                }}
            }}"""
        )


def connect_every_kind(net: Network, a: Node, b: Node) -> list[Connection]:
    """From outside, from a Pod and from the node itself. The last two also call the Pod's own address."""
    by_service = [
        net.connect(version, source=host) for version in VERSIONS for host in (net.client, a.pod, a)
    ]
    return by_service + [
        connect_directly(net, host, b, version) for version in VERSIONS for host in (a.pod, a)
    ]


def orders(node: Node, death: int = 1, **options) -> list[ResetConnections]:
    return [ResetConnections(death, packed(node.endpoint[version]), **options) for version in VERSIONS]


def take_reset_counts(node: Node, total: int) -> Counter:
    """Wait until so many resets are reported, and return them by death."""
    counts = Counter()
    while counts.total() < total:
        event = node.take_event(ConnectionsReset)
        counts[event.death] += event.connections
    return counts


def wait_for_reset(connection: Connection, seconds: float = PATIENCE_S) -> bool:
    """Whether a client that sends nothing has got a reset."""
    if not readable([connection.client], seconds):
        return False
    try:
        connection.client.recv(1)
    except ConnectionResetError:
        return True
    return False


def listed(node: Node) -> int:
    sets = (node.nft(f"list set {ip} vipring_relay {resetrules.SET}") for ip in IP.values())
    return sum(text.count("expires") for text in sets)


@case
def idle_clients_of_every_kind_get_a_reset():
    net, a, b = two_nodes()
    opened = connect_every_kind(net, a, b)
    b.nft(DEAF)
    a.child.send(ListConnections(1), *orders(b))
    assert (found := [wait_for_reset(each) for each in opened]) == [True] * len(opened), found
    assert take_reset_counts(a, len(opened)) == {1: len(opened)}
    wait("the deletion of the entries", lambda: a.established() == 0)
    assert listed(a) == 0


@case
def a_pod_under_an_ingress_policy_gets_a_reset():
    """Its connections to the Service are masqueraded, and the direct ones are not."""
    net, a, b = two_nodes()
    add_ingress_policy(a)
    opened = bring_to_rest(connect_every_kind(net, a, b))
    b.nft(DEAF)
    a.child.send(ListConnections(1), *orders(b))
    assert (found := [wait_for_reset(each) for each in opened]) == [True] * len(opened), found
    assert take_reset_counts(a, len(opened)) == {1: len(opened)}


@case
def the_relay_resets_an_idle_client_of_a_load_balancer_and_no_other():
    net, a, b = two_nodes()
    opened = open_connections(net)
    others = [connect_directly(net, a.pod, b, version) for version in VERSIONS]
    silence_and_delete_flows(a, b)
    assert [wait_for_reset(each) for each in opened] == [True, True]
    assert take_reset_counts(a, 2) == {0: 2}
    b.nft("delete table inet deaf")
    assert all(each.works() for each in others)


def silence_and_delete_flows(owner: Node, dead: Node) -> None:
    dead.nft(DEAF)
    for version in VERSIONS:
        owner.child.send(DeleteFlows(packed(VIP[version]), packed(dead.endpoint[version]), tcp=True))


@case
def a_pod_behind_a_bridge_with_br_netfilter_gets_a_reset():
    net, a, b = two_nodes()
    own = [f"{address(version, PODS + 1, ROUTER)}/{PREFIX[version]}" for version in VERSIONS]
    a.ip(
        "link add pods up type bridge",
        *(f"address delete {each} dev pod" for each in own),
        "link set pod master pods",
        *(f"address add {each} dev pods" for each in own),
    )
    a.filter_bridged_packets()
    for death in (1, 2):
        opened = bring_to_rest(connect_every_kind(net, a, b))
        b.nft(DEAF)
        a.child.send(ListConnections(death), *orders(b, death))
        assert [wait_for_reset(each) for each in opened] == [True] * len(opened), death
        b.nft("delete table inet deaf")
        # The second round is that of k3s.
        add_ingress_policy(a)


@case
def clients_behind_a_nat_router_and_a_firewall_get_a_reset():
    """Before Linux 6.1, conntrack calls the keepalive probe invalid. Only the SYN-ACK gets through there."""
    net, a, b = two_nodes()
    net.router.nft(NAT_ROUTER)
    net.client.nft(CLIENT_FIREWALL)
    opened = bring_to_rest([connection for _ in range(20) for connection in open_connections(net)])
    # The router rejects most first probes itself. Conntrack accepts that reset for a half-closed connection.
    for each in opened[20:]:
        each.client.shutdown(socket.SHUT_WR)
        assert each.server.recv(1) == b""
    silence_and_delete_flows(a, b)
    assert [wait_for_reset(each) for each in opened] == [True] * len(opened)


def end(host: str, port: int, *_) -> bytes:
    """A socket's address as the probes take it."""
    return packed(host.removeprefix("::ffff:")) + port.to_bytes(2) + bytes(2)


@case
def a_working_connection_answers_each_syn_ack_and_goes_on():
    net, a, b = two_nodes()
    net.router.nft(NAT_ROUTER)
    net.client.nft(CLIENT_FIREWALL)
    net.client.sysctl("ipv4/tcp_invalid_ratelimit", 0)
    opened = bring_to_rest(open_connections(net))

    def probe(*, tracked: bool) -> None:
        for version, each in zip(VERSIONS, opened, strict=True):
            client = end(address(version, SEGMENT, ROUTER), each.client.getsockname()[1])
            ends = client, end(*each.client.getpeername())
            reply = end(*each.server.getsockname()), end(*each.server.getpeername())
            for attempt in range(len(WAITS_S)):
                with a.entered():
                    if tracked:
                        list(keepalives.send_tracked(version, [(*ends, reply)], attempt))
                    else:
                        list(keepalives.send(version, [ends], attempt))

    for tracked in (False, True):
        probe(tracked=tracked)
        bring_to_rest(opened)
        # Now the router drops every keepalive probe, as an older one does. So only the SYN-ACKs are answered.
        net.router.nft(
            "table inet old { chain filter { type filter hook forward priority 0; "
            "oifname client tcp flags == ack drop; }; }"
        )
        b.pod.nft(
            "table inet acks { chain input { type filter hook input priority 0; tcp flags == ack counter; }; }"
        )
        probe(tracked=tracked)
        answers = f"packets {len(opened) * (len(WAITS_S) - 1)} "
        wait(answers, lambda answers=answers: answers in b.pod.nft("list table inet acks"))
        net.router.nft("delete table inet old")
        b.pod.nft("delete table inet acks")
        bring_to_rest(opened)
    assert a.established() == len(opened)


@case
def a_client_that_has_closed_its_own_direction_gets_a_reset():
    net, a, b = two_nodes()
    opened = open_connections(net)
    for each in opened:
        each.client.shutdown(socket.SHUT_WR)
        assert each.server.recv(1) == b""
    silence_and_delete_flows(a, b)
    assert [wait_for_reset(each) for each in opened] == [True, True]


@case
def the_reset_reaches_a_client_whose_address_has_moved():
    net = Network(3)
    a, b, c = net.nodes
    net.group(a, c)
    a.proxy(b)
    opened = open_connections(net)
    net.move(c)
    b.nft(DEAF)
    a.child.send(ListConnections(1), *orders(b))
    assert [wait_for_reset(each) for each in opened] == [True, True]


@case
def later_connections_other_ports_and_excepted_clients_stay():
    net, a, b = two_nodes()
    doomed = open_connections(net)
    excepted = open_connections(net)
    a.child.send(ListConnections(1), *orders(b, port=8081))
    # Its reset shows that the list is complete.
    ports = tuple(each.client.getsockname()[1] for each in (*excepted, doomed[1]))
    a.child.send(*orders(b, port=8080, except_ports=ports))
    assert wait_for_reset(doomed[0])
    later = open_connections(net)
    a.child.send(*orders(b, port=8080, except_ports=ports[:2]))
    assert wait_for_reset(doomed[1])
    assert take_reset_counts(a, 2) == {1: 2}
    assert all(each.works() for each in (*excepted, *later))
    a.child.send(*orders(b, port=8080))
    assert [wait_for_reset(each) for each in excepted] == [True, True]
    assert take_reset_counts(a, 2) == {1: 2}
    assert all(each.works() for each in later)


@case
def a_new_connection_with_the_ports_of_a_listed_one_stays():
    net, a, b = two_nodes()
    first = open_connections(net)
    witness = net.connect(4)
    ports = [each.client.getsockname()[1] for each in first]
    a.child.send(ListConnections(1), *orders(b, except_ports=tuple(ports)))
    assert wait_for_reset(witness)
    for each in first:
        each.server.close()
        assert each.client.recv(1) == b""
        each.client.close()
    a.proxy(a)
    again = [net.connect(version, port=port) for version, port in zip(VERSIONS, ports, strict=True)]
    # Conntrack often gives the new entry the old one's id.
    listeners = [net.client.socket(version, socket.SOCK_RAW, socket.IPPROTO_TCP) for version in VERSIONS]
    a.child.send(*orders(b))
    assert not readable(listeners, 3 * QUIET_S), "a keepalive probe or a reset has come"
    assert all(each.works() for each in again)


def unreachable_clients() -> tuple[Network, Node, list[Connection]]:
    """Resets are under way for two clients that do not get the keepalive probes."""
    net, a, b = two_nodes()
    opened = open_connections(net)
    net.client.nft(
        "table inet deaf { chain input { type filter hook input priority 0; meta l4proto tcp counter drop; }; }"
    )
    a.child.send(ListConnections(1), *orders(b))
    wait("the elements", lambda: listed(a) == 2)
    return net, a, opened


@case
def a_stop_leaves_the_connections_whole():
    net, a, opened = unreachable_clients()
    a.child.send(StopResets(1))
    assert a.established() == 2
    assert listed(a) == 0
    net.client.nft("delete table inet deaf")
    a.child.send(*orders(net.nodes[1]))
    assert not any(wait_for_reset(each, QUIET_S) for each in opened)
    assert all(each.works() for each in opened)


@case
def a_client_that_is_gone_gets_four_attempts_and_its_port_works_again():
    net, a, opened = unreachable_clients()
    wait("the deletion of the entries", lambda: a.established() == 0)
    # Each gets four keepalive probes and three SYN-ACKs.
    assert "packets 14 " in net.client.nft("list table inet deaf")
    assert [a.take_event(ConnectionsReset)[3:] for _ in opened] == [(0, 1), (0, 1)]
    ports = [each.client.getsockname()[1] for each in opened]
    for each in opened:
        for end in each[:2]:
            end.setsockopt(socket.IPPROTO_TCP, 19, 1)  # TCP_REPAIR, so that it ends in silence
            end.close()
    net.client.nft("delete table inet deaf")
    assert all(net.connect(version, port=port).works() for version, port in zip(VERSIONS, ports, strict=True))


@case
def a_crash_leaves_no_rule_in_effect():
    net, a, opened = unreachable_clients()
    a.child.stop()
    wait("the expiry of the elements", lambda: listed(a) == 0)
    net.client.nft("delete table inet deaf")
    assert all(each.works() for each in opened)


@case
def an_unanswered_syn_gets_a_new_choice_and_no_refusal():
    net, a, b = two_nodes()
    established = open_connections(net)
    b.pod.nft("table inet dead { chain input { type filter hook input priority 0; tcp flags syn drop; }; }")
    waiting = [net.dial(version, source=host) for version in VERSIONS for host in (a.pod, a)]
    assert not net.accept(waiting[0], QUIET_S)
    a.proxy(a)
    a.child.send(*(DeleteUnanswered(packed(b.endpoint[version])) for version in VERSIONS))
    assert [net.accept(client).node for client in waiting] == [a] * 4
    assert all(each.works() for each in established)


def start_dial(source: Host, server: Node, version: int, port: int = 8080) -> socket.socket:
    client = source.socket(version)
    client.setblocking(False)
    client.connect_ex((server.endpoint[version], port))
    return client


def is_refused(client: socket.socket, seconds: float = PATIENCE_S) -> bool:
    readable([client], seconds)
    return client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == errno.ECONNREFUSED


def refused_elements(node: Node, stage: synrules.Stage, port: int = 0) -> int:
    sets = (node.nft(f"list set {ip} vipring_relay {stage.set_of(port)}") for ip in IP.values())
    return sum(text.count("expires") for text in sets)


def refuse(node: Node, dead: Node, port: int = 0, *, ports: int = 1) -> None:
    node.child.send(*(RefuseConnections(1, packed(dead.endpoint[version]), port) for version in VERSIONS))
    wait("the elements", lambda: refused_elements(node, synrules.STAGES[1], port) == ports * len(VERSIONS))


@case
def waiting_and_new_dials_to_a_dead_pod_are_refused_until_the_stop():
    net, a, b = two_nodes()
    add_ingress_policy(a)
    b.pod.nft(DEAF)
    waiting = [start_dial(host, b, version) for version in VERSIONS for host in (a.pod, a)]
    refuse(a, b)
    new = [start_dial(host, b, version) for version in VERSIONS for host in (a.pod, a)]
    assert [is_refused(each, QUIET_S) for each in new] == [True] * 4
    assert [is_refused(each) for each in waiting] == [True] * 4
    assert a.counters().refused == 8
    a.child.send(StopResets(1))
    wait("the end", lambda: not any(refused_elements(a, stage) for stage in synrules.STAGES))
    b.pod.nft("delete table inet deaf")
    assert all(connect_directly(net, host, b, version).works() for version in VERSIONS for host in (a.pod, a))


@case
def only_the_named_port_is_refused_and_no_syn_to_a_service():
    net, a, b = two_nodes()
    refuse(a, b, port=8081)
    assert all(connect_directly(net, a.pod, b, version).works() for version in VERSIONS)
    refuse(a, b, port=8080, ports=2)
    assert all(is_refused(start_dial(a.pod, b, version)) for version in VERSIONS)
    assert all(net.connect(version, source=host).works() for version in VERSIONS for host in (a.pod, a))


@case
def later_only_a_repeated_syn_is_refused_so_a_new_pod_gets_its_connections():
    net, a, b = two_nodes()
    refuse(a, b)
    wait("the end of the first stage", lambda: not refused_elements(a, synrules.STAGES[0]))
    assert all(connect_directly(net, host, b, version).works() for version in VERSIONS for host in (a.pod, a))
    b.pod.nft(DEAF)
    dials = [start_dial(host, b, version) for version in VERSIONS for host in (a.pod, a)]
    assert [is_refused(each) for each in dials] == [True] * 4


async def answers_to_the_reporter(server: Node) -> list[Answer]:
    answers = []
    prober = Prober(lambda _, answer: answers.append(answer))
    for version in VERSIONS:
        prober.send(Probe("n", server.endpoint[version], 8080))
    await asyncio.sleep(QUIET_S)
    prober.close()
    return answers


@ON_THE_HOST.add
def the_probes_of_speakers_and_reporters_are_not_refused():
    _, a, b = two_nodes()
    for alive in (False, True):
        b.pod.nft("delete table inet deaf" if alive else DEAF)
        refuse(a, b)
        with a.pod.entered():
            assert asyncio.run(answers_to_the_reporter(b)) == [Answer.ACCEPTED] * 2 * alive
        assert [a.probe(b, version, Kind.ECHO, 8080) for version in VERSIONS] == [alive] * 2
        assert not any(a.probe(b, version, Kind.ECHO, 8080, refused=True) for version in VERSIONS)
        assert is_refused(start_dial(a.pod, b, 4), QUIET_S)


if __name__ == "__main__":
    Cases(CASES | ON_THE_HOST).main()
