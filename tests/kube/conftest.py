"""A real control plane for each test module that asks for one.

A whole lab gets its own by `LabSettings(kubernetes="real")`.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest

from chaos.lab.kubernetes.jobs import JobRunner
from chaos.lab.kubernetes.plane import ControlPlane
from tests.contract.client import Api
from tests.contract.kubectl import Kubectl
from tests.contract.server import Endpoint

NAMESPACE = "metallb-system"
ROOT = Path(__file__).parents[2]
MANIFESTS = ROOT / "manifests"


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.path.is_relative_to(Path(__file__).parent):
            item.add_marker(pytest.mark.kube)
            if item.get_closest_marker("timeout") is None:
                item.add_marker(pytest.mark.timeout(300))


@pytest.fixture(scope="session")
def anyio_backend() -> str:
    return "asyncio"


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """An empty cluster without nodes, on loopback."""
    with ControlPlane(tmp_path_factory.mktemp("plane")) as found:
        yield found


@pytest.fixture
def jobs(plane: ControlPlane) -> Iterator[JobRunner]:
    """Runs the plane's Jobs, such as the chart's hook."""
    with JobRunner(plane) as found:
        yield found


@pytest.fixture(scope="module")
def api(plane: ControlPlane) -> Iterator[Api]:
    found = Api(Endpoint(plane.url, plane.token, plane.ca_pem, plane.kubeconfig))
    with found.http:
        yield found


@pytest.fixture(scope="module")
def kubectl(plane: ControlPlane) -> Kubectl:
    return Kubectl(plane.kubeconfig, plane.directory, NAMESPACE)


@pytest.fixture(scope="module")
def installed(plane: ControlPlane, kubectl: Kubectl) -> ControlPlane:
    """The cluster with vipring's manifests, and no configuration. No Pod runs."""
    kubectl("apply", *(f"--filename={MANIFESTS / name}.yaml" for name in ("namespace", "crds", "vipring")))
    kubectl("wait", "--for=condition=Established", "crd", "--all")
    return plane
