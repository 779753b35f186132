"""The generated pages say what was measured."""

import re
from pathlib import Path

import msgspec
import pytest

from bench import arp
from bench.compare.results import recorded
from bench.limits import Limit
from bench.pages import compare, cost, failover, marks, nodes, ring, scale, services, spread, switch, website
from chaos.results import Phases, Result, Run, conclude, summarise
from chaos.scenarios import SCENARIOS

RUNS = tuple(
    Run(
        vip="198.18.1.0",
        victim="n1",
        outage_s=outage_s,
        sent=1000,
        lost=140,
        owner_before="n1",
        owner_after="n2",
        two_owners_s=0.05,
        no_owner_s=0.55,
        phases=Phases(detected_s=0.5, announced_s=0.56),
        failure=failure,
    )
    for outage_s, failure in ((0.55, None), (0.6, None), (9.0, "not at rest"))
)


def result(scenario: str = "power-off", runs: tuple[Run, ...] = RUNS, **promise: float) -> Result:
    return conclude(
        Result(
            scenario, 5, 1, "0123456789ab", runs, summarise(runs), promise=promise, typical={"outage_s": 0.65}
        )
    )


@pytest.mark.parametrize(
    "page",
    [compare, cost, failover, nodes, ring, scale, services, spread, switch, website],
    ids=lambda page: page.__name__,
)
def test_a_page_says_what_was_measured(page) -> None:
    text = page.PAGE.read_text()
    assert page.rendered(text) == text, "python -m bench.pages"


def test_the_readme_says_what_was_measured() -> None:
    text = compare.README.read_text()
    assert compare.introduced(text) == text, "python -m bench.pages"
    assert compare.PICTURE.read_text() == compare.drawn(recorded()), "python -m bench.pages"


def test_another_result_changes_the_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rows = (arp.Row("speaker, 10 addresses", 2000, 2000, 200.0, 300.0, 400.0, 500.0),)
    limits = (Limit("p50", 200, 150, "us"), Limit("p99", 400, 5000, "us"))
    (tmp_path / "arp.json").write_bytes(msgspec.json.encode(arp.Facts("0123456789ab", rows, limits)))
    monkeypatch.setattr(cost, "RESULTS", tmp_path)
    page = f"before\n{marks.begin('bench.arp')}old\n{marks.END}after\n"
    text = marks.filled(page, {"bench.arp": cost.TABLES["bench.arp"]})
    assert "| speaker, 10 addresses | 2000 | 2000 | 200 | 300 | 400 | 500 |\n" in text
    assert "Commit 0123456, load average unknown. " in text
    assert "\nLimits exceeded: p50 (200 instead of 150 us).\n" in text
    assert "old" not in text
    assert text.startswith("before\n")
    assert text.endswith("after\n")


def test_a_page_without_the_place_of_a_table_is_an_error() -> None:
    place = f"{marks.begin('bench.arp')}{marks.END}"
    for page in ("", place + place, marks.begin("bench.arp")):
        with pytest.raises(ValueError, match=re.escape("one place for python -m bench.arp")):
            marks.filled(page, {"bench.arp": list})


def test_a_row_has_what_was_promised_found_and_broken() -> None:
    found = result(outage_s=1.0, two_owners_s=0.5, strays=0)
    (row,) = failover.figures([found])[2:]
    assert row == (
        "| power-off | 5 | 3, 1 failed | 550 ms (≤ 650 ms) / 600 ms (≤ 1.00 s) | 550 ms / 550 ms | 50 ms / 50 ms (≤ 500 ms)"
        " | 140 / 140 | 560 ms / 560 ms | stray frames - | **no** |"
    )
    assert "* power-off, run 3: not at rest" in failover.complaints([found])
    ipv6 = msgspec.structs.replace(found, family="ipv6")
    assert failover.figures([ipv6])[2:] == [row.replace("| power-off |", "| power-off, ipv6 |")]


def test_writes_at_rest_are_shown_where_there_were_some() -> None:
    quiet, loud = (tuple(msgspec.structs.replace(run, calm_writes=n) for run in RUNS[:2]) for n in (0, 2))
    assert failover.further(result(runs=quiet, calm_writes=0)) == "-"
    assert failover.further(result(runs=loud, calm_writes=0)) == "API writes at rest 2 / 2 (≤ 0)"
    assert failover.further(result(calm_writes=0)) == "API writes at rest -"


def test_every_scenario_is_listed_with_its_promises() -> None:
    listed = failover.scenarios()
    assert [line.split(" | ")[0] for line in listed[2:]] == [f"| {name}" for name in SCENARIOS]
    (power_off,) = [line for line in listed if line.startswith("| power-off |")]
    assert power_off.endswith(
        " | median outage ≤ 650 ms; outage ≤ 1.00 s; all announced after ≤ 1.00 s; no owner at a stretch ≤ 1.00 s |"
    )


def test_the_scenarios_that_stand_for_faults_are_there() -> None:
    page = failover.PAGE.read_text()
    outages = page.partition("## Layer 2")[2].partition("## Results")[0]
    named = re.findall(r"`([a-z0-9-]+)`", outages)
    assert len(named) > 10
    assert set(named) <= SCENARIOS.keys()
