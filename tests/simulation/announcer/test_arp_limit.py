"""How many ARP frames a node sends, and what --arp-limit costs.

VIPRING_SCHEDULES and VIPRING_SEED are as in test_claims.py.
"""

import os
from bisect import bisect_left
from dataclasses import replace
from functools import partial

import pytest

from announcer.layer2.messages import Ask
from announcer.layer2.wire.signed import name_hash
from tests.seed import chosen_seed
from tests.simulation.announcer.faults import Trial
from tests.simulation.announcer.lans import address_of
from tests.simulation.announcer.schedule import Fault, Schedule, draw
from tests.simulation.announcer.segment import SAMPLE_S
from tests.simulation.announcer.switch import USUAL_AGEING_S

LIMIT = 15
SCHEDULES = int(os.environ.get("VIPRING_SCHEDULES", "30"))
HEARTBEAT_S = 0.1
HEALED_S = 3.0
"""A partition or lost frames leave two owners until an announcement finds room under the limit."""


class Counted(Trial):
    """Plays a schedule with more Services, and with the failure detector's probes. It measures instead of judging."""

    def measure(self, services):
        segment = self.segment
        for first in range(services):
            for change in segment.api.add(local=False, first=first):
                self._tell(change, (0.0, 0.0))
        for node in segment.nodes:
            segment.at(self._draw((0.0, 0.2)), partial(self._meet, node, node.life))
        self._heartbeats()
        segment.run(7 + services / 2)
        self.first = segment.now + min(fault.at for fault in self.schedule.faults)
        for fault in self.schedule.faults:
            segment.at(fault.at, partial(self._begin, fault))
        self.two_s = 0.0
        self.none_s = 0.0
        segment.run(
            max(fault.at + fault.lasts for fault in self.schedule.faults) + 11 + services / 2, self._sample
        )
        for web in segment.api.webs:
            able = {node.name for node in segment.nodes if node.serves(web.lan) or not node.waits()}
            wanted = [name for name in segment.api.ranking(web.address) if name in able][:1]
            assert segment.probe_owners(web.address) == wanted, self.schedule
        self.most = max(
            bisect_left(times, at + 1) - n for times in segment.sent.values() for n, at in enumerate(times)
        )
        return self

    def _heartbeats(self):
        for node in self.segment.nodes:
            for other in self.segment.nodes if node.up and not (node.stalled or node.hung) else ():
                seen = node.members.get(other.name)
                missed = not self._reaches(node, other) or self.segment.rng.random() < 2 * self.segment.loss
                if seen is not None and seen.state.present and missed:
                    node.command(Ask(0, node.now, name_hash(other.name), address_of(other.name).packed))
        self.segment.at(HEARTBEAT_S, self._heartbeats)

    def _sample(self):
        segment = self.segment
        for web in segment.api.webs if segment.arp_limit else ():
            owners = segment.probe_owners(web.address)
            two = len(owners) > 1 and not (self._unknown() or segment.lans[web.lan].outage)
            self._count(self.two, web.address, holds=two, since=self.whole)
            self._count(self.none, web.address, holds=not owners and self._can_be_owned(web))
        self.two_s = max(self.two_s, segment.now - min(self.two.values(), default=segment.now))
        self.none_s = max(self.none_s, segment.now - min(self.none.values(), default=segment.now))


def one_fault(kind, *, services=5, nodes=3, loss=0.0, limit=LIMIT, seed=None):
    seed = chosen_seed() if seed is None else seed
    faults = (Fault(kind, seed % nodes, 0.0, 9.0),)
    plain = {"local": False, "suppressing": False, "stripping": False, "ageing_s": USUAL_AGEING_S}
    return Counted(Schedule(seed, nodes, 0, loss=loss, faults=faults, arp_limit=limit, **plain)).measure(
        services
    )


def test_a_cut_off_node_does_not_flood_its_port_without_a_limit():
    assert one_fault("cut", services=30, limit=0, seed=1).most < 150


@pytest.mark.parametrize(
    ("kind", "loss"), [("die", 0.0), ("leave", 0.0), ("stall", 0.0), ("maintenance", 0.05)]
)
def test_five_services_move_within_the_limit(kind, loss):
    played = one_fault(kind, loss=loss, seed=1)
    assert played.most <= LIMIT
    assert played.none_s <= 3.0
    assert loss or played.two_s <= SAMPLE_S


def test_claims_that_wait_for_the_limit_take_no_address_from_its_owner():
    played = one_fault("ring-cut", services=15)
    assert played.two_s <= SAMPLE_S


@pytest.mark.heavy
@pytest.mark.slow(seconds=10)
@pytest.mark.timeout(60 + 3 * SCHEDULES)
def test_every_address_ends_with_its_owner_whatever_happens():
    first = chosen_seed()
    for schedule in map(draw, range(first, first + SCHEDULES)):
        if schedule.version == 4:
            played = Counted(replace(schedule, arp_limit=LIMIT)).measure(5)
            assert played.two_s <= HEALED_S, schedule
