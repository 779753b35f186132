"""The control plane of a lab, embedded or real, as its engine starts it."""

import socket
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import anyio
from anyio.abc import SocketListener
from anyio.streams.stapled import MultiListener

from chaos.lab.apiserver.logs import FileLogs
from chaos.lab.apiserver.podio import PodIo
from chaos.lab.apiserver.server import ApiServer, listening_socket
from chaos.lab.errors import LabError
from chaos.lab.kernel import inside
from chaos.lab.kubernetes import stacked
from chaos.lab.kubernetes.forwarder import Forwarder
from chaos.lab.kubernetes.plane import FOR_NODES, ControlPlane
from chaos.lab.plan import API_ADDRESS, API_PORT, CLIENT
from chaos.lab.pods.containerlogs import ContainerLogs
from chaos.lab.settings import LabSettings


class Served(NamedTuple):
    """How to get into a running API server. `token_for` gives a part of the lab a token that may do everything."""

    ca_pem: str
    admin_token: str
    token_for: Callable[[str], str]
    plane: ControlPlane | None = None
    forwarder: Forwarder | None = None
    """Only with a stacked control plane."""


def serving(
    settings: LabSettings, run_dir: Path, outside: socket.socket
) -> AbstractAsyncContextManager[Served]:
    """Serve the API on the management network, and on a listening socket of the host's network namespace."""
    listeners = [outside]
    if settings.api_in_client:
        with inside(CLIENT.name):
            listeners.append(listening_socket(*outside.getsockname()[:2]))
    if settings.stacked:
        return _stacked(settings, run_dir, listeners)
    return (_real if settings.kubernetes == "real" else _embedded)(settings, run_dir, listeners)


@asynccontextmanager
async def _embedded(
    settings: LabSettings, run_dir: Path, outside: list[socket.socket]
) -> AsyncIterator[Served]:
    listeners = [*outside, listening_socket(str(API_ADDRESS), API_PORT)]
    logs = ContainerLogs(run_dir / "logs")
    pods = PodIo(logs=FileLogs(logs.path_of, logs.running))
    networks = settings.service_networks()
    async with ApiServer(listeners, pods=pods, service_networks=networks, rbac=True) as server:
        yield Served(server.ca_pem, server.admin_token, server.add_token)


@asynccontextmanager
async def _real(settings: LabSettings, run_dir: Path, outside: list[socket.socket]) -> AsyncIterator[Served]:
    with ControlPlane(
        run_dir,
        address=str(API_ADDRESS),
        port=API_PORT,
        service_networks=settings.service_networks(),
        controllers=FOR_NODES,
        server_flags=settings.server_flags(),
        manager_flags=settings.manager_flags(),
        kubelets=settings.kubelet,
        throttled=settings.throttled_manager,
    ) as plane:
        async with _forwarding(outside, Forwarder([API_ADDRESS])):
            yield Served(plane.ca_pem, plane.token, lambda _: plane.token, plane)


@asynccontextmanager
async def _stacked(
    settings: LabSettings, run_dir: Path, outside: list[socket.socket]
) -> AsyncIterator[Served]:
    """No API server answers before the nodes have started."""
    if not settings.kubelet:
        raise LabError("a stacked control plane needs real kubelets")
    ca_pem, token = stacked.write_credentials(run_dir, settings)
    forwarder = Forwarder(node.internal_ip for node in reversed(settings.servers()))
    async with _forwarding([*outside, listening_socket(str(API_ADDRESS), API_PORT)], forwarder):
        yield Served(ca_pem, token, lambda _: token, forwarder=forwarder)


@asynccontextmanager
async def _forwarding(sockets: list[socket.socket], forwarder: Forwarder) -> AsyncIterator[None]:
    listeners = [await SocketListener.from_socket(each) for each in sockets]
    async with MultiListener(listeners) as listener, anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, forwarder.serve)
        yield
        tasks.cancel_scope.cancel()
