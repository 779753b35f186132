"""What a Service's clients notice of faults and planned moves, through Kubernetes' own kube-proxy.

This plays the main cases once. `make test-relay` plays all cases, and more variants (bench/services.py).
"""

import pytest

from bench.series import SINGLE_RUN_S
from chaos.relay.cases import CASES
from chaos.relay.play import broken_promises, describe, play
from chaos.relay.site import Variant, running_site


@pytest.mark.alone
async def test_the_main_cases():
    broken = []
    async with running_site(Variant()) as site:
        for name in ("maintenance", "restart", "owner-dies", "node-returns"):
            result = await play(site, CASES[name])
            print(name, *map(describe, result.figures), sep="\n  ")
            broken += [
                f"{name}: {one}" for one in broken_promises(CASES[name], result, recovery_s=SINGLE_RUN_S)
            ]
    assert not broken
