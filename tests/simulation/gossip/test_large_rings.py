"""Rings of more than 32 members."""

import pytest

from tests.simulation.gossip.rings import ring


@pytest.mark.heavy
def test_two_halves_merge_without_waiting_for_gossip():
    simulation, names = ring(64, 1, loss=0)
    simulation.partition(names[::2], names[1::2])
    simulation.run(2)
    simulation.heal()
    assert simulation.run_until(simulation.converged, within_s=0.85)


def test_gossip_among_partners_brings_a_leave_to_all(seed):
    simulation, names = ring(48, seed)
    simulation.leave(names[0])
    simulation.run(2)
    assert all(simulation.host(name).absent == {names[0]} for name in names[1:])
