"""The two controllers of the manifest: the node of the one at work loses power."""

from typing import Any

from chaos import install
from chaos.lab.lab import Lab
from chaos.stage import Stage
from cluster.objects import Pod
from tests.lab.support.services import SETTINGS, SOON_S

LEASE = f"/apis/coordination.k8s.io/v1/namespaces/{install.NAMESPACE}/leases/vipring-controller"


async def holder(lab: Lab) -> str:
    return (await lab.api.get(LEASE, dict[str, Any]))["spec"]["holderIdentity"].partition("_")[0]


async def test_the_other_controller_takes_over_from_a_dead_node() -> None:
    async with Lab(2, settings=SETTINGS) as lab:
        await lab.apply(install.manifest("namespace.yaml"))
        await lab.apply(install.pool_config("198.18.1.0/28"))
        await lab.apply(
            [each for each in install.documents(install.vipring()) if each["kind"] != "DaemonSet"]
        )
        await lab.apply(install.echo_service("old"))
        before = await Stage(lab).external_ips(["old"], 2 * SOON_S)
        pods, _ = await lab.api.list(f"/api/v1/namespaces/{install.NAMESPACE}/pods", Pod)
        nodes = {pod.metadata.name: pod.spec.node_name for pod in pods}
        assert len(set(nodes.values())) == 2

        await lab.power_off(nodes.pop(await holder(lab)))
        await lab.apply(install.echo_service("new"))
        after = await Stage(lab).external_ips(["old", "new"], 2 * SOON_S)
        assert after["old"] == before["old"] != after["new"]
        assert [await holder(lab)] == list(nodes)
