"""All processes start anew while a pool is invalid, with a real API server and the manifest's rights."""

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from chaos.stage import Stage, until
from cluster.config.resources.kinds import STATE
from cluster.config.resources.lastvalid import NAME
from tests.kube.configured import SOON_S, Cluster
from tests.resources import NAMESPACE, l2, pool
from vipring.kube.pods import RunningPod

CORE = f"/api/v1/namespaces/{NAMESPACE}"


async def test_an_address_answers_after_all_processes_started_beside_an_invalid_pool():
    async with Lab(2, settings=LabSettings(kubernetes="real")) as lab:
        stage = Stage(lab)
        cluster = Cluster(lab)
        for name in ("namespace.yaml", "crds.yaml", "vipring.yaml"):
            await lab.apply(install.manifest(name))
        await lab.apply([install.secret(install.random_key()), l2()])
        await cluster.apply(pool(addresses="198.18.1.0/28", annotations={"vipring.io/spread": "yes"}))
        await lab.apply(install.echo_objects(stage.nodes, {"web": ()}))
        await stage.ring_is(stage.nodes, 90)
        address = (await stage.external_ips(["web"], 60))["web"]

        async def is_stored():
            return bool(
                (await lab.api.list(f"{CORE}/configmaps", dict, field_selector=f"metadata.name={NAME}"))[0]
            )

        async def findings():
            return {(each["severity"], each["id"]) for each in (await cluster.vipring("status"))["findings"]}

        await until("the pools are not stored", is_stored, SOON_S)
        # The copy holds the values in force, so processes that start from it do not see this one.
        assert ("warning", "AnnotationIgnored") in await findings()
        twice = "198.18.1.0/28, 198.18.1.8/29"
        await cluster.apply(pool(addresses=twice, annotations={"vipring.io/spread": "yes"}))
        await cluster.shows(STATE, lambda each: each["result"], ["Invalid"] * 3)

        old = {each["metadata"]["name"] for each in (await lab.api.list(f"{CORE}/pods", dict))[0]}
        for name in old:
            await lab.api.delete(f"{CORE}/pods/{name}")

        async def replaced():
            pods, _ = await lab.api.list(f"{CORE}/pods", RunningPod)
            return len(pods) == len(old) and all(
                each.ready and each.metadata.name not in old for each in pods
            )

        await until("the new Pods are not ready", replaced, 90)
        plan = await cluster.vipring("plan", "--live")
        assert plan["refused"]
        await cluster.owned_by(plan["owners"][address]["node"], address)
        await lab.apply([install.echo_service("new")])
        await stage.external_ips(["web", "new"], SOON_S)
        await cluster.shows(STATE, lambda each: each["result"], ["Invalid"] * 3)
        assert ("warning", "ConfigRefused") in await findings()

        sound = install.echo_service("sound")
        sound["metadata"]["annotations"] = {"metallb.io/address-pool": "sound"}
        overlapping = pool(name="overlapping", addresses="198.18.1.8/29")
        await lab.apply([overlapping, pool(name="sound", addresses="198.18.1.16/28"), sound])
        assert (await stage.external_ips(["web", "sound"], SOON_S))["sound"] == "198.18.1.16"
