"""Cases of tests/lab/test_relay_rules.py for the packed maps of spreading.

Run one with `python -m tests.lab.support.relay.bucket_cases NAME`.
"""

import random
import re
import socket
from array import array

from announcer.relay.kernel import nftables
from announcer.relay.kernel.netlink import Netfilter
from announcer.relay.messages import BUCKETS, HOP_BITS, MAX_MAPS, BucketMap, SpreadAddress
from announcer.relay.ruleset import bucketrules, rules
from announcer.relay.ruleset.buckets import BucketMaps
from tests.lab.support.relay.relay_cases import Cases
from tests.lab.support.relay.relay_hosts import VIP, Network, packed, wait
from tests.property.relay_histories import SEED

CASES = Cases()
case = CASES.add
TABLE = f"ip {rules.TABLE}"


def random_hops(rng: random.Random, neighbours: int) -> array:
    numbers = [0, *rng.sample(range(1, 2**HOP_BITS), neighbours)]
    hops = [rng.choices(numbers, k=BUCKETS) for _ in bucketrules.HOPS]
    return array("I", (a | b << HOP_BITS | c << 2 * HOP_BITS for a, b, c in zip(*hops, strict=True)))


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


if __name__ == "__main__":
    CASES.main()
