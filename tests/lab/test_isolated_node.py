"""A node reaches the client, the gateway and the API server, but no other node."""

import msgspec
import pytest

from chaos import install, planned_owners
from chaos.lab.lab import Lab
from chaos.lab.network.awkward import run
from chaos.lab.network.switch import SWITCH
from chaos.stage import Stage, until
from tests.lab.support.services import SETTINGS
from tests.lab.support.statuscommand import faults
from vipring import manifests

CUT = """table bridge isolation { chain cut {
    type filter hook forward priority -200
    iifname d-n3 oifname { d-n1, d-n2 } drop
    oifname d-n3 iifname { d-n1, d-n2 } drop
}; }"""


@pytest.mark.slow(seconds=30)
@pytest.mark.timeout(300)
async def test_the_larger_side_wins_the_client_back_and_status_names_the_node():
    async with Lab(3, settings=msgspec.structs.replace(SETTINGS, ipv6=False)) as lab:
        stage = Stage(lab)
        ((address,),) = (await planned_owners.services_of_one(lab.nodes, 1, owner="n1")).values()

        async def announced_by(*nodes):
            async def seen():
                found = (await stage.statuses(lab.nodes)).items()
                return {node for node, status in found for each in status.vips if each.announcing} == {*nodes}

            await until(f"the address is not announced by {nodes}", seen, 60)

        async def client_sends_to(node):
            async def learnt():
                return lab.node_mac(node) in (await lab.run("client", ["ip", "neigh", "show", address]))[1]

            await until(f"the client does not send to {node}", learnt, 20)

        async def named():
            return await faults(lab) == (1, [("NodeIsolated", "n3")])

        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply(install.pool_config(*stage.family.wide_pool))
        await lab.apply([install.secret(install.random_key()), install.echo_service("web", address)])
        await lab.apply([*map(install.echo_pod, lab.nodes), *manifests.documents(install.vipring())])
        await stage.ring_is(lab.nodes, 120)
        await announced_by("n1")
        # An entry that is not used follows the gratuitous announcements alone.
        await run(
            lab,
            "client",
            f"ip neigh replace {address} lladdr {lab.node_mac('n1')} dev eth0 nud stale".split(),
        )

        await run(lab, SWITCH, ["nft", CUT])
        await client_sends_to("n3")
        await until("status does not name the node", named, 30)
        await announced_by("n1", "n3")
        # The first announcements of n1 are over by now, so only a reminder can do this.
        await run(
            lab,
            "client",
            f"ip neigh replace {address} lladdr {lab.node_mac('n3')} dev eth0 nud stale".split(),
        )
        await client_sends_to("n1")

        await run(lab, SWITCH, ["nft", "delete table bridge isolation"])
        await announced_by("n1")
