"""Each option of `vipring reporter`, from the command line to its effect."""

import pytest

from announcer.relay.messages import ResetConnections
from chaos.lab.apiserver.faults import Faults
from tests.simulation.options.cluster import VIP

pytestmark = pytest.mark.system


async def test_with_the_speakers_port_it_marks_a_dead_nodes_pod_and_the_speakers_reset_its_connections(
    cluster,
):
    cluster.add_pool()
    cluster.add_service("web", VIP)
    speakers = [
        cluster.start("speaker", "--port=7500", "--reset-connections", node=node)
        for node in cluster.addresses
    ]
    reporter = cluster.start("reporter", "--speaker-port=7500")
    await cluster.until(reporter.is_ready, poll_s=1)

    cluster.cut_power("n3")
    await cluster.until(lambda: reporter.logged("podsMarked"))
    assert (await reporter.status())["marked"] == {"n3": ["default/web-n3"]}
    dead_pod = bytes(map(int, cluster.find("Pod", "default/web-n3")["status"]["podIP"].split(".")))
    await cluster.until(
        lambda: dead_pod in {command.endpoint for command in speakers[0].relay.got(ResetConnections)}
    )


async def test_it_asks_the_speakers_that_its_namespace_and_labels_select(cluster):
    cluster.allow_everywhere("reporter")
    for node, namespace, role in [
        ("n1", "kube-public", "own"),
        ("n2", "kube-public", "other"),
        ("n3", "default", "own"),
    ]:
        cluster.add_pod(
            f"{namespace}/speaker-{node}", node, cluster.addresses[node], {"labels": {"role": role}}
        )
    reporter = cluster.start("reporter", "--namespace=kube-public", "--speaker-labels=role=own")

    async def asks_only_n1():
        return (await reporter.status())["asked"] == ["n1"]

    await cluster.until(asks_only_n1, poll_s=1)


async def test_it_is_unready_until_it_has_listed_everything(cluster):
    cluster.api.set_faults(Faults(hang=True, resources=("services",)))
    reporter = cluster.start("reporter")
    assert not await cluster.within(3, lambda: reporter.logged("obstacleFound"))
    assert (await reporter.get("/readyz")).text == "waiting for the first list of services\n"
