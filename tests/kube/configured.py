"""A lab with a real control plane, whose configuration a test changes and reads back."""

import json
import re
import sys

import anyio
import yaml

from chaos.stage import Stage, until
from cluster.config.resources.kinds import KINDS, L2_STATUS
from cluster.objects import Service
from tests.contract.kubectl import Kubectl
from tests.resources import NAMESPACE

SOON_S = 30
WEB = "/api/v1/namespaces/default/services/web"


class Cluster:
    def __init__(self, lab):
        self.lab = lab

    async def vipring(self, *words, given=()):
        command = [
            sys.executable,
            "-m",
            "vipring",
            *words,
            "--json",
            "--kubeconfig",
            str(self.lab.kubeconfig),
        ]
        done = await anyio.run_process(command, input=yaml.safe_dump_all(given).encode(), check=False)
        assert done.stdout, done.stderr
        return json.loads(done.stdout)

    async def statuses(self, kind):
        items, _ = await self.lab.api.list(kind.path(NAMESPACE), dict)
        return {each["metadata"]["name"]: each.get("status", {}) for each in items}

    async def shows(self, kind, read, wanted):
        async def there():
            return [read(each) for each in (await self.statuses(kind)).values() if each] == wanted

        await until(f"{kind.name} does not show {wanted}", there, SOON_S)

    async def last_column(self, kind):
        """The name and the cells of the last column that `kubectl get` prints."""
        kubectl = Kubectl(self.lab.kubeconfig, self.lab.run_dir, NAMESPACE)
        table = await anyio.to_thread.run_sync(kubectl, "get", kind.plural)
        name, *cells = (line.split()[-1] for line in table.splitlines())
        return name.title(), cells

    async def owned_by(self, node, address):
        """The status object names the node, and a client that asks anew gets its MAC."""
        await self.shows(L2_STATUS, lambda each: each["node"], [node])

        async def answers():
            return self.lab.node_mac(node) in await self.resolve_afresh(address)

        await until(f"{node} does not answer for {address}", answers, SOON_S)

    async def resolve_afresh(self, address):
        script = f"ip neigh flush all; ping -nqc1 -W0.3 {address}; ip neigh show {address}"
        return (await self.lab.run("client", ["sh", "-c", script]))[1]

    async def event(self, reason):
        async def there():
            return bool(
                (await self.lab.api.list("/api/v1/events", dict, field_selector=f"reason={reason}"))[0]
            )

        await until(f"no Event {reason}", there, SOON_S)

    async def apply(self, tree):
        """By server-side apply, as GitOps tools do."""
        path = f"{KINDS[tree['kind']].path(NAMESPACE)}/{tree['metadata']['name']}"
        await self.lab.api.patch(
            path, tree, dict, "application/apply-patch+yaml", fieldManager="gitops", force="true"
        )

    async def web(self, what, holds):
        async def there():
            return holds(await self.lab.api.get(WEB, Service))

        await until(f"Service web {what}", there, SOON_S)

    async def scale_controllers(self, count):
        path = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/controller"
        await self.lab.api.patch(path, {"spec": {"replicas": count}}, dict)

        async def there():
            path = f"/api/v1/namespaces/{NAMESPACE}/pods"
            return (
                len((await self.lab.api.list(path, dict, label_selector="component=controller"))[0]) == count
            )

        await until(f"there are not {count} controllers", there, SOON_S)

    async def kubectl(self, *words):
        return await anyio.to_thread.run_sync(
            Kubectl(self.lab.kubeconfig, self.lab.run_dir, "default"), *words
        )

    async def shows_loss(self, address, edit, pool):
        """kubectl, status and the timeline name the edit that has cost web its address. Returns the Event's command."""

        async def warned():
            lines = (await self.kubectl("describe", "service", "web")).splitlines()
            warnings = (line for line in lines if line.split()[:2] == ["Warning", "ClearAssignment"])
            return next(
                (line for line in warnings if f'IPAddressPool "{pool}"' in line and address in line), None
            )

        event = await self.lab.wait(warned, SOON_S, "the Warning ClearAssignment")
        findings = (await self.vipring("status"))["findings"]
        (cause,) = (found["cause"] for found in findings if found["id"] == "AddressLost")
        assert f'IPAddressPool "{pool}"' in cause
        loss = (await self.vipring("timeline", "web"))["losses"][-1]
        assert (loss["address"], loss["edit"], loss["pool"]) == (address, edit, pool)
        return re.search("`kubectl (.*)`", event)[1].split()

    async def change(self, *objects, loses=None):
        """Apply objects, and wait until the cluster is as the plan said. Returns address and owner.

        `loses` is the address that the change takes from web.
        """
        plan = await self.vipring("plan", "--live", "--overlay", "-", given=objects)
        assert plan["changes"]
        expected = [f"Service default/web would lose {loses}"] if loses else []
        assert [error.partition(":")[0] for error in plan["errors"]] == expected
        (address,) = plan["allocations"]["default/web"]["ips"]
        await self.lab.apply(list(objects))
        await self.owned_by(plan["owners"][address]["node"], address)
        assert await Stage(self.lab).services() == {"web": address}
        return address, plan["owners"][address]["node"]
