"""`vipring demo --bgp`: the steps of demo_steps.py with a router between client and nodes.

The router learns by BGP where the addresses are.
"""

from collections.abc import Mapping
from typing import Final, override

import msgspec

from chaos import install
from chaos.demo_steps import Demo, DemoFacts
from chaos.lab.plan import DATA_NETWORK, FAR_CLIENT, NODE_ASN, ROUTED_POOL, ROUTER_ASN, ROUTERS
from chaos.stage import Say, Stage, until

NEXT_HOP: Final = DATA_NETWORK.network_address + 200
"""A free address of the routers' network."""
_ANNOTATION: Final = "vipring.io/next-hops"


class BgpDemoFacts(DemoFacts, frozen=True, kw_only=True):
    """What the demo found.

    `owner_before` and `owner_after` are the nodes through which the router sent the client's connections.
    `router_routes` are the next hops of each prefix in the router's table while all nodes were up.
    """

    router_routes: Mapping[str, tuple[str, ...]]


class BgpDemo(Demo):
    """One run of the demo; the router is FRR."""

    client = FAR_CLIENT

    def __init__(self, stage: Stage, say: Say) -> None:
        super().__init__(stage, say)
        self._routes: Mapping[str, frozenset[str]] = {}

    @override
    async def tell(self, seconds_before: float) -> BgpDemoFacts:
        """All steps; `seconds_before` is what starting the lab took. Raises ChaosError at the first that fails."""
        facts = await super().tell(seconds_before)
        routes = {prefix: tuple(sorted(hops)) for prefix, hops in self._routes.items()}
        return BgpDemoFacts(**msgspec.structs.asdict(facts), router_routes=routes)

    @override
    async def _announce(self, address: str) -> tuple[str, int]:
        """First by the nodes' own addresses, then by a next hop that another node takes over."""
        self._routes = await self._show_routes(
            address, {self._lab.node_address(node) for node in self._stage.nodes}
        )
        status = await self._curl(address)
        await self._protect()
        await self._show_routes(address, {str(NEXT_HOP)})
        return str(NEXT_HOP), status

    @override
    def _resources(self) -> list[dict[str, object]]:
        return install.bgp_resources(str(ROUTERS["frr"].address), ROUTER_ASN, NODE_ASN, str(ROUTED_POOL))

    async def _show_routes(self, address: str, hops: set[str]) -> dict[str, frozenset[str]]:
        """Wait until the router knows these ways to an address, and show its table; its routes to Services."""
        router = self._lab.routers["frr"]
        wanted = frozenset(hops)
        found = dict[str, frozenset[str]]()

        async def learnt() -> bool:
            found.clear()
            found.update(await router.kernel_routes())
            return found.get(f"{address}/32") == wanted

        await until(f"the router does not know {address} by {', '.join(sorted(hops))}", learnt, 60)
        self._say("$ vtysh -c 'show ip route bgp'   (on the router)")
        for line in (await router.command("show ip route bgp")).splitlines():
            if line.startswith("B") or " via " in line:
                self._say(f"  {line}")
        return {prefix: ways for prefix, ways in found.items() if prefix.startswith(address)}

    async def _protect(self) -> None:
        """Without BFD the router would send to a dead node until the hold time ends."""
        self._say(
            f"giving the routes a next hop that outlives its node: {_ANNOTATION}={NEXT_HOP}/{DATA_NETWORK.prefixlen}"
        )
        patch = {
            "metadata": {"annotations": {_ANNOTATION: f"{NEXT_HOP}/{DATA_NETWORK.prefixlen}"}},
        }
        path = f"/apis/metallb.io/v1beta2/namespaces/{install.NAMESPACE}/bgppeers/router"
        await self._lab.api.patch(path, patch, msgspec.Raw)
