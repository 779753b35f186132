"""A firewall's reload deletes the rules of Kubernetes' own kube-proxy on the owner."""

import json
import signal
import time
from contextlib import asynccontextmanager

import pytest

from chaos.family import Family
from chaos.lab.kubernetes.proxy import KUBE_PROXY
from chaos.lab.network.awkward import run
from chaos.relay.site import CLUSTER, LOCAL, PORT_BLOCK, Variant, running_site
from chaos.stage import read_page, until
from tests.lab.support.statuscommand import faults

RECOVERY_S = 6.0
RESTARTS = 10
FLUSHES = 2
SYNCED = 'controller="service config"'
"""In two lines of each start of kube-proxy. The second says that it knows the Services."""
SLOW = pytest.mark.slow(seconds=65)


@asynccontextmanager
async def requests(site):
    """Yields a function that waits until requests succeed again, and returns when each failed one began."""
    clients = [await site.start_client("requests", service, PORT_BLOCK) for service in (CLUSTER, LOCAL)]

    async def wait_and_list_failures(since):
        now = time.monotonic()

        async def clean():
            return all(each.record().clean_s(now) >= 2.0 for each in clients)

        await until("requests keep failing", clean, 30)
        return [one.started - since for each in clients for one in each.record().failed(since)]

    try:
        await wait_and_list_failures(0.0)
        yield wait_and_list_failures
    finally:
        for each in clients:
            each.kill()


async def restart_kube_proxy(site):
    def syncs():
        return (site.lab.run_dir / f"kube-proxy-{site.owner}.out").read_text().count(SYNCED)

    async def synced():
        return syncs() >= before + 2

    before = syncs()
    await site.lab.kill(site.owner, KUBE_PROXY, signal.SIGCONT)
    await site.lab.kill(site.owner, KUBE_PROXY, signal.SIGTERM)
    await until("kube-proxy does not start again", synced, 60)


async def last_moves(site):
    pods = (await site.stage.speaker_pods()).values()
    return [json.loads(await read_page(site.lab, pod))["last_move"] for pod in pods]


@pytest.mark.alone
@pytest.mark.timeout(400)
@pytest.mark.parametrize(
    "variant",
    [
        Variant(nodes=3),
        pytest.param(Variant(nodes=3, proxy_mode="iptables"), marks=SLOW),
        pytest.param(Variant(nodes=3, announce="bgp"), marks=SLOW),
        pytest.param(Variant(nodes=3, announce="next-hops", proxy_mode="iptables"), marks=SLOW),
        pytest.param(Variant(nodes=3, family=Family.IPV6, spread=True), marks=SLOW),
    ],
    ids=str,
)
async def test_a_flush_moves_the_addresses_and_a_restart_of_kube_proxy_does_not(variant):
    async with running_site(variant) as site, requests(site) as wait_and_list_failures:

        async def named():
            return await faults(site.lab) == (1, [("KubeProxyRulesLost", site.owner)])

        began = time.monotonic()
        moves = await last_moves(site)
        for _ in range(RESTARTS):
            await restart_kube_proxy(site)
        assert await wait_and_list_failures(began) == []
        assert await last_moves(site) == moves
        *_, log = site.lab.container_logs(site.owner, "speaker")
        assert "kubeProxyLost" not in log.read_text()

        for _ in range(FLUSHES):
            # In iptables mode, kube-proxy itself might repair its rules in time by chance.
            await site.lab.kill(site.owner, KUBE_PROXY, signal.SIGSTOP)
            # With an entry from the last round, the node would pass packets on to the address's former owner.
            for address in site.addresses.values():
                await run(site.lab, site.owner, ["ip", "neigh", "flush", "to", address])
            flushed = time.monotonic()
            await run(site.lab, site.owner, ["nft", "flush ruleset"])
            await until("status does not name the node", named, 30)
            outage_s = max(await wait_and_list_failures(flushed), default=0.0)
            print(f"{variant}: requests failed for {outage_s:.2f} s")
            assert outage_s <= RECOVERY_S

            began = time.monotonic()
            await restart_kube_proxy(site)
            await site.settled()
            assert await wait_and_list_failures(began) == []
            assert await faults(site.lab) == (0, [])
