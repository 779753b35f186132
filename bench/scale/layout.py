"""Which stubs there are, which of them die, and where the Services' Pods run. Pure.

A dying node has the same number of Pods at every size, and a real speaker the same number of addresses.
So the figures of two sizes differ only by the number of nodes.
"""

import itertools
from collections import Counter
from collections.abc import Collection
from ipaddress import IPv4Network, ip_address
from typing import Final

from announcer.layer2.wire.signed import rank
from bench.scale.site import POOL
from gossip.fastlane.circle import WATCHERS, Circle

REAL: Final = ("n1", "n2", "n3")
STUB_NETWORK: Final = IPv4Network("198.18.4.0/22")
POD_NETWORK: Final = IPv4Network("198.18.192.0/18")
SIZES: Final = range(100, 1001)
SERVICES: Final = 300
OWNED: Final = 3
"""The addresses of each real speaker. That is its share among 100 nodes."""
_VICTIMS: Final = 30


class Layout:
    """A cluster of `size` members, and the stub `newcomer` that joins later."""

    def __init__(self, size: int) -> None:
        names = [f"stub{number}" for number in range(size - len(REAL) + 1)]
        *self.stubs, self.newcomer = names
        self.addresses = dict(zip(names, map(str, STUB_NETWORK.hosts()), strict=False))
        self.pod_networks = dict(zip(names, POD_NETWORK.subnets(new_prefix=28), strict=False))
        self._circle = Circle()
        for name in (*REAL, *self.stubs):
            self._circle.add(name)
        # A real watcher would notice the death before the verdict, from which the time is counted.
        self.victims = [name for name in self.stubs if set(REAL).isdisjoint(self.watchers(name))][:_VICTIMS]
        self.endpoints: dict[str, dict[str, str]] = {}
        """For each Service's address, its Pods' addresses by node. One of its three Pods is on a victim."""
        others = itertools.cycle(name for name in self.stubs if name not in self.victims)
        pods = Counter()
        for number, address in enumerate(_service_addresses([*REAL, *names])):
            hosts = self.victims[number * _VICTIMS // SERVICES], next(others), next(others)
            pods.update(hosts)
            self.endpoints[address] = {host: str(self.pod_networks[host][pods[host]]) for host in hosts}

    def watchers(self, name: str, dead: Collection[str] = ()) -> list[str]:
        """The members that send heartbeats to a member."""
        return list(
            itertools.islice((each for each in self._circle.after(name) if each not in dead), WATCHERS)
        )

    def pairs(self, nodes: Collection[str]) -> list[bytes]:
        """For each Pod on these nodes, its Service's address and its own, packed as in the relay's set."""
        return [
            ip_address(address).packed + ip_address(pod).packed
            for address, pods in self.endpoints.items()
            for node, pod in pods.items()
            if node in nodes
        ]


def _service_addresses(members: Collection[str]) -> list[str]:
    wanted = Counter(dict.fromkeys(REAL, OWNED) | {"stubs": SERVICES - OWNED * len(REAL)})
    found = []
    for address in POOL.hosts():
        best, owner = min((rank(name, address.packed), name) for name in REAL)
        if any(rank(name, address.packed) < best for name in members):
            owner = "stubs"
        if wanted[owner]:
            wanted[owner] -= 1
            found.append(str(address))
        if not wanted.total():
            break
    return found
