"""With `--cordon-is-maintenance`, a real router uses a cordoned node's route only while it has no other."""

import pytest

from chaos import install
from chaos.lab.network import awkward
from chaos.scenarios.acts.pods import speakers_rolled
from chaos.stage import Stage
from tests.lab.support.bgp_cluster import address, announced_by, bgp_cluster, fetch, nginx
from tests.lab.support.services import SOON_S, service
from vipring import manifests

REJECT_BGP = (
    "table inet cut { chain out { type filter hook output priority 0; "
    "tcp dport 179 reject with tcp reset; }; }"
)


@pytest.mark.slow(seconds=25)
@pytest.mark.timeout(240)
async def test_a_cordoned_node_serves_only_when_no_other_does():
    async with bgp_cluster() as lab:
        stage = Stage(lab)
        (first, *others) = lab.nodes
        await lab.apply(nginx("web", "server { listen 80; return 200 served; }"))
        await lab.apply(service("web", 80, type="LoadBalancer"))
        vip = await address(lab, "web")
        await announced_by(lab, vip, *lab.nodes)

        await stage.cordon(first, True)
        await lab.apply(manifests.documents(install.vipring(["--cordon-is-maintenance"])))
        await speakers_rolled(stage)
        await announced_by(lab, vip, *others)

        for cordoned, used in ((True, lab.nodes), (False, others)):
            for node in others:
                await stage.cordon(node, cordoned)
            await announced_by(lab, vip, *used)

        # The speakers stay in the ring, and only their sessions end.
        for node in others:
            await awkward.run(lab, node, ["nft", REJECT_BGP])
            await lab.routers["frr"].clear(lab.node_address(node))
        await announced_by(lab, vip, first)
        assert await lab.wait(lambda: fetch(lab, f"http://{vip}/"), SOON_S, "an answer") == "served"
