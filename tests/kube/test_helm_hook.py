"""The chart over a release of MetalLB, on a real API server without nodes.

Only the hook's Pod runs, with its own rights.
"""

import json
import subprocess
import sys

import pytest
import yaml

from chaos.lab.kubernetes.plane import HOUSEKEEPING, ControlPlane
from tests.chart.helm import CHART
from tests.kube import metallb_chart
from tests.kube.metallb_chart import sync
from tests.kube.nodeless import SERVICE_LB, identity, migrate
from tests.kube.release import Release
from tests.unit.vipring.migrate.installations import thing
from vipring.kube.objects import CRD, ref_of

SLOW = pytest.mark.slow(seconds=20)
K3S = metallb_chart.crd("Addon", "k3s.cattle.io", "v1")


def either(usual):
    """Both versions of Helm; the other one as a slow test."""
    versions = [pytest.param(each, marks=[] if each == usual else SLOW) for each in ("helm3", "helm4")]
    return pytest.mark.parametrize("version", versions)


@pytest.fixture
def plane(tmp_path_factory):
    """One for each test, because deleted CRDs can linger for minutes.

    It makes the controller's Pods, which stay Pending.
    """
    controllers = (*HOUSEKEEPING, "daemonset", "deployment", "replicaset")
    with ControlPlane(tmp_path_factory.mktemp("plane"), controllers=controllers) as found:
        yield found


@pytest.fixture
def release(plane, jobs, tmp_path):
    return lambda version, minor=16, mode="native": Release(plane, tmp_path, version, minor, mode)


@pytest.mark.parametrize(
    ("version", "minor", "moved_before"), [("helm4", 15, False), pytest.param("helm3", 16, True, marks=SLOW)]
)
def test_frr_k8s_with_a_peer_goes_by_keep_helm(plane, release, version, minor, moved_before):
    old = release(version, minor, "frr-k8s").install()
    before = old.state()
    assert "vipring migrate --keep-helm" in old.refused()
    if moved_before:
        migrate(plane, old.helm.namespace)
    migrate(plane, old.helm.namespace, "--keep-helm")
    assert all(name.startswith(CRD) for name in old.state().keys() - before.keys())
    old.upgrade()
    old.runs_vipring(before)
    old.roll_back_and_check(before)


@either("helm3")
def test_there_and_back_with_the_values_of_the_release(release, version, jobs):
    """Helm 4 applies on the server, and fails on the controller's certificate and on fields that the hook keeps."""
    old = release(version, 14, "frr").install(without=["BGPPeer"])
    old.kubectl("create", "-f", "-", stdin=json.dumps(K3S))
    old.kubectl("wait", "--for=condition=Established", "crd", "--all")
    old.kubectl("create", "--namespace=kube-system", "-f", "-", stdin=SERVICE_LB)
    before = old.state()
    assert "ServiceLB runs" in old.upgrade("--reuse-values")
    old.runs_vipring(before)
    assert "Stop MetalLB's controller" in jobs.logs[-1]
    old.kubectl("delete", "--namespace=kube-system", "daemonset/svclb-web")
    assert "ServiceLB" not in old.upgrade()
    assert jobs.logs[-1].splitlines() == [
        "note: the chart ignores these values: webhooks",
        "vipring: done: Helm can apply the chart",
    ]
    old.roll_back_and_check(before)
    lease = (
        "patch",
        "leases/vipring-controller",
        f"--as=system:serviceaccount:{old.helm.namespace}:metallb-controller",
    )
    old.kubectl("auth", "can-i", *lease, fails=True)


@either("helm4")
def test_a_wrong_image_and_a_refusal_change_nothing(release, version):
    old = release(version, 13).install()
    old.kubectl("create", "configmap", "bgpextras", "--from-literal=extras=router bgp 64500")
    before = old.state()
    old.refused("--set=image.repository=missing", "--timeout=2s")
    said = old.refused()
    assert "error: ConfigMap bgpextras: vipring has no FRR that could read it: delete it" in said
    assert said.endswith("vipring: nothing was touched\n")

    old.kubectl("delete", "configmap", "bgpextras")
    old.upgrade()
    old.runs_vipring(before)
    assert not old.kubectl("get", "jobs", "-o", "name")


@SLOW
def test_a_node_without_an_image_stops_the_move_but_no_upgrade(plane, release):
    old = release("helm4").install(without=["BGPPeer"])
    labels = {"kubernetes.io/arch": "s390x", "kubernetes.io/os": "linux"}
    old.kubectl("create", "-f", "-", stdin=json.dumps(thing("Node", "", "big", {"labels": labels})))
    before = old.state()
    said = old.refused()
    assert "no image for s390x, and the speaker could run on big" in said
    assert "go in the value hook.args" in said

    words = "migrate", "--dry-run", "--json", f"--kubeconfig={plane.kubeconfig}", "-n", old.helm.namespace
    for flags, count in (((), 2), (("--skip-architecture=s390x",), 0)):
        done = subprocess.run(
            [sys.executable, "-m", "vipring", *words, *flags], capture_output=True, check=False
        )
        assert len(json.loads(done.stdout)["refusals"]) == count

    old.upgrade("--set=hook.args={--skip-architecture=s390x}")
    old.runs_vipring(before)
    old.upgrade("--reset-values")


@SLOW
def test_helm_3_rolls_back_an_upgrade_that_failed_halfway(release):
    old = release("helm3").install()
    before = old.state()
    assert "Deployment" in old.upgrade("--set=controller.priorityClassName=NOT_A_NAME", fails=True)
    assert "/vipring:" in old.kubectl("get", "daemonsets", "-o", "yaml")
    old.roll_back_and_check(before)


@SLOW
def test_frr_k8s_without_peers_goes_with_the_release(release):
    old = release("helm3", 16, "frr-k8s").install(without=["BGPPeer"])
    before = old.state()
    old.upgrade()
    old.runs_vipring(before)
    assert not [name for name in old.state() if "frr" in name]
    old.roll_back_and_check(before)


@pytest.mark.slow(seconds=40)
def test_a_corrected_file_leaves_helm_no_pod_template_to_change(plane, release, tmp_path):
    old = release("helm4", 16, "frr-k8s").install(without=["BGPPeer"])
    before = old.state()
    right = old.helm("get", "manifest", "metallb")
    old.upgrade()

    def migrate_back_to(text):
        (tmp_path / "metallb.yaml").write_text(text)
        migrate(plane, old.helm.namespace, "--back", f"--to={tmp_path / 'metallb.yaml'}")
        return old.kubectl.json("daemonsets,deployments")["items"]

    migrate_back_to(
        right.replace("      containers:", "      nodeSelector: {rack: wrong}\n      containers:")
    )
    workloads = migrate_back_to(right)
    for tree in workloads:
        assert tree["spec"] == before[str(ref_of(tree))]["spec"]
    repeated = migrate_back_to(right)
    assert [*map(identity, repeated)] == [*map(identity, workloads)]
    old.roll_back_and_check(before)


@SLOW
def test_an_umbrella_chart_changes_its_pool_in_the_same_upgrade(release, tmp_path):
    old = release("helm4").install()
    umbrella = tmp_path / "umbrella"
    (umbrella / "templates").mkdir(parents=True)
    old.helm("package", CHART, f"--destination={umbrella / 'charts'}")
    dependency = {"name": "vipring", "alias": "metallb", "version": "*"}
    about = {"apiVersion": "v2", "name": "network", "version": "1.0.0", "dependencies": [dependency]}
    (umbrella / "Chart.yaml").write_text(json.dumps(about))
    pool = thing("IPAddressPool", "", "second", spec={"addresses": ["198.18.1.0/28"]})
    (umbrella / "templates" / "pool.yaml").write_text(yaml.safe_dump(pool))
    before = old.state()
    old.upgrade(chart=umbrella)
    old.runs_vipring(before)
    old.kubectl("get", "ipaddresspool", "second")


def test_rendered_and_applied_at_every_sync_without_pruning(release, jobs):
    old = release("helm3")
    old.kubectl("create", "namespace", old.helm.namespace)
    sync(old, old.chart, "--set=webhooks=false")
    old.kubectl("wait", "--for=condition=Established", "crd", "--all")
    old.kubectl("create", "-f", "-", stdin="\n".join(map(json.dumps, old.metallb.configuration(()))))
    metallb_chart.act_as_controller(old.kubectl)
    sync(old, old.chart)
    before = old.state()

    assert not sync(old, CHART, "--set=crds.enabled=false")
    assert "with all their objects: set crds.enabled=true" in jobs.logs[-1]
    assert old.state() == before
    assert sync(old, CHART)
    old.runs_vipring(before)
    after = old.state()
    assert sync(old, CHART)
    assert old.state() == after
    assert sync(old, old.chart)


@SLOW
def test_the_secret_is_created_once(release, jobs):
    new = release("helm4")
    new.helm("install", "metallb", CHART, "--create-namespace")
    secret = new.kubectl.json("secret/metallb-memberlist")
    assert len(secret["data"]["secretkey"]) > 128
    assert secret["data"]["secretkey"] not in jobs.logs[-1]
    new.helm("uninstall", "metallb")
    new.helm("install", "metallb", CHART)
    assert new.kubectl.json("secret/metallb-memberlist") == secret
