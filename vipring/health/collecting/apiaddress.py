"""Reads how the control-plane nodes reach the API servers, and which addresses the servers' certificate has."""

import re
import socket
from collections.abc import Collection, Iterable, Mapping
from http import HTTPStatus
from typing import Final

import anyio

from cluster.address import parsed
from cluster.api.client import ApiClient
from cluster.errors import ApiError, ClusterError
from cluster.objects import ConfigMap
from vipring.kube.apitypes import ConfiguredContainer, ConfiguredPod
from vipring.kube.client import if_there
from vipring.kube.fanout import AT_ONCE, side_by_side
from vipring.kube.objects import Ref

RESOLVE_S: Final = 10.0
"""How long the look-up of one DNS name may take."""
_SYSTEM: Final = "kube-system"
_VARIABLE: Final = "KUBERNETES_SERVICE_HOST"
_HOST: Final = re.compile(
    r"""\b(?:controlPlaneEndpoint:\s*|server:\s*)["']?(?:https://)?(\[[^]]+\]|[^\s:"']+)"""
)
"""Matches the API server's host in kubeadm's ClusterConfiguration, or in a kubeconfig."""


async def api_hosts(client: ApiClient, control_plane: Collection[str]) -> tuple[dict[str, str], list[str]]:
    """Map each ConfigMap and Pod that the `control_plane` nodes need at boot to its API server host.

    The second value has the API server's message for each ConfigMap that the user may not read. Raises ClusterError.
    """
    hosts = {}
    config_maps = _ConfigMaps(client)
    for name in ("kubeadm-config", "kube-proxy"):
        files = await config_maps.data(_SYSTEM, name) or {}
        if match := _HOST.search("\n".join(files.values())):
            hosts[f"ConfigMap {_SYSTEM}/{name}"] = match[1].strip("[]")
    for pod in await _boot_pods(client, control_plane):
        for container in pod.spec.containers:
            if host := await _host_of(config_maps, pod.metadata.namespace, container):
                hosts[f"Pod {pod.metadata.key}"] = host
    return hosts, list(config_maps.refusals.values())


class _ConfigMaps:
    """Reads ConfigMaps, and goes on after a refusal, so that the user learns of all missing rights at once."""

    def __init__(self, client: ApiClient) -> None:
        self._client = client
        self.refusals: dict[tuple[str, str], str] = {}

    async def data(self, namespace: str, name: str) -> Mapping[str, str] | None:
        """Return a ConfigMap's data, which is empty if it does not exist. None if the user may not read it."""
        try:
            found = await if_there(self._client.get(Ref("ConfigMap", namespace, name).path, ConfigMap))
        except ApiError as error:
            if error.status != HTTPStatus.FORBIDDEN:
                raise
            self.refusals[namespace, name] = str(error)
            return None
        return (found or ConfigMap()).data or {}


async def _boot_pods(client: ApiClient, nodes: Collection[str]) -> list[ConfiguredPod]:
    """List the Pods that `nodes` may need to start.

    A network plugin can be in any namespace, but is on the host's network.
    """
    found: list[ConfiguredPod] = []
    for node in sorted(nodes):
        pods, _ = await client.list(Ref("Pod").path, ConfiguredPod, field_selector=f"spec.nodeName={node}")
        found += (pod for pod in pods if pod.spec.host_network or pod.metadata.namespace == _SYSTEM)
    return found


async def _host_of(config_maps: _ConfigMaps, namespace: str, container: ConfiguredContainer) -> str:
    """Return the container's own API server host, or "" if it has none or a ConfigMap may not be read.

    As in Kubernetes, `env` wins over `envFrom`, and a later entry over an earlier one.
    """
    for variable in reversed(container.env):
        if variable.name != _VARIABLE:
            continue
        if (source := variable.value_from.config_map_key_ref) is None:
            return variable.value
        data = await config_maps.data(namespace, source.name)
        return (data or {}).get(source.key, "")
    for reference in reversed(container.env_from):
        if reference.config_map_ref is None or not _VARIABLE.startswith(reference.prefix):
            continue
        data = await config_maps.data(namespace, reference.config_map_ref.name)
        if data is None:
            break
        if host := data.get(_VARIABLE.removeprefix(reference.prefix)):
            return host
    return ""


async def resolved_names(hosts: Iterable[str]) -> dict[str, tuple[str, ...]]:
    """Map each DNS name among `hosts` to its addresses on this machine. A name that cannot be resolved has none."""
    names = sorted({host for host in hosts if host and parsed(host) is None})
    return await side_by_side(_resolve, names, AT_ONCE)


async def _resolve(name: str) -> tuple[str, ...]:
    try:
        with anyio.fail_after(RESOLVE_S):
            answers = await anyio.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    except OSError, ValueError:  # A timeout is an OSError, and a malformed name gives a ValueError.
        return ()
    return tuple(sorted({address for *_, (address, _) in answers}))


async def certified_addresses(client: ApiClient) -> tuple[str, ...]:
    """Return the IP addresses in the API server's certificate. Raises ClusterError, also if a proxy shows its own."""
    names = await client.certified_names()
    if ("DNS", "kubernetes.default.svc") not in names:
        raise ClusterError(f"{client.shown} shows no verified certificate for kubernetes.default.svc")
    return tuple(name for kind, name in names if kind == "IP Address")
