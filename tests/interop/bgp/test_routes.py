"""What routers know of the addresses that a speaker announces."""

import pytest

from chaos.lab.routers.seen import SeenPath
from tests.interop.bgp.speaker import NODE
from tests.interop.bgp.stage import KINDS, MY_AS, POOL, ROUTER_AS, V4, V6, WEB, becomes, config, stage

pytestmark = [pytest.mark.interop, pytest.mark.anyio]
NETWORKS = ("198.19.1.0/24", "2001:2:0:1::/64")
"""Of each router, which tells the speaker of them."""
BIRDS_OWN_PREFERENCE = 100


@pytest.mark.parametrize(
    ("ipv6", "hop", "internal"),
    [
        (False, "198.18.0.1", False),
        (False, "198.18.0.1", True),
        (True, "198.18.0.1", False),
        (True, "198.18.0.1", True),
        (True, "2001:2::1", False),
        pytest.param(True, "2001:2::1", True, marks=pytest.mark.essence),
    ],
)
async def test_routes_have_their_attributes(ipv6, hop, internal, tmp_path):
    """`hop` is the next hop of IPv4 routes: an IPv6 address where the node has no other (RFC 8950)."""
    asn = MY_AS if internal else ROUTER_AS
    async with stage(KINDS, tmp_path) as on:
        if ":" in hop:
            on.network.hosts[NODE].run("ip", "address", "delete", "198.18.0.1/24", "dev", "eth0")
        for name in KINDS:
            await on.add(
                name, ipv6=ipv6, asn=asn, router={"networks": NETWORKS}, extended_next_hop=":" in hop
            )
        on.start(*(on.peer(name, ipv6=ipv6, asn=asn) for name in KINDS))
        for name in KINDS:
            expected = {
                prefix: SeenPath(
                    next_hop=next_hop,
                    peer=on.address(NODE, ipv6=ipv6),
                    as_path=() if internal else (MY_AS,),
                    local_pref=150 if internal else BIRDS_OWN_PREFERENCE if name == "bird" else None,
                    communities=frozenset({"64512:7"}),
                )
                for prefix, next_hop in ((V4, hop), (V6, "2001:2::1"))
            }
            await becomes(lambda name=name: on.paths(name), expected)
            if name != "gobgp":
                await becomes(lambda name=name: on.in_kernel(name), {V4, V6})
        for status in on.speaker.peers.values():
            assert (status["state"], status["routes"], status["untold"]) == ("established", 2, 0)
            assert not status["error"]
        assert not [line for line in on.speaker.log if line.get("event") == "peerOddity"]


async def test_a_changed_advertisement_replaces_the_routes(tmp_path):
    """Nothing is withdrawn, and an aggregate stays as long as one of its addresses is in use."""
    other = POOL.replace("localpref: 150", "localpref: 50").replace("64512:7", "64512:8")
    async with stage(KINDS, tmp_path) as on:
        for name in KINDS:
            await on.add(name, asn=MY_AS)
        peers = [on.peer(name, asn=MY_AS) for name in KINDS]
        on.start(*peers, services=(WEB, ("two", "198.19.200.2")))
        for name in KINDS:
            await becomes(lambda name=name: on.prefixes(name), {V4, V6, "198.19.200.2/32"})
        lost = {name: await on.watch(name) for name in KINDS}
        on.speaker.say(config(*peers, pool=other))

        async def told(name, prefix=V4):
            path = (await on.paths(name)).get(prefix)
            return path and (path.local_pref, path.communities)

        for name in KINDS:
            await becomes(lambda name=name: told(name), (50, {"64512:8"}))
            # FRR deletes an IPv6 route before it adds the changed one.
            assert [destination for destination in lost[name]() if ":" not in destination] == []
        on.speaker.say(config(*peers, pool=f"{other}    aggregation-length: 24\n"))
        for name in KINDS:
            await becomes(lambda name=name: on.prefixes(name), {"198.19.200.0/24", V6})
        on.speaker.say(gone=["web"])
        for name in KINDS:
            await becomes(lambda name=name: on.prefixes(name), {"198.19.200.0/24"})
        on.speaker.say(gone=["two"])
        for name in KINDS:
            await becomes(lambda name=name: on.prefixes(name), set())
