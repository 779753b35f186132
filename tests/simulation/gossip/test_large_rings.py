"""Rings of more than 32 members."""

from collections import Counter

import pytest

from gossip.outputs import ExchangeEnded
from tests.simulation.gossip.rings import ring, told


@pytest.mark.heavy
def test_two_halves_merge_without_waiting_for_gossip_or_overloading_a_member():
    simulation, names = ring(64, 1, loss=0)
    simulation.partition(names[::2], names[1::2])
    simulation.run(2)
    simulation.heal()
    healed_at = simulation.elapsed
    assert simulation.run_until(simulation.converged, within_s=0.85)
    simulation.run(healed_at + 1 - simulation.elapsed)
    served = Counter(each.what.to for each in told(simulation, ExchangeEnded) if each.at > healed_at + 0.5)
    assert max(served.values()) <= 8


def test_gossip_among_partners_brings_a_leave_to_all(seed):
    simulation, names = ring(48, seed)
    simulation.leave(names[0])
    simulation.run(2)
    assert all(simulation.host(name).absent == {names[0]} for name in names[1:])
