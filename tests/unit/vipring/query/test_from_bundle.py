"""`status` and `explain` read a bundle with --from."""

import json

import pytest
from typer.testing import CliRunner

from tests.clusters import snapshot
from tests.unit.vipring.health.snapshots import unserved
from vipring.cli import app
from vipring.health.bundle import Bundle
from vipring.kube import bundlefile

KNOWN = unserved(snapshot(4, 4, routed=2, dead=["n4"]), "noReadyEndpoint", "shop/broken")


@pytest.fixture
def run(tmp_path):
    path = tmp_path / "bundle.json.gz"
    bundlefile.write(path, Bundle(snapshot=KNOWN))
    return lambda *arguments: CliRunner().invoke(app, [*arguments, "--from", str(path)])


def test_status_has_the_findings_the_tables_and_the_time_of_the_bundle(run):
    said = run("status")
    assert (said.exit_code, said.stderr) == (1, f"vipring: as of {KNOWN.taken}\n")
    assert "NodeDown: node n4" in said.stdout
    assert "team-1/web-1" in said.stdout
    assert json.loads(run("status", "--json").stdout)["taken"] == KNOWN.taken


@pytest.mark.parametrize(
    ("arguments", "exit_code", "words"),
    [
        (["team-1/web-1"], 0, "announcing on eth0"),
        (["web-1", "-n", "team-1"], 0, "198.19.1.1  owner"),
        (["198.19.128.0"], 0, "by BGP from 3 nodes: n1, n2, n3"),
        (["shop/broken"], 1, "no ready endpoint"),
        (["shop/absent"], 1, "the bundle has no Service shop/absent"),
        (["198.19.7.7"], 1, "no Service has 198.19.7.7"),
        (["shop/broken", "--node", "n1"], 2, "excludes --url and --node"),
    ],
)
def test_explain_shows_what_the_bundle_holds(run, arguments, exit_code, words):
    said = run("explain", *arguments)
    assert (said.exit_code, words in said.output) == (exit_code, True)


@pytest.mark.parametrize(
    "option", ["--wait", "--watch", "--wait-rotated", "--wait-drained=n1", "--url=http://x"]
)
def test_a_bundle_cannot_be_waited_for(run, option):
    said = run("status", option)
    assert (said.exit_code, "exclude each other" in said.stderr) == (2, True)
