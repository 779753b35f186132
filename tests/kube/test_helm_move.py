"""`helm upgrade` over a release of MetalLB and `helm rollback`, while a client sends echoes and a router has routes.

The speakers are those of tests/interop/metallb_speaker.py. test_helm_hook.py has the cases that need no traffic.
"""

import json
from contextlib import asynccontextmanager
from functools import partial

import anyio
import pytest

from chaos import install
from chaos.lab.plan import NODE_ASN, ROUTER_ASN, ROUTERS
from chaos.stage import read_page
from cluster.objects import Pod
from tests.chart.helm import CHART, Helm
from tests.contract.kubectl import Kubectl
from tests.interop.metallb_speaker import EXCLUDE
from tests.kube import metallb_chart
from tests.kube.migration import User, there_and_back
from tests.unit.vipring.migrate.installations import Installation, thing
from vipring.kube.objects import CRD

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900)]

IGNORING = ("--ignore-exclude-lb",)
PEER = {"myASN": NODE_ASN, "peerASN": ROUTER_ASN, "peerAddress": str(ROUTERS["frr"].address)}


class HelmUser(User):
    def __init__(self, version, lab, metallb):
        super().__init__(lab, metallb)
        self._helm = Helm(version, lab.run_dir, lab.kubeconfig, metallb.namespace)
        self._first = None

    async def helm(self, *arguments, **how):
        print(f"$ helm {arguments[0]}, at {anyio.current_time():.0f}")
        return await anyio.to_thread.run_sync(partial(self._helm, *arguments, **how))

    async def install_metallb(self):
        metallb = self.metallb
        lab = self.lab
        await self.kubectl(f"label node n2 {EXCLUDE}=")
        objects = metallb.configuration(lab.nodes, install.POOL)
        if lab.routers:
            objects += [thing("BGPAdvertisement", "", "all"), thing("BGPPeer", "", "frr", spec=PEER)]
        chart = metallb_chart.write_chart(lab.run_dir / "metallb", metallb)
        kubectl = Kubectl(lab.kubeconfig, lab.run_dir, metallb.namespace)
        await anyio.to_thread.run_sync(metallb_chart.install, self._helm, kubectl, chart, objects)

    async def installed(self):
        """Without what stays by design: Helm's records, vipring's Lease, and status CRDs that this MetalLB lacks.

        The first call caches the names of the objects, to tell later which of them are new.
        """
        found = await super().installed()
        self._first = self._first or set(found)
        peers = next(tree for ref, tree in found.items() if ref.name == "bgppeers.metallb.io")
        # MetalLB's controller writes it again when it starts.
        peers["spec"]["conversion"]["webhook"]["clientConfig"].pop("caBundle", None)
        return {
            ref: tree
            for ref, tree in found.items()
            if not ref.name.startswith("sh.helm.") and (ref in self._first or ref.kind not in (CRD, "Lease"))
        }

    async def rolled(self):
        """Helm's --wait ends while one speaker may still be unready."""
        for name in ("daemonset/metallb-speaker", "deployment/metallb-controller"):
            await self.kubectl("rollout status --timeout=300s", name)

    async def upgrade(self):
        await self.helm("upgrade", "metallb", CHART)
        await self.rolled()
        await self.all_is_kept()
        assert "metallb/" not in await self.kubectl("get pods -o jsonpath={..image}")
        assert (
            await self.kubectl("get secret metallb-memberlist -o jsonpath={..secretkey}") == metallb_chart.KEY
        )
        path = f"/api/v1/namespaces/{self.metallb.namespace}/pods"
        pods, _ = await self.lab.api.list(path, Pod, label_selector="component=speaker")
        for pod in pods:
            ring = json.loads(await read_page(self.lab, pod))["ring"]
            assert [each["state"] for each in ring["members"]] == ["alive"] * 3
        # Anybody could read the metrics of this MetalLB.
        url = f"http://{self.lab.node_address('n1')}:7472/metrics"
        assert (
            "vipring_build_info" in (await self.lab.run("client", ["curl", "-s", "--noproxy", "*", url]))[1]
        )
        await self.lab.apply(install.echo_service("new"))
        await self.stage.external_ips(["new"], 60)
        await self.lab.api.delete("/api/v1/namespaces/default/services/new")

    async def roll_back(self):
        await self.helm("rollback", "metallb", "2")
        await self.rolled()

    async def go_back_node_by_node(self, version, wrong_first):
        """Helm then finds MetalLB's objects as it wants them, and replaces no Pod."""
        manifest = self.lab.run_dir / "metallb.yaml"
        right = await self.helm("get", "manifest", "metallb", "--revision=2")
        for text in [right.replace("--log-level=info", "--log-level=warn")] * wrong_first + [right]:
            manifest.write_text(text)
            await self.migrate("--back", f"--to={manifest}", "--yes")
        pods = await self.kubectl("get pods -o name")
        if version == "helm3":
            await self.helm("upgrade", "metallb", self.lab.run_dir / "metallb", "--reset-values")
        else:
            await self.helm("rollback", "metallb", "2")
        await self.rolled()
        assert await self.kubectl("get pods -o name") == pods

    @asynccontextmanager
    async def watch_next_hops(self, nodes):
        """Each address has so many next hops before and after the block, and at most one fewer during it."""
        counts = []

        async def next_hops():
            routes = await self.lab.routers["frr"].kernel_routes()
            return min(len(routes.get(f"{each}/32", ())) for each in self.addresses.values())

        async def all_there():
            return await next_hops() == nodes

        async def count():
            while True:
                counts.append(await next_hops())
                await anyio.sleep(0.2)

        await self.lab.wait(all_there, 60, "all next hops")
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(count)
            yield
            await self.lab.wait(all_there, 60, "all next hops")
            tasks.cancel_scope.cancel()
        print(f"{len(counts)} looks at the router's next hops, at least {min(counts)}")
        assert min(counts) >= nodes - 1


@pytest.mark.parametrize("version", ["helm4", pytest.param("helm3", marks=pytest.mark.slow(seconds=80))])
async def test_upgrade_and_rollback_with_layer_2_and_bgp(version):
    metallb = Installation(15, True, "native", "lb", IGNORING)
    async with there_and_back(metallb, partial(HelmUser, version), ("frr",)) as user, user.watch_next_hops(3):
        await user.upgrade()
        # The labelled worker announced under MetalLB, so the next upgrade must not apply the chart's default either.
        assert "--ignore-exclude-lb=true" in await user.helm("upgrade", "metallb", CHART, "--dry-run=server")
        await user.roll_back()


@pytest.mark.parametrize(
    ("version", "wrong_first"),
    [
        pytest.param("helm4", False, marks=pytest.mark.slow(seconds=90)),
        pytest.param("helm3", True, marks=pytest.mark.slow(seconds=150)),
    ],
)
async def test_the_way_back_node_by_node(version, wrong_first):
    metallb = Installation(15, True, "native", "lb", IGNORING)
    async with there_and_back(metallb, partial(HelmUser, version), ("frr",)) as user, user.watch_next_hops(3):
        await user.upgrade()
        await user.go_back_node_by_node(version, wrong_first)
