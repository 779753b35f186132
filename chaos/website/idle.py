"""Idle connections from every node to every other, and which of them a fault has broken."""

import contextlib
import itertools
from collections import Counter
from collections.abc import AsyncIterator, Collection, Mapping
from enum import StrEnum
from typing import NamedTuple

from chaos.instruments.heldconnections import SURVIVED, Connection
from chaos.lab.plan import API_PORT
from chaos.website import held, metrics
from chaos.website.objects import APP, APP_PORT, CALLER, entrances
from chaos.website.results import Count
from chaos.website.site import Site, entrance


class Target(StrEnum):
    """Where a connection leads. The reporter marks the Pods of a Deployment, and spares those of a DaemonSet."""

    CLUSTER_IP = "a Deployment's ClusterIP"
    POD = "a Pod's own address"
    SPARED = "a DaemonSet's ClusterIP"
    API = "the API server"
    LOAD_BALANCER = "a Deployment's LoadBalancer"


class Path(NamedTuple):
    """One connection from a Pod on `source` to something on `node`.

    For a LoadBalancer, it comes from outside to that owner.
    """

    source: str
    node: str
    target: Target

    @property
    def name(self) -> str:
        """For people."""
        return f"from {self.source} to {self.target} on {self.node}"


def tally(
    paths: Collection[Path], broken: Collection[Path], told: Collection[Path], node: str
) -> dict[Count, int]:
    """Sort the broken connections by whether the death of `node` would explain them.

    The `told` ones got their error while idle.
    """

    def kind(path: Path) -> Count:
        through = path.target is Target.LOAD_BALANCER and path.source == node
        if not through and (path.node != node or path.target is Target.SPARED):
            return Count.RESET_OTHERS
        return Count.RESET_API if path.target is Target.API else Count.RESET_PODS

    found = Counter(map(kind, broken))
    return {
        Count.IDLE: len(paths),
        **{one: found[one] for one in (Count.RESET_PODS, Count.RESET_API, Count.RESET_OTHERS)},
        Count.LEFT_OPEN: sum(kind(path) is not Count.RESET_OTHERS for path in paths if path not in told),
    }


async def _connections(site: Site) -> dict[Path, Connection]:
    services = {app: await site.cluster_ip(app) for app in (APP, CALLER)}
    found = {}
    for source, node in itertools.permutations(site.lab.nodes, 2):
        app = await site.pod(APP, node)
        spared = await site.pod(CALLER, node)
        to = {
            Target.CLUSTER_IP: Connection("", "idle", services[APP], tied_to=app.metadata.name),
            Target.POD: Connection("", "idle", app.status.pod_ip, APP_PORT, app.metadata.name),
            Target.SPARED: Connection("", "idle", services[CALLER], tied_to=spared.metadata.name),
        }
        if site.layout.ordinary:
            to[Target.API] = Connection("", "api", site.lab.node_address(node), API_PORT)
        if address := site.spare_addresses.get(entrances(source)[1]):
            to[Target.LOAD_BALANCER] = Connection("", "idle", address, tied_to=app.metadata.name)
        for target, connection in to.items():
            path = Path(source, node, target)
            found[path] = connection._replace(name=path.name)
    return found


@contextlib.asynccontextmanager
async def counting(site: Site, node: str) -> AsyncIterator[Mapping[Count, int]]:
    """Hold the connections during a fault of `node`. The counts are there after the block.

    A connection does not count if its Pod was deleted. Raises ChaosError, LabError or ClusterError.
    """
    lab = site.lab
    wanted = await _connections(site)
    held_by: dict[str, list[Connection]] = {}
    for path, connection in wanted.items():
        held_by.setdefault("" if path.target is Target.LOAD_BALANCER else path.source, []).append(connection)
    places = [
        (entrance(await site.pod(CALLER, source)) if source else site.outside, connections)
        for source, connections in held_by.items()
    ]
    counts: dict[Count, int] = {}
    async with held.holding(lab.run_dir, places) as holding:
        before = await metrics.resets(site, lab.nodes)
        holding.require_open()
        yield counts
        while_idle = holding.ends()
        ends = await holding.finish()
    after = await metrics.resets(site, lab.nodes)
    staying = {"", *(pod.metadata.name for pod in await site.stage.pods(""))}
    paths = [path for path in wanted if wanted[path].tied_to in staying]
    broken = [path for path in paths if ends[path.name].what != SURVIVED]
    for path in broken:
        when = "while idle" if path.name in while_idle else "at its next request"
        print(f"  the connection {path.name} has ended with {ends[path.name].what} {when}", flush=True)
    counts |= tally(paths, broken, [path for path in paths if path.name in while_idle], node)
    counts[Count.COUNTED] = metrics.increase(before, after, targets=metrics.BEYOND_LOAD_BALANCERS)
    counts[Count.OWN_RESETS] = metrics.increase(before, after, node=node)
