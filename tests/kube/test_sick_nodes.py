"""Frozen nodes, lossy cables and a switch's ARP limit, through Kubernetes' own kube-proxy.

`python -m chaos.relay` plays these cases with other sizes and IP families.
"""

import math

import pytest

from chaos.relay import arplimit, interruptions, lossyowner, sickness
from chaos.relay.play import broken_promises, describe, play
from chaos.relay.site import Variant, running_site

pytestmark = [pytest.mark.alone, pytest.mark.slow(seconds=900), pytest.mark.timeout(900)]
CASES = arplimit.CASES | interruptions.CASES | lossyowner.CASES | sickness.CASES


async def check(*names, arp_limit=None):
    """A request through a lossy cable can fail at any time. So the cases' surveys judge how fast an address moves."""
    broken = []
    async with running_site(Variant(nodes=3, arp_limit=arp_limit)) as site:
        for name in names:
            result = await play(site, CASES[name])
            print(name, *map(describe, result.figures), *result.surveys, sep="\n  ")
            broken += [f"{name}: {one}" for one in broken_promises(CASES[name], result, recovery_s=math.inf)]
    assert not broken, "\n".join(broken)


async def test_a_node_that_pauses_or_freezes():
    await check("old-ports", "freeze-20", "freeze", "management-fails", "only-pods-work")


async def test_a_lossy_owner():
    await check(
        "yield-30", "no-yield-ping-limit", "no-yield-equal-loss", "no-yield-backup", "lossy-maintenance-45"
    )


async def test_a_switch_that_limits_arp():
    await check("arp-death", "arp-return", "arp-update", "arp-loss", arp_limit=15)
