"""Rings of more than 32 members."""

from collections import Counter

import pytest

from gossip.fastlane import flooding
from gossip.fastlane.direct import Direct
from gossip.outputs import ExchangeEnded
from gossip.partners import PARTNERS
from gossip.wire.messages import Dead
from tests.simulation.gossip.rings import crash, dead, ring, told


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


@pytest.mark.parametrize(
    ("victims", "older", "to_all"),
    [(1, 0, False), (3, 0, False), (1, 4, False), (1, 40, True), (15, 0, True)],
)
def test_a_declaration_goes_to_all_members_only_if_too_few_partners_forward_it(
    monkeypatch, victims, older, to_all
):
    monkeypatch.setattr(flooding, "FLOOD_ABOVE", 32)
    monkeypatch.setattr(flooding, "_NEAR", 2 * PARTNERS)
    simulation, names = ring(48, 1, loss=0)
    for name in names[:older]:
        monkeypatch.setattr(simulation.node(name)._lane.flooding, "handle_declaration", lambda *_, **__: None)
    sizes = []
    send = Direct.send

    def measure_and_send(self, to, *rest):
        sizes.append(len(to))
        return send(self, to, *rest)

    monkeypatch.setattr(Direct, "send", measure_and_send)
    crash(simulation, names, names[-victims:], within_s=0.65 if victims < 15 else 2)
    simulation.run(0.1)
    assert dead(simulation) == set(names[-victims:])
    assert (max(sizes) > PARTNERS + 1) is to_all


def test_a_reply_to_an_accusation_is_not_forwarded(monkeypatch):
    monkeypatch.setattr(flooding, "FLOOD_ABOVE", 32)
    simulation, (own, replier, target, *_) = ring(34, 1, loss=0)
    node = simulation.node(own)
    forwarded = []
    monkeypatch.setattr(Direct, "forward", lambda *arguments: forwarded.append(arguments))
    message = Dead(node.members()[target].incarnation, target, replier, fast=True)
    for accused in (True, False):
        node._lane.flooding.handle_declaration(
            message, simulation.host(replier).endpoint, simulation.now, accused=accused
        )
        assert bool(forwarded) is not accused
