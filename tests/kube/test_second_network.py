"""The pool on a network where no Node lists an address, through Kubernetes' own kube-proxy."""

import json
import sys

import anyio
import pytest

from chaos.lab.network import awkward
from chaos.relay.cases import CASES
from chaos.relay.play import describe, play
from chaos.relay.site import WITHIN_S, Variant, running_site
from tests.kube.traffic_cases import play_and_judge


@pytest.mark.alone
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "network", ["unaddressed", pytest.param("unlisted", marks=pytest.mark.slow(seconds=35))]
)
async def test_a_maintenance_and_a_death(network):
    broken = await play_and_judge(Variant(second_network=network), CASES, ("maintenance", "owner-dies"))
    assert not broken, "\n".join(broken)


async def unprotected(lab):
    command = [sys.executable, "-m", "vipring", "doctor", "--json", f"--kubeconfig={lab.kubeconfig}"]
    said = json.loads((await anyio.run_process(command, check=False)).stdout)
    return [each for each in said["findings"] if each["id"] == "AddressUnprotected"]


@pytest.mark.slow(seconds=70)
async def test_a_strict_reverse_path_filter_is_named_and_hangs_nothing():
    async with running_site(Variant(nodes=3, second_network="unlisted")) as site:
        lab = site.lab
        # With the default route on the nodes' own segment, only the path proof can notice the filter.
        for node in site.up:
            await awkward.run(lab, node, ["ip", "route", "replace", "default", "via", "198.19.0.1"])
        for strict in (site.other, site.owner):
            await awkward.run(lab, strict, ["sysctl", "net.ipv4.conf.all.rp_filter=1"])

            async def named(strict=strict):
                return [
                    each
                    for each in await unprotected(lab)
                    if f"reach {strict} by way of mgmt0" in each["cause"]
                ]

            (found,) = await lab.wait(named, WITHIN_S, f"a finding about {strict}")
            assert "rp_filter=2" in found["remedy"]
        result = await play(site, CASES["maintenance"])
        kept = [one for one in result.figures if one.mode == "connections"]
        print(*map(describe, kept), sep="\n")
        assert {(one.failed > 0, one.hung) for one in kept} == {(True, 0)}, "all is as without the relay"
