"""Records the support bundle that `--from example` shows: a website, one of whose nodes lost power and came back.

`make example` runs it. It needs root, because real kubelets run the image, the chart and Traefik.
"""

import argparse
import shutil
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import anyio
import anyio.to_thread
from msgspec.structs import replace

from chaos import install, planned_owners
from chaos.errors import ChaosError
from chaos.helm import build_image
from chaos.instruments.heldconnections import Connection
from chaos.lab.errors import LabError
from chaos.lab.kubernetes.programs import tool
from chaos.lab.lab import Lab
from chaos.lab.plan import CLIENT
from chaos.lab.tools import run_tool
from chaos.stage import until
from chaos.website import objects
from chaos.website.held import holding
from chaos.website.objects import APP_PORT, CLUSTER, LOCAL, TRAEFIK, Object
from chaos.website.site import OWNER, WITHIN_S, Layout, Site, install_vipring
from cluster.errors import ClusterError

_LAYOUT: Final = Layout(reporters=("n2", "n3"))
_OWNERS: Final = {OWNER: (TRAEFIK, "api"), "n2": ("downloads",), "n3": ("registry",)}
"""The LoadBalancer Services whose addresses each node announces before the power cut."""
_REPLICAS: Final = {"shop": 3, "blog": 3, "wiki": 1, "api": 3, "downloads": 3, "registry": 3}
"""The Deployments of nginx. Those without an address are sites behind Traefik. The forecast has advice for the wiki."""
_SINGLE_NODE: Final = "n2"
"""The node of a single replica, which has to survive the power cut."""
_CONNECTIONS: Final = 6
"""So many idle clients are connected to each address of the node that dies."""
_PAUSE_S: Final = 15.0
"""The time between two steps, so that the page's timeline shows them apart."""
_TIMEOUT: Final = f"--timeout={WITHIN_S:g}s"


async def record(file: Path) -> None:
    """Play the power cut, and save the bundle. Raises ChaosError, LabError or ClusterError."""
    traefik = await anyio.to_thread.run_sync(tool, "traefik")
    archives = install.archives(await build_image())
    settings = replace(_LAYOUT.settings(), api_in_client=True)
    async with Lab(_LAYOUT.nodes, settings=settings, archives=archives, say=print) as lab:
        site = Site(lab, _LAYOUT, await _addresses(lab), {})
        await _install(site, traefik)
        await _settle(lab)
        await _cut_power(site)
        # A bundle would lack the logs of a node that is off, and the forecast would be about a second death.
        print(f"{OWNER} boots")
        await site.boot()
        await _settle(lab)
        saved = lab.run_dir / file.name
        print(await _vipring(lab, "doctor", "--connect", f"--bundle={saved}"))
        shutil.copyfile(saved, file)


async def _addresses(lab: Lab) -> dict[str, str]:
    """An address for each LoadBalancer Service, which its node in _OWNERS wins."""
    found: dict[str, str] = {}
    for owner, names in _OWNERS.items():
        planned = await planned_owners.services_of_one(lab.nodes, len(names), owner=owner)
        found |= {name: address for name, (address,) in zip(names, planned.values(), strict=True)}
    return found


def _workloads(traefik: Path) -> Iterator[Object]:
    """Traefik and the Deployments of nginx, without Services."""
    with_services = objects.traefik(traefik, {LOCAL: "", CLUSTER: ""}, _LAYOUT.nodes)
    yield from (document for document in with_services if document["kind"] != "Service")
    yield from (
        document for document in objects.application(_LAYOUT.nodes) if document["kind"] == "ConfigMap"
    )
    for name, replicas in _REPLICAS.items():
        yield objects.nginx(name, replicas)


def _services(addresses: Mapping[str, str]) -> Iterator[Object]:
    """The Services and the Ingresses."""
    yield objects.traefik_service(TRAEFIK, TRAEFIK, addresses[TRAEFIK], CLUSTER)
    for name in _REPLICAS:
        if name in addresses:
            yield objects.load_balancer(name, name, APP_PORT, addresses[name], CLUSTER)
        else:
            yield objects.service(name, {"app": name}, APP_PORT)
            yield objects.ingress(name, objects.host(name))


async def _install(site: Site, traefik: Path) -> None:
    """The Services come last, so that the timeline does not begin with the speakers' start-up moves."""
    lab = site.lab
    await _start_workloads(lab, list(_workloads(traefik)))
    await install_vipring(site)
    await _rolled_out(lab, install.NAMESPACE)
    await site.stage.ring_is(lab.nodes, WITHIN_S)
    await lab.apply(_services(site.addresses))
    await site.stage.external_ips(list(site.addresses), WITHIN_S)


async def _start_workloads(lab: Lab, workloads: Sequence[Object]) -> None:
    """Cordons bring a single replica to _SINGLE_NODE. A selector would tie it there, which changes its forecast."""
    singles = [workload for workload in workloads if workload.get("spec", {}).get("replicas") == 1]
    others = [node for node in lab.nodes if node != _SINGLE_NODE]
    await _kubectl(lab, "cordon", *others)
    await lab.apply(
        workload for workload in workloads if workload["kind"] != "Deployment" or workload in singles
    )
    await _rolled_out(lab, "default")
    await _kubectl(lab, "uncordon", *others)
    await lab.apply(workloads)
    await _rolled_out(lab, "default")


async def _settle(lab: Lab) -> None:
    await _vipring(lab, "status", "--wait", _TIMEOUT)
    await anyio.sleep(_PAUSE_S)


async def _rolled_out(lab: Lab, namespace: str) -> None:
    print(f"waiting for the Pods in {namespace}")
    await _kubectl(lab, "rollout", "status", "deployments,daemonsets", "-n", namespace, _TIMEOUT)


async def _cut_power(site: Site) -> None:
    """Cut the power, and wait until the reporter has marked the node's Pods and its connections are reset."""
    connections = [
        Connection(f"{name}-{number}", "idle", site.addresses[name], host=objects.host("shop"))
        for name in _OWNERS[OWNER]
        for number in range(_CONNECTIONS)
    ]
    async with holding(site.lab.run_dir, [(site.outside, connections)]) as held:

        async def recovered() -> bool:
            return OWNER not in await site.stage.ready_nodes() and set(held.ends()) == held.names

        print(f"{OWNER} loses power")
        await site.power_off(OWNER)
        await until(f"the Pods and connections of {OWNER} are not given up", recovered, WITHIN_S)
    await anyio.sleep(_PAUSE_S)


async def _kubectl(lab: Lab, *words: str) -> None:
    program = await anyio.to_thread.run_sync(tool, "kubectl")
    flags = [f"--kubeconfig={lab.kubeconfig}", f"--cache-dir={lab.run_dir / 'kubectl'}"]
    await run_tool([str(program), *flags, *words])


async def _vipring(lab: Lab, *words: str) -> str:
    """Run a command on the lab's client, from where alone its addresses can be reached."""
    command = [sys.executable, "-m", "vipring", *words, f"--kubeconfig={lab.kubeconfig}"]
    return await run_tool([*lab.entrance(CLIENT.name), *command])


def main() -> int:
    """Exits with 1 if the lab fails, and leaves the shipped file as it was."""
    argparse.ArgumentParser(prog="python -m chaos.example", description=__doc__).parse_args()
    failures: tuple[BaseException, ...] = ()
    try:
        anyio.run(record, install.manifest("example-bundle.json.gz"))
    except* (ChaosError, LabError, ClusterError) as group:
        failures = group.exceptions
    for failure in failures:
        print(f"failed: {failure}", file=sys.stderr)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
