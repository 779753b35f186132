"""On real packets, both addresses of a Service are back within a second after their node loses power.

That bounds a single run. The README's half second is a median, which tests/kube/test_relay.py checks.
"""

from pathlib import Path

import msgspec
import pytest

from chaos.results import Result
from tests.lab.support.scenario_runs import finish, start

pytestmark = [pytest.mark.alone, pytest.mark.timeout(300)]


def test_an_address_is_back_within_a_second_of_a_power_off(tmp_path: Path) -> None:
    facts = tmp_path / "facts.json"
    only = finish(start("power-off", facts, "dual"), "power-off", facts, leeway=1)
    assert msgspec.json.decode(facts.read_bytes(), type=Result).family == "dual"
    outages = [only.facts["outage_ipv4_s"], only.facts["outage_ipv6_s"]]
    assert min(outages) > 0.1, "a client noticed nothing of a power-off"
    assert max(outages) == only.outage_s <= 1.0
    assert only.owner_before == only.victim != only.owner_after
    assert only.lost > 0
    # Each step leads to the next. The packet record and the log use clocks that were read together.
    detected, elected, announced, answered = msgspec.structs.astuple(only.phases)
    assert None not in (detected, elected, announced, answered)
    assert 0 < detected <= elected < answered
    assert detected < announced
    assert only.outage_s == pytest.approx(answered, abs=0.5)
    assert only.no_owner_s == pytest.approx(only.outage_s, abs=0.5)
