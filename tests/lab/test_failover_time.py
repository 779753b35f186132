"""On real packets, an address is back within a second after its node loses power.

That bounds a single run. The README's half second is a median, which tests/kube/test_relay.py checks.
"""

from pathlib import Path

import msgspec
import pytest

from tests.lab.support.scenario_runs import finish, start

pytestmark = [pytest.mark.alone, pytest.mark.timeout(300)]


def test_an_address_is_back_within_a_second_of_a_power_off(tmp_path: Path) -> None:
    facts = tmp_path / "facts.json"
    only = finish(start("power-off", facts), "power-off", facts, leeway=1)
    assert only.outage_s <= 1.0
    assert only.owner_before == only.victim != only.owner_after
    assert only.lost > 0
    # Each step leads to the next. The packet record and the log use clocks that were read together.
    detected, elected, announced, answered = msgspec.structs.astuple(only.phases)
    assert None not in (detected, elected, announced, answered)
    assert 0 < detected <= elected < answered
    assert detected < announced
    assert only.outage_s == pytest.approx(answered, abs=0.5)
    assert only.no_owner_s == pytest.approx(only.outage_s, abs=0.5)
