"""What a move does to a container's resources. tests/chart/test_manifests.py keeps the chart equal to it."""

import pytest

from tests.unit.vipring.migrate.installations import Installation
from tests.unit.vipring.migrate.paper import Paper

EXAMPLE = {"cpu": "100m", "memory": "100Mi"}
"""The limits that MetalLB's values suggest."""


def moved(speaker, controller):
    paper = Paper(Installation())
    paper.speaker.container["resources"] = speaker
    paper.controller.container["resources"] = controller
    move = paper.forward()
    paper.take(move.actions)
    return paper.speaker.container["resources"], paper.controller.container["resources"], move.notes


def test_a_limit_that_goes_or_rises_stays_as_the_request():
    speaker, controller, notes = moved({"limits": dict(EXAMPLE)}, {"limits": dict(EXAMPLE)})
    assert speaker == {"requests": EXAMPLE, "limits": {"memory": "256Mi"}}
    assert controller == {"requests": {"memory": "100Mi"}, "limits": {"cpu": "100m", "memory": "512Mi"}}
    assert sum("the request stays 100" in note for note in notes) == 3


@pytest.mark.parametrize("cpu", ["10m", "0"])
def test_the_users_requests_stay(cpu):
    requests = {"cpu": cpu, "memory": "64Mi"}
    speaker, _, _ = moved({"requests": dict(requests), "limits": dict(EXAMPLE)}, {})
    assert speaker["requests"] == requests


def test_only_a_speaker_gets_a_cpu_request_where_nothing_names_the_cpu():
    speaker, controller, notes = moved({"limits": {"memory": "1Gi"}}, {"limits": {"memory": "1Gi"}})
    assert speaker == {"requests": {"cpu": "50m"}, "limits": {"memory": "1Gi"}}
    assert controller == {"limits": {"memory": "1Gi"}}
    assert sum("a CPU request of 50m" in note for note in notes) == 1
