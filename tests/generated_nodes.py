"""Random nodes with several interfaces, addresses and values of rp_filter.

Their routes have gateways, tables and multipath.
"""

import random
from ipaddress import ip_interface, ip_network
from typing import NamedTuple

from announcer.layer2.segment.interfaces import InterfaceView
from announcer.layer2.segment.routing import MAIN_TABLE, Route

SUBNETS = {
    4: [ip_network(f"198.18.{number}.0/24") for number in range(3)],
    6: [ip_network(f"2001:2:0:{number}::/64") for number in range(3)],
}
REMOTE = {4: ip_network("198.18.9.0/24"), 6: ip_network("2001:2:0:9::/64")}
"""Clients behind a router."""
TABLES = (MAIN_TABLE, 100, 1000)


class GeneratedNode(NamedTuple):
    up: list[InterfaceView]
    down: list[InterfaceView]
    filters: dict[str, int]
    routes: list[Route]


def generate(rng: random.Random, version: int) -> GeneratedNode:
    node = GeneratedNode([], [], {}, [])
    for index in range(10, rng.randint(11, 14)):
        addresses = [ip_interface(f"fe80::{index}/64")]
        for subnet in rng.sample(SUBNETS[version], rng.choice([0, 1, 1, 2])):
            kind = rng.choice(["subnet", "subnet", "host", "host and route", "route"])
            if kind != "route":
                length = subnet.prefixlen if kind == "subnet" else subnet.max_prefixlen
                addresses.append(ip_interface((subnet[index], length)))
            if kind != "host":
                node.routes.append(
                    Route((subnet[0].packed, subnet.prefixlen), (index,), rng.choice([100, 600]))
                )
        view = InterfaceView(index, f"eth{index}", bytes([2, 0, 0, 0, 0, index]), tuple(addresses))
        (node.up if rng.random() < 0.8 else node.down).append(view)
        node.filters[view.name] = rng.randrange(3) if version == 4 else 0
    indexes = [view.index for view in (*node.up, *node.down)]
    for number in range(rng.choice([0, 1, 2, 4])):
        default = REMOTE[version].supernet(new_prefix=0)
        to = rng.choice([default, default, REMOTE[version], rng.choice(SUBNETS[version])])
        hops = tuple(rng.sample(indexes, min(len(indexes), rng.choice([1, 1, 2]))))
        table = rng.choice([MAIN_TABLE, *TABLES])
        on_link = len(hops) == 1 and rng.random() < 0.3
        node.routes.append(
            Route((to[0].packed, to.prefixlen), hops, rng.choice([50, 700]) + number, on_link, table)
        )
    return node
