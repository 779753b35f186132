"""What the chart refuses for the API servers' address, on a real API server."""

import json

import pytest

from cluster.classes import API_CLASS
from tests.chart.helm import CHART, VERSIONS, Helm
from tests.contract.kubectl import Kubectl
from tests.kube.metallb_chart import crd
from tests.kube.nodeless import SERVICE_LB

pytestmark = pytest.mark.slow(seconds=10)

ADDRESS = "198.18.1.1"
OWN_CLASS = "--set=apiServer.ownClass=true"


@pytest.fixture(scope="module")
def system(plane):
    """kube-system of a k3s with one server."""
    kubectl = Kubectl(plane.kubeconfig, plane.directory, "kube-system")
    metadata = {"name": "s1", "labels": {"node-role.kubernetes.io/control-plane": ""}}
    for tree in (
        crd("Addon", "k3s.cattle.io", "v1"),
        {"apiVersion": "v1", "kind": "Node", "metadata": metadata},
    ):
        kubectl("create", "-f", "-", stdin=json.dumps(tree))
    kubectl("wait", "--for=condition=Established", "crd", "--all")
    return kubectl


class Release:
    """A release without the address, beside a pool."""

    def __init__(self, plane, version, namespace):
        self.helm = Helm(version, plane.directory, plane.kubeconfig, namespace)
        self.kubectl = Kubectl(plane.kubeconfig, plane.directory, namespace)
        self.service = f"service/{namespace}-api"
        self.kubectl("create", "namespace", namespace)
        self.kubectl("create", "configmap", "config")
        self.upgrade(
            "--install", "--set=crds.enabled=false", f"--set=fullnameOverride={namespace}", address=""
        )

    def upgrade(self, *flags, address=ADDRESS, fails=False):
        value = f"--set=apiServer.address={address}"
        return self.helm(
            "upgrade", "vipring", CHART, "--no-hooks", "--reuse-values", value, *flags, fails=fails
        )

    def service_class(self):
        return self.kubectl.json(self.service)["spec"].get("loadBalancerClass")


@pytest.mark.parametrize("version", VERSIONS)
def test_beside_service_lb_only_a_service_with_a_class_is_created(plane, system, version):
    release = Release(plane, version, f"servicelb-{version}")
    release.upgrade()
    system("create", "-f", "-", stdin=SERVICE_LB)
    release.upgrade()
    release.helm("rollback", "vipring", "--no-hooks")
    assert release.service_class() is None

    release.kubectl("delete", release.service)
    assert "apiServer.ownClass=true" in release.upgrade(fails=True)
    assert not release.kubectl("get", release.service, "--ignore-not-found")
    release.upgrade(OWN_CLASS)
    assert release.service_class() == API_CLASS
    system("delete", "daemonset/svclb-web")


@pytest.mark.parametrize("version", VERSIONS)
def test_kubeadms_endpoint_is_refused_unless_the_release_has_it_already(plane, system, version):
    def kubeadm(endpoint):
        text = json.dumps({"apiServer": {"certSANs": [ADDRESS]}, "controlPlaneEndpoint": endpoint})
        tree = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubeadm-config"}}
        system("apply", "-f", "-", stdin=json.dumps(tree | {"data": {"ClusterConfiguration": text}}))

    release = Release(plane, version, f"kubeadm-{version}")
    for endpoint, address in {
        f"{ADDRESS}:6443": ADDRESS,
        ADDRESS: ADDRESS,
        "[2001:2::A]:6443": "2001:2::a",
        "2001:2::50": "2001:2::50",
    }.items():
        kubeadm(endpoint)
        assert "controlPlaneEndpoint" in release.upgrade(address=address, fails=True)

    longer = f"{ADDRESS}0"
    kubeadm(f"{longer}:6443")
    release.upgrade()
    assert "controlPlaneEndpoint" in release.upgrade(address=longer, fails=True)

    kubeadm(f"{ADDRESS}:6443")
    release.upgrade()
    release.kubectl("delete", release.service)
    release.upgrade(OWN_CLASS)
    system("delete", "configmap/kubeadm-config")
