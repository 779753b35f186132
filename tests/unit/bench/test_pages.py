"""The generated pages say what was measured."""

import json
import re

import msgspec
import pytest

from bench import failover as failover_command
from bench import failover_table, plan
from bench.compare.results import recorded
from bench.pages import (
    compare,
    connections,
    cost,
    failover,
    marks,
    scale,
    visitors,
    website,
)
from chaos.results import Phases, Result, Run, conclude, summarise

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
    [compare, connections, cost, failover, scale, visitors, website],
    ids=lambda page: page.__name__,
)
def test_a_page_says_what_was_measured(page) -> None:
    text = page.PAGE.read_text()
    assert marks.filled(text, page.TABLES) == text, "python -m bench.pages"


def test_the_readme_says_what_was_measured() -> None:
    text = compare.README.read_text()
    assert marks.filled(text, compare.README_TABLES) == text, "python -m bench.pages"
    assert compare.PICTURE.read_text() == compare.drawn(recorded()), "python -m bench.pages"


def test_the_versions_below_a_table_are_ordered_as_numbers() -> None:
    _, line = marks.origin("scale", [("0.10.0", "a"), ("0.9.0", "c"), ("0.9.0", "b")], [1.0])
    assert "vipring 0.9.0 (b), vipring 0.9.0 (c), vipring 0.10.0 (a)," in line


def test_a_page_without_the_place_of_a_table_is_an_error() -> None:
    place = f"{marks.begin('relay')}{marks.END}"
    for page in ("", place + place, marks.begin("relay")):
        with pytest.raises(ValueError, match=re.escape("one place for relay")):
            marks.filled(page, {"relay": list})


def test_a_row_has_what_was_promised_found_and_broken() -> None:
    found = result(outage_s=1.0, two_owners_s=0.5, strays=0)
    (row,) = failover_table.figures([found])[2:]
    assert row == (
        "| power-off | 5 | 3, 1 failed | 550 ms (≤ 650 ms) / 600 ms (≤ 1.00 s)"
        " | 550 ms / 550 ms | 50 ms / 50 ms (≤ 500 ms)"
        " | 140 / 140 | 560 ms / 560 ms | stray frames - | **no** |"
    )
    ipv6 = msgspec.structs.replace(found, family="ipv6")
    assert failover_table.figures([ipv6])[2:] == [row.replace("| power-off |", "| power-off, ipv6 |")]


def test_writes_at_rest_are_shown_where_there_were_some() -> None:
    quiet, loud = (tuple(msgspec.structs.replace(run, calm_writes=n) for run in RUNS[:2]) for n in (0, 2))
    assert failover_table.further(result(runs=quiet, calm_writes=0)) == "-"
    assert failover_table.further(result(runs=loud, calm_writes=0)) == "API writes at rest 2 / 2 (≤ 0)"
    assert failover_table.further(result(calm_writes=0)) == "API writes at rest -"


def test_published_outages_show_failed_and_missing_runs(tmp_path, monkeypatch) -> None:
    def measure(name, *_, **__):
        if name == "power-off":
            plan.file_of(name).write_bytes(msgspec.json.encode(result(outage_s=1.0)))
        return name == "power-off"

    monkeypatch.setattr(plan, "RESULTS", tmp_path)
    monkeypatch.setattr(failover_command, "measure", measure)
    monkeypatch.setattr(failover_command, "commit", lambda: "0123456789ab")
    file = tmp_path / "outages.json"
    assert failover_command.main(["--published", f"--json={file}"]) == 1
    text = "\n".join(failover.outages({"version": "9.9", "load": 1, **json.loads(file.read_text())}))
    assert "(`power-off`) | 3 | 0.57 (0.60) |" in text
    assert "vipring 9.9 (0123456)" in text
    assert "power-off, run 3: not at rest" in text
    assert "hang: not measured" in text
