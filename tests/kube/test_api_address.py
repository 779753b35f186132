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
        crd("IPAddressPool", "metallb.io"),
        {"apiVersion": "v1", "kind": "Node", "metadata": metadata},
    ):
        kubectl("create", "-f", "-", stdin=json.dumps(tree))
    kubectl("wait", "--for=condition=Established", "crd", "--all")
    return kubectl


class Release:
    """A release without the address, beside a pool."""

    def __init__(self, plane, version, namespace, *flags):
        self.helm = Helm(version, plane.directory, plane.kubeconfig, namespace)
        self.kubectl = Kubectl(plane.kubeconfig, plane.directory, namespace)
        self.service = f"service/{namespace}-api"
        self.kubectl("create", "namespace", namespace)
        self.kubectl("create", "configmap", "config")
        self.upgrade(
            "--install", "--set=crds.enabled=false", f"--set=fullnameOverride={namespace}", *flags, address=""
        )

    def upgrade(self, *flags, address=ADDRESS, fails=False):
        value = f"--set=apiServer.address={address}"
        return self.helm(
            "upgrade", "vipring", CHART, "--no-hooks", "--reuse-values", value, *flags, fails=fails
        )

    def service_class(self):
        return self.kubectl.json(self.service)["spec"].get("loadBalancerClass")


@pytest.mark.parametrize(("version", "program"), [("helm3", "k3s"), ("helm4", "rke2")])
def test_a_new_service_gets_the_class_and_a_live_one_keeps_its_own(plane, system, version, program):
    release = Release(plane, version, f"servicelb-{version}")
    system("create", "-f", "-", stdin=SERVICE_LB.replace("k3s", program))
    assert "ServiceLB runs" in release.upgrade("--set=apiServer.ownClass=false")
    assert release.service_class() == API_CLASS
    system("delete", "daemonset/svclb-web")
    release.upgrade()
    assert release.service_class() == API_CLASS

    classless = release.kubectl.json(release.service)
    del classless["spec"]["loadBalancerClass"]
    release.kubectl("replace", "--force", "-f", "-", stdin=json.dumps(classless))
    release.upgrade(OWN_CLASS)
    assert release.service_class() is None


@pytest.mark.usefixtures("system")
def test_an_upgrade_that_would_take_the_address_away_is_refused(plane):
    """test_controller_update.py has the refusal under Helm 4, with a server's own address."""
    release = Release(plane, "helm3", "lost")
    release.upgrade(address="198.18.1.99")
    pool = {"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": {"name": "api"}}
    release.upgrade("--set=apiServer.extraPorts={9345}", f"--set-json=extraDeploy={json.dumps([pool])}")
    release.kubectl("annotate", release.service, "metallb.io/ip-allocated-from-pool=api")
    status = json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": ADDRESS}]}}})
    release.kubectl("patch", release.service, "--subresource=status", "--type=merge", f"--patch={status}")
    before = release.kubectl.json(release.service)

    forgetful = ("upgrade", "vipring", CHART, "--no-hooks", "--set=crds.enabled=false")
    refusals = [
        ("delete", release.helm(*forgetful, fails=True)),
        ("delete", release.helm(*forgetful, f"--set=apiServer.address={ADDRESS}", fails=True)),
        ("replace", release.upgrade(address="198.18.1.2", fails=True)),
        ("close port 6443 of", release.upgrade("--set=apiServer.port=443", fails=True)),
        ("close port 9345 of", release.upgrade("--set-json=apiServer.extraPorts=[]", fails=True)),
        ("delete the IPAddressPool api with", release.upgrade("--set-json=extraDeploy=[]", fails=True)),
        ("stop serving", release.upgrade("--set=loadBalancerClass=a.b/c", fails=True)),
    ]
    for harm, refusal in refusals:
        assert f"would {harm} the API servers' address {ADDRESS}," in refusal
        assert "delete service lost-api -n lost" in refusal
    assert release.kubectl.json(release.service) == before

    release.upgrade("--set=apiServer.extraPorts={9345,8132}")
    release.kubectl("annotate", "ipaddresspool/api", "helm.sh/resource-policy=keep")
    release.upgrade("--set-json=extraDeploy=[]")
    release.kubectl("delete", release.service)
    release.upgrade(address="")


@pytest.mark.usefixtures("system")
def test_without_the_charts_roles_an_upgrade_lists_no_services(plane):
    release = Release(plane, "helm3", "restricted", "--set=rbac.create=false")
    named = ["get", "create", "patch", "delete"]
    rules = [
        {"apiGroups": [""], "resources": ["services"], "verbs": named},
        {
            "apiGroups": [""],
            "resources": ["secrets", "configmaps", "serviceaccounts", "nodes"],
            "verbs": ["*"],
        },
        {
            "apiGroups": ["apps", "batch", "apiextensions.k8s.io", "discovery.k8s.io", "metallb.io"],
            "resources": ["*"],
            "verbs": ["*"],
        },
    ]
    role = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": {"name": "deployer"},
    }
    release.kubectl("create", "-f", "-", stdin=json.dumps(role | {"rules": rules}))
    release.kubectl("create", "clusterrolebinding", "deployer", "--clusterrole=deployer", "--user=deployer")
    as_deployer = "--kube-as-user=deployer"

    release.upgrade(as_deployer, address="")
    release.upgrade(as_deployer, "--set=apiServer.ownClass=false")
    assert release.service_class() == API_CLASS
    assert "would delete the API servers' address" in release.upgrade(as_deployer, address="", fails=True)
    release.kubectl("delete", release.service)
    release.upgrade(as_deployer, address="")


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
    kubeadm(f"{longer}:6443")
    assert "controlPlaneEndpoint" in release.upgrade(address=longer, fails=True)
    kubeadm(f"{ADDRESS}:6443")
    release.upgrade()
    system("delete", "configmap/kubeadm-config")
