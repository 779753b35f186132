"""One entry in the table is all that a new annotation needs."""

import msgspec
import pytest

from cluster import annotations
from cluster.objects import ObjectMeta
from cluster.services.nearmisses import near_misses
from cluster.services.slim import read_announceable
from election.order import Order
from speaker.decide import views
from speaker.decide.decider import Decider
from tests.unit.speaker.builders import VIP, elect, service

TRIAL = "vipring.io/trial"


@pytest.fixture
def declare():
    yield lambda: annotations.declare(TRIAL, "Service", parser=annotations.flag)
    annotations.KEYS.pop(TRIAL, None)


def is_spread():
    document = msgspec.to_builtins(service("web", str(VIP)))
    document["metadata"]["annotations"] = {TRIAL: "true"}
    decider = Decider(node="n1", order=Order.CURRENT)
    elect(decider)
    decider.set_service(read_announceable("", msgspec.Raw(msgspec.json.encode(document))))
    while decider.pending:
        decider.take(0.0)
    return decider.spread(VIP) is not None


def test_a_declared_annotation_reaches_a_speakers_decision(declare, monkeypatch):
    monkeypatch.setattr(views, "SPREAD", TRIAL)
    assert not is_spread()
    declare()
    assert is_spread()


def test_its_bad_value_and_its_misspelt_key_are_reported(declare):
    declare()
    (bad,) = annotations.bad_values("Service", {TRIAL: "perhaps"})
    (misspelt,) = near_misses("Service", ObjectMeta(annotations={"vipring.io/triall": "true"}))
    assert f'{TRIAL}: must be "true" or "false"' in bad
    assert misspelt.endswith(f"did you mean the annotation {TRIAL}?")
