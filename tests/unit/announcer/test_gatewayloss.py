"""What a responder reports about its gateway while members miss heartbeats."""

import pytest

from announcer.layer2.messages import Ask, LimitArp, MemberEvidence
from announcer.layer2.segment.gatewayloss import GatewayLoss, GatewayPath
from announcer.layer2.segment.gatewayprobes import GatewayProbes
from announcer.layer2.segment.gateways import Gateway
from announcer.layer2.wire.frame import BROADCAST
from tests.unit.announcer.bench import HOME
from tests.unit.announcer.limited import N2, N2_ADDRESS, Limited

GATEWAY = bytes([198, 18, 0, 1])
GATEWAY_MAC = bytes([2, 0, 0, 0, 1, 254])
CLEAN = GatewayPath.CLEAN
LOSSY = GatewayPath.LOSSY
UNKNOWN = GatewayPath.UNKNOWN


@pytest.mark.parametrize(
    ("events", "path"),
    [
        ("?!" * 10, CLEAN),
        ("?!" * 9, UNKNOWN),
        ("?" * 100, UNKNOWN),
        ("???!!!" * 10, CLEAN),
        ("?!" + "?" * 100 + "!", UNKNOWN),
        (("?!" * 8 + "??!") * 5, UNKNOWN),
        ("?!??!" * 4, LOSSY),
        ("?!" * 300 + "?!??!" * 5, LOSSY),
        ("??!" * 300 + "?!" * 40, CLEAN),
    ],
    ids=["good", "few", "silent", "slow", "outage", "light loss", "loss", "loss begins", "loss ends"],
)
def test_only_scattered_loss_counts(events, path):
    """Each `?` is a probe, and each `!` a reply."""
    loss = GatewayLoss()
    for event in events:
        if event == "?":
            loss.record_sent()
        else:
            loss.record_answer(100.0)
    assert (loss.path(101.0), loss.path(131.0)) == (path, UNKNOWN)


@pytest.mark.parametrize(
    ("answers", "path"), [([1], CLEAN), ([1, 0], LOSSY), ([1, 0, 0, 0, 0, 0, 0], LOSSY), ([0], UNKNOWN)]
)
def test_the_probes_of_a_silent_member_also_measure_the_gateway(answers, path):
    bench = Limited()
    bench.core.receive_command(LimitArp(0, bench.now, 0), now=bench.now)
    bench.core.set_gateways({HOME.index: Gateway(GATEWAY, GATEWAY_MAC)}, now=bench.now)
    for step in range(100):
        bench.kernels.pop(GATEWAY, None)
        if answers[step % len(answers)]:
            bench.kernels[GATEWAY] = GATEWAY_MAC
        bench.tell(Ask, N2.hash, N2_ADDRESS)
        bench.run(0.1)
    assert dict(bench.take(MemberEvidence)[-1].gateways).get(HOME.index, UNKNOWN) is path


def test_the_probes_that_verify_a_reply_to_a_broadcast_count_too():
    """Otherwise their losses would be missed, and a reply to one would make up for another lost probe."""
    gateway = GatewayProbes(Gateway(GATEWAY, GATEWAY_MAC))
    for now in (0.0, 1.0):
        targets = [gateway.take_next_target(now + later) for later in (0.0, 0.2, 0.4)]
        assert targets == [GATEWAY_MAC, GATEWAY_MAC, BROADCAST]
        gateway.loss.record_answer(now + 0.4)
        assert gateway.handle_broadcast_reply(GATEWAY_MAC)
        gateway.loss.record_answer(now + 0.5)
        assert gateway.accept_reply(GATEWAY_MAC)
    assert gateway.loss.path(2.0) is LOSSY
