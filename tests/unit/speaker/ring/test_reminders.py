"""Which side of a partition announces its addresses again, and when."""

import pytest

from gossip.member import MemberState
from speaker.ring.members import SpeakerPods
from speaker.ring.reminders import Reminders
from speaker.ring.table import MemberTable
from tests.unit.speaker.builders import pod, view

ALIVE = MemberState.ALIVE
DEAD = MemberState.DEAD
LEFT = MemberState.LEFT


def reminded_at(*states, running_until=200, seconds=140, network=""):
    """The other speakers have these states from second 0 on. None: the ring has forgotten it."""
    reminders = Reminders()
    times = []
    members = [
        view("own", "own"),
        *(view(str(n), str(n), each) for n, each in enumerate(states) if each is not None),
    ]
    for now in range(seconds):
        pods = SpeakerPods(own_address="own")
        for n, each in enumerate(states):
            if each is ALIVE or now < running_until:
                pods.set_pod(pod(f"speaker-{n}", str(n), f"{network}{n}"))
        reminders.set_members(MemberTable("own", members), pods, now)
        due = reminders.take(now)
        if due:
            times.append(now)
    return times


@pytest.mark.parametrize("missing", [DEAD, None])
def test_the_larger_side_reminds_while_a_running_speaker_is_missing(missing):
    assert reminded_at(ALIVE, missing) == [6, 12, 24, 48, 78, 108, 138]


def test_a_ring_on_another_network_than_its_pods_misses_nobody():
    assert reminded_at(ALIVE, ALIVE, network="other-") == []


def test_the_reminders_end_when_kubernetes_notices_a_death():
    assert reminded_at(ALIVE, DEAD, running_until=45) == [6, 12, 24]


@pytest.mark.parametrize(
    "states", [(DEAD,), (DEAD, DEAD), (ALIVE, DEAD, DEAD), (ALIVE, LEFT), (ALIVE, ALIVE)]
)
def test_a_side_that_is_not_larger_and_a_restart_cause_none(states):
    assert reminded_at(*states) == []
