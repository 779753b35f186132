"""`--from example` shows the recorded power cut that docs/reference/try.md describes.

If a command needs something that the recording lacks, `make example` renews it.
"""

import gzip
import json
import re
from ipaddress import ip_address, ip_network
from pathlib import Path

import pytest
from typer.testing import CliRunner

from tests.lab.support.page_process import overview, running
from vipring import manifests
from vipring.cli import app
from vipring.health import bundle
from vipring.health.overview import overview as overview_of

RENEW = "run `make example`"
GAPS = re.compile(
    r"\b404 |older than|\blacks?\b|missing|unknown|not (be )?(read|checked)\b|left out|no current journal",
    re.IGNORECASE,
)
"""The words with which the commands say that their input is incomplete."""


@pytest.fixture(autouse=True)
def _outside_the_checkout(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*words):
    done = CliRunner().invoke(app, [*words, "--from", "example"], catch_exceptions=False)
    assert done.exit_code == 0, done.output
    return done


def document(*words):
    return json.loads(run(*words, "--json").stdout)


def test_it_has_every_part():
    saved = bundle.read(Path("example"))
    snapshot = saved.snapshot
    gaps = saved.left_out, saved.journals.problems, snapshot.unread, snapshot.topology.unread
    assert not any([*gaps, snapshot.inspection.unchecked]), RENEW
    assert {"IPAddressPool", "L2Advertisement", "Pod", "Service"} <= {each["kind"] for each in saved.objects}
    for processes in (snapshot.speakers, snapshot.controllers, snapshot.reporters):
        assert len(processes) > 1
        assert all(each.status and saved.logs[f"{each.pod.node}/{each.pod.name}"] for each in processes)


@pytest.mark.parametrize("command", ["doctor", "forecast", "forecast --all", "timeline", "timeline traefik"])
def test_no_command_misses_anything(command):
    assert not GAPS.search(" ".join(run(*command.split()).output.split())), RENEW


def test_doctor_finds_only_the_single_replica():
    found = document("doctor")
    assert [(each["id"], each["severity"]) for each in found["findings"]] == [("SingleNodeService", "note")]
    assert [each["outcome"] for each in found["connections"]] == ["connected"] * 4


def test_the_forecast_has_a_long_outage_only_for_the_single_replica():
    found = document("forecast")
    assert (found["warnings"], found["left_out"]) == ([], []), RENEW
    outages = {each["name"]: each["today"]["outage"] for each in found["rows"]}
    wiki_outage = outages.pop("wiki.test")
    assert wiki_outage == "7m"
    assert len(outages) == 6
    assert set(outages.values()) <= {"2s", "10s"}
    assert "kubectl scale deployment/wiki" in found["steps"][0]["command"]


def test_the_timeline_has_the_power_cut_and_the_return(tmp_path):
    (tmp_path / "example").mkdir()
    away, back = (each for each in document("timeline", "traefik")["moves"] if each["cause"] != "assigned")
    assert (away["from"], away["cause"], back["to"]) == ("n1", "nodeDead", "n1")
    text = run("timeline").stdout
    assert re.search(r"n1 stopped answering; (0\.\d+ s to )?0\.\d+ s without an owner", text), RENEW
    assert "the reporter marked" in text
    assert "were reset" in text


def test_the_pages_overview_is_healthy():
    shown = overview_of(bundle.read_snapshot(Path("example")))
    assert (shown.verdict, [each.state for each in shown.speakers]) == ("well", ["ready"] * 3)


def test_it_holds_nothing_of_the_machine_that_recorded_it():
    text = gzip.decompress(manifests.path("example-bundle.json.gz").read_bytes()).decode()
    paths = set(re.findall(r"(?<![\w.:/-])/[\w.-]+/[\w./-]+", text))
    assert {each for each in paths if not each.startswith(("/api/", "/apis/"))} <= {"/etc/ml_secret_key"}
    assert not re.findall(r"[\w+=]{33,}|-----BEGIN", text), "this looks like a key or a token"
    addresses = set(map(ip_address, re.findall(r"\b\d+\.\d+\.\d+\.\d+\b", text)))
    assert [each for each in addresses if not (each.is_loopback or each in ip_network("198.18.0.0/15"))] == []


def test_a_file_of_that_name_takes_precedence(tmp_path):
    (tmp_path / "example").write_text("mine")
    assert (
        "example: it is not a support bundle"
        in CliRunner().invoke(app, ["doctor", "--from", "example"]).output
    )


@pytest.mark.system
def test_the_page_shows_it():
    with running("ui", "--port", "0", "--from", "example") as (_, url):
        speakers = overview(url)["speakers"]
    assert {each["node"]: each["state"] for each in speakers} == {"n1": "ready", "n2": "ready", "n3": "ready"}
