"""What a flood of bare ACKs costs, through Kubernetes' own kube-proxy."""

import pytest

from announcer.relay.ruleset.ttl import SMALL_GROUP
from chaos.relay.flood import costs
from chaos.relay.site import Variant


@pytest.mark.slow(seconds=50)
@pytest.mark.timeout(600)
async def test_a_bare_ack_costs_one_round_of_the_group_more():
    relayed, off = await costs(Variant())
    print(relayed, off)
    assert off.packets > 1, "kube-proxy passes the ACK to a Pod, which answers with a reset"
    assert relayed.packets - off.packets == pytest.approx(SMALL_GROUP, abs=0.3)
