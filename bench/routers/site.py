"""Three nodes behind FRR and BIRD at once, and a client that asks through each.

The routers are configured as in docs/reference/bgp.md.
"""

import contextlib
import itertools
import json
import re
import subprocess
import time
from typing import NamedTuple

import anyio
import msgspec
import yaml
from anyio.streams.buffered import BufferedByteReceiveStream

from chaos import install
from chaos.instruments import running
from chaos.lab.lab import Lab
from chaos.lab.network import awkward
from chaos.lab.plan import DATA_NETWORK, FAR_CLIENT, ROUTED_POOL, ROUTERS
from chaos.lab.routers import manual
from chaos.lab.settings import LabSettings
from chaos.stage import Stage

ADDRESSES = {kind: str(ROUTED_POOL[number]) for number, kind in enumerate(ROUTERS, 1)}
"""The Service, of policy Cluster, that the client reaches through each router."""
WITHIN_S = 90
CALM_S = 2
_PEERS = f"/apis/metallb.io/v1beta2/namespaces/{install.NAMESPACE}/bgppeers"


class Seen(NamedTuple):
    """One run, behind one router."""

    requests: int
    failed: int
    failing_s: float
    """From the moment that the act names to the start of the last failed request."""
    route_changes: int
    no_route_s: float


class Site:
    def __init__(self, lab):
        self.lab = lab
        self.stage = Stage(lab)
        self.up = list(lab.nodes)
        self.states = {}
        """When each state of a router was first seen in the last run. That tells a late session from a late route."""
        self._specs = {}
        # Each run has its own source ports, because conntrack remembers those of the last one.
        self._ports = itertools.cycle(range(first, first + 5_000) for first in range(10_000, 60_000, 5_000))

    async def install(self):
        lab = self.lab
        pool, advertisement, peer, profile = yaml.safe_load_all(manual.example("yaml"))
        pool["spec"]["addresses"] = [str(ROUTED_POOL)]
        await self.configure("frr", bfd=True)
        await self.configure("bird", bfd=False)
        for name in ("namespace.yaml", "crds.yaml"):
            await lab.apply(install.manifest(name))
        await lab.apply([install.secret(install.random_key()), pool, advertisement, profile])
        for kind, address in ADDRESSES.items():
            spec = {**peer["spec"], "peerAddress": str(ROUTERS[kind].address)}
            self._specs[kind] = spec
            if kind == "bird":
                del spec["bfdProfile"]
            service = install.echo_service(kind, address)
            service["spec"]["ports"][0]["protocol"] = "TCP"
            await lab.apply([service, {**peer, "metadata": {**peer["metadata"], "name": kind}, "spec": spec}])
            via = str(ROUTERS[kind].far_address)
            await awkward.run(lab, FAR_CLIENT.name, ["ip", "route", "add", address, "via", via])
        await lab.apply(map(install.echo_pod, lab.nodes))
        await lab.apply(install.vipring())

    async def configure(self, kind, *, bfd, listed=True):
        """Restart a router with the manual's example."""
        router = self.lab.routers[kind]
        nodes = map(self.lab.node_address, self.lab.nodes) if listed else [str(DATA_NETWORK)]
        await router.stop()
        router.config = manual.router_config(kind, nodes, bfd=bfd)
        await router.start()

    async def version(self, kind):
        said = await self.lab.routers[kind].command("show version" if kind == "frr" else "show status")
        return f"{kind.upper()} {said.split()[1]}"

    async def edit(self, **fields):
        """Change both BGPPeers."""
        for kind, spec in self._specs.items():
            spec.update(fields)
            await self.lab.api.patch(f"{_PEERS}/{kind}", {"spec": fields}, msgspec.Raw)

    async def settled(self):
        """Wait until the ring, the relays and the routers agree with the nodes that are up, and with the BGPPeers."""

        async def relays():
            return all(view.relay.decided for view in (await self.stage.statuses(self.up)).values())

        await self.stage.ring_is(self.up, WITHIN_S)
        if len(self.up) == len(self.lab.nodes):
            await self.lab.wait(relays, WITHIN_S, "the relays' verdicts")
        for kind in ADDRESSES:
            await self.lab.wait(lambda kind=kind: self._poll_routes(kind), WITHIN_S, f"the routes of {kind}")

    async def _poll_routes(self, kind):
        router = self.lab.routers[kind]
        spec = self._specs[kind]
        good = {
            address
            for address, session in (await router.sessions()).items()
            if session.established
            and f"{session.hold_time_s}s" == spec.get("holdTime", "90s")
            and (session.bfd == "up" or not spec.get("bfdProfile"))
        }
        hops = (await router.kernel_routes()).get(f"{ADDRESSES[kind]}/32")
        self.states.setdefault(
            f"{kind}: {len(good)} sessions, {len(hops or ())} next hops", time.strftime("%T")
        )
        return good == hops == set(map(self.lab.node_address, self.up))

    async def measure(self, act):
        """Return what was `Seen` behind each router. `act` may return the moment from which `failing_s` counts."""
        lab = self.lab
        changes = {kind: [] for kind in ADDRESSES}
        await self.settled()
        clients = {
            kind: await running.start_traffic(
                lab.far_client_exec,
                lab.run_dir / f"{kind}.jsonl",
                "requests",
                address,
                install.ECHO_PORT,
                next(self._ports),
            )
            for kind, address in ADDRESSES.items()
        }
        async with anyio.create_task_group() as tasks:
            for kind, found in changes.items():
                tasks.start_soon(self._watch, kind, found)
            await self._answered(clients, 0.5)
            began = time.monotonic()
            acted_at = await act()
            zero = acted_at or began
            self.states = {"the act has ended": time.strftime("%T")}
            await self.settled()
            await self._answered(clients, CALM_S)
            tasks.cancel_scope.cancel()
        for client in clients.values():
            await client.stop()
        return {kind: seen(client.record(), changes[kind], began, zero) for kind, client in clients.items()}

    async def _answered(self, clients, seconds):
        since = time.monotonic()

        async def clean():
            return all(each.record().clean_s(since) >= seconds for each in clients.values())

        await self.lab.wait(clean, WITHIN_S, "requests without a failure")

    async def _watch(self, kind, found):
        """Note when the router's kernel changes the Service's route, and whether it deletes it."""
        command = ["ip", "-4", "-oneline", "monitor", "route"]
        async with await self.lab.router_exec(kind, command, stdout=subprocess.PIPE) as process:
            lines = BufferedByteReceiveStream(process.stdout)
            while True:
                words = (await lines.receive_until(b"\n", 1 << 16)).decode().split()
                if ADDRESSES[kind] in words[:2]:
                    found.append((time.monotonic(), words[0] == "Deleted"))


def seen(record, changes, began, zero):
    failed = record.failed(began)
    return Seen(
        requests=sum(each.started >= began for each in record.requests),
        failed=len(failed),
        failing_s=max([0.0, *(each.started - zero for each in failed)]),
        route_changes=len(changes),
        no_route_s=sum(end - at for (at, deleted), (end, _) in itertools.pairwise(changes) if deleted),
    )


def advised():
    """The fields of the manual's patch for a short hold time."""
    return json.loads(re.search(r"'(.*holdTime.*)'", manual.PAGE.read_text())[1])["spec"]


@contextlib.asynccontextmanager
async def running_site():
    async with Lab(3, settings=LabSettings(routers=tuple(ROUTERS), relay=True, ipv6=False)) as lab:
        site = Site(lab)
        await site.install()
        yield site
