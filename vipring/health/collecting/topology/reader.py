"""Lists the objects of the topology. It sends only GET requests, and reads no Secret."""

from collections.abc import Sequence
from functools import partial
from typing import Final

import msgspec

from cluster.api.client import ApiClient
from cluster.config.resources import lastvalid
from cluster.config.resources.kinds import CONFIGURING, Resource
from cluster.objects import ConfigMap, Object
from reporter import wire
from vipring.health.collecting.inspector import INGRESSES, Reads, read_kube_proxy, run_reads
from vipring.health.collecting.topology.listed import CILIUM, Listed
from vipring.health.collecting.topology.summary import topology_of
from vipring.health.topology import TRAEFIK_KINDS, Topology
from vipring.kube.apitypes import (
    Autoscaler,
    DetailedService,
    Gateway,
    HttpRoute,
    Ingress,
    PlacedPod,
    PodSlice,
    TraefikObject,
    Workload,
)
from vipring.kube.client import if_allowed, if_there
from vipring.kube.discovery import if_served, served_versions
from vipring.kube.objects import Ref, Tree
from vipring.kube.pods import RunningPod
from vipring.kube.scheduling import PlacedNode

_PAGE: Final = 1000
_AUTOSCALERS: Final = "/apis/autoscaling/v1/horizontalpodautoscalers"
_GATEWAY_API: Final = "gateway.networking.k8s.io"
_TRAEFIK: Final = ("traefik.io", "traefik.containo.us")
_OTHER_ROUTES: Final = {
    _GATEWAY_API: ("GRPCRoutes", "TLSRoutes", "TCPRoutes", "UDPRoutes"),
    **dict.fromkeys(_TRAEFIK, ("IngressRouteTCPs", "IngressRouteUDPs")),
    "projectcontour.io": ("HTTPProxies",),
    "networking.istio.io": ("VirtualServices",),
    "k8s.nginx.org": ("VirtualServers",),
    "route.openshift.io": ("Routes",),
}
"""By API group, the kinds of routes that the forecast does not follow."""


async def _paths(client: ApiClient, group: str, kind: str) -> list[str]:
    """Return a kind's list path for each served version of its API group."""
    return [f"/apis/{group}/{version}/{kind.lower()}" for version in await served_versions(client, group)]


async def _read_custom[A](
    client: ApiClient, into: list[A], groups: Sequence[str], kind: str, model: type[A]
) -> None:
    """List a custom kind in each of `groups`.

    A missing kind is no error: Linkerd installs HTTPRoutes but no Gateways.
    """
    for group in groups:
        for path in await _paths(client, group, kind):
            found = await if_served(client, path, client.list(path, model, limit=_PAGE))
            if found:
                into += found[0]
                break


async def _find_other_routes(client: ApiClient, into: set[str]) -> None:
    for group, kinds in _OTHER_ROUTES.items():
        for template in await _paths(client, group, "{}"):
            for kind in kinds:
                asked = client.list_page(template.replace("{}", kind.lower()), Object, limit=1)
                page = await if_allowed(if_there(asked))
                # If listing is forbidden, assume that such routes exist only if they are the product's sole kind of
                # route.
                if page.items if page else len(kinds) == 1:
                    into.add(kind)


async def _read_autoscalers(client: ApiClient, found: Listed) -> None:
    """List the autoscalers if that is allowed. Without them, the forecast's steps merely lack their commands."""
    answer = await if_allowed(if_there(client.list(_AUTOSCALERS, Autoscaler, limit=_PAGE)))
    if answer:
        found.autoscalers = answer[0]


async def _read_cilium(client: ApiClient, found: Listed, namespace: str) -> None:
    found.cilium = await if_there(client.get(Ref("ConfigMap", namespace, "cilium-config").path, ConfigMap))


async def read_topology(client: ApiClient, speakers: Sequence[RunningPod]) -> Topology:
    """Read the topology of the installation with these speakers. Errors go into its `unread`, and are not raised."""
    found = Listed(speakers=list(speakers))

    async def read_plain[A](into: list[A], path: str, model: type[A]) -> None:
        answer = await if_there(client.list(path, model, limit=_PAGE))
        if answer:
            into += answer[0]

    async def read_twice[A, B](into: list[tuple[A, B]], kind: str, ours: type[A], reporters: type[B]) -> None:
        def read(raw: msgspec.Raw) -> tuple[A, B]:
            return msgspec.json.decode(raw, type=ours), msgspec.json.decode(raw, type=reporters)

        into += (await client.list(Ref(kind).path, tuple[A, B], limit=_PAGE, read=read))[0]

    async def read_routes() -> None:
        await _read_custom(client, found.gateways, [_GATEWAY_API], "Gateways", Gateway)
        await _read_custom(client, found.routes, [_GATEWAY_API], "HTTPRoutes", HttpRoute)

    async def read_configuration(namespace: str, name: str) -> None:
        found.config_map = await if_there(client.get(Ref("ConfigMap", namespace, name).path, ConfigMap))
        for kind in CONFIGURING:
            path = Ref(kind.name, namespace).path
            resources, _ = await if_served(client, path, client.list(path, Resource)) or ([], "")
            found.resources += [(kind, resource) for resource in resources]
        stored = Ref("ConfigMap", namespace, lastvalid.NAME)
        found.last_valid = await if_allowed(if_there(client.get(stored.path, ConfigMap)))

    async def read_version() -> None:
        found.version = await client.get("/version", Tree)

    async def read_proxy() -> None:
        found.kube_proxy = await read_kube_proxy(client)

    reads: Reads = {
        "Pods": partial(read_twice, found.pods, "Pod", PlacedPod, wire.Pod),
        "Services": partial(read_twice, found.services, "Service", DetailedService, wire.Service),
        "EndpointSlices": partial(read_twice, found.slices, "EndpointSlice", PodSlice, wire.Slice),
        "Nodes": partial(read_plain, found.nodes, Ref("Node").path, PlacedNode),
        "Deployments": partial(read_plain, found.deployments, Ref("Deployment").path, Workload),
        "DaemonSets": partial(read_plain, found.daemon_sets, Ref("DaemonSet").path, Workload),
        "autoscalers": partial(_read_autoscalers, client, found),
        "Ingresses": partial(read_plain, found.ingresses, INGRESSES, Ingress),
        "HTTPRoutes": read_routes,
        "other routes": partial(_find_other_routes, client, found.other_routes),
        "version": read_version,
    }
    for kind in TRAEFIK_KINDS:
        into = found.traefik.setdefault(kind, [])
        reads[kind] = partial(_read_custom, client, into, _TRAEFIK, kind, TraefikObject)
    if speakers:
        reads["configuration"] = partial(read_configuration, *speakers[0].config_map)
    if any(speaker.runs_metallb for speaker in speakers):
        reads["kube-proxy"] = read_proxy
    failures = await run_reads(reads)
    # Only Cilium's Pods tell in which namespace its settings are.
    if "kube-proxy" in reads and (namespace := found.programs().get(CILIUM)):
        failures |= await run_reads({"Cilium's settings": partial(_read_cilium, client, found, namespace)})
    found.unread = dict(sorted(failures.items()))
    return topology_of(found)
