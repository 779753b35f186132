"""With an interval, the responder repeats the announcement of each address that it owns."""

from announcer.layer2.messages import Add, Confine, HandOver, Pace, Remove, RepeatEvery
from announcer.layer2.wire.frame import BROADCAST, REPLY, REQUEST
from tests.unit.announcer.bench import ETH0, ETH1, OTHER, VIP, Bench, owner


def tell(bench, command, *fields):
    bench.core.receive_command(command(0, bench.now, *fields), now=bench.now)


def announced(bench, seconds):
    """The addresses of the gratuitous frames in the coming time."""
    bench.sent.clear()
    bench.run(seconds)
    return [frame.sender_ip for frame in bench.sent]


def test_each_interval_has_one_broadcast_of_each_form():
    bench = owner()
    assert announced(bench, 10) == []
    tell(bench, RepeatEvery, 3)
    assert announced(bench, 10) == [VIP, VIP, OTHER, OTHER] * 3
    forms = {(frame.destination, frame.operation) for frame in bench.sent}
    assert forms == {(BROADCAST, REQUEST), (BROADCAST, REPLY)}
    tell(bench, RepeatEvery, 0)
    assert announced(bench, 10) == []


def test_without_a_ring_it_repeats_on_the_addresss_own_interfaces():
    bench = Bench(VIP, interfaces=(ETH0, ETH1))
    tell(bench, Confine, (VIP,), frozenset({ETH1.name}))
    bench.run(6)
    tell(bench, RepeatEvery, 1)
    assert announced(bench, 1.5) == [VIP, VIP]
    assert {frame.sender_mac for frame in bench.sent} == {ETH1.mac}
    tell(bench, Remove, (VIP,))
    assert announced(bench, 3) == []


def test_a_handover_silences_a_round_that_has_begun():
    bench = owner()
    tell(bench, Pace, 1)
    tell(bench, RepeatEvery, 2)
    assert announced(bench, 2.5) == [VIP]
    tell(bench, HandOver, b"next", (VIP,))
    assert set(announced(bench, 10)) == {OTHER}
    assert bench.ask(VIP) is not None


def test_an_expired_lease_ends_the_repeats():
    bench = owner()
    tell(bench, RepeatEvery, 2)
    bench.sent.clear()
    bench.run(10, renew=False)
    assert bench.sent == []


def test_a_takeover_goes_first_and_the_rate_holds():
    old, new = ([bytes([198, 18, net, host]) for host in range(50)] for net in (1, 2))
    bench = Bench(*old)
    bench.run(6)
    tell(bench, Pace, 5)
    tell(bench, RepeatEvery, 1)
    assert 0 < len(announced(bench, 3)) <= 11
    tell(bench, Add, tuple(new))
    assert announced(bench, 20)[: len(new)] == new
