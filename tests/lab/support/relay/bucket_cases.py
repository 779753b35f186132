"""Cases of tests/lab/test_relay_rules.py for the packed maps of spreading.

Run one with `python -m tests.lab.support.relay.bucket_cases NAME`.
"""

import os
import random
import re
import signal
import socket
from array import array
from functools import partial
from pathlib import Path
from unittest import mock

from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import BUCKETS, HOP_BITS, MAX_MAPS, BucketMap, SpreadAddress
from announcer.relay.ruleset import bucketrules, rules, spreadrules
from announcer.relay.ruleset.buckets import BucketMaps
from speaker.relay.planning.spreading import SpreadPlanner
from tests.lab.support.relay.relay_cases import Cases
from tests.lab.support.relay.relay_hosts import (
    IP,
    QUIET_S,
    VERSIONS,
    VIP,
    Network,
    Node,
    packed,
    readable,
    wait,
)
from tests.lab.support.relay.spread_cases import Spreading, all_work, local, name, nodes_of
from tests.property.relay_histories import SEED

CASES = Cases()
case = CASES.add
RELEASED = Path(__file__).parents[3] / "released" / "relay-6c15b58c"
TABLE = f"ip {rules.TABLE}"


def random_hops(rng: random.Random, neighbours: int) -> array:
    numbers = [0, *rng.sample(range(1, 2**HOP_BITS), neighbours)]
    hops = [rng.choices(numbers, k=BUCKETS) for _ in bucketrules.HOPS]
    return array("I", (a | b << HOP_BITS | c << 2 * HOP_BITS for a, b, c in zip(*hops, strict=True)))


def load_released_rules(node: Node) -> None:
    """Do what a speaker of 0.3.0 does at its start."""
    for version in VERSIONS:
        node.nft((RELEASED / f"ipv{version}-spreading.nft").read_text())


@case
def the_rules_read_what_was_packed():
    """The packet's source port stands in for its hash, and a set for each hop records what the rules find."""
    print(f"VIPRING_SEED={SEED}")
    net = Network(1)
    rng = random.Random(SEED)
    (node,) = net.nodes
    asked = rng.sample(range(1024, BUCKETS), 100)
    found = "".join(
        f"set found_{hop} {{ type inet_service . classid; flags dynamic; }}\n"
        f"chain watch_{hop} {{ type filter hook prerouting priority -300; udp dport 9 jump find_{hop}\n"
        f"udp dport 9 add @found_{hop} {{ udp sport . meta priority }}; }}\n"
        for hop in bucketrules.HOPS
    )
    by_port = "".join(f"udp sport {bucket} meta priority set {bucket:#x}\n" for bucket in asked)

    def read(hop: str) -> dict[int, int]:
        listed = node.run("nft", f"list set {TABLE} found_{hop}").replace("none", "0:0")
        pairs = re.findall(r"(\d+) \. (\w+):(\w+)", listed)
        return {int(port): int(high, 16) << 16 | int(low, 16) for port, high, low in pairs}

    node.commit(*node.state(None), SpreadAddress(node.eth0, packed(VIP[4]), MAX_MAPS), replace=True)
    node.child.stop()
    node.nft(f"flush chain {TABLE} hash\ntable {TABLE} {{\nchain hash {{\n{by_port}}}\n{found}}}")
    maps = BucketMaps()
    for neighbours in (3, 2, 15, 12, 200, 190, 400, 0):
        hops = random_hops(rng, neighbours)
        maps.stage(BucketMap(4, MAX_MAPS, hops.tobytes()))
        maps.commit(replace=False)
        with node.entered():
            nftables.write(Netfilter(), 4, maps.take_changes(whole=False), {})
        node.nft("".join(f"flush set {TABLE} found_{hop}\n" for hop in bucketrules.HOPS))
        for bucket in asked:
            with net.client.socket(4, socket.SOCK_DGRAM) as sender:
                sender.bind(("", bucket))
                sender.sendto(b"", (VIP[4], 9))
        for hop, mask in bucketrules.HOPS.items():
            wait("the packets", lambda hop=hop: len(read(hop)) == len(asked))
            assert read(hop) == {bucket: hops[bucket] & mask for bucket in asked}, (neighbours, hop)


@case
def all_maps_leave_few_elements_for_kube_proxy_to_list():
    """Its `nft list sets` fetches the elements of all tables. The time grows with the square of each map's size."""
    (node,) = Network(1).nodes
    hops = random_hops(random.Random(SEED), 3).tobytes()
    maps = [BucketMap(4, number, hops) for number in range(1, MAX_MAPS + 1)]
    node.commit(*node.state(None), SpreadAddress(node.eth0, packed(VIP[4]), 1), *maps, replace=True)
    names = re.findall(r"(?:set|map) (\w+) \{", node.run("nft", "--terse", f"list table {TABLE}"))
    with node.entered():
        sizes = [len(nftables.read(Netfilter(), 4, each).add) for each in names if "map_of" not in each]
    assert MAX_MAPS < sum(sizes) < MAX_MAPS * BUCKETS / 5
    assert max(sizes) <= BUCKETS


@case
def a_rollback_to_unpacked_maps_and_the_next_upgrade_keep_spreading():
    net = Spreading(4)
    a, b, c, d = net.nodes
    net.spread(local({b: 1, c: 1}))
    opened = net.open(10)
    net.spread(local({b: 1, c: 1, d: 4}))
    for node in net.nodes:
        node.child.stop()
        load_released_rules(node)
        opened += net.open(3)
        assert all_work(opened)
    for node in net.nodes:
        assert "elements" in node.nft(f"list map {TABLE} {bucketrules.CODES}")
        node.start()
        node.commit()
        # That release has not renewed the packed maps, so they must not fill the gaps in its own.
        for each in bucketrules.PACKED_SETS:
            with node.entered():
                assert not any(nftables.read(Netfilter(), version, each).add for version in VERSIONS)
        assert all_work(opened)
    for node in net.nodes:
        net.planners[node] = SpreadPlanner(name(node))
        with mock.patch.object(node, "commit", partial(node.commit, *node.state(None), replace=True)):
            net.spread(local({b: 1, c: 1, d: 4}), on=[node])
        assert "elements" not in node.nft(f"list map {TABLE} {bucketrules.UNPACKED}")
        assert all_work(opened)
    assert nodes_of(opened) == {b, c, d}
    assert net.total().unknown == 0
    load_released_rules(a)
    a.commit(*a.state(None), replace=True)
    assert "look_up" not in a.nft("list ruleset")


@case
def an_upgrade_removes_the_packed_maps_if_spreading_ended_after_a_rollback():
    net = Spreading(2)
    a, b = net.nodes
    net.spread(local({b: 1}))
    a.child.stop()
    load_released_rules(a)
    for ip in IP.values():
        a.nft(f"flush chain {ip} {rules.TABLE} {spreadrules.CHAIN}")
        a.nft(f"flush chain {ip} {rules.TABLE} {spreadrules.EARLIER_CHAIN}")
    assert bucketrules.CODES in a.nft("list ruleset")
    a.start()
    a.commit()
    assert "bucket_" not in a.nft("list ruleset")
    assert "elements" in a.nft(f"list set {TABLE} service_addresses")


@case
def after_a_rollback_connections_wait_for_a_map_that_was_not_unpacked():
    net = Spreading(3)
    a, _, c = net.nodes
    net.spread(local({c: 1}))
    before = net.connect(4)
    after = net.connect(4)
    os.kill(a.child.pid, signal.SIGKILL)
    a.child.stop()
    load_released_rules(a)
    before.client.sendall(b"?")
    assert not readable([before.client, before.server], QUIET_S)
    a.start()
    # Today's rules are loaded, but the speaker has no complete state yet.
    a.commit()
    after.client.sendall(b"?")
    assert not readable([after.client, after.server], QUIET_S)
    net.planners[a] = SpreadPlanner(name(a))
    with mock.patch.object(a, "commit", partial(a.commit, *a.state(None), replace=True)):
        net.spread(local({c: 1}), on=[a])
    assert before.server.recv(1) == after.server.recv(1) == b"?"


if __name__ == "__main__":
    CASES.main()
