"""A Node can list an address that is not its machine's, such as kube-vip's, which another node takes after a death."""

from ipaddress import ip_address, ip_interface
from unittest.mock import patch

import pytest

from announcer.layer2.process.netlink import AddressSet
from announcer.relay.probes import Kind, Probe
from announcer.relay.segments import Listing, LocalSegment
from gossip.meta import Meta
from speaker.relay.probing import nodelist
from speaker.relay.probing.verdicts import State
from speaker.relay.topology import MemberAddresses, NodeAddresses, substitutes
from tests.unit.speaker.builders import view
from tests.unit.speaker.relay.common import VIP
from tests.unit.speaker.relay.partitioned import API_PORT, Partitioned, node_ip
from tests.unit.speaker.relay.simulated import ALIVE, DEAD, ETH0, Cluster, addresses_of, pod_ip

FLOATING = ip_interface("198.18.0.200/23")
OWN, OWN6 = addresses_of("n3")
ROUTED = ip_interface("198.19.200.3/24")
SECOND = ip_interface("198.18.2.3/23")
SEGMENTS = [
    *(LocalSegment(ETH0, "eth0", address) for address in addresses_of("n1")),
    LocalSegment(3, "eth1", ip_interface("198.18.2.1/23")),
]


def take_floating(cluster, name):
    for machine in cluster.machines.values():
        machine.segments = [segment for segment in machine.segments if segment.address != FLOATING]
    cluster[name].segments.append(LocalSegment(ETH0, "eth0", FLOATING))
    cluster[name].core.set_segments(cluster[name].segments, cluster.now)


def join(cluster, name, address, meta=b""):
    for machine in cluster.running():
        machine.core.member_changed(view(name, str(address), ALIVE, meta=meta), cluster.now)


def probed(cluster, name="n3"):
    return {(found.address, found.state) for found in cluster["n1"].core.neighbours() if found.node == name}


@pytest.fixture
def cluster():
    """n3 holds the floating address, and its Node lists no other."""
    made = Cluster(3)
    made.set_service("web", VIP, on=["n1", "n2", "n3"])
    made.start_all()
    take_floating(made, "n3")
    made.set_node("n3", addresses=[FLOATING.ip])
    made.run(1)
    return made


@pytest.mark.parametrize(
    ("listed", "member", "expected"),
    [
        ([OWN, OWN6], MemberAddresses(OWN.ip), {}),
        ([FLOATING, OWN6, SECOND], MemberAddresses(OWN.ip), {FLOATING: OWN}),
        ([FLOATING, OWN], MemberAddresses(OWN.ip), {FLOATING: OWN}),
        ([FLOATING], MemberAddresses(FLOATING.ip, (OWN,)), {FLOATING: OWN}),
        ([OWN], MemberAddresses(FLOATING.ip, (OWN,)), {}),
        ([FLOATING, OWN6], MemberAddresses(OWN6.ip, (OWN,)), {FLOATING: OWN}),
        ([ROUTED + 1], MemberAddresses((ROUTED + 1).ip, (ROUTED,)), {ROUTED + 1: ROUTED}),
        ([OWN], MemberAddresses(SECOND.ip), {}),
        ([OWN], MemberAddresses(ROUTED.ip), {}),
        ([ROUTED], MemberAddresses(OWN.ip), {}),
    ],
)
def test_an_address_is_replaced_only_on_its_own_network(listed, member, expected):
    node = NodeAddresses(frozenset(address.ip for address in listed), listed[0].ip)
    assert substitutes(node, member, SEGMENTS) == {old.ip: new.ip for old, new in expected.items()}


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        ([], ()),
        (["198.18.0.200/32"], (OWN,)),
        (["198.18.0.200/32", "2001:2::200/128"], (OWN, OWN6)),
        (["198.19.0.200/32"], ()),
        (["198.18.0.200/23"], ()),
        (["2001:2::200/128", "2001:2::77/64"], ()),
    ],
)
def test_a_speaker_advertises_its_only_other_address_in_the_subnet_of_a_single_one(others, expected):
    addresses = frozenset(AddressSet(ETH0, address) for address in (OWN, OWN6, *map(ip_interface, others)))
    meta = Meta(software="vipring", version="1", fixed=Listing([], addresses).fixed_addresses())
    assert Meta.decode(meta.encode()).fixed == expected


@pytest.mark.parametrize(("ring", "fixed"), [(OWN, ()), (FLOATING, (OWN,))])
def test_a_dead_node_stays_dead_when_another_takes_and_lists_its_floating_address(cluster, ring, fixed):
    join(cluster, "n3", ring.ip, Meta(software="vipring", version="1", fixed=fixed).encode())
    cluster.run(1)
    cluster.power_off("n3")
    cluster.run(3)
    take_floating(cluster, "n2")
    cluster.run(5)
    cluster.set_node("n2", addresses=[FLOATING.ip])
    for machine in cluster.running():
        # The ring has forgotten n3.
        machine.core.set_members([view(name, str(node_ip(name))) for name in ("n1", "n2")], cluster.now)
    cluster.run(40)
    for machine in cluster.running():
        assert machine.kernel.avoided == {pod_ip("n3")}
    assert (probed(cluster), probed(cluster, "n2")) == (
        {(OWN.ip, State.SILENT)},
        {(node_ip("n2"), State.PROVEN)},
    )


def test_a_neighbour_stays_in_its_groups_while_its_address_is_replaced_without_work_for_other_nodes(cluster):
    paths = []
    cluster.after_commit = lambda: paths.append(sorted(cluster.path(VIP, "n1")))
    with patch.object(nodelist.NodeList, "locate", side_effect=AssertionError):
        join(cluster, "n3", OWN.ip)
        assert probed(cluster) == {(OWN.ip, State.PROVEN)}
        cluster.run(1)
    assert paths
    assert all(path == ["n1", "n2", "n3"] for path in paths)
    assert OWN.ip in {cluster[name].kernel.via(VIP) for name in ("n1", "n2")}
    assert cluster["n1"].core.with_listed(frozenset({OWN.packed})) == {OWN.packed, FLOATING.packed}


def test_a_node_that_lists_new_addresses_after_its_speaker_has_gone_is_probed_at_those(cluster):
    join(cluster, "n3", OWN.ip)
    cluster.power_off("n3")
    new = ip_address("198.18.0.77")
    cluster.set_node("n3", addresses=[new])
    cluster.run(1)
    assert probed(cluster) == {(new, State.SILENT)}


@pytest.mark.parametrize("silent_first", [False, True])
def test_a_node_that_loses_its_ring_address_is_found_alive_at_the_listed_one(cluster, silent_first):
    join(cluster, "n3", OWN.ip)
    cluster.run(1)
    cluster["n3"].segments = [segment for segment in cluster["n3"].segments if segment.address != OWN]
    cluster["n3"].core.set_segments(cluster["n3"].segments, cluster.now)
    cluster["n3"].has_pods = False
    cluster.run(12 if silent_first else 0)
    cluster.report("n3", DEAD)
    cluster.run(1)
    assert probed(cluster) == {(FLOATING.ip, State.PROVEN)}
    cluster.run(10)
    assert not cluster["n1"].kernel.avoided
    assert sorted(cluster.path(VIP, "n1")) == ["n1", "n2", "n3"]


@pytest.mark.parametrize(("fixed", "after_s"), [((OWN,), 0), ((), 1)])
def test_a_reply_from_a_floating_address_does_not_revive_a_node(cluster, fixed, after_s):
    """The kernel can hold a ping back until the address has moved."""
    join(cluster, "n3", OWN.ip, Meta(software="vipring", version="1", fixed=fixed).encode())
    cluster.run(1)
    cluster.power_off("n3")
    cluster.run(0.2 + after_s)
    cluster["n1"].core.receive_reply(Probe(Kind.ECHO, FLOATING.packed, 0), cluster.now)
    assert probed(cluster) == {(OWN.ip, State.SILENT)}


@pytest.mark.parametrize("holder", ["n1", "n2"])
def test_a_dead_node_stays_dead_if_its_listed_address_is_known_to_have_moved(cluster, holder):
    join(cluster, "n3", OWN.ip)
    take_floating(cluster, holder)
    cluster.set_node("n2", addresses=[node_ip("n2"), *[FLOATING.ip] * (holder == "n2")])
    cluster.run(1)
    cluster.power_off("n3")
    cluster.run(3)
    assert probed(cluster) == {(OWN.ip, State.SILENT)}


@pytest.mark.parametrize("holder", ["n1", "n2"])
def test_a_ring_address_that_has_moved_to_another_node_is_not_probed(cluster, holder):
    join(cluster, "n3", FLOATING.ip)
    cluster.set_node("n3", addresses=[OWN.ip])
    take_floating(cluster, holder)
    cluster.set_node("n2", addresses=[node_ip("n2"), *[FLOATING.ip] * (holder == "n2")])
    cluster.run(1)
    assert probed(cluster) == {(OWN.ip, State.PROVEN)}


@pytest.mark.parametrize("moved", [False, True])
@pytest.mark.parametrize(
    ("listed", "ring", "fixed"),
    [([FLOATING], OWN, ()), ([FLOATING, OWN], OWN, ()), ([FLOATING], FLOATING, (OWN,))],
)
def test_a_replaced_address_gets_resets_unless_another_machine_answers_there(listed, ring, fixed, moved):
    """It need not float: it can be a second address, or one from DHCPv6, which is a /128 too."""
    cluster = Partitioned(3)
    cluster.set_node("n3", addresses=[address.ip for address in listed])
    cluster.node_of[FLOATING.packed] = "n3"
    servers = [(str(address), API_PORT) for address in (FLOATING.ip, *map(node_ip, cluster.machines))]
    for machine in cluster.running():
        machine.core.set_api_servers(servers, cluster.now)
    join(cluster, "n3", ring.ip, Meta(software="vipring", version="1", fixed=fixed).encode())
    cluster.wait(2)
    cluster.die("n3")
    if moved:
        cluster.living_addresses.add(FLOATING.ip)
    cluster.wait(10)
    expected = {OWN.packed} if moved else {OWN.packed, FLOATING.packed}
    assert {reset.command.endpoint for reset in cluster.resets} == expected
    assert {refusal.command.endpoint for refusal in cluster.refusals} == expected
    assert not cluster.faults
