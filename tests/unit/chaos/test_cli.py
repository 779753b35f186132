"""The command line of chaos: listing, wrong usage. No lab is started."""

import subprocess
import sys
from collections.abc import Callable

import pytest
from typer.testing import CliRunner

from chaos import demo
from chaos.__main__ import RELAY_CASES, main
from chaos.scenarios import FIRST, SCENARIOS
from vipring.cli import app

pytestmark = pytest.mark.slow(seconds=1)


def test_list_names_every_scenario(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["list"]) == 0
    listed, hint = capsys.readouterr()
    lines = listed.splitlines()
    assert "python -m chaos.relay" in hint
    names = [line.split()[0] for line in lines]
    assert sorted(names) == sorted(SCENARIOS)
    assert tuple(names[: len(FIRST)]) == FIRST
    assert {"power-off", "hang-responder", "ring-cut-all", "api-down-long"} <= SCENARIOS.keys()
    assert all(SCENARIOS[line.split()[0]].summary in line for line in lines)


@pytest.mark.parametrize(
    ("arguments", "complaint"),
    [
        (["run", "power-of"], "did you mean power-off?"),
        (["run", "--nodes", "5", "zzz"], "allowed are those of `vipring chaos list`"),
        (["run", "power-off", "--nodes", "1"], "argument --nodes: allowed are 2 to 60, not '1'"),
        (["run", "power-off", "--repeat", "x"], "argument --repeat: allowed are 1 to 1000, not 'x'"),
        (["run", "power-off", "--services", "0"], "argument --services: allowed are 1 to 250, not '0'"),
        (
            ["run", "power-off", "--family", "ipv5"],
            "argument --family: allowed are ipv4, ipv6, dual, not 'ipv5'",
        ),
        (["run"], "run needs a SCENARIO"),
        (["power-off"], "choose from"),
    ],
)
def test_wrong_usage_names_the_option_and_what_is_allowed(
    arguments: list[str], complaint: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as caught:
        main(arguments)
    assert caught.value.code == 2
    assert complaint in capsys.readouterr().err


@pytest.mark.parametrize("family", ["ipv6", "dual"])
@pytest.mark.parametrize(
    ("scenario", "reason"),
    [
        (
            "vip-on-lo",
            "kernels answer NDP only for addresses of the interface that is asked, and never for those on lo",
        ),
    ],
)
def test_a_fault_that_ipv6_does_not_have_is_refused_in_one_line(
    family: str, scenario: str, reason: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["run", scenario, "--family", family]) == 2
    assert capsys.readouterr() == ("", f"chaos: {scenario}: allowed is --family ipv4: {reason}\n")


def test_behind_a_router_a_run_has_one_family(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["run", "bgp-power-off", "--family", "dual"]) == 2
    assert "allowed is --family ipv4 or ipv6" in capsys.readouterr().err


@pytest.mark.parametrize("command", [main, demo.main])
def test_help_has_examples(
    command: Callable[[list[str]], object], capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as caught:
        command(["--help"])
    assert caught.value.code == 0
    assert "examples:" in capsys.readouterr().out


def test_python_m_chaos_runs() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "chaos", "list"], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0
    assert RELAY_CASES in done.stderr
    assert "power-off" in done.stdout


def test_the_help_of_vipring_leads_to_the_list() -> None:
    runner = CliRunner()
    assert "\n  chaos " in runner.invoke(app, ["--help"]).stdout
    assert "vipring chaos run power-off" in runner.invoke(app, ["help", "chaos"]).stdout
    assert runner.invoke(app, ["chaos"]).stdout.startswith("power-off ")
