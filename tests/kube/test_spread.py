"""What the clients of a spread Service notice, through Kubernetes' own kube-proxy.

This plays the main cases once. `make test-spread` plays all, with the times that are promised (bench/spread.py).
"""

import pytest

from bench.series import SINGLE_RUN_S
from chaos.relay.play import broken_promises, describe, play
from chaos.relay.site import Variant, running_site
from chaos.relay.spread import CASES

LABS = {
    Variant(spread=True, proxy_mode="iptables"): (
        "spread-shares",
        "spread-owner-dies",
        "spread-late-proxy-returns",
    ),
    Variant(spread=True, announce="next-hops"): ("spread-holder-dies",),
}


@pytest.mark.alone
@pytest.mark.parametrize("variant", LABS, ids=str)
async def test_the_main_cases(variant):
    broken = []
    async with running_site(variant) as site:
        for name in LABS[variant]:
            result = await play(site, CASES[name])
            print(name, *map(describe, result.figures), *result.surveys, sep="\n  ")
            broken += [
                f"{name}: {one}" for one in broken_promises(CASES[name], result, recovery_s=SINGLE_RUN_S)
            ]
    assert not broken
