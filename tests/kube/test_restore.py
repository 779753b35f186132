"""A real API server restarts, and its etcd is restored from a backup, under a running installation."""

import re
import signal
import time

import pytest

from chaos.instruments.backend import LINE_PORT
from chaos.lab.kubernetes.proxy import KUBE_PROXY
from chaos.relay.site import CLUSTER, PORT_BLOCK, PORT_SHIFT, WITHIN_S, Variant, running_site
from chaos.stage import until

PATH = "/api/v1/namespaces/default/services"
PORT = PORT_SHIFT + LINE_PORT
PROMISED_S = 30


@pytest.fixture(scope="module")
async def site():
    async with running_site(Variant(nodes=3, proxy_mode="iptables")) as found:
        yield found


async def create(site, name):
    selector = (await site.lab.api.get(f"{PATH}/{CLUSTER}", dict))["spec"]["selector"]
    spec = {"type": "LoadBalancer", "selector": selector, "ports": [{"port": PORT, "targetPort": LINE_PORT}]}
    await site.lab.api.create(PATH, {"metadata": {"name": name}, "spec": spec}, dict)


async def write(site, times):
    """Other writers, such as the nodes' Leases; the last revision."""
    for _ in range(times):
        noise = {"metadata": {"generateName": "noise-"}}
        made = await site.lab.api.create("/api/v1/namespaces/default/configmaps", noise, dict)
    return int(made["metadata"]["resourceVersion"])


async def answers(site, address):
    """The speakers are asked anew, because an entry in the client's cache could hide that nobody announces."""
    script = f"ip neigh flush all; exec 3<>/dev/tcp/{address}/{PORT}; echo >&3; read -r <&3"
    return (await site.lab.run("client", ["timeout", "1", "bash", "-ec", script]))[0] == 0


async def announced(site):
    views = (await site.stage.statuses(site.up)).values()
    return sorted((vip.address, vip.services) for view in views for vip in view.vips if vip.announcing)


def moves(site, addresses):
    """The speakers' log lines on the owners of these addresses."""
    logs = [path.read_text() for node in site.up for path in site.lab.container_logs(node, "speaker")]
    return [
        line
        for line in "".join(logs).splitlines()
        if re.search("ownerChanged|serviceAnnounced|serviceWithdrawn", line)
        and any(f'"{address}"' in line for address in addresses)
    ]


@pytest.mark.slow(seconds=40)
async def test_a_restart_fails_no_request_and_moves_no_address(site):
    addresses = await site.stage.services()
    before = moves(site, addresses.values())
    assert before
    clients = [await site.start_client(mode, CLUSTER, PORT_BLOCK) for mode in ("requests", "connections")]

    async def running():
        return clients[1].record().ready and bool(clients[0].record().requests)

    async def all_know_of_it():
        views = (await site.stage.statuses(site.up)).values()
        return all(any("default/new" in vip.services for vip in view.vips) for view in views)

    await until("the clients do not run", running, WITHIN_S)
    await site.lab.operate_control_plane("restart_api")
    await create(site, "new")
    await until("the speakers do not know a new Service", all_know_of_it, WITHIN_S)
    for client in clients:
        await client.stop()
    requests = clients[0].record().requests
    connections = clients[1].record().connections
    print(f"{len(requests)} requests, {len(connections)} connections")
    assert connections
    assert [each for each in (*requests, *connections) if each.error] == []
    assert moves(site, addresses.values()) == before
    assert addresses.items() <= (await site.stage.services()).items()


@pytest.mark.parametrize("revision", ["passes", pytest.param("lower", marks=pytest.mark.slow(seconds=25))])
async def test_after_a_restore_each_service_has_an_address_of_its_own_that_answers(site, revision):
    shop, lost, early, blog = (f"{name}-{revision}" for name in ("shop", "lost", "early", "blog"))
    await create(site, shop)
    address = (await site.stage.external_ips([shop], WITHIN_S))[shop]
    backed_up = await site.stage.services()
    await site.lab.operate_control_plane("back_up")
    await write(site, 400 if revision == "lower" else 60)
    await site.lab.api.delete(f"{PATH}/{shop}")
    await create(site, lost)
    assert (await site.stage.external_ips([lost], WITHIN_S))[lost] == address
    await until("the address does not answer", lambda: answers(site, address), WITHIN_S)
    old = await write(site, 1)

    returned = await site.lab.operate_control_plane("restore")
    # kube-proxy does not notice a restore. Kubernetes' manual says to restart its components.
    for node in site.up:
        await site.lab.kill(node, KUBE_PROXY, signal.SIGTERM)
    await create(site, early)
    assert await write(site, 1) < old
    if revision == "passes":
        while await write(site, 10) <= old:
            pass
    await create(site, blog)
    found = {}

    async def well():
        nonlocal found
        found = await site.stage.services()
        wanted = sorted((address, (f"default/{name}",)) for name, address in found.items())
        return (
            found.keys() == {*backed_up, early, blog}
            and await announced(site) == wanted
            and all([await answers(site, found[name]) for name in (CLUSTER, shop, early, blog)])
        )

    try:
        await until("the Services are not all served", well, returned + PROMISED_S - time.monotonic())
    finally:
        print(f"after {time.monotonic() - returned:.1f} s: {found}")
    assert backed_up.items() <= found.items()
    assert len(set(found.values())) == len(found)
    assert (await write(site, 1) > old) == (revision == "passes")
