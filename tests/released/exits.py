"""Exit statuses, asked of the running program. No command here needs a cluster or a socket."""

import contextlib
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path

from typer.testing import CliRunner

from tests import clusters
from tests.released.source import ROOT
from vipring.cli import app
from vipring.health import bundle
from vipring.health.overview import EXIT_STATUS
from vipring.kube import bundlefile

BUNDLE = Path(__file__).with_name("bundle-47aa9022.json.gz")
"""What `vipring doctor --connect --bundle` of that commit wrote in a lab."""

_COMMANDS = (
    "--version",
    "--no-such-flag",
    "no-such-command",
    "controller --no-such-flag",
    "convert -f CONFIGMAP",
    "convert -f INVALID",
    "convert -f MISSING",
    "doctor --from BUNDLE",
    "doctor --from WELL",
    "doctor --from MISSING",
    "doctor --kubeconfig MISSING",
    "doctor --connect --kubeconfig MISSING",
    "doctor --pre --connect",
    "drill web --kubeconfig MISSING",
    "drill web --yes --kubeconfig MISSING",
    "drill a/b/c --yes --kubeconfig MISSING",
    "explain web --kubeconfig MISSING",
    "explain a/b/c --kubeconfig MISSING",
    "forecast --from BUNDLE",
    "forecast --from BUNDLE --max-outage 10s",
    "forecast --from BUNDLE --max-outage 1h",
    "forecast --kubeconfig MISSING",
    "manifests --offline --image vipring:1",
    "manifests --image vipring:1 --kubeconfig MISSING",
    "manifests --offline --image @",
    "members --kubeconfig MISSING",
    "members --from-logs INVALID",
    "members --from-logs MISSING",
    "migrate --kubeconfig MISSING",
    "migrate --dry-run --kubeconfig MISSING",
    "peers --kubeconfig MISSING",
    "plan",
    "plan -f CONFIGMAP",
    "plan -f INVALID",
    "plan -f MISSING",
    "plan --live --kubeconfig MISSING",
    "simulate --faults list",
    "simulate --faults MISSING",
    "speaker --no-such-flag",
    "status --kubeconfig MISSING",
    "status --wait --timeout 0 --kubeconfig MISSING",
    "status --wait --watch --kubeconfig MISSING",
    "timeline --from BUNDLE",
    "timeline no-such-name --from BUNDLE",
    "timeline --from WELL",
    "timeline --from MISSING",
    "timeline --since never --from BUNDLE",
    "timeline --kubeconfig MISSING",
)
"""A word in capitals is a file of `_files`. The bundle WELL has no journal."""

_INVALID = """
apiVersion: v1
kind: ConfigMap
metadata: {name: config, namespace: metallb-system}
data: {config: "address-pools: [{name: lan, protocol: layer2, addresses: [no address]}]"}
"""


def statuses() -> list[str]:
    """`vipring plan: 2`, and the status for each verdict of `status` and `doctor`."""
    found = [f"verdict {verdict}: {status}" for verdict, status in EXIT_STATUS.items()]
    with tempfile.TemporaryDirectory() as directory, _handlers_restored():
        files = _files(Path(directory))
        for command in _COMMANDS:
            words = [str(files.get(word, word)) for word in command.split()]
            # A traceback also ends with 1, and must not pass for a refusal.
            status = CliRunner().invoke(app, words, catch_exceptions=False).exit_code
            found.append(f"vipring {command}: {status}")
    return sorted(found)


def _files(directory: Path) -> dict[str, Path]:
    files = {name: directory / name for name in ("INVALID", "MISSING", "WELL")}
    files["INVALID"].write_text(_INVALID, encoding="utf-8")
    bundlefile.write(files["WELL"], bundle.Bundle(snapshot=clusters.snapshot()))
    return {**files, "BUNDLE": BUNDLE, "CONFIGMAP": ROOT / "manifests/example-config.yaml"}


@contextlib.contextmanager
def _handlers_restored() -> Iterator[None]:
    """`drill`, `migrate` and the resident processes set signal handlers for the rest of their lives."""
    before = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
