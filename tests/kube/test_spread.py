"""What the clients of a spread Service notice, through Kubernetes' own kube-proxy.

This plays the main cases once. `make test-spread` plays all (bench/spread.py).
"""

import pytest

from chaos.relay.site import Variant
from chaos.relay.spread import CASES
from tests.kube.traffic_cases import play_and_judge

LAYER2 = Variant(spread=True, proxy_mode="iptables")
NEXT_HOPS = Variant(spread=True, announce="next-hops")
LABS = {
    LAYER2: ("spread-shares", "spread-owner-dies", "spread-late-proxy-returns"),
    NEXT_HOPS: ("spread-holder-dies",),
}


@pytest.mark.alone
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "variant", [LAYER2, pytest.param(NEXT_HOPS, marks=pytest.mark.slow(seconds=40))], ids=str
)
async def test_the_main_cases(variant):
    broken = await play_and_judge(variant, CASES, LABS[variant])
    assert not broken, "\n".join(broken)
