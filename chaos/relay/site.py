"""A lab with real Kubernetes, vipring, Pods on the nodes and Services in front of them. Many cases share one."""

import contextlib
import itertools
import re
import sys
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address
from pathlib import Path
from typing import Final, Literal, override

import msgspec

from chaos import install, layouts, planned_owners, released
from chaos.errors import ChaosError
from chaos.family import Family
from chaos.helm import SPEAKERS, Helm, HelmVersion, build_image
from chaos.instruments import backend, running, traffic
from chaos.lab.lab import Lab
from chaos.lab.plan import CLIENT, FAR_CLIENT, ROUTED_POOL, ROUTED_POOL6, HostPlan
from chaos.lab.settings import LabSettings, Program
from chaos.routed import Routing, Way
from chaos.scenarios.acts.pods import speakers_rolled
from chaos.scenarios.maintenance import label
from chaos.stage import Stage, until
from cluster.objects import EndpointSlice, Pod
from vipring import manifests

CLUSTER: Final = "cluster"
LOCAL: Final = "local"
CLOSED: Final = "closed"
"""The Services. Two are named after their traffic policy. The source ranges of the third exclude the client."""
SERVICES: Final = (CLUSTER, LOCAL, CLOSED)
SPARE: Final = "spare"
"""An address of the same owner, for a Service that a case adds."""
WITHIN_S: Final = 120.0
SPREAD: Final = "vipring.io/spread"
RELEASES: Final = {"0.2.0": released.V0_2_0, "latest": released.LATEST}
"""The values of `Variant.speakers` that name a release. 0.2.0 wrote the first nftables tables."""
_IMAGE: Final = "vipring/backend"
_PODS: Final = "/api/v1/namespaces/default/pods"
_SERVICES: Final = "/api/v1/namespaces/default/services"
_SLICES: Final = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
_DNAT: Final = re.compile(
    rf"(?:dnat to|--to-destination|\d :) \[?([\da-f.:]+)\]?(?::| \. ){backend.BULK_PORT}(?![\w:\]]| \. )"
)
"""A Pod's address in kube-proxy's rules: in a rule of either mode, or in an element of an nftables map.

The end keeps the last group of an IPv6 address from passing for the port."""
PORT_BLOCK: Final = 5000
TRIAL_BLOCK: Final = 150
_KEPT_BLOCK: Final = 500
_KEPT_PORTS: Final = {"connections": 47000, "downloads": 47000, "arrivals": 47500}
"""Open connections have the same ports in every case. So they pass conntrack entries of their closed predecessors."""
PORT_SHIFT: Final = 8000
"""A Service's port is so much higher than its Pods'."""
_DNS_PORT: Final = 53
"""The exception, for the mode `queries`."""
_BULK_MODES: Final = frozenset({"download", "downloads", "upload"})
_AT_ONCE: Final = 6
"""So many speakers start together. More would starve those that run already."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Variant:
    """How the cluster is set up. `next-hops` is BGP with floating next hops; plain BGP has BFD."""

    relay: Literal["auto", "off"] = "auto"
    announce: Literal["layer2", "bgp", "next-hops"] = "layer2"
    family: Family = Family.IPV4
    proxy_mode: Literal["nftables", "iptables"] = "nftables"
    nodes: int = 4
    second_network: Literal["unlisted", "unaddressed"] | None = None
    """The Nodes list only the management network. On that of the clients they have another address, or none."""
    layout: layouts.Layout | None = None
    spread: bool = False
    """The Services have the annotation, unless a case removes it."""
    reporter: bool = False
    """The reporter runs, and today's speakers have --reset-connections. Not with `helm`."""
    helm: HelmVersion | None = None
    """With a version, real kubelets run the image, and this Helm installs the chart. IPv4 only."""
    speakers: Literal["default", "quick", "0.2.0", "latest"] = "default"
    """Today's with a value of --failure-detection, or those of 0.2.0 or of the latest release."""
    grace_s: int | None = None
    """The speakers' --connection-grace-period, if it is not the default."""
    client_lists: bool = True
    """The speakers' --reset-idle-clients."""
    arp_limit: int | None = None
    """The speakers' --arp-limit."""
    waits: bool = False
    """With `relay="off"`, takeovers wait as they do by default. Otherwise such speakers get --quick-takeover."""

    @override
    def __str__(self) -> str:
        more = (
            f"-{self.nodes}-nodes" * (self.nodes != 4) + "-spread" * self.spread + "-reporter" * self.reporter
        )
        more += "".join(f"-{each}" for each in (self.helm, self.second_network, self.layout) if each)
        more += f"-{self.speakers}" * (self.speakers != "default")
        more += f"-grace-{self.grace_s}" * bool(self.grace_s)
        more += f"-arp-{self.arp_limit}" * bool(self.arp_limit)
        more += "-waits" * self.waits
        more += "-no-lists" * (not self.client_lists)
        return f"{self.announce}-{self.family}-{self.proxy_mode}-{self.relay}{more}"

    @property
    def manifest(self) -> str:
        """The manifest for this variant."""
        if self.speakers in RELEASES:
            return released.manifest(RELEASES[self.speakers])
        return install.vipring(self.speaker_flags)

    @property
    def speaker_flags(self) -> list[str]:
        """What the speakers get beside their usual flags."""
        return [
            *["--reset-connections"] * self.reporter,
            *["--relay=off"] * (self.relay == "off"),
            *["--quick-takeover"] * (self.relay == "off" and not self.waits),
            *["--failure-detection=quick"] * (self.speakers == "quick"),
            *[f"--connection-grace-period={self.grace_s}s"] * bool(self.grace_s),
            *[f"--arp-limit={self.arp_limit}"] * bool(self.arp_limit),
            *["--reset-idle-clients=false"] * (not self.client_lists),
        ]


class Site:
    """The running cluster. `owner` announces all Services by layer 2, or holds a next hop, or is any node."""

    def __init__(self, stage: Stage, variant: Variant, addresses: Mapping[str, str]) -> None:
        self.stage = stage
        self.lab = stage.lab
        self.variant = variant
        self.addresses = addresses
        self.helm = Helm(stage.lab, variant.helm or "helm4", variant.speaker_flags)
        self.owner = stage.nodes[-1]
        self.off: set[str] = set()
        self.in_maintenance: set[str] = set()
        self.spread = variant.spread
        """Whether the Services have the annotation now."""
        self.local = {CLUSTER: False, LOCAL: True}
        """Whether each of these Services has the policy Local now."""
        self.patient = False
        """Whether a node has been silent since the speakers started. The ring then waits longer for it."""
        self.pods: dict[str, str] = {}
        """The node of each Pod that is not being deleted."""
        self.exited: set[str] = set()
        """The Pods that were deleted without a grace period."""
        self.unready: set[str] = set()
        """The nodes whose kubelet has reported a working Pod as not ready during the current case."""
        self._pod_nodes: dict[str, str] = {}
        # A failed SYN leaves a conntrack entry, so a port is used again as late as possible.
        self._port_blocks = itertools.cycle(range(2000, 45000, PORT_BLOCK))
        self._trial_blocks = itertools.cycle(range(48000, 65000, TRIAL_BLOCK))
        self._records = itertools.count()

    @property
    def up(self) -> list[str]:
        """The nodes that have power."""
        return [node for node in self.stage.nodes if node not in self.off]

    @property
    def other(self) -> str:
        """A node that is not the owner."""
        return next(node for node in self.stage.nodes if node != self.owner)

    @property
    def client(self) -> HostPlan:
        """The host from which the Services are used."""
        return CLIENT if self.stage.way is None else FAR_CLIENT

    def node_of(self, pod: str) -> str:
        """The node of a Pod, also of one that is gone."""
        return self._pod_nodes[pod]

    def carrier(self, peer: str, pod: str) -> str:
        """The node that has a connection in its conntrack, by the source address that the Pod sees."""
        source = ip_address(peer)
        # A bridge or a tunnel has an address of its node's Pod network.
        masqueraded = (
            n.name
            for n in self.lab.plan.nodes
            if source in (n.address, n.address6, n.mgmt_address, n.mgmt_address6) or source in n.pod_network
        )
        return next(masqueraded, self.node_of(pod))

    def take_ports(self, *, trial: bool = False) -> int:
        """Take the next PORT_BLOCK source ports for one client, and return the first.

        A trial, whose SYNs may fail, gets TRIAL_BLOCK others.
        """
        return next(self._trial_blocks if trial else self._port_blocks)

    async def start_client(
        self, mode: str, service: str, ports: int, *, hang_s: float = traffic.HANG_S
    ) -> running.Traffic:
        """Start one mode of chaos/instruments/traffic.py, with so many source ports.

        Open connections have their own.
        """
        if mode in _KEPT_PORTS:
            first = _KEPT_PORTS[mode]
            ports = _KEPT_BLOCK
        else:
            first = self.take_ports()
        port = PORT_SHIFT + (backend.BULK_PORT if mode in _BULK_MODES else backend.LINE_PORT)
        return await running.start_traffic(
            self.lab.client_exec if self.stage.way is None else self.lab.far_client_exec,
            self.lab.run_dir / f"traffic-{next(self._records)}-{mode}-{service}.jsonl",
            mode,
            self.addresses[service],
            _DNS_PORT if mode == "queries" else port,
            range(first, first + ports),
            hang_s=hang_s,
        )

    async def relay_counter(self, name: str) -> int:
        """A counter of the relay's rules, summed over the nodes that have power."""
        table = f"{'ip6' if self.variant.family is Family.IPV6 else 'ip'} vipring_relay"
        listed = [(await self.lab.run(node, ["nft", f"list counter {table} {name}"]))[1] for node in self.up]
        return sum(map(int, re.findall(r"packets (\d+)", "".join(listed))))

    async def power_off(self, node: str) -> float:
        """Cut a node's power; returns when, in monotonic seconds."""
        self.off.add(node)
        self.patient = True
        at = await self.lab.power_off(node)
        await self._set_second_port(node, up=False)
        return at

    async def _set_second_port(self, node: str, *, up: bool) -> None:
        if self.variant.layout in layouts.WITH_SECOND_PORT:
            await layouts.set_carrier(self.lab, layouts.second_port(node), up=up)

    async def power_on(self, node: str) -> None:
        """Give a node its power back."""
        await self._set_second_port(node, up=True)
        await self.lab.power_on(node)
        self.off.remove(node)

    async def maintain(self, node: str) -> None:
        """Put a node into maintenance."""
        self.in_maintenance.add(node)
        await label(self.stage, node, "true")

    async def add_pods(self, nodes: Iterable[str]) -> None:
        """Create a Pod on each of these nodes, as often as it is named."""
        new = {f"backend-{node}-{number}": node for number, node in enumerate(nodes, len(self._pod_nodes))}
        self.pods |= new
        self._pod_nodes |= new
        await self.lab.apply([pod_object(name, node, self.variant) for name, node in new.items()])

    async def remove_pod(self, name: str, *, grace_s: int = 0) -> None:
        """Delete a Pod. It serves until its grace period ends."""
        self.pods.pop(name, None)
        if not grace_s:
            self.exited.add(name)
        await self.lab.api.delete(f"{_PODS}/{name}", gracePeriodSeconds=str(grace_s))

    def pods_on(self, node: str) -> list[str]:
        """A node's Pods that are not being deleted, the oldest first."""
        return [name for name, its in self.pods.items() if its == node]

    async def patch_services(self, patch: Mapping[str, object]) -> None:
        """Merge this into every Service."""
        for name in SERVICES:
            await self.lab.api.patch(f"{_SERVICES}/{name}", patch, msgspec.Raw)

    async def set_policy(self, service: str, *, local: bool) -> None:
        """Change a Service's external traffic policy."""
        self.local[service] = local
        patch = {"spec": {"externalTrafficPolicy": "Local" if local else "Cluster"}}
        await self.lab.api.patch(f"{_SERVICES}/{service}", patch, msgspec.Raw)

    async def annotate(self, *, spread: bool) -> None:
        """Add or remove the annotation."""
        self.spread = spread
        await self.patch_services({"metadata": {"annotations": {SPREAD: "true" if spread else None}}})

    async def upgrade(self) -> None:
        """Replace a release's plain manifests by today's, and wait until the cluster is at rest."""
        self.variant = replace(self.variant, speakers="default")
        await self.lab.apply(manifests.documents(self.variant.manifest))
        await speakers_rolled(self.stage)
        await self.arrange()

    async def arrange(
        self,
        *,
        off: Collection[str] = (),
        in_maintenance: Collection[str] = (),
        pods: Mapping[str, int] | None = None,
        spread: bool = True,
    ) -> None:
        """Bring the cluster into this state, and wait until it is at rest.

        `pods` has the number for each node, by default one. Nodes that are off have none. The Services are spread
        only if the variant says so too.
        """
        wanted = Counter(
            {node: 1 if pods is None else pods[node] for node in self.stage.nodes if node not in off}
        )
        for node in self.stage.nodes:
            for name in self.pods_on(node)[wanted[node] :]:
                await self.remove_pod(name)
        await self.annotate(spread=spread and self.variant.spread)
        for node in set(off) - self.off:
            await self.power_off(node)
        for node in self.off - set(off):
            await self.power_on(node)
        for node in self.in_maintenance ^ set(in_maintenance):
            await label(self.stage, node, "true" if node in in_maintenance else None)
        self.in_maintenance = set(in_maintenance)
        await self.stage.ring_is(self.up, WITHIN_S)
        for name in await self._pod_names() - self.pods.keys():
            await self.remove_pod(name)
        await self.add_pods((wanted - Counter(self.pods.values())).elements())
        await self.settled()
        await self.neighbours_are("proven")

    async def neighbours_are(self, state: str) -> None:
        """Wait until every relay that is not off sees all other running nodes in this state."""

        async def seen() -> bool:
            relays = {node: view.relay for node, view in (await self.stage.statuses(self.up)).items()}
            return all(
                relay.state == "off"
                or {one.state for one in relay.neighbours if one.node in self.up} == {state}
                for relay in relays.values()
            )

        await until(f"the relay's neighbours are not {state}", seen, WITHIN_S)

    async def kube_proxy_follows(self) -> None:
        """Wait until the rules of every node's kube-proxy lead to the Pods that are not being deleted, and to no other.

        A sample of connections could miss the one node that is behind. Every node with a terminating Pod needs a
        ready one.
        """
        tables = "ip6" if self.variant.family is Family.IPV6 else "ip"
        command = {
            "nftables": ["nft", f"list table {tables} kube-proxy"],
            "iptables": [f"{tables}tables-save", "-t", "nat"],
        }[self.variant.proxy_mode]

        async def follows() -> bool:
            selector = f"kubernetes.io/service-name={CLUSTER}"
            slices, _ = await self.lab.api.list(_SLICES, EndpointSlice, label_selector=selector)
            endpoints = (one for piece in slices for one in piece.endpoints or ())
            ready = {one.addresses[0] for one in endpoints if one.conditions.ready}
            rules = [(await self.lab.run(node, command))[1] for node in self.up]
            return len(ready) == len(self.pods) and all(set(_DNAT.findall(each)) == ready for each in rules)

        await until("kube-proxy does not follow the endpoints", follows, WITHIN_S)

    async def _pod_names(self) -> set[str]:
        pods, _ = await self.lab.api.list(_PODS, Pod)
        return {pod.metadata.name for pod in pods}

    async def settled(self) -> None:
        """Wait until endpoints, speakers and the router agree with what was done to the cluster."""
        await self.stage.ring_is(self.up, WITHIN_S)
        problem = ""

        async def at_rest() -> bool:
            nonlocal problem
            problem = await self._unrest()
            return not problem

        try:
            await until("the cluster does not settle", at_rest, WITHIN_S)
        except ChaosError as error:
            raise ChaosError(f"{error}: {problem}") from None

    async def _unrest(self) -> str:
        with_pod = sorted(self.pods.values())
        for service in (LOCAL, CLUSTER):
            if (ready := sorted(await self.stage.ready_nodes(service))) != with_pod:
                return f"the ready endpoints of {service} are on {ready}"
        serving = [node for node in self.up if node not in self.in_maintenance]
        views = await self.stage.statuses(self.up)
        # A node without an endpoint holds a next hop of a spread Service too.
        local = serving if self.spread and self.variant.announce == "next-hops" else with_pod
        for service, is_local in self.local.items():
            nodes = set(serving).intersection(local if is_local else serving)
            address = self.addresses[service]
            announcing = {
                node
                for node, view in views.items()
                for vip in view.vips
                if vip.address == address and vip.announcing
            }
            if self.stage.way is not None:
                if problem := await self._route_unrest(self.stage.way, service, nodes):
                    return problem
            elif len(announcing) != 1 or not announcing <= ({self.owner} & nodes or nodes):
                return f"{address} is announced by {sorted(announcing)}"
        return ""

    async def holders(self) -> set[str | None]:
        """The nodes that hold a floating next hop."""
        view = await self.stage.status(self.up[0])
        return {view.owner(hop) for hop in (self.stage.way.next_hops if self.stage.way else ())}

    async def _route_unrest(self, way: Way, service: str, nodes: Collection[str]) -> str:
        address = self.addresses[service]
        routes = await way.program.kernel_routes()
        hops = routes.get(f"{address}/{ip_address(address).max_prefixlen}", frozenset())
        if way.next_hops and hops and hops <= set(way.next_hops):
            holders = await self.holders()
            expected = holders <= set(nodes) and (self.owner in holders or self.owner not in nodes)
            return "" if expected else f"the next hops of {address} are held by {holders}"
        return "" if hops == {way.peer(node) for node in nodes} else f"{address} is routed to {sorted(hops)}"


@contextlib.asynccontextmanager
async def running_site(
    variant: Variant,
    *,
    api_in_client: bool = False,
    install_chart: Callable[[Site], Awaitable[None]] | None = None,
) -> AsyncIterator[Site]:
    """Start a lab and install everything. Raises ChaosError, LabError or ClusterError.

    `api_in_client` takes a port of the client. The cases cannot spare one, because they bind nearly every port in turn.
    `install_chart` replaces the usual `helm install`. The nodes then have only today's image.
    """
    routed = variant.announce != "layer2"
    async with await _prepare_lab(
        variant, api_in_client=api_in_client, released_image=install_chart is None
    ) as lab:
        if variant.layout:
            await layouts.arrange(lab, variant.layout)
        way = None
        family = variant.family
        names = (*SERVICES, SPARE)
        if routed:
            protected = variant.announce == "next-hops"
            way = Way(lab, Routing(protected=protected, bfd=not protected), family)
            pool = ROUTED_POOL6 if family is Family.IPV6 else ROUTED_POOL
            addresses = {name: str(pool[number]) for number, name in enumerate(names, 1)}
        else:
            found = await planned_owners.services_of_one(lab.nodes, len(names), family)
            addresses = {name: address for name, (address,) in zip(names, found.values(), strict=True)}
        site = Site(Stage(lab, way, family), variant, addresses)
        await _taint(lab, lab.nodes[_AT_ONCE:], [{"key": "later", "effect": "NoSchedule"}])
        await _install(site, install_chart)
        for started in range(_AT_ONCE, variant.nodes, _AT_ONCE):
            await site.stage.ring_is(lab.nodes[:started], WITHIN_S)
            await _taint(lab, lab.nodes[started : started + _AT_ONCE], [])
        await lab.apply([service_object(name, addresses[name], variant) for name in SERVICES])
        await site.add_pods(lab.nodes)
        await speakers_rolled(site.stage)
        await site.stage.ring_is(lab.nodes, WITHIN_S)
        if owned := [addresses[CLUSTER]] if way is None else way.next_hops:
            site.owner = await _owner(site.stage, owned)
        await site.arrange()
        yield site


async def _prepare_lab(variant: Variant, *, api_in_client: bool, released_image: bool) -> Lab:
    settings = LabSettings(
        kubernetes="real",
        proxy_mode=variant.proxy_mode,
        internal_network="mgmt" if variant.second_network else "data",
        data_addresses=variant.second_network != "unaddressed",
        routers=() if variant.announce == "layer2" else ("frr",),
        api_in_client=api_in_client,
        restart_s=1.0,
        restart_backoff_s=1.0,
        images={
            _IMAGE: Program((sys.executable, "-I", "-S", backend.__file__)),
            **(released.images(RELEASES[variant.speakers]) if variant.speakers in RELEASES else {}),
        },
    )
    if not variant.helm:
        return Lab(variant.nodes, settings=settings)
    archives = {"today": await build_image()}
    if released_image:
        archives[released.LATEST] = await build_image(released.LATEST)
    settings = msgspec.structs.replace(settings, kubelet=True, ipv6=False)
    return Lab(variant.nodes, settings=settings, archives=archives)


async def _install(site: Site, install_chart: Callable[[Site], Awaitable[None]] | None) -> None:
    lab = site.lab
    way = site.stage.way
    variant = site.variant
    await lab.apply(install.manifest("namespace.yaml"))
    if variant.helm:
        site.stage.daemon_set = SPEAKERS
        if install_chart is None:
            await site.helm.install()
        else:
            await install_chart(site)
    else:
        await lab.apply(install.manifest("crds.yaml"))
        await lab.apply([install.secret(install.random_key()), *manifests.documents(variant.manifest)])
        if variant.reporter:
            await lab.apply(install.manifest("reporter.yaml"))
    if way is not None:
        await way.listen()
        await lab.apply(way.routing.config(variant.family))
    else:
        await lab.apply(
            (install.resources if variant.helm else install.pool_config)(*variant.family.wide_pool)
        )


async def _taint(lab: Lab, nodes: Iterable[str], taints: Sequence[Mapping[str, str]]) -> None:
    for node in nodes:
        await lab.api.patch(f"/api/v1/nodes/{node}", {"spec": {"taints": taints}}, msgspec.Raw)


async def _owner(stage: Stage, addresses: Sequence[str]) -> str:
    async def agreed() -> str | None:
        owners = {view.owner(addresses[0]) for view in (await stage.statuses(stage.nodes)).values()}
        return next(iter(owners)) if len(owners) == 1 else None

    return str(await stage.lab.wait(agreed, WITHIN_S, f"an owner of {addresses[0]}"))


def pod_object(name: str, node: str, variant: Variant, namespace: str = "default") -> dict[str, object]:
    """A Pod that runs chaos/instruments/backend.py."""
    container: dict[str, object] = {
        "name": "backend",
        "image": _IMAGE,
        "env": [{"name": "POD_NAME", "value": name}],
        "readinessProbe": {"tcpSocket": {"port": backend.LINE_PORT}, "periodSeconds": 1, "timeoutSeconds": 5},
    }
    if variant.helm:
        # Our own image is the one with Python that the nodes have.
        source = Path(backend.__file__).read_text(encoding="utf-8")
        container |= {"image": install.image_name(), "command": ["python", "-I", "-S", "-c", source]}
    labels = {"app": "backend"}
    if variant.waits:
        # The reporter would spare a Pod without a controller, but its marks must be seen not to end the wait.
        labels["vipring.io/mark-unready"] = "true"
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {"nodeName": node, "containers": [container]},
    }


def service_object(
    name: str, address: str, variant: Variant, namespace: str = "default"
) -> dict[str, object]:
    """The Service of one of the names in SERVICES, for all such Pods of its namespace."""
    family = variant.family
    ports = (
        ("lines", PORT_SHIFT + backend.LINE_PORT, backend.LINE_PORT, "TCP"),
        ("datagrams", PORT_SHIFT + backend.LINE_PORT, backend.LINE_PORT, "UDP"),
        ("bulk", PORT_SHIFT + backend.BULK_PORT, backend.BULK_PORT, "TCP"),
        ("queries", _DNS_PORT, backend.LINE_PORT, "UDP"),
    )
    spec: dict[str, object] = {
        **family.service,
        "type": "LoadBalancer",
        "loadBalancerIP": address,
        "selector": {"app": "backend"},
        "externalTrafficPolicy": "Local" if name == LOCAL else "Cluster",
        # The Service's ports differ from the Pod's, so that a relayed packet must get its port back.
        "ports": [
            {"name": what, "port": port, "targetPort": target, "protocol": protocol}
            for what, port, target, protocol in ports
            # `Site.kube_proxy_follows` takes every rule for that port as one of the default namespace.
            if namespace == "default" or target != backend.BULK_PORT
        ],
    }
    if name == CLOSED:
        spec["loadBalancerSourceRanges"] = [
            "2001:2:0:ffff::/64" if family is Family.IPV6 else "198.19.255.0/24"
        ]
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": name,
            "namespace": namespace,
            "annotations": {SPREAD: "true"} if variant.spread else {},
        },
        "spec": spec,
    }
