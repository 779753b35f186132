"""A node in maintenance loses its traffic before it withdraws its routes, at routers without any policy for that."""

import pytest

from chaos.lab.routers.config import BgpNeighbour
from chaos.lab.routers.seen import GRACEFUL_SHUTDOWN
from speaker.decide.views import MAINTENANCE_LABEL
from tests.interop.bgp.speaker import NODE, Speaker
from tests.interop.bgp.stage import KINDS, MY_AS, ROUTER_AS, V4, WEB, becomes, config, stage

# The routers must be read in the seconds before the node withdraws its routes.
pytestmark = [pytest.mark.interop, pytest.mark.anyio, pytest.mark.alone]
POOL = """
address-pools:
- {name: wan, protocol: bgp, addresses: [198.19.200.0/21], bgp-advertisements: [{localpref: %d}]}
"""


async def used(router):
    """The next hops of the route. GoBGP forwards nothing, and has one best path."""
    if isinstance(router, KINDS["gobgp"]):
        lines = (await router.command("global rib")).splitlines()
        return {line.split()[2] for line in lines if line.startswith("*>")}
    return set((await router.kernel_routes()).get(V4, ()))


@pytest.mark.parametrize(
    ("asn", "preference"),
    [pytest.param(MY_AS, 0, marks=pytest.mark.essence), (MY_AS, 150), (ROUTER_AS, 0)],
    ids=["internal", "internal with a preference", "external"],
)
async def test_routers_turn_to_the_other_node_while_they_still_have_the_route(asn, preference, tmp_path):
    async with stage(["other", *KINDS], tmp_path) as on:
        leaves = on.address(NODE)
        stays = on.address("other")
        neighbours = tuple(
            BgpNeighbour(address=address, asn=MY_AS, passive=True, shutdown_filter=False)
            for address in (leaves, stays)
        )
        for name in KINDS:
            await on.add(name, asn=asn, router={"neighbours": neighbours})
        peers = [on.peer(name, asn=asn) for name in KINDS]
        pool = POOL % preference

        async def next_hops():
            return {name: await used(router) for name, router in on.routers.items()}

        on.start(*peers, services=[WEB[:2]], pool=pool)
        await becomes(next_hops, {name: {leaves} for name in KINDS})
        other = Speaker(on.network.hosts["other"].enter, on.directory, on.stack)
        other.say(config(*peers, pool=pool), [WEB[:2]])

        async def senders(name, community=None):
            paths = (await on.routers[name].routes())[V4]
            return {path.peer for path in paths if community in (None, *path.communities)}

        await becomes(lambda: senders("gobgp"), {leaves, stays})
        await becomes(next_hops, {"frr": {leaves, stays}, "bird": {leaves, stays}, "gobgp": {leaves}})

        on.speaker.say(labels={MAINTENANCE_LABEL: ""})
        await becomes(next_hops, {name: {stays} for name in KINDS})
        for name in KINDS:
            assert await senders(name, GRACEFUL_SHUTDOWN) == {leaves}, name
