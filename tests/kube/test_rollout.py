"""Kubernetes' own DaemonSet controller updates the speakers, behind a router that refuses new connections."""

import anyio
import msgspec

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.plan import NODE_ASN, ROUTED_POOL, ROUTER_ASN
from chaos.lab.settings import LabSettings
from chaos.scenarios.acts.pods import SPEAKERS, renew_speaker, speakers_rolled
from chaos.stage import Stage, until
from tests.lab.support.bgp_cluster import ROUTER, announced_by
from tests.lab.support.services import events, resource, shell

SOON_S = 90
CLOSE = """nft add table inet closed; nft 'add chain inet closed input {{ type filter hook input priority 0; }}'
nft 'add rule inet closed input {} tcp flags & (syn|ack) == syn reject with tcp reset'"""


async def waiting_speaker(stage):
    """The node whose speaker says that it stops the update."""

    def nodes():
        logs = {node: stage.lab.container_logs(node, "speaker") for node in stage.nodes}
        return [
            node for node in logs if any("readinessWaitsForBgp" in path.read_text() for path in logs[node])
        ]

    async def there():
        return bool(nodes())

    await until("no speaker waits for its session", there, SOON_S)
    (node,) = nodes()
    return node


async def test_a_rolling_update_stops_after_one_node_and_goes_on_when_the_router_accepts():
    async with Lab(3, settings=LabSettings(kubernetes="real", routers=("frr",))) as lab:
        stage = Stage(lab)
        for name in ("namespace.yaml", "crds.yaml"):
            await lab.apply(install.manifest(name))
        await lab.apply(
            [
                install.secret(install.random_key()),
                resource("IPAddressPool", "wan", addresses=[str(ROUTED_POOL)]),
                resource("BGPPeer", "frr", myASN=NODE_ASN, peerASN=ROUTER_ASN, peerAddress=ROUTER),
                resource("BGPAdvertisement", "all"),
                resource("L2Advertisement", "all"),
            ]
        )
        await lab.apply(install.manifest("vipring.yaml"))
        await lab.apply(install.echo_objects(stage.nodes, {"web": ()}))
        address = (await stage.external_ips(["web"], SOON_S))["web"]
        await speakers_rolled(stage)
        await announced_by(lab, address, *stage.nodes)
        old = {node: pod.metadata.uid for node, pod in (await stage.speaker_pods()).items()}
        next_hops = set()

        async def count_next_hops():
            while True:
                next_hops.add(len((await lab.routers["frr"].kernel_routes()).get(f"{address}/32", ())))
                await anyio.sleep(0.2)

        async def warned():
            return bool(await events(lab, "bgpSessionDown"))

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(count_next_hops)
            await shell(lab, "frr", CLOSE.format("tcp dport 179"))
            restart = {"spec": {"template": {"metadata": {"annotations": {"restarted": "1"}}}}}
            await lab.api.patch(SPEAKERS, restart, msgspec.Raw)
            first = await waiting_speaker(stage)
            others = [node for node in stage.nodes if node != first]

            # With a firewall between the nodes, the next speaker there learns of the sessions from the API.
            for node in others:
                await shell(lab, node, CLOSE.format(f"ip saddr {lab.node_address(first)} tcp dport 7472"))
            await renew_speaker(stage, first)
            await until("no Event names the session", warned, SOON_S)
            (event,) = await events(lab, "bgpSessionDown")
            assert (event["type"], event["involvedObject"]["name"]) == ("Warning", first)
            assert "connection refused" in event["message"]
            await until("the BGPPeer has no Event", lambda: events(lab, "sessionDown"), SOON_S)
            (event,) = await events(lab, "sessionDown")
            assert event["involvedObject"]["kind"] == "BGPPeer"
            assert "Correct spec.peerAddress or spec.peerPort" in event["message"]
            assert not await events(lab, "notAnnounced")
            await announced_by(lab, address, *others)
            pods = await stage.speaker_pods()
            assert [node for node in stage.nodes if pods[node].metadata.uid != old[node]] == [first]
            base = f"http://{lab.node_address(first)}:7472"
            assert "so a rolling update stops here" in await shell(lab, first, f"curl -s {base}/readyz")

            # Layer 2 goes on there regardless.
            here = [{"matchLabels": {"kubernetes.io/hostname": first}}]
            await lab.apply(resource("L2Advertisement", "all", nodeSelectors=here))

            async def answers():
                status = msgspec.json.decode(await shell(lab, first, f"curl -s {base}/status"))
                return [(each["owner"], each["announcing"]) for each in status["vips"]] == [(first, True)]

            await until("the unready speaker does not answer ARP", answers, SOON_S)

            await shell(lab, "frr", "nft delete table inet closed")
            await speakers_rolled(stage)
            await announced_by(lab, address, *stage.nodes)
            tasks.cancel_scope.cancel()
        assert next_hops == {2, 3}
