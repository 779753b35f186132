"""What a Service's clients notice of faults and planned moves, through Kubernetes' own kube-proxy.

This plays the main cases once. `make test-relay` plays all cases, and more variants (bench/services.py).
"""

import pytest

from chaos.relay.cases import CASES
from chaos.relay.site import Variant
from tests.kube.traffic_cases import broken_in


@pytest.mark.alone
@pytest.mark.timeout(600)
async def test_the_main_cases():
    cases = ("maintenance", "restart", "rolling-update", "owner-dies", "node-returns")
    broken = await broken_in(Variant(), CASES, cases)
    assert not broken, "\n".join(broken)
