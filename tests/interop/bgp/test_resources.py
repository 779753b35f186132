"""What only a BGPPeer or BGPAdvertisement can say, with real routers."""

import signal

import pytest

from chaos.lab.routers.config import Bfd
from tests.interop.bgp.peering import both, cable, configure, says, start
from tests.interop.bgp.speaker import NODE
from tests.interop.bgp.stage import KINDS, MY_AS, ROUTER_AS, V4, V6, WEB, becomes, stage

pytestmark = [pytest.mark.interop, pytest.mark.anyio]


@both
async def test_as_numbers_families_communities_and_restart(kind, tmp_path):
    cases = {
        # host: what the router has, the BGPPeer, its routes, their AS path
        "external": ({}, {"dynamicASN": "external", "dualStackAddressFamily": True}, {V4, V6}, (MY_AS,)),
        "internal": ({"asn": MY_AS, "ipv6": True}, {"dynamicASN": "internal"}, {V6}, ()),
        "local": (
            {"my_as": 64999},
            {"peerASN": ROUTER_AS, "localASN": 64999, "enableGracefulRestart": False},
            {V4},
            (64999,),
        ),
        "inside": ({"asn": MY_AS, "my_as": 64999}, {"peerASN": MY_AS, "localASN": 64999}, {V4}, (64999,)),
    }
    async with stage(cases, tmp_path) as on:
        peers = {}
        for name, (there, here, _, _) in cases.items():
            await on.add(name, KINDS[kind], **there)
            peers[name] = {"peerAddress": on.address(name, ipv6="ipv6" in there), **here}
        start(on, **peers)
        for name, (_, _, prefixes, as_path) in cases.items():
            await becomes(lambda name=name: on.in_kernel(name), prefixes)
            for path in (await on.paths(name)).values():
                assert path.as_path == as_path
                assert (path.communities, path.large_communities) == ({"64512:7"}, {"4200000000:1:2"})
                assert (path.local_pref == 150) == (name == "internal")
        await says(on, on.key("external"), "peer_asn", ROUTER_AS)

        on.speaker.end()
        await becomes(lambda: on.prefixes("local"), set())
        await becomes(lambda: on.stale("external"), {V4, V6})


@both
async def test_an_unnumbered_router_is_found_and_forwards_both_families(kind, tmp_path):
    async with stage([kind], tmp_path) as on:
        node = on.network.hosts[NODE]
        far = on.network.hosts[kind]
        start(
            on, tor={"interface": "p2p", "dynamicASN": "external", "bfdProfile": "usual", "password": "both"}
        )
        await says(on, "p2p:179", "error", "this node has no interface p2p")
        cable(on, kind, "fe80::a/64", "fe80::b/64")
        # The router has no route to this address, so it is no next hop.
        node.run("ip", "address", "add", "198.18.9.1/32", "dev", "p2p")
        router = await on.add(kind, address="fe80::a", interface="p2p", bfd=Bfd(), password="both")
        await becomes(lambda: on.in_kernel(kind), {V4, V6})
        routes = await router.kernel_routes()
        assert routes[V4] == routes[V6] == {"fe80::a"}
        for address in WEB[1:]:
            node.run("ip", "address", "add", address, "dev", "lo")
            # The kernel adds an IPv6 address's local route later. Until then it answers with an error, which ends ping.
            await becomes(lambda address=address: far.pings(address), True)
        await says(on, "p2p:179", "bfd", "up")

        router.signal(signal.SIGSTOP)
        await becomes(lambda: ("sessionDown", "BFD session down") in on.speaker.events("p2p:179"), True)

        # Another router, on an interface that is made anew.
        await router.kill()
        node.run("ip", "link", "delete", "p2p")
        cable(on, kind, "fe80::a/64", "fe80::c/64")
        await router.start()
        # An attempt on the old interface may have to run out first.
        await becomes(lambda: on.in_kernel(kind), {V4, V6}, within_s=40)
        await says(on, "p2p:179", "bfd", "up")


async def test_a_link_without_a_router_is_named(tmp_path):
    async with stage(["host"], tmp_path) as on:
        cable(on, "host", "fe80::a/64", "fe80::b/64")
        start(on, tor={"interface": "p2p", "peerASN": ROUTER_AS})
        await says(on, "p2p:179", "error", "no router advertisement has come on p2p")
        on.network.hosts[NODE].run("ip", "link", "set", "p2p", "down")
        await says(on, "p2p:179", "error", "p2p is down, or has no link-local IPv6 address")


async def test_frr_is_called_by_ipv4_on_a_link_of_two_addresses(tmp_path):
    async with stage(["frr"], tmp_path) as on:
        cable(on, "frr", "198.18.9.0/31", "198.18.9.1/31")
        on.network.hosts["frr"].run("ip", "address", "add", "fe80::b/64", "dev", "p2p", "nodad")
        router = await on.add("frr", interface="p2p")
        start(on, tor={"interface": "p2p", "peerASN": ROUTER_AS})
        await becomes(lambda: on.in_kernel("frr"), {V4})
        assert (await router.kernel_routes())[V4] == {"198.18.9.0"}


@pytest.mark.essence
async def test_bgp_and_bfd_keep_to_a_plain_device_that_stands_in_for_a_vrf(tmp_path):
    """No real VRF, which not every kernel has. Two routers have one address, and only the device tells them apart."""
    async with stage(["bird", "frr"], tmp_path) as on:
        twice = on.address("bird")

        def connect_frr():
            cable(on, "frr", "198.18.0.99/23", f"{twice}/23")
            # FRR 10 refuses a neighbour with IPv6 routes on an interface without a link-local address.
            on.network.hosts["frr"].run("ip", "address", "add", "fe80::b/64", "dev", "p2p", "nodad")

        on.network.hosts["frr"].run("ip", "link", "delete", "eth0")
        connect_frr()
        on.network.hosts[NODE].run("sh", "-c", "echo 2 >/proc/sys/net/ipv4/conf/p2p/rp_filter")
        await on.add("bird", bfd=Bfd())
        await on.add("frr", address="198.18.0.99", bfd=Bfd())
        peer = {"peerAddress": twice, "peerASN": ROUTER_AS, "bfdProfile": "usual"}
        start(on, plain=peer, bound={**peer, "vrf": "p2p"}, lacking={**peer, "vrf": "red"})
        for name, key in (("bird", f"{twice}:179"), ("frr", f"{twice}:179@p2p")):
            await becomes(lambda name=name: on.in_kernel(name), {V4})
            await says(on, key, "bfd", "up")
        await says(on, f"{twice}:179@red", "error", "this node has no VRF red")

        await on.routers["frr"].kill()
        on.network.hosts[NODE].run("ip", "link", "delete", "p2p")
        await says(on, f"{twice}:179@p2p", "bfd", "down")
        connect_frr()
        on.network.hosts[NODE].run("sh", "-c", "echo 2 >/proc/sys/net/ipv4/conf/p2p/rp_filter")
        await on.routers["frr"].start()
        await says(on, f"{twice}:179@p2p", "bfd", "up")


@pytest.mark.parametrize(
    ("active", "dual"),
    [pytest.param({4, 6}, False, marks=pytest.mark.essence), ({4}, False), ({4}, True), ({6}, True)],
    ids=["both for one", "one for one", "ipv4 for both", "ipv6 for both"],
)
async def test_a_router_that_wants_exactly_its_own_families_gets_them(active, dual, tmp_path):
    async with stage(["frr"], tmp_path) as on:
        router = await on.add("frr")
        neighbour = f"neighbor {on.address(NODE)}"
        lines = ["configure terminal", f"router bgp {ROUTER_AS}", f"{neighbour} strict-capability-match"]
        for version in {4, 6} - active:
            lines += [f"address-family ipv{version}", f"no {neighbour} activate", "exit-address-family"]
        await router._type(lines)
        peer = {"peerAddress": on.address("frr"), "peerASN": ROUTER_AS, "dualStackAddressFamily": dual}
        routes = {V4} if 4 in active else {V6}
        start(on, strict=peer)
        await becomes(lambda: on.in_kernel("frr"), routes)
        assert on.speaker.events(on.key("frr")) == [("sessionUp", "")]

        # The next speaker is refused at first, too. The routes stay meanwhile.
        lost = await on.watch("frr")
        on.speaker.end()
        start(on, strict=peer)
        await on.up(on.key("frr"))
        await becomes(lambda: on.stale("frr"), set())
        assert (await on.in_kernel("frr"), lost()) == (routes, [])


@pytest.mark.essence
async def test_prepending_lengthens_the_path_and_an_edit_withdraws_nothing(tmp_path):
    shown = {"frr": MY_AS, "bird": 64999, "gobgp": 4200000001}
    async with stage(KINDS, tmp_path) as on:
        peers = {}
        for name, asn in shown.items():
            await on.add(name, my_as=asn)
            peers[name] = {
                "peerAddress": on.address(name),
                "peerASN": ROUTER_AS,
                "dualStackAddressFamily": True,
            }
            peers[name] |= {"localASN": asn} if asn != MY_AS else {}

        async def as_paths(name):
            return {prefix: path.as_path for prefix, path in (await on.paths(name)).items()}

        async def have(copies):
            for name, asn in shown.items():
                await becomes(lambda name=name: as_paths(name), dict.fromkeys((V4, V6), (asn,) * copies))

        start(on, **peers)
        await have(1)
        lost = [await on.watch(name) for name in KINDS]
        for prepend in (10, 1):
            configure(on, peers, asPathPrepend=prepend)
            await have(1 + prepend)
        # FRR deletes an IPv6 route from the kernel before it adds the changed one.
        assert [destination for each in lost for destination in each() if ":" not in destination] == []


async def test_internal_routers_take_a_prepended_path_for_a_loop(tmp_path):
    async with stage(KINDS, tmp_path) as on:
        for name in KINDS:
            await on.add(name, asn=MY_AS)
        peers = {name: {"peerAddress": on.address(name), "peerASN": MY_AS} for name in KINDS}
        start(on, **peers)
        for name in KINDS:
            await becomes(lambda name=name: on.prefixes(name), {V4})
        configure(on, peers, asPathPrepend=1)
        # GoBGP discards the update too, but keeps the earlier route.
        for name in ("frr", "bird"):
            await becomes(lambda name=name: on.prefixes(name), set())
            assert on.speaker.events(on.key(name)) == [("sessionUp", "")]
