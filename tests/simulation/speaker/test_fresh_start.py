"""After a random history, speakers decide, write and show the same as after a fresh start on its final state.

VIPRING_HISTORIES=1000 plays so many in each test; VIPRING_SEED=N begins with history N.
"""

import os

import pytest

from tests.seed import chosen_seed
from tests.simulation.speaker.decisions import Speaker
from tests.simulation.speaker.histories import compare
from tests.simulation.speaker.relay import FaultyCluster

HISTORIES = int(os.environ.get("VIPRING_HISTORIES", "0"))
pytestmark = pytest.mark.timeout(60 + 2 * HISTORIES)


def seeds(default_count):
    first = chosen_seed()
    return range(first, first + (HISTORIES or default_count))


def test_decisions_routes_and_announcements_do_not_depend_on_the_history():
    compare(Speaker, seeds(200))


def test_the_rules_of_the_relay_do_not_depend_on_the_history():
    compare(FaultyCluster, seeds(10))


# A change of a simulation's `Draw` gives these seeds other histories, so it needs new ones.
RARE = {
    "a Service leaves an address whose handover is then called off": (Speaker, 178),
    "a BGP address loses its last node, which is another one": (Speaker, 234),
    "a node loses its addresses while one port is not spread": (FaultyCluster, 15),
}


@pytest.mark.parametrize("name", RARE)
def test_a_rare_history(name):
    simulation, seed = RARE[name]
    compare(simulation, [seed])


def test_a_difference_is_reported_with_its_seed_and_only_the_steps_that_cause_it(monkeypatch):
    monkeypatch.setattr("speaker.decide.decider.Decider.remove_service", lambda *_: None)
    with pytest.raises(pytest.fail.Exception, match=r"(?s)^VIPRING_SEED=\d+\n.*delete_service") as failure:
        compare(Speaker, range(1, 100))
    assert "set_relaying" not in str(failure.value)
