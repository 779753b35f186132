"""The part `sync` of bench.relay: how soon each node's kube-proxy applies an unrelated change.

Many connections are open meanwhile.

Some versions of kube-proxy read the elements of all nftables sets at each sync, and so those of the relay's client
lists.
"""

import itertools
import re
import sys
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from statistics import median
from typing import Final

import anyio
import msgspec

from bench import relay_sync_client, relay_web
from bench.limits import Limit
from chaos import planned_owners
from chaos.errors import ChaosError
from chaos.instruments import backend
from chaos.lab.plan import CLIENT
from chaos.lab.tools import run_tool
from chaos.relay.site import LOCAL, WITHIN_S, Site, pod_object
from chaos.stage import read_page
from cluster.objects import EndpointSlice, Service

LATER_S: Final = 0.2
NAMESPACES: Final = ("default", "shop", "chat")
_UNRELATED: Final = "/api/v1/namespaces/default/services/unrelated"
_CLIENT: Final = (sys.executable, "-I", "-S", relay_sync_client.__file__)
_REST_S: Final = 1.1
"""kube-proxy syncs at most once a second."""
_CANDIDATES: Final = 60
"""So many addresses of the owner are searched for those with the same successor."""


class ClientList(msgspec.Struct, frozen=True):
    """An entry of `relay.client_lists` in a speaker's /status."""

    namespaces: tuple[str, ...]
    clients: int
    size: int
    full: bool


class _Relay(msgspec.Struct, frozen=True):
    client_lists: tuple[ClientList, ...] = ()


class _Status(msgspec.Struct, frozen=True):
    relay: _Relay


class Node(msgspec.Struct, frozen=True):
    """The seconds that each change took on one node of both labs, and that node's lists in the lab with the relay."""

    name: str
    off_s: tuple[float, ...]
    on_s: tuple[float, ...]
    lists: tuple[ClientList, ...]

    @property
    def later_s(self) -> float:
        """What the relay adds to the median."""
        return median(self.on_s) - median(self.off_s)

    @property
    def listed(self) -> int:
        """The clients in all its lists."""
        return sum(each.clients for each in self.lists)


class Facts(msgspec.Struct, frozen=True):
    """The whole part. `named` has the namespaces that `vipring status` names in a finding ClientListFull."""

    connections: int
    nodes: tuple[Node, ...]
    named: tuple[str, ...]

    @property
    def full(self) -> set[str]:
        """The namespaces with a full list."""
        return {name for node in self.nodes for each in node.lists if each.full for name in each.namespaces}

    @property
    def unlisted(self) -> int:
        """The connections that no node lists."""
        return self.connections - sum(node.listed for node in self.nodes)

    def limits(self) -> list[Limit]:
        """The limits of the figures."""
        return [
            *(
                Limit(f"kube-proxy is later on {node.name}", node.later_s, LATER_S, "s", margin=False)
                for node in self.nodes
            ),
            Limit("unlisted connections, although no list is full", 0 if self.full else self.unlisted, 0, ""),
            Limit("full lists that `vipring status` omits", len(self.full - set(self.named)), 0, ""),
        ]


async def kube_proxy(site: Site) -> tuple[str, str]:
    """The version and the mode that a node's kube-proxy reports."""
    ask = ["curl", "--silent", "--noproxy", "*"]
    metrics, mode = [
        (await site.lab.run(site.owner, [*ask, f"http://127.0.0.1:10249/{page}"]))[1]
        for page in ("metrics", "proxyMode")
    ]
    return re.findall(r'git_version="v([\d.]+)', metrics)[0], mode.strip()


async def _addresses(site: Site) -> list[str]:
    """One for each namespace. They have the same owner and the same successor, so that one node has all lists."""
    others = [node for node in site.up if node != site.owner]
    owned = await planned_owners.services_of_one(site.up, _CANDIDATES, owner=site.owner)
    inherited = await planned_owners.services_of_one(others, 4 * _CANDIDATES, owner=others[0])
    free = [one for name, (one,) in owned.items() if name in inherited and one not in site.addresses.values()]
    return free[: len(NAMESPACES)]


async def _serve(site: Site, namespace: str, address: str) -> str:
    """Add a Service with policy Local and a Pod on each node. Returns the name of the owner's Pod."""
    if namespace == "default":
        pods = {node: site.pods_on(node)[0] for node in site.up}
    else:
        pods = {node: f"backend-{node}" for node in site.up}
        await site.lab.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
        account = {"name": "default", "namespace": namespace}
        await site.lab.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account})
        await site.lab.apply([pod_object(name, node, site.variant, namespace) for node, name in pods.items()])
    service = relay_web.web_service(site, LOCAL, address, namespace)
    service["metadata"]["name"] = "held"
    await site.lab.apply(service)
    return pods[site.owner]


def _unrelated(port: int) -> dict[str, object]:
    """Each node reaches its own Pod, so that no other node's rules matter."""
    spec = {
        "selector": {"app": "backend"},
        "internalTrafficPolicy": "Local",
        "ports": [{"name": "lines", "port": port, "targetPort": backend.LINE_PORT}],
    }
    metadata = {"name": "unrelated", "namespace": "default"}
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


@asynccontextmanager
async def _holding_connections(site: Site, addresses: Sequence[str], connections: int) -> AsyncIterator[None]:
    """Keep idle connections open, in equal parts to each namespace. Raises ChaosError if one ends."""
    await site.lab.apply(_unrelated(1))
    pods = [await _serve(site, *each) for each in zip(NAMESPACES, addresses, strict=True)]

    async def owned() -> bool:
        views = (await site.stage.statuses(site.up)).values()
        ready = [await _ready(site, namespace) for namespace in NAMESPACES]
        return all(ready) and all(view.owner(one) == site.owner for view in views for one in addresses)

    await site.lab.wait(owned, WITHIN_S, f"{site.owner} as the owner of {', '.join(addresses)}")
    # Beyond half of this range, the kernel's search for a free port gets slow.
    await site.lab.run(CLIENT.name, ["sysctl", "net.ipv4.ip_local_port_range=1024 65535"])
    async with AsyncExitStack() as stack:
        servers = []
        for number, (namespace, address, pod) in enumerate(zip(NAMESPACES, addresses, pods, strict=True)):
            count = len(range(number, connections, len(NAMESPACES)))
            entrance = await relay_web.pod_entrance(site, pod, namespace)
            # nginx closes idle connections when less than a sixteenth of its own are free.
            servers.append(await stack.enter_async_context(relay_web.nginx(entrance, count * 9 // 8 + 100)))
            await relay_web.reachable(site, CLIENT.name, f"http://{address}/")
            print(f"{site.variant}: opening {count} connections to {address}", flush=True)
            await site.lab.start(CLIENT.name, [*_CLIENT, "hold", address, str(relay_web.PORT), str(count)])
        yield
        if (left := sum(server.counts()[0] for server in servers)) != connections:
            raise ChaosError(f"{left} of {connections} connections are open")


async def _ready(site: Site, namespace: str) -> bool:
    """Whether all Pods of a namespace are ready. Until then, an address under Local may move."""
    path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
    slices, _ = await site.lab.api.list(path, EndpointSlice, label_selector="kubernetes.io/service-name=held")
    return sum(bool(one.conditions.ready) for piece in slices for one in piece.endpoints or ()) == len(
        site.up
    )


async def _change(site: Site, port: int) -> dict[str, float]:
    """Give the unrelated Service another port. Returns the seconds until each node can connect to it."""
    address = (await site.lab.api.get(_UNRELATED, Service)).spec.cluster_ip
    waiting = {node: await site.lab.start(node, [*_CLIENT, "await", address, str(port)]) for node in site.up}
    began = time.monotonic()
    await site.lab.api.patch(_UNRELATED, {"spec": _unrelated(port)["spec"]}, msgspec.Raw)
    with anyio.move_on_after(WITHIN_S):
        return {node: float(await each.stdout.receive()) - began for node, each in waiting.items()}
    raise ChaosError(f"kube-proxy has not applied a change within {WITHIN_S:g} s")


async def _lists(site: Site) -> dict[str, tuple[ClientList, ...]]:
    found = {}
    for node, pod in (await site.stage.speaker_pods()).items():
        found[node] = msgspec.json.decode(await read_page(site.lab, pod), type=_Status).relay.client_lists
    return found


def _are_counted(lists: Mapping[str, Sequence[ClientList]], connections: int) -> bool:
    """A speaker counts long lists only about once a minute."""
    every = [each for found in lists.values() for each in found]
    return sum(each.clients for each in every) >= connections or sum(each.full for each in every) == len(
        NAMESPACES
    )


async def _named(site: Site) -> tuple[str, ...]:
    command = [sys.executable, "-m", "vipring", "status", "--json", f"--kubeconfig={site.lab.kubeconfig}"]
    findings = msgspec.json.decode(await run_tool(command, allowed=(0, 1, 2)))["findings"]
    text = " ".join(f"{one['object']} {one['cause']}" for one in findings if one["id"] == "ClientListFull")
    return tuple(name for name in NAMESPACES if re.search(rf"\b{name}\b", text))


async def measure(off: Site, on: Site, connections: int, changes: int, refresh_s: float) -> Facts:
    """The labs take turns.

    The speakers get up to `refresh_s` to count their lists. Raises ChaosError, LabError or ClusterError.
    """
    addresses = await _addresses(on)
    ports = itertools.count(2)
    times: Mapping[Site, list[dict[str, float]]] = {off: [], on: []}
    async with (
        _holding_connections(on, addresses, connections),
        _holding_connections(off, addresses, connections),
    ):
        counted = anyio.current_time() + refresh_s
        for _ in range(changes):
            for site, found in times.items():
                # Both labs share the processors, and a slow sync of one must not reach into the other's turn.
                await anyio.sleep(_REST_S)
                found.append(await _change(site, next(ports)))
        lists = await _lists(on)
        while not _are_counted(lists, connections) and anyio.current_time() < counted:
            await anyio.sleep(_REST_S)
            lists = await _lists(on)
        named = await _named(on)
    nodes = (
        Node(node, *(tuple(each[node] for each in found) for found in times.values()), lists[node])
        for node in on.up
    )
    return Facts(connections, tuple(nodes), named)
