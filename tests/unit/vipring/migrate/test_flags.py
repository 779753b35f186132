"""--skip-admission, from the command line to the refusal that it lifts. The cluster exists only on paper."""

from copy import deepcopy
from unittest.mock import AsyncMock

import msgspec
import pytest
from typer.testing import CliRunner

from chaos.lab.kubeconfig import kubeconfig_text
from cluster.api.client import ApiClient
from tests.unit.vipring.migrate.installations import thing
from tests.unit.vipring.migrate.situations import FRR, IMAGE, chart, installed
from vipring.cli import app
from vipring.migrate import command, hookcommand, rehearsal, shell

TOO_LOW = thing(
    "LimitRange", "lb", "tight", spec={"limits": [{"type": "Container", "max": {"memory": "64Mi"}}]}
)


class OnPaper(shell.Cluster):
    """Has MetalLB's objects, and passes every check but that of admission."""

    _lacking = AsyncMock(side_effect=lambda _: [])
    _rehearse = AsyncMock(return_value=[])
    _samples = AsyncMock(return_value={})
    _get = AsyncMock(return_value={})
    take = AsyncMock()

    async def _read(self, _lists):
        return deepcopy(installed(FRR))

    async def _plan_and_check(self, _cluster, planned_with, *_, **__):
        return planned_with(())


@pytest.fixture(autouse=True)
def _limited_namespace(monkeypatch, tmp_path):
    async def listed(_client, ref, _model):
        return [TOO_LOW] if ref.kind == "LimitRange" else []

    (tmp_path / "kubeconfig").write_text(kubeconfig_text("http://127.0.0.1:1", "", "none"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setenv("VIPRING_CHART", msgspec.json.encode(chart(FRR)).decode())
    monkeypatch.setattr(ApiClient, "list", AsyncMock(return_value=([], "")))
    monkeypatch.setattr(command, "Cluster", OnPaper)
    monkeypatch.setattr(hookcommand, "Cluster", OnPaper)
    monkeypatch.setattr(rehearsal, "listed", listed)
    monkeypatch.setattr(command, "end_as_interrupted", lambda: None)


@pytest.mark.parametrize(
    "words", [["migrate", "--yes", "-n", "lb", f"--image={IMAGE}"], ["helm-hook"]], ids=str
)
def test_a_limit_that_would_reject_the_pods_stops_the_command_unless_it_is_skipped(words):
    refused = CliRunner().invoke(app, words, catch_exceptions=False)
    assert (refused.exit_code, "LimitRange tight" in refused.stderr) == (1, True), refused.stderr
    skipped = CliRunner().invoke(app, [*words, "--skip-admission"], catch_exceptions=False)
    assert skipped.exit_code == 0, skipped.stderr
