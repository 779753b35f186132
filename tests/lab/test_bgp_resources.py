"""BGP that resources alone configure: FRR has exactly the routes that `vipring plan` names."""

import json
import secrets
import sys
from dataclasses import replace

import msgspec
import pytest

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.plan import NODE_ASN, ROUTED_POOL, ROUTER_ASN
from chaos.lab.tools import run_tool
from chaos.stage import Stage
from tests.lab.support.bgp_cluster import ROUTER, nginx
from tests.lab.support.services import SETTINGS, SOON_S, resource, service, wait

pytestmark = pytest.mark.timeout(180)
LARGE = "large:4200000000:1:2"


def resources(password):
    not_n3 = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "NotIn", "values": ["n3"]}]}
    marked = [{"matchLabels": {"marked": "yes"}}]
    return [
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "type": "kubernetes.io/basic-auth",
            "metadata": {"name": "md5", "namespace": install.NAMESPACE},
            "stringData": {"password": password},
        },
        resource("IPAddressPool", "wan", addresses=[str(ROUTED_POOL)]),
        resource("Community", "names", communities=[{"name": "gold", "value": LARGE}]),
        resource(
            "BGPPeer",
            "frr",
            myASN=NODE_ASN,
            peerASN=ROUTER_ASN,
            peerAddress=ROUTER,
            passwordSecret={"name": "md5"},
            nodeSelectors=[not_n3],
        ),
        resource("BGPAdvertisement", "all", peers=["frr"], communities=["64512:1"]),
        resource("BGPAdvertisement", "others", peers=["another"], communities=["64512:2"]),
        resource(
            "BGPAdvertisement", "marked", nodeSelectors=marked, serviceSelectors=marked, communities=["gold"]
        ),
    ]


async def at_router(lab):
    return {
        (prefix, path.next_hop): {*path.communities, *(f"large:{each}" for each in path.large_communities)}
        for prefix, paths in (await lab.routers["frr"].routes()).items()
        for path in paths
        if path.peer
    }


async def planned(lab):
    said = await run_tool(
        [sys.executable, "-m", "vipring", "plan", "--live", "--json", f"--kubeconfig={lab.kubeconfig}"]
    )
    return {
        (route["prefix"], route["next_hop"]): set(route["communities"])
        for peers in json.loads(said)["routes"].values()
        for route in peers.get(ROUTER, ())
    }


async def test_the_router_has_the_routes_of_the_plan():
    async with Lab(3, settings=msgspec.structs.replace(SETTINGS, routers=("frr",))) as lab:
        router = lab.routers["frr"]
        password = secrets.token_hex(8)
        (nodes,) = router.config.neighbours
        await router.reconfigure(replace(router.config, neighbours=(replace(nodes, password=password),)))
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply(install.manifest("crds.yaml"))
        await lab.apply(install.secret(secrets.token_hex(16)))
        await lab.apply(resources(password))
        await lab.apply(install.manifest("vipring.yaml"))
        prefixes = {}
        for name in ("web", "shop"):
            await lab.apply([nginx(name, "server { listen 80; }"), service(name, 80, type="LoadBalancer")])
            # The first address also waits for the start of the controller.
            prefixes[name] = f"{(await Stage(lab).external_ips([name], 90))[name]}/32"

        async def mark(path, value="yes"):
            await lab.api.patch(f"/api/v1/{path}", {"metadata": {"labels": {"marked": value}}}, msgspec.Raw)

        async def gold_on(*marked):
            expected = {
                (prefix, lab.node_address(node)): {"64512:1", LARGE}
                if (name, node) in marked
                else {"64512:1"}
                for name, prefix in prefixes.items()
                for node in ("n1", "n2")
            }

            async def there():
                return await at_router(lab) == expected

            await wait(lab, there, SOON_S, f"the router has {expected}")
            assert await planned(lab) == expected

        await mark("nodes/n1")
        await gold_on()
        await mark("namespaces/default/services/shop")
        await gold_on(("shop", "n1"))
        await mark("nodes/n1", None)
        await mark("nodes/n2")
        await gold_on(("shop", "n2"))
