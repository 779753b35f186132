"""A cluster behind a BGP router.

This has what the nodes tell the router, what it has to know, and the node that each flow goes through.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network, IPv6Network, ip_network
from typing import Final

import msgspec
import yaml
from anyio.abc import Process

from chaos import install
from chaos.errors import ChaosError
from chaos.family import Family
from chaos.instruments.probe_figures import ProbeStart
from chaos.lab.lab import Lab
from chaos.lab.plan import (
    DATA_NETWORK,
    DATA_NETWORK6,
    FAR_CLIENT,
    NODE_ASN,
    ROUTED_POOL,
    ROUTED_POOL6,
    ROUTER_ASN,
    ROUTERS,
    RouterKind,
    twin,
)
from chaos.lab.routers.router import Router
from vipring import manifests

NEXT_HOPS: Final[Mapping[Family, IPv4Network | IPv6Network]] = {
    Family.IPV4: IPv4Network("198.18.0.200/31"),
    Family.IPV6: IPv6Network("2001:2:0:1::c8/127"),
}
"""Two free addresses of the routers' network."""
_PROFILE: Final = {
    "name": "fast",
    "receive-interval": 300,
    "transmit-interval": 300,
    "detect-multiplier": 3,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Routing:
    """What the configuration says of the router."""

    router: RouterKind = "frr"
    protected: bool = True
    """Routes have next hops that another node takes over when theirs dies."""
    bfd: bool = False
    """300 ms x 3."""
    hold_time_s: int = 90
    short_error_wait: bool = False
    """BIRD has `error wait time 1, 5`, which the manual names for sessions that end by an error."""

    def config(self, family: Family = Family.IPV4) -> dict[str, object]:
        """The ConfigMap. Sessions, routes and next hops are all of one family."""
        peer = _in(family, ROUTERS[self.router].address)
        network, pool = (
            (DATA_NETWORK6, ROUTED_POOL6) if family is Family.IPV6 else (DATA_NETWORK, ROUTED_POOL)
        )
        (document,) = manifests.documents(install.bgp_config(peer, ROUTER_ASN, NODE_ASN, str(pool)))
        data = msgspec.convert(document["data"], dict[str, str])
        config = yaml.safe_load(data["config"])
        config["peers"][0]["hold-time"] = f"{self.hold_time_s}s"
        if self.bfd:
            config["peers"][0]["bfd-profile"] = _PROFILE["name"]
            config["bfd-profiles"] = [_PROFILE]
        metadata = msgspec.convert(document["metadata"], dict[str, object])
        if self.protected:
            given = f"{NEXT_HOPS[family][0]}-{NEXT_HOPS[family][-1]}/{network.prefixlen}"
            metadata["annotations"] = {"vipring.io/next-hops": given}
        return {**document, "metadata": metadata, "data": {"config": yaml.safe_dump(config)}}


class _Hop(msgspec.Struct):
    gateway: str = ""


class Way:
    """The router between the client and the cluster."""

    def __init__(self, lab: Lab, routing: Routing, family: Family = Family.IPV4) -> None:
        self.routing = routing
        self.addresses: list[str] = []
        """Of the Services."""
        self._lab = lab
        self._family = family
        self._unlisted: frozenset[str] = frozenset()

    @property
    def program(self) -> Router:
        """The router itself."""
        return self._lab.routers[self.routing.router]

    @property
    def next_hops(self) -> list[str]:
        """Those that one node at a time answers for; at least two nodes share each."""
        used = len(self._lab.nodes) // 2 if self.routing.protected else 0
        return [str(hop) for hop in NEXT_HOPS[self._family]][:used]

    def peer(self, node: str) -> str:
        """The address by which the router knows a node."""
        return _in(self._family, IPv4Address(self._lab.node_address(node)))

    async def listen(self) -> None:
        """Let the router wait for sessions of the run's family, as the routing says. It starts with IPv4."""
        config = self.program.config
        nodes = tuple(
            replace(each, short_error_wait=self.routing.short_error_wait) for each in config.neighbours
        )
        if self._family is Family.IPV6:
            nodes = tuple(replace(each, address=str(DATA_NETWORK6)) for each in nodes)
        if nodes != config.neighbours:
            await self.program.reconfigure(replace(config, neighbours=nodes))

    async def list_all_but(self, unlisted: Iterable[str]) -> None:
        """Let the router list the other nodes one by one, in place of their network. It refuses these."""
        self._unlisted = frozenset(unlisted)
        config = self.program.config
        listed = (self.peer(node) for node in self._lab.nodes if node not in self._unlisted)
        nodes = tuple(replace(config.neighbours[0], address=address) for address in listed)
        await self.program.reconfigure(replace(config, neighbours=nodes))

    async def execute(self, arguments: Sequence[str]) -> Process:
        """Start a program on the router."""
        return await self._lab.router_exec(self.routing.router, arguments)

    async def unrest(self, up: Sequence[str]) -> str:
        """What the router lacks, or has too much, while these nodes are up; empty for nothing."""
        nodes = {self.peer(node) for node in up if node not in self._unlisted}
        sessions = {
            address for address, session in (await self.program.sessions()).items() if session.established
        }
        if sessions != nodes:
            return f"the router speaks with {_listed(sessions)}, not with {_listed(nodes)}"
        wanted = set(self.next_hops) or nodes
        routes = await self.program.kernel_routes()
        for address in self.addresses:
            if (found := routes.get(str(ip_network(address)), frozenset())) != wanted:
                return f"the router sends {address} to {_listed(found)}, not to {_listed(wanted)}"
        return ""

    async def nodes_of(self, client: ProbeStart, owners: Mapping[str, str]) -> dict[int, str]:
        """The node that the router sends each flow to, by the client's port.

        `owners` has the holders of the next hops.
        """
        nodes = {self.peer(node): node for node in self._lab.nodes} | dict(owners)
        name = ROUTERS[self.routing.router].name
        found: dict[int, str] = {}
        for port in client.sources:
            flow = f"from {_in(self._family, FAR_CLIENT.address)} iif far0 ipproto udp sport {port} dport {client.port}"
            code, said = await self._lab.run(
                name, ["ip", "-json", "route", "get", client.target, *flow.split()]
            )
            if code:
                raise ChaosError(f"the router does not know {client.target}: {said.strip()}")
            (hop,) = msgspec.json.decode(said, type=list[_Hop])
            found[port] = nodes[hop.gateway]
        return found


def _in(family: Family, address: IPv4Address) -> str:
    """The address of this family that the interface with this IPv4 address has."""
    return str(twin(address) if family is Family.IPV6 else address)


def _listed(addresses: Sequence[str] | set[str] | frozenset[str]) -> str:
    return ", ".join(sorted(addresses)) or "nobody"
