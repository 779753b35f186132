"""Who pings which dead members, and what follows an answer."""

import pytest

from gossip.fastlane.circle import WATCHERS
from gossip.fastlane.healing import _MAX, _OFTEN_S, _SELDOM_FOR_S, _SYNC_PAUSE_S
from gossip.outputs import OpenStream
from gossip.wire.messages import Dead, Ping, Suspect
from tests.unit.gossip.helpers import alive
from tests.unit.gossip.lane_bench import META, PACE_S
from tests.unit.gossip.monitor_bench import MonitorBench

PERIOD = _OFTEN_S / PACE_S


def declare(ring, *names):
    ring.tell(ring.after[0], *(Dead(2, name, "me", fast=True) for name in names))


def run_and_list_pinged_dead(ring, periods=1.1):
    pings = ring.run(periods * PERIOD).of(Ping)
    members = ring.node.members()
    return [each.node for each in pings if not (each.node in members and members[each.node].state.present)]


def test_each_dead_member_is_pinged_in_its_own_period_until_it_is_given_up():
    ring = MonitorBench()
    first, second = ring.before[:2]
    declare(ring, first)
    ring.run(PERIOD / 2)
    declare(ring, second)
    ring.revive(ring.after[0])
    assert [run_and_list_pinged_dead(ring, 0.51) for _ in range(4)] == [[first], [second]] * 2
    ring.now += _SELDOM_FOR_S
    ring.step()
    assert not ring.node.sizes()["members asked after"]


def test_answers_start_a_state_exchange_at_once_but_at_a_limited_rate():
    ring = MonitorBench()
    declare(ring, ring.before[0])
    assert ring.run(1.1 * PERIOD).of(OpenStream)
    assert len(ring.run(_SYNC_PAUSE_S / PACE_S).of(OpenStream)) == 1


@pytest.mark.parametrize("monitored", [False, True])
def test_a_distant_dead_member_is_pinged_only_if_it_was_monitored(monitored):
    ring = MonitorBench()
    name = ring.before[WATCHERS]
    ring.down = {name}
    ring.tell(ring.after[0], Suspect(1, name, ring.after[0], fast=monitored))
    declare(ring, name)
    assert run_and_list_pinged_dead(ring) == [name] * monitored


@pytest.mark.parametrize("ours", [0, 1])
def test_other_programs_share_the_pings_only_if_no_other_member_runs_vipring(ours):
    ring = MonitorBench()
    for name in ring.after[ours:]:
        ring.revive(name, meta=b"")
    far, near, now_near = (ring.before[place] for place in (WATCHERS + 1, 0, WATCHERS))
    declare(ring, far, near, now_near)
    assert run_and_list_pinged_dead(ring) == [far] * ours + [near, now_near]


def test_only_the_latest_dead_are_pinged_until_a_live_member_has_their_address():
    ring = MonitorBench(1)
    names = [f"old{number}" for number in range(_MAX + 1)]
    ring.down = {"n77"}
    for name in names:
        ring.hear(alive(name, 77))
    for name in names:
        declare(ring, name)
    assert run_and_list_pinged_dead(ring) == names[1:]
    ring.hear(alive("new", 77, meta=META))
    assert not run_and_list_pinged_dead(ring)
