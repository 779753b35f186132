"""An empty cluster gets working speakers from each file of manifests/gitops/, and later syncs keep the ring's key.

Neither Flux, Argo CD nor k3s runs here. Helm and kubectl do what they would.
"""

import json
import shutil
from functools import partial

import anyio
import pytest

from chaos import released
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from chaos.stage import Stage
from tests.chart.gitops import EXAMPLE_REGISTRY, argocd, flux, k3s, kustomized
from tests.chart.helm import CHART, GITOPS, NAMESPACE, Helm, objects
from tests.contract.kubectl import Kubectl
from tests.kube.metallb_chart import sync
from tests.unit.vipring.migrate.installations import thing

pytestmark = [pytest.mark.slow(seconds=30), pytest.mark.anyio]


class Tools:
    """Each tool's sync of its example, with this checkout or with the latest release."""

    def __init__(self, lab, directory):
        self.helm = Helm("helm4", directory, lab.kubeconfig)
        self.kubectl = Kubectl(lab.kubeconfig, directory, NAMESPACE, 120)
        self._directory = directory

    def sync(self, tool, *, earlier):
        work = self._directory / "work"
        shutil.rmtree(work, ignore_errors=True)
        work.mkdir()
        chart = released.sources(released.LATEST) / "manifests/chart" if earlier else CHART
        (earlier_image,) = released.images(released.LATEST)
        image = dict(zip(("repository", "tag"), earlier_image.split(":"), strict=True)) if earlier else {}
        getattr(self, f"_{tool}")(work, chart, image)

    def _apply(self, text):
        self.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=text)

    def _flux(self, _, chart, image):
        found = objects((GITOPS / "flux.yaml").read_text())
        self._apply(json.dumps(found[f"Namespace/{NAMESPACE}"]))
        self.helm("upgrade", "--install", "metallb", chart, values=flux(found).values | {"image": image})

    def _k3s(self, _, chart, image):
        found = objects((GITOPS / "k3s.yaml").read_text())
        create = f"--create-namespace={found['HelmChart/metallb']['spec']['createNamespace']}"
        self.helm(
            "upgrade", "--install", "metallb", chart, create, values=k3s(found).values | {"image": image}
        )

    def _argocd(self, work, chart, image):
        found = objects((GITOPS / "argocd.yaml").read_text())
        policy = found["Application/metallb"]["spec"]["syncPolicy"]
        assert "CreateNamespace=true" in policy["syncOptions"]
        self._apply(json.dumps(thing("Namespace", "", NAMESPACE, policy["managedNamespaceMetadata"])))
        (work / "values.json").write_text(json.dumps(argocd(found).values | {"image": image}))
        assert sync(self, chart, f"--values={work / 'values.json'}")

    def _umbrella(self, work, chart, image):
        umbrella = shutil.copytree(GITOPS / "umbrella", work / "umbrella")
        about = shutil.copytree(chart, umbrella / "charts/metallb") / "Chart.yaml"
        about.write_text(about.read_text().replace("name: vipring", "name: metallb", 1))
        parent = umbrella / "Chart.yaml"
        parent.write_text(parent.read_text().rpartition("version:")[0] + "version: '*'")
        values = {"metallb": {"image": image}}
        self.helm("upgrade", "--install", "metallb", umbrella, "--create-namespace", values=values)

    def _kustomize(self, work, _, image):
        if image:
            self._apply(released.manifest(released.LATEST))
        else:
            self._apply(kustomized(work).replace(EXAMPLE_REGISTRY, "registry.invalid"))


@pytest.mark.parametrize("tool", ["flux", "argocd", "k3s", "umbrella", "kustomize"])
async def test_an_empty_cluster_gets_a_ring_whose_key_stays(tool, tmp_path):
    async with Lab(
        2, settings=LabSettings(kubernetes="real", images=released.images(released.LATEST))
    ) as lab:
        tools = Tools(lab, tmp_path)
        speakers = "speaker" if tool == "kustomize" else "metallb-speaker"

        async def sync_and_read_secret(*, earlier=False):
            await anyio.to_thread.run_sync(partial(tools.sync, tool, earlier=earlier))
            tools.kubectl("rollout", "status", f"daemonset/{speakers}")
            for job in tools.kubectl("get", "jobs", "-o", "name").split():
                tools.kubectl("wait", "--for=condition=Complete", job)
            await Stage(lab).ring_is(lab.nodes, 60)
            secret = tools.kubectl.json(f"secret/{speakers.replace('speaker', 'memberlist')}")
            return secret["metadata"]["uid"], secret["data"]

        first = await sync_and_read_secret()
        assert await sync_and_read_secret() == first
        assert await sync_and_read_secret(earlier=True) == first
        tools.kubectl("delete", "jobs", "--all")
        assert await sync_and_read_secret() == first
