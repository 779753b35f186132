"""The shipped manifest over speakers that stand in for MetalLB 0.14: the exclude label goes on counting."""

import json
import secrets

import msgspec
import pytest

from chaos import install
from chaos.lab.lab import Lab
from chaos.scenarios.acts.pods import renew_speaker, speakers_rolled
from chaos.stage import Stage, until
from speaker.decide.views import EXCLUDE_LABEL
from tests.interop.metallb_images import MANIFEST, images
from tests.lab.support.bgp_cluster import nginx
from tests.lab.support.services import SETTINGS, SOON_S, service
from vipring import manifests

pytestmark = [pytest.mark.interop, pytest.mark.timeout(300)]


async def excluded(lab, node):
    """The nodes that a speaker leaves out, for each address."""
    _, said = await lab.run(node, ["curl", "-s", f"http://{lab.node_address(node)}:7472/status"])
    return [vip["excluded"] for vip in json.loads(said)["vips"]]


async def test_the_label_counts_beyond_metallbs_last_speaker():
    async with Lab(2, settings=msgspec.structs.replace(SETTINGS, images=images("0.14.9"))) as lab:
        stage = Stage(lab)
        ours = install.vipring(["--health-probe-port=17472"])
        await lab.api.patch("/api/v1/nodes/n1", {"metadata": {"labels": {EXCLUDE_LABEL: ""}}}, msgspec.Raw)
        for objects in (
            install.manifest("namespace.yaml"),
            install.secret(secrets.token_hex(16)),
            install.pool_config(),
            [each for each in manifests.documents(ours) if each["kind"] != "DaemonSet"],
            MANIFEST.read_text().replace("VERSION", "v0.14.9"),
            [nginx("web", "server { listen 80; }"), service("web", 80, type="LoadBalancer")],
        ):
            await lab.apply(objects)
        await speakers_rolled(stage)
        await stage.external_ips(["web"], SOON_S)
        await lab.apply(ours)
        await speakers_rolled(stage)
        # Its next speaker has never met MetalLB's.
        await renew_speaker(stage, "n1")
        await stage.ring_is(lab.nodes, SOON_S)

        async def counts():
            return [await excluded(lab, node) for node in lab.nodes] == [
                [{"n1": "nodeLabeledExcludeBalancers"}]
            ] * 2

        await until("the label does not count", counts, SOON_S)
        for page, answer in (("readyz", "ok\n"), ("status", "Not Found")):
            assert await lab.run("n1", ["curl", "-s", f"http://127.0.0.1:17472/{page}"]) == (0, answer)
