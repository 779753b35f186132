"""The contract suite holds on a real API server too, so the embedded one is measured against the truth."""

import os
import subprocess
import sys

from chaos.lab.kubernetes.plane import ControlPlane
from tests.kube.conftest import ROOT

OWN_SERVERS = ("kubectl", "kubeconfig", "trust")
"""These modules start servers of their own, whatever the environment says."""


def test_the_contract_suite_passes(plane: ControlPlane) -> None:
    # A server that has run since its store was empty finds no version too old.
    plane.stop_server()
    plane.start_server()
    server = {
        "VIPRING_API_URL": plane.url,
        "VIPRING_API_TOKEN": plane.token,
        "VIPRING_API_CA": str(plane.directory / "ca.crt"),
    }
    left_out = [f"--ignore=tests/contract/test_{name}.py" for name in OWN_SERVERS]
    command = [sys.executable, "-m", "pytest", "-q", "tests/contract", *left_out]
    assert subprocess.run(command, cwd=ROOT, env=os.environ | server, check=False).returncode == 0
