"""`vipring doctor --connect` and spread Services, through Kubernetes' own kube-proxy."""

import json
import subprocess
import sys

import pytest

from chaos.lab.network import awkward
from chaos.relay import surveys
from chaos.relay.site import CLUSTER, LOCAL, Variant, running_site

pytestmark = pytest.mark.slow(seconds=35)


def firewall(lab):
    """Its forward chain admits only established connections, nodes and Pods. The relay's proof does not pass it."""
    sources = ", ".join(str(each) for node in lab.plan.nodes for each in (node.address, node.pod_network))
    rules = f"ct state established,related accept; ip saddr {{ {sources} }} accept;"
    return (
        f"table ip host {{ chain forward {{ type filter hook forward priority 0; policy drop; {rules} }}; }}"
    )


async def failed_connections(lab):
    """The nodes and the Services of each such finding."""
    command = [
        sys.executable,
        "-m",
        "vipring",
        "doctor",
        "--connect",
        "--json",
        f"--kubeconfig={lab.kubeconfig}",
    ]
    async with await lab.client_exec(command, stdout=subprocess.PIPE) as process:
        said = json.loads(b"".join([piece async for piece in process.stdout]))
    print(*said["findings"], sep="\n")
    return [
        (each["nodes"], each["services"]) for each in said["findings"] if each["id"] == "ConnectionFailed"
    ]


async def test_the_node_that_does_not_forward_its_share_is_named():
    async with running_site(Variant(nodes=3, spread=True), api_in_client=True) as site:
        lab = site.lab
        await surveys.caught_up(site)
        assert await failed_connections(lab) == []
        for walled in (site.other, site.owner):
            await awkward.run(lab, walled, ["nft", firewall(lab)])
            assert await failed_connections(lab) == [([walled], [f"default/{CLUSTER}", f"default/{LOCAL}"])]
            await awkward.run(lab, walled, ["nft", "delete table ip host"])
