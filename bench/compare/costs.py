"""The memory and CPU time of the load balancer's Pods."""

import contextlib
import os
import time
from typing import NamedTuple

import anyio

from bench.compare.results import COMPONENTS, Cost
from bench.processes import memory_mb, stat_fields
from chaos import install
from chaos.errors import ChaosError
from chaos.website.site import Site, processes
from cluster.objects import Pod


class _Reading(NamedTuple):
    """`cpu_s` includes the threads and the children that have ended, such as `nft`."""

    at: float
    cpu_s: float
    pss_mb: float
    anonymous_mb: float


def _read(pid: int) -> _Reading:
    ticks = sum(map(int, stat_fields(pid)[11:15]))
    mb = memory_mb(pid)
    cpu_s = ticks / os.sysconf("SC_CLK_TCK")
    # The images are on a tmpfs, so the kernel counts the program's files as shared memory.
    return _Reading(time.monotonic(), cpu_s, mb["Pss"], mb["Pss_Anon"])


def _readings(pod: Pod) -> dict[int, _Reading]:
    found = {}
    for pid in processes(pod):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            found[pid] = _read(pid)
    return found


def _cost(pod: Pod, before: dict[int, _Reading]) -> Cost:
    pairs = [(before[pid], last) for pid, last in _readings(pod).items() if pid in before]
    if not pairs:
        raise ChaosError(f"{pod.metadata.name} has not run all the time")
    return Cost(
        round(sum(last.pss_mb for _, last in pairs), 1),
        round(sum(last.anonymous_mb for _, last in pairs), 1),
        round(sum((last.cpu_s - first.cpu_s) / (last.at - first.at) for first, last in pairs), 5),
    )


async def idle_costs(site: Site, seconds: float) -> dict[str, list[Cost]]:
    """Watch for so long. Returns the Pods of each component. Raises ChaosError or ClusterError."""
    path = f"/api/v1/namespaces/{install.NAMESPACE}/pods"
    pods = {
        component: (await site.lab.api.list(path, Pod, label_selector=f"component={component}"))[0]
        for component in COMPONENTS
    }
    before = {pod.metadata.name: _readings(pod) for some in pods.values() for pod in some}
    await anyio.sleep(seconds)
    return {
        component: [_cost(pod, before[pod.metadata.name]) for pod in some]
        for component, some in pods.items()
        if some
    }
