"""The bundles that releases wrote still open, and say what they said then.

`record_bundle.py` describes the lab in which each was written.
"""

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

from chaos import released
from tests.lab.support.page_process import overview, running
from tests.recorded import record
from vipring.cli import app
from vipring.health import bundle

PHASES = {
    "47aa9022": {"lastHeard": -0.467, "suspected": -0.068, "declaredDead": -0.067, "elected": -0.067},
    "6c15b58c": {"lastHeard": -0.468, "suspected": -0.065, "declaredDead": -0.064, "elected": -0.064},
    "1c380372": {"lastHeard": -0.472, "suspected": -0.068, "declaredDead": -0.065, "elected": -0.065},
    "f52e6ceb": {"lastHeard": -0.481, "suspected": -0.082, "declaredDead": -0.075, "elected": -0.075},
    "dadc9bf4": {"lastHeard": -0.472, "suspected": -0.065, "declaredDead": -0.063, "elected": -0.063},
    "f25a5dcb": {"lastHeard": -0.474, "suspected": -0.069, "declaredDead": -0.067, "elected": -0.070},
    "ec75b38a": {"lastHeard": -0.471, "suspected": -0.074, "declaredDead": -0.068, "elected": -0.074},
    "fadd7e16": {"lastHeard": -0.468, "suspected": -0.064, "declaredDead": -0.063, "elected": -0.064},
    "fb2c3656": {"lastHeard": -0.477, "suspected": -0.072, "declaredDead": -0.071, "elected": -0.077},
    "0dbd8d40": {"lastHeard": -0.525, "suspected": -0.109, "declaredDead": -0.082, "elected": -0.110},
}
"""For each release with a bundle, the seconds from the announcement after the crash."""

pytestmark = pytest.mark.parametrize("commit", sorted({*PHASES, released.LATEST}))


def path(commit):
    return Path(__file__).with_name(f"bundle-{commit}.json.gz")


def read(commit, *words, status):
    done = CliRunner().invoke(app, [*words, "--from", str(path(commit))], catch_exceptions=False)
    assert done.exit_code == status, done.output
    return done.stdout


def test_it_has_all_parts(commit):
    saved = bundle.read(path(commit))
    assert (saved.written_by, saved.left_out) == (released.VERSIONS[commit], {})
    assert {"ConfigMap", "Pod", "Service"} <= {each["kind"] for each in saved.objects}
    assert any(saved.logs.values())


def test_doctor_finds_the_fault(commit):
    found = json.loads(read(commit, "doctor", "--json", status=1))
    faults = [(each["id"], each["services"]) for each in found["findings"] if each["severity"] != "note"]
    assert (found["verdict"], faults) == ("affected", [("UnknownPool", ["default/lost"])])
    assert [(each["address"], each["owner"], each["outcome"]) for each in found["connections"]] == [
        ("198.18.1.0", "n1", "connected"),
        ("198.18.1.1", "n2", "connected"),
        ("198.18.1.2", "n2", "connected"),
    ]
    assert "UnknownPool" in read(commit, "doctor", status=1)


def test_doctor_gives_every_finding(commit):
    for finding in json.loads(read(commit, "doctor", "--json", status=1))["findings"]:
        record("{severity} {id}: {object}: {cause}\n  {remedy}".format_map(finding))


def test_forecast_gives_what_it_can(commit):
    found = json.loads(read(commit, "forecast", "--json", status=0))
    record(*found["warnings"], *found["notes"])
    known = {each["name"]: each["today"]["at_least"] for each in found["rows"]}
    assert (known["default/echo-1"], found["left_out"]) == ("90s", ["default/lost"])


def test_timeline_finds_the_crash_and_the_return(commit):
    moves = json.loads(read(commit, "timeline", "echo-1", "--json", status=0))["moves"]
    away, back = (each for each in moves if each["cause"] != "assigned")
    assert [(each["from"], each["to"], each["cause"]) for each in (away, back)] == [
        ("n1", "n2", "nodeDead"),
        ("n2", "n1", "speakerJoined"),
    ]
    assert {each["name"]: each["at"] - away["at"] for each in away["phases"]} == pytest.approx(
        {**PHASES[commit], "announced": 0},
        abs=0.001,
    )
    assert "198.18.1.0" in read(commit, "timeline", status=0)


@pytest.mark.system
@pytest.mark.timeout(60)
def test_the_page_shows_it(commit):
    with running("ui", "--port", "0", "--from", str(path(commit))) as (_, url):
        shown = overview(url)
    assert shown["verdict"] == "affected"
    assert [(each["node"], each["state"]) for each in shown["speakers"]] == [("n1", "ready"), ("n2", "ready")]
