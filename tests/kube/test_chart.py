"""A release of the chart from installation to removal, on a real API server.

test_helm_hook.py begins with MetalLB's.
"""

import itertools
import json

import anyio
import pytest

from chaos.lab.kubernetes.audit import AuditLog
from chaos.lab.kubernetes.plane import HOUSEKEEPING, ControlPlane
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from tests.chart.helm import CHART, MANIFESTS, VERSIONS, Helm, hook_job, objects
from tests.contract.kubectl import Kubectl
from tests.kube.metallb_chart import crd, sync
from tests.lab.support.strangers import assert_nothing_leaks
from tests.unit.vipring.migrate.installations import thing

NUMBERS = itertools.count()
KINDS = (
    "daemonsets,deployments,serviceaccounts,roles,rolebindings,"
    "clusterroles,clusterrolebindings,configmaps,networkpolicies,jobs"
)
POOL = thing("IPAddressPool", "", "pool", spec={"addresses": ["198.18.1.240/28"]})
PEER = thing("BGPPeer", "", "router", spec={"myASN": 64512, "peerASN": 64513, "peerAddress": "198.18.0.1"})
CHANGES = (
    "--set=speaker.relay=off,speaker.excludeInterfaces.enabled=false,controller.replicas=3",
    "--set=networkpolicies.enabled=true",
)
"""They change both workloads, and add two objects."""
ADDED = {"ConfigMap/metallb-interfaces", "NetworkPolicy/controller"}


class Cluster:
    """A namespace for the release `metallb`."""

    def __init__(self, plane, version):
        self.helm = Helm(version, plane.directory, plane.kubeconfig, f"lb{next(NUMBERS)}")
        self.kubectl = Kubectl(plane.kubeconfig, plane.directory, self.helm.namespace)
        self.kubectl("create", "namespace", self.helm.namespace)

    def create(self, *trees):
        self.kubectl("wait", "--for=condition=Established", "crd", "--all")
        self.kubectl("create", "-f", "-", stdin="\n".join(map(json.dumps, trees)))

    def released(self):
        """The content of the objects that have the release's label, the hook's too."""
        items = self.kubectl.json(KINDS, "--selector=app.kubernetes.io/instance=metallb")["items"]
        return {
            f"{each['kind']}/{each['metadata']['name']}": each | {"metadata": None, "status": None}
            for each in items
        }

    def lasting(self):
        """What no step may delete or create anew."""
        items = self.kubectl.json("crds,ipaddresspools,secrets", "--selector=owner!=helm")["items"]
        return {
            each["metadata"]["name"]: (
                each["metadata"]["uid"],
                each["metadata"].get("deletionTimestamp"),
                each.get("data"),
            )
            for each in items
        }

    def has_changes(self, first):
        now = self.released()
        assert now.keys() == first.keys() | ADDED
        assert now["Deployment/metallb-controller"]["spec"]["replicas"] == 3
        assert "--relay=off" in json.dumps(now["DaemonSet/metallb-speaker"])

    def prune(self, before, after):
        """Delete what is no longer rendered, as Argo CD does."""
        for name in before.keys() - after.keys():
            options = (
                before[name]["metadata"].get("annotations", {}).get("argocd.argoproj.io/sync-options", "")
            )
            if "Prune=false" not in options:
                self.kubectl("delete", name)


@pytest.fixture
def plane(tmp_path_factory):
    """One for each test, because deleted CRDs can linger for minutes."""
    with ControlPlane(
        tmp_path_factory.mktemp("plane"), controllers=(*HOUSEKEEPING, "ttl-after-finished")
    ) as found:
        yield found


@pytest.fixture
def cluster(plane, jobs):
    return lambda version: Cluster(plane, version)


@pytest.mark.parametrize("version", ["helm4", pytest.param("helm3", marks=pytest.mark.slow(seconds=25))])
def test_install_upgrade_rollback_and_uninstall(cluster, version):
    new = cluster(version)
    notes = new.helm("install", "metallb", CHART)
    assert "create an IPAddressPool" in notes
    assert "Job/metallb-hook" in objects(new.helm("get", "hooks", "metallb"))
    new.create(POOL)
    first = new.released()
    lasting = new.lasting()
    assert {"pool", "metallb-memberlist", "ipaddresspools.metallb.io"} <= lasting.keys()
    assert first.keys() | {f"CustomResourceDefinition/{name}" for name in lasting if "." in name} == set(
        new.helm.render()
    )

    assert "frrk8s" not in new.helm("upgrade", "metallb", CHART, *CHANGES)
    new.has_changes(first)
    assert new.lasting() == lasting

    new.helm("rollback", "metallb", "1")
    assert (new.released(), new.lasting()) == (first, lasting)

    new.helm("uninstall", "metallb")
    assert (new.released(), new.lasting()) == ({}, lasting)


@pytest.mark.slow(seconds=30)
@pytest.mark.parametrize("version", VERSIONS)
def test_the_same_as_template_server_side_apply_and_prune(cluster, version):
    new = cluster(version)
    changes = (*CHANGES, "--set=crds.enabled=false")
    plain, changed = (
        objects(new.helm("template", "metallb", CHART, "--no-hooks", *each)) for each in ((), changes)
    )
    assert sync(new, CHART)
    new.create(POOL)
    first = new.released()
    lasting = new.lasting()
    assert {"pool", "metallb-memberlist", "ipaddresspools.metallb.io"} <= lasting.keys()

    assert sync(new, CHART, *changes)
    new.prune(plain, changed)
    new.has_changes(first)
    assert new.lasting() == lasting

    assert sync(new, CHART)
    new.prune(changed, plain)
    assert (new.released(), new.lasting()) == (first, lasting)

    new.prune(plain, {})
    assert (new.released(), new.lasting()) == ({}, lasting)


@pytest.mark.slow(seconds=30)
@pytest.mark.parametrize(("version", "side"), [("helm3", "--server-side=false"), ("helm4", "--server-side")])
def test_kubectl_applies_the_rendered_chart_again_and_the_hook_keeps_no_right(cluster, jobs, version, side):
    new = cluster(version)
    account = f"--as=system:serviceaccount:{new.helm.namespace}:metallb-hook"

    def apply(*flags):
        text = new.helm("template", "metallb", CHART, *flags)
        new.kubectl("apply", side, "-f", "-", stdin=text)
        return f"job/{hook_job(objects(text))['metadata']['name']}"

    def ends_without_rights(job, end):
        new.kubectl("wait", job, f"--for={end}", "--timeout=120s")
        for resource in ("secrets", "nodes"):
            new.kubectl("auth", "can-i", "list", resource, account, fails=True)

    new.kubectl.deadline_s = 120
    # This Job stays under the name that it has in charts up to 0.5.0.
    job = apply("--is-upgrade")
    new.kubectl("wait", job, "--for=condition=Complete", "--timeout=120s")
    lasting = new.lasting()
    apply("--set=image.repository=missing")
    for _ in range(2):
        job = apply(*CHANGES)
        ends_without_rights(job, "delete")
    assert len(jobs.logs) == 3
    assert new.lasting() == lasting

    new.kubectl("create", "secret", "generic", "empty")
    job = apply("--set=speaker.secretName=empty")
    ends_without_rights(job, "condition=Failed")
    assert "has no key secretkey" in jobs.logs[-1]


@pytest.mark.parametrize("version", ["helm4", pytest.param("helm3", marks=pytest.mark.slow(seconds=10))])
def test_without_the_hook_an_upgrade_still_deletes_no_configuration(cluster, version):
    """The release has what MetalLB's have: CRDs that Helm may delete, and frr-k8s."""
    old = cluster(version)
    labels = {"app.kubernetes.io/component": "frr-k8s"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "frr", "image": "frr"}]}}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    frr = thing("DaemonSet", "", "metallb-frr-k8s", {"labels": labels}, spec=spec)
    more = [frr, crd("AddressPool", "metallb.io"), crd("FRRConfiguration", "frrk8s.metallb.io")]
    old.helm("install", "metallb", CHART, "--no-hooks", values={"extraDeploy": more})
    old.kubectl("annotate", "crd/ipaddresspools.metallb.io", "helm.sh/resource-policy-")
    others = {"AddressPool": ["old"], "FRRConfiguration": ["mine", "metallb-n1"]}
    old.create(POOL, PEER, *(thing(kind, "", name) for kind in others for name in others[kind]))

    upgrade = ("upgrade", "metallb", CHART, "--no-hooks", "--set=crds.enabled=false")
    # Beside this chart's speakers, an frr-k8s is an umbrella chart's own.
    assert "frr-k8s" not in old.helm(*upgrade, fails=True)
    old.kubectl("label", "daemonset/metallb-speaker", "app.kubernetes.io/part-of-")
    crds, pools, peers, own = old.helm(*upgrade, fails=True).strip().splitlines()[1:]
    assert "`kubectl annotate crd ipaddresspools.metallb.io helm.sh/resource-policy=keep`" in crds
    assert pools.startswith("AddressPool old: ")
    assert f"`vipring migrate --keep-helm -n {old.helm.namespace}`" in peers
    assert own.startswith("FRRConfiguration mine: ")

    old.kubectl(*crds.split("`")[1].split()[1:])
    old.kubectl("delete", "addresspool/old", "bgppeer/router", "frrconfiguration/mine")
    old.helm(*upgrade)
    assert "pool" in old.lasting()
    old.kubectl("get", "daemonset/metallb-frr-k8s", fails=True)


@pytest.mark.slow(seconds=90)
@pytest.mark.anyio
async def test_the_pods_form_a_ring_and_serve_after_each_step(tmp_path):
    async with Lab(3, settings=LabSettings(kubernetes="real")) as lab:
        helm = Helm("helm4", tmp_path, lab.kubeconfig)

        async def step(*arguments):
            await anyio.to_thread.run_sync(helm, *arguments, "--wait")

        async def serves():
            code, _ = await lab.run("client", ["curl", "-fsS", "--noproxy", "*", "-m", "1", "198.18.1.240"])
            url = f"{lab.node_address('n1')}:7472/metrics"
            _, metrics = await lab.run("n1", ["curl", "-fsS", "--noproxy", "*", url])
            return code == 0 and 'vipring_members{state="alive"} 3' in metrics

        await step("install", "vipring", CHART, "--create-namespace")
        for name in ("resources", "nginx"):
            text = (MANIFESTS / f"example-{name}.yaml").read_text().replace("192.168.1.", "198.18.1.")
            Kubectl(lab.kubeconfig, tmp_path, "")("apply", "-f", "-", stdin=text)
        await lab.wait(serves, 60, "nginx and a ring of three after the installation")
        await assert_nothing_leaks(lab, helm.namespace)
        await step("upgrade", "vipring", CHART, *CHANGES)
        await lab.wait(serves, 60, "nginx and a ring of three after the upgrade")
        await step("rollback", "vipring", "1")
        await lab.wait(serves, 60, "nginx and a ring of three after the rollback")
        refused = {call[:4] for call in AuditLog(lab.run_dir).requests() if call.code == 403}
        assert refused == set()


def test_minimal_rights_are_refused_while_metallbs_speakers_run(cluster):
    old = cluster("helm4")
    old.helm("install", "metallb", CHART, "--no-hooks")
    old.kubectl("label", "daemonset/metallb-speaker", "app.kubernetes.io/part-of-")
    move = ("upgrade", "metallb", CHART, "--no-hooks")
    assert "Move without this key" in old.helm(*move, "--set=rbac.minimal=true", fails=True)

    old.helm(*move)
    old.helm(*move, "--set=rbac.minimal=true")
    assert "frrconfigurations" not in old.helm("get", "manifest", "metallb")
