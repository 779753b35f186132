"""A cluster with a real control plane goes from a ConfigMap to resources.

`vipring plan --live` knows each step beforehand.
"""

import time

import pytest

from chaos import install
from chaos.lab.lab import Lab
from chaos.lab.settings import LabSettings
from chaos.stage import Stage, until
from cluster.annotations import RESERVED
from cluster.config.orphans import GRACE_S
from cluster.config.resources.kinds import KINDS, L2_STATUS, PEER, POOL, STATE
from tests.kube.configured import SOON_S, WEB, Cluster
from tests.resources import NAMESPACE, RACK, bgp, config_map, l2, peer, pool


async def test_from_a_config_map_to_resources_and_through_their_changes():
    async with Lab(3, settings=LabSettings(kubernetes="real")) as lab:
        stage = Stage(lab)
        cluster = Cluster(lab)
        for name in ("namespace.yaml", "crds.yaml", "vipring.yaml"):
            await lab.apply(install.manifest(name))
        await lab.apply([install.secret(install.random_key()), config_map("198.18.1.0/28")])
        await lab.apply(install.echo_objects(stage.nodes, {"web": ()}))
        await stage.ring_is(stage.nodes, 90)
        address = (await stage.external_ips(["web"], 60))["web"]
        await cluster.event("nodeAssigned")

        await lab.apply((await cluster.vipring("convert", "--live"))["items"])
        await cluster.event("configUnused")
        await cluster.shows(POOL, lambda each: each["conditions"][0]["reason"], ["NotInForce"])
        assert "are not in force" in (await cluster.vipring("explain", "web"))["unused"]
        owner = (await cluster.vipring("plan", "--live"))["owners"][address]["node"]
        await lab.api.delete(f"/api/v1/namespaces/{NAMESPACE}/configmaps/config")
        await cluster.owned_by(owner, address)
        await cluster.shows(POOL, lambda each: (each["assignedIPv4"], each["availableIPv4"]), [(1, 15)])
        await cluster.shows(STATE, lambda each: each["result"], ["Valid"] * 4)

        await lab.apply(pool(name="second"))
        began = time.monotonic()
        await cluster.shows(POOL, lambda each: each["conditions"][0]["status"], ["False"] * 2)
        await cluster.shows(STATE, lambda each: "overlaps with" in each.get("errorSummary", ""), [True] * 4)
        print(f"all statuses had the error after {time.monotonic() - began:.2f} s")
        await cluster.event("ConfigurationError")
        assert await cluster.last_column(POOL) == ("Valid", ["False", "False"])
        await cluster.owned_by(owner, address)
        await lab.api.delete(f"{POOL.path(NAMESPACE)}/second")
        await lab.api.delete(f"{STATE.path(NAMESPACE)}/controller")
        await cluster.shows(STATE, lambda each: each["result"], ["Valid"] * 4)

        await cluster.change(pool(name="old", addresses="198.18.2.0/28"), loses=address)
        command = await cluster.shows_loss(address, "addressRemoved", "old")
        await lab.apply(pool(name="old", addresses="198.18.1.0/28, 198.18.2.0/28"))
        await cluster.kubectl(*command)
        await cluster.web(
            "lacks its former address",
            lambda web: address in [entry.ip for entry in web.status.load_balancer.ingress],
        )
        await cluster.owned_by(owner, address)

        other, heir = (node for node in stage.nodes if node != owner)
        weights = (
            f"{{weight: {weight}, preference: {{matchLabels: {{kubernetes.io/hostname: {node}}}}}}}"
            for node, weight in ((other, 9), (heir, 5))
        )
        preferring = l2(
            f"interfaces: [eth0], preferredNodeSelectors: [{', '.join(weights)}]", "l2advertisement1"
        )
        assert await cluster.change(preferring) == (address, other)

        await lab.power_off(other)
        await cluster.owned_by(heir, address)
        await cluster.shows(L2_STATUS, lambda each: each["interfaces"], [[{"name": "eth0"}]])

        preferring["spec"]["interfaces"] = ["eth7"]
        await lab.apply(preferring)
        await cluster.event("announceFailed")
        await cluster.shows(L2_STATUS, dict, [])
        assert "lladdr" not in await cluster.resolve_afresh(address)


@pytest.mark.slow(seconds=55)
async def test_objects_arrive_one_by_one_while_processes_restart():
    async with Lab(2, settings=LabSettings(kubernetes="real")) as lab:
        stage = Stage(lab)
        cluster = Cluster(lab)
        for name in ("namespace.yaml", "crds.yaml", "vipring.yaml"):
            await lab.apply(install.manifest(name))
        await lab.apply([install.secret(install.random_key())])
        incomplete = peer("passwordSecret: {name: later}")
        for_no_node = bgp(f"localPref: 2, ipAddressPools: [z], {RACK}"), bgp("ipAddressPools: [z]", "b")
        unused = pool("autoAssign: false", "z", "198.18.3.0/28")
        await lab.apply([pool(addresses="198.18.1.0/28"), unused, l2(), incomplete, *for_no_node])
        await lab.apply(install.echo_objects(stage.nodes, {"web": ()}))
        await stage.ring_is(stage.nodes, 90)
        address = (await stage.external_ips(["web"], 60))["web"]
        owner = (await cluster.vipring("plan", "--live"))["owners"][address]["node"]
        await cluster.owned_by(owner, address)
        await cluster.shows(PEER, lambda each: each["conditions"][0]["status"], ["False"])
        await cluster.shows(
            KINDS["BGPAdvertisement"], lambda each: each["conditions"][0]["status"], ["True"] * 2
        )
        await cluster.shows(STATE, lambda each: each.get("errorSummary", "")[:9], ["BGPPeer a"] * 3)

        # The pool is split, and its second half comes later.
        await cluster.apply(pool(addresses="198.18.1.8/29"))
        await cluster.event("WaitingForPool")
        await cluster.owned_by(owner, address)
        await cluster.apply(pool("autoAssign: false", "fixed", "198.18.1.0/29"))
        await cluster.web(
            "is not in the new pool", lambda each: "fixed" in each.metadata.annotations.values()
        )
        assert await stage.services() == {"web": address}

        foreign = {"status": {"loadBalancer": {"ingress": [{"ip": lab.node_address(owner)}]}}}
        await lab.api.patch(f"{WEB}/status", foreign, dict)
        await cluster.web(
            "has no reservation", lambda each: each.metadata.annotations.get(RESERVED) == address
        )

        # The owner's speaker and the controller both start after the pool has gone.
        planned = await cluster.vipring("plan", "--live", "--delete=ipaddresspool/fixed")
        assert any(f"would lose {address}" in error for error in planned["errors"])
        await cluster.scale_controllers(0)
        await lab.api.delete(f"{POOL.path(NAMESPACE)}/fixed")
        before = (await stage.speaker_pods())[owner].metadata
        await lab.api.delete(f"/api/v1/namespaces/{NAMESPACE}/pods/{before.name}")

        async def replaced():
            pods = await stage.speaker_pods()
            return owner in pods and pods[owner].metadata.uid != before.uid

        await until("the speaker is not replaced", replaced, SOON_S)
        await stage.ring_is(stage.nodes, SOON_S)
        await cluster.owned_by(owner, address)
        began = time.monotonic()
        await cluster.scale_controllers(1)
        await cluster.web(
            "is not renumbered", lambda each: each.status.load_balancer.ingress[0].ip == "198.18.1.8"
        )
        print(f"renumbered {time.monotonic() - began:.1f} s after the controller was started")
        assert time.monotonic() - began > GRACE_S
        await cluster.web("keeps its reservation", lambda each: RESERVED not in each.metadata.annotations)
        await cluster.shows_loss(address, "poolDeleted", "fixed")

        # All pools leave, and theirs returns after both controllers have restarted.
        await cluster.scale_controllers(2)
        for name in ("mqtt", "dns", "api"):
            await lab.apply([stage.echo_service(name)])
            await stage.external_ips([name], SOON_S)
        former = await stage.services()
        for name in ("z", "a"):
            await lab.api.delete(f"{POOL.path(NAMESPACE)}/{name}")

        async def emptied():
            return not await stage.services()

        await until("the Services keep their addresses", emptied, GRACE_S + SOON_S)
        await cluster.scale_controllers(0)
        await cluster.scale_controllers(2)
        await lab.apply(pool(addresses="198.18.1.8/29"))
        assert await stage.external_ips([*former], SOON_S) == former
