"""What a Service's clients notice of faults and planned moves, through Kubernetes' own kube-proxy.

This plays the main cases once; `pause` ends with a maintenance.
bench/services.py and bench/interruptions.py play all cases, and more variants.
"""

import pytest

from bench import dns_and_edit_series
from chaos.relay import interruptions
from chaos.relay.cases import CASES
from chaos.relay.site import Variant
from tests.kube.traffic_cases import play_and_judge


@pytest.mark.alone
@pytest.mark.timeout(600)
async def test_the_main_cases():
    # The update replaces all speakers, so the ring has forgotten the pause when the owner dies.
    cases = ("pause", "rolling-update", "owner-dies", "node-returns")
    broken = await play_and_judge(Variant(), CASES | interruptions.CASES, cases)
    assert not broken, "\n".join(broken)


@pytest.mark.alone
@pytest.mark.slow(seconds=70)
@pytest.mark.timeout(600)
async def test_changes_of_the_policy_and_dns_queries():
    cases = ("policy-to-local", "policy-to-cluster", "dns-other-dies")
    broken = await play_and_judge(Variant(nodes=3), dns_and_edit_series.CASES, cases)
    assert not broken, "\n".join(broken)


@pytest.mark.alone
@pytest.mark.slow(seconds=120)
@pytest.mark.timeout(600)
@pytest.mark.parametrize("mode", ["nftables", "iptables"])
async def test_a_power_cut(mode):
    """`make test-kube-newest` runs this, because the relay has to recognise kube-proxy's rules."""
    broken = await play_and_judge(Variant(proxy_mode=mode), CASES, ("owner-dies", "node-returns"))
    assert not broken, "\n".join(broken)
