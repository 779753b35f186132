"""Which addresses and ports of marked Pods are published."""

import random
from ipaddress import ip_address

import msgspec
import pytest
from msgspec.structs import replace

from cluster.markedpods import MAX_ADDRESSES, MAX_PORTS, MarkedAddress, MarkedNode
from reporter import addresses, wire
from reporter.marks import Mark
from reporter.objects import ANY_PORT, Meta, Node, Slice
from reporter.view import ClusterView
from tests.unit.reporter.builders import piece, pod

OWN = "198.19.0.1"
NEIGHBOUR = "198.19.0.2"


def running(name, *found, namespace="d", node="n1", **fields):
    held = pod(name, node, address=found[0], **fields)
    metadata = replace(held.metadata, namespace=namespace)
    return replace(held, metadata=metadata, addresses=(*held.addresses, *found[1:]))


def marked(*arguments, boot="b", **fields):
    return replace(running(*arguments, **fields), mark=Mark(boot_id=boot), ready=False)


def serving(one, *ports, protocol="TCP"):
    listed = [{"port": port, "protocol": protocol} for port in ports]
    held = Slice.of(msgspec.convert({"ports": listed}, wire.Slice))
    metadata = Meta(f"{one.metadata.name}-{protocol}-{ports[0]}", one.metadata.namespace)
    return replace(piece("s", one), metadata=metadata, ports=held.ports)


def node(name, address, boot="b"):
    status = {"addresses": [{"type": "InternalIP", "address": address}], "nodeInfo": {"bootID": boot}}
    return Node.of(msgspec.convert({"metadata": {"name": name, "uid": name}, "status": status}, wire.Node))


def data(*objects):
    view = ClusterView()
    for each in (node("n1", OWN), node("n2", NEIGHBOUR), *objects):
        getattr(view, f"set_{type(each).__name__.lower()}")(each, None)
    return addresses.data({name: addresses.of_node(view, name) for name in view.marked})


def published(*objects):
    found = data(*objects)
    return MarkedNode.parse(found["n1"]).addresses if found else ()


def test_both_addresses_of_a_marked_pod_get_a_tcp_port_and_the_nodes_boot():
    one = marked("a", "198.18.0.1", "2001:2::1")
    found = data(one, running("b", "198.18.0.2"), serving(one, 53, protocol="UDP"), serving(one, 8080, 9090))
    wanted = (MarkedAddress("198.18.0.1", (8080,)), MarkedAddress("2001:2::1", (8080,)))
    assert found == {"n1": MarkedNode("b", wanted).text()}


def test_a_pod_without_a_tcp_port_gets_any_unless_it_has_host_network():
    one = marked("a", "198.18.0.1")
    host = marked("h", OWN, hostNetwork=True)
    slices = [serving(each, 53, protocol="UDP") for each in (one, host)]
    assert published(one, host, *slices) == (MarkedAddress("198.18.0.1", (ANY_PORT,)),)


LEFT_OUT = {
    "a mark of another boot": [marked("a", "198.18.0.1", boot="earlier")],
    "a Node without a boot": [marked("a", "198.18.0.1", boot=""), node("n1", OWN, "")],
    "no Node": [marked("a", "198.18.0.1", node="n9")],
    "a Pod that has opted out since": [marked("a", "198.18.0.1", label="false")],
    "another Pod's address": [marked("a", "198.18.0.1"), running("b", "198.18.0.1", node="n2")],
    "in another spelling": [marked("a", "2001:2:0::A"), running("b", "2001:2::a")],
    "mapped to IPv6": [marked("a", "::ffff:198.18.0.1"), running("b", "198.18.0.1")],
    "its node's address": [marked("a", OWN)],
    "another node's address": [marked("a", NEIGHBOUR)],
    "hostNetwork with another node's address": [marked("a", NEIGHBOUR, hostNetwork=True)],
    "hostNetwork with no node's address": [marked("a", "198.18.0.1", hostNetwork=True)],
    "an address of two nodes": [marked("a", OWN, hostNetwork=True), node("n3", OWN)],
}


@pytest.mark.parametrize("what", LEFT_OUT)
def test_an_address_is_left_out(what):
    objects = LEFT_OUT[what]
    assert data(*objects, serving(objects[0], 80)) == {}


def test_of_the_nodes_address_only_the_ports_count_that_no_unmarked_pod_serves():
    one, two = (marked(name, OWN, hostNetwork=True) for name in "ab")
    spared = running("s", OWN, namespace="e", hostNetwork=True)
    declared = [{"ports": [{"hostPort": 2379}, {"hostPort": 443, "protocol": "UDP"}]}]
    etcd = running("etcd", OWN, namespace="e", hostNetwork=True, containers=declared)
    forwarded = running("f", "198.18.0.1", namespace="e", containers=[{"ports": [{"hostPort": 5432}]}])
    slices = (
        serving(one, 80, 2379, 5432, 9100),
        serving(two, 443),
        serving(spared, 9100),
        serving(forwarded, 80),
    )
    assert published(one, two, spared, etcd, forwarded, *slices) == (MarkedAddress(OWN, (80, 443), True),)


def test_both_addresses_of_a_node_get_the_ports_of_its_pods_with_host_network():
    both = OWN, "2001:2::1"
    one = marked("a", *both, hostNetwork=True)
    own = replace(node("n1", OWN), addresses=both)
    forwarded = replace(marked("f", OWN), addresses=(), host_ports=(81,))
    found = published(own, one, forwarded, serving(one, 80, 81))
    assert found == tuple(MarkedAddress(each, (80,), True) for each in both)


def test_a_slice_gives_no_port_to_a_pod_of_another_namespace():
    one = marked("a", OWN, hostNetwork=True)
    forged = serving(marked("a", OWN, namespace="e"), 22)
    assert published(one, serving(one, 80), forged) == (MarkedAddress(OWN, (80,), True),)


def test_no_namespace_takes_all_ports_of_a_node():
    greedy, modest = (marked(name, OWN, namespace=name, hostNetwork=True) for name in "az")
    slices = [serving(greedy, *range(first, first + 100)) for first in (1, 101)]
    (found,) = published(greedy, modest, *slices, serving(modest, 8080))
    assert (len(found.ports), 8080 in found.ports) == (MAX_PORTS, True)


def many(namespace, count, first, name="n1"):
    one = marked("a", OWN, namespace=namespace, node=name)
    longest = ip_address("2001:2:0:ffff:ffff:ffff:ffff:1000")
    return [
        replace(
            one,
            metadata=replace(one.metadata, uid=str(number)),
            addresses=(str(ip_address("198.18.0.0") + number), str(longest + number)),
        )
        for number in range(first, first + count)
    ]


def test_no_namespace_takes_all_addresses_of_a_node_and_the_order_of_the_objects_changes_nothing():
    modest = many("z", 100, 5000)
    pods = [*many("a", MAX_ADDRESSES, 1), *modest]
    found = published(*pods)
    assert len(found) == MAX_ADDRESSES
    assert {each.address for each in found} >= {address for each in modest for address in each.addresses}
    random.Random(1).shuffle(pods)
    assert published(*pods) == found


@pytest.mark.parametrize(("greedy", "complete"), [(100, True), (500, False)])
def test_forty_full_nodes_fit_and_beyond_that_only_the_largest_namespace_loses(greedy, complete):
    objects = []
    modest = set()
    for number in range(40):
        name = f"{number:0253}"
        own = many("z", 10, 1000 * number + 1, name)
        modest |= {address for each in own for address in each.addresses}
        objects += [node(name, f"198.19.1.{number}"), *many("a", greedy, 1000 * number + 100, name), *own]
    found = data(*objects)
    listed = {each.address for text in found.values() for each in MarkedNode.parse(text).addresses}
    assert len(msgspec.json.encode(found)) < 2**20
    assert (listed >= modest, len(listed) == 40 * 2 * (greedy + 10)) == (True, complete)


@pytest.mark.parametrize(("nodes", "each"), [(1, 1000), (100, 1)])
def test_keys_and_values_stay_within_the_size_limit(monkeypatch, nodes, each):
    monkeypatch.setattr(addresses, "MAX_BYTES", 20_000)
    names = [f"{number:0253}" for number in range(nodes)]
    address = MarkedAddress(OWN, (80,))
    found = addresses.data({name: [addresses.Entry(name, "b", "d", address)] * each for name in names})
    assert 0 < sum(len(key + text) for key, text in found.items()) <= addresses.MAX_BYTES
