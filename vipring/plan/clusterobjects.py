"""Fetches the objects that `vipring plan` needs from a live cluster."""

from collections.abc import Iterable
from typing import Final

import msgspec

from cluster.api.client import ApiClient
from cluster.config.resources.kinds import BASIC_AUTH, CONFIGURING, PEER, POOL, Resource
from cluster.config.resources.peers import secret_named
from cluster.config.values import is_subdomain
from cluster.objects import Service
from vipring.kube.client import if_allowed, if_there, visible
from vipring.kube.objects import Ref, Tree, at

WHERE: Final = "cluster"
"""The name that messages show in place of a file name for objects from the cluster."""
_PAGE: Final = 500


async def cluster_document(client: ApiClient, namespace: str) -> tuple[str, str]:
    """Fetch the objects that a plan needs, and return them like a file: a name and a JSON text.

    `namespace` is where the load balancer runs. Secrets are read only if a BGPPeer refers to one. Raises ClusterError.
    """
    items: list[Tree] = []
    everywhere = map(Ref, ("Node", "Namespace", "Service", "EndpointSlice"))
    for ref in (*everywhere, Ref("ConfigMap", namespace), Ref("Pod", namespace)):
        items += ref.typed((await client.list(ref.path, Tree, limit=_PAGE))[0])
    # Configuration resources are read from other namespaces too, so that misplaced ones can be reported.
    for ref in (Ref(kind.name, namespace) for kind in CONFIGURING):
        items += ref.typed(await visible(client, ref, Tree, limit=_PAGE))
    if any(secret_named(msgspec.convert(each, Resource)) for each in items if each["kind"] == PEER.name):
        ref = Ref("Secret", namespace)
        secrets, _ = await client.list(ref.path, Tree, field_selector=f"type={BASIC_AUTH}", limit=_PAGE)
        items += ref.typed(secrets)
    return _document(items)


async def selected_pods(client: ApiClient, services: Iterable[Service]) -> tuple[tuple[str, str], list[str]]:
    """Return the Pods that these Services select, and the namespaces in which listing Pods is not allowed.

    Raises ClusterError.
    """
    selectors: dict[str, list[dict[str, str]]] = {}
    for service in services:
        selectors.setdefault(service.metadata.namespace, []).append(service.spec.selector or {})
    items: list[Tree] = []
    forbidden = []
    for namespace, wanted in selectors.items():
        if not is_subdomain(namespace):
            continue
        ref = Ref("Pod", namespace)
        listed = await if_allowed(client.list(ref.path, Tree, limit=_PAGE))
        if listed is None:
            forbidden.append(namespace)
            continue
        for pod in ref.typed(listed[0]):
            labels = at(pod, "metadata", "labels").items()
            if any(selector.items() <= labels for selector in wanted):
                items.append(pod)
    return _document(items), forbidden


def _document(items: list[Tree]) -> tuple[str, str]:
    return WHERE, msgspec.json.encode({"apiVersion": "v1", "kind": "List", "items": items}).decode()


async def has_crds(client: ApiClient, namespace: str) -> bool:
    """Return whether the IPAddressPool CRD is installed. Raises ClusterError."""
    return await if_there(client.list(POOL.path(namespace), Tree, limit=_PAGE)) is not None
