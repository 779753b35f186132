"""Reads how the control-plane nodes reach the API servers, and which addresses the servers' certificate has."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from cluster.api.client import ApiClient
from cluster.errors import ClusterError
from cluster.objects import ConfigMap, Pod
from vipring.kube.client import if_allowed, if_there
from vipring.kube.objects import Ref

_SYSTEM: Final = "kube-system"
_HOST: Final = re.compile(
    r"""\b(?:controlPlaneEndpoint:\s*|server:\s*)["']?(?:https://)?(\[[^]]+\]|[^\s:"']+)"""
)
"""Matches the API server's host in kubeadm's ClusterConfiguration, or in a kubeconfig."""


async def api_hosts(client: ApiClient, control_plane: Collection[str]) -> dict[str, str]:
    """Map each ConfigMap and Pod that the `control_plane` nodes need at boot to its API server host. Raises ClusterError."""
    hosts = {}
    for name in ("kubeadm-config", "kube-proxy"):
        # A read-only user may be denied kubeadm-config. kubeadm copies the same address to kube-proxy's ConfigMap.
        found = await if_allowed(if_there(client.get(Ref("ConfigMap", _SYSTEM, name).path, ConfigMap)))
        if found and (match := _HOST.search("\n".join((found.data or {}).values()))):
            hosts[f"ConfigMap {_SYSTEM}/{name}"] = match[1].strip("[]")
    pods, _ = await client.list(Ref("Pod", _SYSTEM).path, Pod)
    for pod in pods:
        for each in pod.spec.containers if pod.spec.node_name in control_plane else ():
            if host := each.variable("KUBERNETES_SERVICE_HOST"):
                hosts[f"Pod {pod.metadata.key}"] = host
    return hosts


async def certified_addresses(client: ApiClient) -> tuple[str, ...]:
    """Return the IP addresses in the API server's certificate. Raises ClusterError, also if a proxy shows its own."""
    names = await client.certified_names()
    if ("DNS", "kubernetes.default.svc") not in names:
        raise ClusterError(f"{client.shown} shows no verified certificate for kubernetes.default.svc")
    return tuple(name for kind, name in names if kind == "IP Address")
